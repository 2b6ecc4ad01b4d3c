//! Gathers the items of a stream into numbered batches, and keeps the last one for a repeated pull. It does no I/O.

use std::mem;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_wire::error::Cause;
use synod_wire::{Encodable, Form, Unwritten, encode_within};

use super::error::StreamError;

/// A batch takes no further item once it has reached one of these two limits.
const BATCH_BYTES_MAX: usize = 64 << 10;
const BATCH_ITEMS_MAX: u16 = 1024;
/// The header of a MessagePack array, before its length is filled in.
const ARRAY_HEADER: [u8; 3] = [0xDC, 0, 0];

/// The answer to a pull. The default is empty: it has no number, and the reader asks again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, Wire)]
pub(super) struct StreamBatch {
    /// An array of items with the names of their fields, or no bytes.
    #[serde(with = "synod_wire::slice")]
    pub(super) items: Bytes,
    /// What follows the items, if this is the last batch.
    pub(super) end: Option<Result<(), StreamError>>,
}

/// The batch that is being filled, and the one before it.
pub(super) struct BatchBuffer {
    number: u64,
    items: BytesMut,
    /// The length of `items` without an item whose `Serialize` has panicked.
    whole_bytes: usize,
    count: u16,
    end: Option<Result<(), StreamError>>,
    previous: Option<StreamBatch>,
    message_bytes_max: usize,
}

impl StreamBatch {
    pub(super) const fn failed(error: StreamError) -> Self {
        Self { items: Bytes::new(), end: Some(Err(error)) }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.items.is_empty() && self.end.is_none()
    }
}

impl BatchBuffer {
    pub(super) fn new(message_bytes_max: usize) -> Self {
        Self {
            number: 0,
            items: BytesMut::new(),
            whole_bytes: 0,
            count: 0,
            end: None,
            previous: None,
            message_bytes_max,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        let bytes_max = BATCH_BYTES_MAX.min(self.message_bytes_max / 4);
        self.count < BATCH_ITEMS_MAX && self.items.len() < bytes_max && !self.has_ended()
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Appends an item. One that cannot travel ends the stream.
    pub(super) fn push(&mut self, item: &dyn Encodable) {
        if self.count == 0 {
            self.items.extend_from_slice(&ARRAY_HEADER);
        }
        match encode_within(item, Form::Named, &mut self.items, self.message_bytes_max / 2) {
            Ok(()) => {
                self.count += 1;
                self.whole_bytes = self.items.len();
            }
            Err(Unwritten::TooLarge) => self.finish(Err(StreamError::broken(Cause::TooLarge))),
            Err(Unwritten::Refused(_)) => self.finish(Err(StreamError::broken(Cause::Encode))),
        }
    }

    pub(super) fn finish(&mut self, end: Result<(), StreamError>) {
        self.end = Some(end);
    }

    /// The batch with this number. `None` while it would be empty.
    pub(super) fn take(&mut self, number: u64) -> Option<StreamBatch> {
        if number != self.number {
            let repeated = self.previous.clone().filter(|_| number == self.number - 1);
            // Another reader has taken a part of the stream.
            return Some(repeated.unwrap_or(StreamBatch::failed(StreamError::broken(Cause::Denied))));
        }
        self.previous = None;
        if self.count == 0 && !self.has_ended() {
            return None;
        }
        let batch = StreamBatch { items: self.take_items(), end: self.end.clone() };
        self.previous = Some(batch.clone());
        self.number += 1;
        Some(batch)
    }

    fn take_items(&mut self) -> Bytes {
        let mut items = mem::take(&mut self.items);
        let count = mem::take(&mut self.count);
        if count == 0 {
            return Bytes::new();
        }
        items.truncate(self.whole_bytes);
        items[1..ARRAY_HEADER.len()].copy_from_slice(&count.to_be_bytes());
        items.freeze()
    }
}
