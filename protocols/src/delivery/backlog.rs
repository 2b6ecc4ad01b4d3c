//! A producer's accepted and unconfirmed messages: their numbers, their size, and their state on disk.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::delivery::config::ProducerOptions;
use crate::delivery::numbers::{Sequence, StreamId};
use crate::delivery::record::Record;
use crate::delivery::recovered_stream::RecoveredStream;
use crate::types::StoreId;

/// How many messages may lie between the first unconfirmed one and the last one accepted, as a multiple of how many may be unconfirmed:
/// what is confirmed behind one that is stuck stays on the disk.
const SPAN: usize = 16;
/// The same in bytes, all of which a start reads.
const SPAN_BYTES: usize = 4;

/// The unconfirmed messages of one stream.
#[derive(Clone, Debug)]
pub(super) struct Backlog {
    /// How many places of the log stand before the stream's first message.
    before: u64,
    /// The next message's place in the stream.
    next: Sequence,
    unconfirmed: BTreeMap<Sequence, Bytes>,
    bytes: usize,
    /// The size of each message from the first unconfirmed one on, and their sum.
    sizes: VecDeque<usize>,
    span_bytes: usize,
}

impl Backlog {
    /// What was found on the disk, which may be nothing.
    pub(super) fn new(kept: RecoveredStream) -> Self {
        let RecoveredStream { before, upto, sizes, unconfirmed, .. } = kept;
        let mut backlog = Self {
            before,
            next: Sequence(upto.0 + sizes.len() as u64 + 1),
            bytes: unconfirmed.values().map(Bytes::len).sum(),
            unconfirmed,
            span_bytes: sizes.iter().sum(),
            sizes,
        };
        backlog.advance();
        backlog
    }

    /// Takes a message; gives its place in the stream.
    pub(super) fn push(&mut self, payload: Bytes) -> Sequence {
        let sequence = self.next;
        self.next = sequence.next();
        self.bytes += payload.len();
        self.span_bytes += payload.len();
        self.sizes.push_back(payload.len());
        self.unconfirmed.insert(sequence, payload);
        sequence
    }

    /// A message is confirmed.
    pub(super) fn settle(&mut self, sequence: Sequence) {
        let Some(payload) = self.unconfirmed.remove(&sequence) else {
            unreachable!("what is on a channel is unconfirmed")
        };
        self.bytes -= payload.len();
        self.advance();
    }

    /// What an unconfirmed message says.
    pub(super) fn payload(&self, sequence: Sequence) -> &Bytes {
        &self.unconfirmed[&sequence]
    }

    pub(super) fn contains(&self, sequence: Sequence) -> bool {
        self.unconfirmed.contains_key(&sequence)
    }

    /// The last message that was accepted.
    pub(super) fn last(&self) -> Sequence {
        self.next.previous()
    }

    /// Whether a message was ever accepted under this number.
    pub(super) fn has_given(&self, sequence: Sequence) -> bool {
        sequence < self.next
    }

    pub(super) fn sequences(&self) -> impl Iterator<Item = Sequence> {
        self.unconfirmed.keys().copied()
    }

    pub(super) fn len(&self) -> usize {
        self.unconfirmed.len()
    }

    /// Everything up to here is confirmed.
    pub(super) fn upto(&self) -> Sequence {
        self.unconfirmed.keys().next().map_or(self.next, |first| *first).previous()
    }

    /// For how much there is room: in memory, and behind the first unconfirmed message.
    pub(super) fn room(&self, options: &ProducerOptions) -> (usize, usize) {
        let ProducerOptions { messages_max, bytes_max, durable, .. } = *options;
        let numbers = messages_max.saturating_mul(SPAN).saturating_sub(self.sizes.len());
        let messages = messages_max.saturating_sub(self.unconfirmed.len()).min(numbers);
        let bytes = bytes_max.saturating_sub(self.bytes);
        let on_disk = bytes_max.saturating_mul(SPAN_BYTES).saturating_sub(self.span_bytes);
        (messages, if durable { bytes.min(on_disk) } else { bytes })
    }

    /// The record of a message that was accepted.
    pub(super) fn accepted(&self, sequence: Sequence) -> Record {
        Record::Accepted { sequence: self.place(sequence), payload: self.payload(sequence).clone() }
    }

    /// The record of what is confirmed.
    pub(super) fn settled(&self, stream: StreamId, store: StoreId) -> Record {
        let upto = self.upto();
        let (mut beyond, mut after) = (Vec::new(), upto.next());
        for sequence in self.sequences().chain([self.next]) {
            if after < sequence {
                beyond.push((self.place(after).0, self.place(sequence.previous()).0));
            }
            after = sequence.next();
        }
        Record::Settled { stream, upto: self.place(upto), beyond, store, before: self.before }
    }

    /// A message's place in the log.
    pub(super) fn place(&self, sequence: Sequence) -> Sequence {
        Sequence(self.before + sequence.0)
    }

    /// Lets go of the sizes before the first unconfirmed message.
    fn advance(&mut self) {
        let span = self.next.previous().0 - self.upto().0;
        while self.sizes.len() as u64 > span {
            self.span_bytes -= self.sizes.pop_front().unwrap_or_default();
        }
    }
}
