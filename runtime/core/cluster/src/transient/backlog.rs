//! Messages that wait behind a `tell` to a full mailbox: a bounded queue for each such entity.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use synod_telemetry::TraceContext;
use synod_wire::error::AskError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::transient::messages::TransientCall;
use crate::transient::relay::Relayed;

/// Maximum size of the messages that wait for one entity, and for all entities of a kind.
const ENTITY_BYTES_MAX: usize = 16 << 20;
const KIND_BYTES_MAX: usize = 128 << 20;
/// What a message takes besides its id and body.
const MESSAGE_BYTES: usize = 256;

/// A message that is not in its entity's mailbox yet.
pub(super) struct PendingCall {
    pub(super) call: TransientCall,
    pub(super) arrived: Instant,
    pub(super) trace: Option<TraceContext>,
    /// Takes the answer to wait for.
    pub(super) admitted: oneshot::Sender<Result<Relayed, AskError>>,
}

/// The queues of one kind, by id.
#[derive(Default)]
pub(super) struct Backlogs {
    queues: BTreeMap<String, CallQueue>,
    bytes: usize,
}

/// What became of a message.
pub(super) enum Pushed {
    Queued,
    /// Its entity has no queue.
    Direct(PendingCall),
    /// The queue is full. It last advanced at this moment.
    Full(PendingCall, Instant),
}

struct CallQueue {
    waiting: VecDeque<PendingCall>,
    bytes: usize,
    advanced: Instant,
}

impl Backlogs {
    /// From now on, messages to an entity wait.
    pub(super) fn open(&mut self, id: String) {
        self.queues.insert(id, CallQueue { waiting: VecDeque::new(), bytes: 0, advanced: Instant::now() });
    }

    pub(super) fn push(&mut self, mut pending: PendingCall) -> Pushed {
        let Some(queue) = self.queues.get_mut(&pending.call.id) else { return Pushed::Direct(pending) };
        if queue.bytes >= ENTITY_BYTES_MAX || self.bytes >= KIND_BYTES_MAX {
            return Pushed::Full(pending, queue.advanced);
        }
        // A slice would keep its whole receive buffer in memory.
        pending.call.body = Bytes::copy_from_slice(&pending.call.body);
        queue.bytes += pending.size();
        self.bytes += pending.size();
        queue.waiting.push_back(pending);
        Pushed::Queued
    }

    /// The next message to an entity. After `None` the entity has no queue.
    pub(super) fn pop(&mut self, id: &str) -> Option<PendingCall> {
        let queue = self.queues.get_mut(id)?;
        let Some(pending) = queue.waiting.pop_front() else {
            self.queues.remove(id);
            return None;
        };
        queue.advanced = Instant::now();
        queue.bytes -= pending.size();
        self.bytes -= pending.size();
        Some(pending)
    }
}

impl PendingCall {
    fn size(&self) -> usize {
        MESSAGE_BYTES + self.call.id.len() + self.call.body.len()
    }
}
