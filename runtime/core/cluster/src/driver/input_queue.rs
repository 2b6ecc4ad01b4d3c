//! The inputs that wait for a driver's next turn. Any thread may append to the queue.
//!
//! Wake-once: only the first arrival after a turn wakes the driver. What users and peers send is bounded in bytes, each apart, so
//! that neither keeps the other out; answers to the driver's own requests are not, for there are no more of them than requests.

use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use synod_protocols::log::SnapshotMeta;
use synod_protocols::{LogIndex, NodeId, Protocol, Recovered, RequestId, SessionId};
use synod_storage::{ReadFault, SnapshotFault, WriteFault};
use synod_transport::BulkReceiver;
use synod_wire::address::MachineId;
use tokio::sync::{broadcast, oneshot};

use crate::driver::host::Host;
use crate::driver::machine_instance::MachineInstance;
use crate::driver::snapshot::thaw::{ThawFault, Thawed};

/// Something that has arrived.
pub(crate) enum DriverInput<P: Protocol> {
    /// From a peer's driver.
    Frame { from: NodeId, session: SessionId, body: Bytes },
    /// From a peer's driver, a snapshot most likely.
    Bulk { from: NodeId, session: SessionId, header: Bytes, stream: Box<dyn BulkReceiver> },
    /// A link came up.
    Reachable { peer: NodeId, session: SessionId },
    /// A link went down.
    Unreachable { peer: NodeId, session: SessionId },
    /// A watched peer has fallen silent.
    Silent { peer: NodeId },
    /// A user's request.
    Command { machine: MachineId, command: P::Command, answer: CommandReplier<P> },
    /// A machine is to be hosted.
    Create(Box<Creation<P>>),
    /// A machine is to begin again with other settings.
    Reconfigure { machine: MachineId, config: Box<P::Config> },
    /// A machine is to give back the space that it would on a full disk.
    FreeSpace(MachineId),
    /// A machine's host is to say anew what stays of its log.
    RetainLog(MachineId),
    /// The same during a purge.
    PurgeLog(MachineId),
    /// A machine, and whether it may use the room that the disk has.
    LimitSpace((MachineId, bool)),
    /// A machine is to be hosted no longer.
    Remove { machine: MachineId, done: oneshot::Sender<bool> },
    /// Somebody wants to hear a machine's events.
    Observe { machine: MachineId, observer: oneshot::Sender<Option<broadcast::Receiver<P::Event>>> },
    /// The write in flight has ended.
    Written(Result<(), WriteFault>),
    /// Whether the log has room for entries.
    Space(bool),
    /// The store of records by key has ended a write.
    Kept(Result<(), WriteFault>),
    /// A record was read by its key.
    Fetched { instance: MachineInstance, request: RequestId, result: Result<Option<Bytes>, ReadFault> },
    /// Entries were read back.
    Loaded {
        instance: MachineInstance,
        request: RequestId,
        result: Result<Vec<(LogIndex, Bytes)>, ReadFault>,
    },
    /// A snapshot was written, and has so many bytes.
    SnapshotTaken { instance: MachineInstance, result: Result<(SnapshotMeta, u64), SnapshotFault> },
    /// A snapshot was sent.
    SnapshotSent { instance: MachineInstance, to: NodeId, index: LogIndex, delivered: bool },
    /// A snapshot was received.
    SnapshotReceived { instance: MachineInstance, from: NodeId, message: P::Message, meta: SnapshotMeta },
    /// A received snapshot is the newest, and this is what it holds.
    Installed { instance: MachineInstance, result: Result<(SnapshotMeta, Thawed), ThawFault> },
    /// The snapshot of a machine that is about to be hosted was read.
    Thawed { machine: MachineId, result: Result<(SnapshotMeta, Thawed), ThawFault> },
    /// Let what was promised become durable, then stop.
    Shutdown { done: oneshot::Sender<()> },
}

/// Who waits for a command's reply. Dropped without one, the waiting side learns that the outcome is unknown.
pub(crate) struct CommandReplier<P: Protocol>(pub(crate) oneshot::Sender<Result<P::Reply, Unanswered>>);

impl<P: Protocol> CommandReplier<P> {
    pub(crate) fn give(self, result: Result<P::Reply, Unanswered>) {
        // A caller that has lost interest has dropped its end.
        let _ = self.0.send(result);
    }
}

/// Why a command gets no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// There is no such machine.
    NoSuchMachine,
    /// The machine's application has too many entries to apply.
    Busy,
    /// The driver had stopped before it took the command.
    Stopped,
}

/// A machine to be hosted, with all that was found of it.
pub(crate) struct Creation<P: Protocol> {
    pub(crate) machine: MachineId,
    pub(crate) name: Arc<str>,
    pub(crate) config: P::Config,
    pub(crate) recovered: Recovered<P::Record>,
    pub(crate) host: Box<dyn FnOnce() -> Box<dyn Host<P>> + Send>,
    pub(crate) done: oneshot::Sender<Result<(), Uncreated>>,
}

/// Why a machine could not be hosted.
#[derive(Debug)]
pub(crate) enum Uncreated {
    /// It is hosted already.
    Exists,
    /// Its snapshot cannot be read, or the host did not take it.
    Snapshot(ThawFault),
    /// It was removed for good meanwhile, or is being removed.
    Removed,
    /// Its application panicked.
    Panicked,
    /// The driver stops.
    Stopped,
}

/// How many bytes may wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InputLimits {
    /// Of users.
    pub(crate) user_bytes: usize,
    /// Of peers.
    pub(crate) peer_bytes: usize,
}

/// The queue of one driver.
pub(crate) struct InputQueue<P: Protocol> {
    limits: InputLimits,
    waiting: Mutex<QueuedInputs<P>>,
    waker: AtomicWaker,
}

struct QueuedInputs<P: Protocol> {
    arrivals: Vec<DriverInput<P>>,
    user_bytes: usize,
    peer_bytes: usize,
    closed: bool,
}

/// Why something was not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputRefusal {
    /// Too much waits already.
    Full,
    /// The driver takes nothing any more.
    Closed,
}

impl<P: Protocol> InputQueue<P> {
    pub(crate) fn new(limits: InputLimits) -> Arc<Self> {
        let waiting = QueuedInputs { arrivals: Vec::new(), user_bytes: 0, peer_bytes: 0, closed: false };
        Arc::new(Self { limits, waiting: Mutex::new(waiting), waker: AtomicWaker::new() })
    }

    /// Takes what a user sent, if there is room.
    pub(crate) fn push_user(&self, bytes: usize, arrival: DriverInput<P>) -> Result<(), InputRefusal> {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return Err(InputRefusal::Closed);
        }
        // What takes no room is always taken: one command of any size may wait here.
        if bytes > 0 && waiting.user_bytes > 0 && waiting.user_bytes + bytes > self.limits.user_bytes {
            return Err(InputRefusal::Full);
        }
        waiting.user_bytes += bytes;
        self.append(waiting, arrival);
        Ok(())
    }

    /// Takes what a peer sent, if there is room.
    pub(crate) fn push_peer(&self, bytes: usize, arrival: DriverInput<P>) -> Result<(), InputRefusal> {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return Err(InputRefusal::Closed);
        }
        if waiting.peer_bytes > 0 && waiting.peer_bytes + bytes > self.limits.peer_bytes {
            return Err(InputRefusal::Full);
        }
        waiting.peer_bytes += bytes;
        self.append(waiting, arrival);
        Ok(())
    }

    /// Takes an answer to the driver's own request. Once the driver has stopped, nobody waits for it.
    pub(crate) fn push(&self, arrival: DriverInput<P>) {
        let waiting = self.waiting.lock();
        if !waiting.closed {
            self.append(waiting, arrival);
        }
    }

    /// Takes everything that has arrived, in order.
    pub(crate) fn take(&self) -> Vec<DriverInput<P>> {
        let mut waiting = self.waiting.lock();
        waiting.user_bytes = 0;
        waiting.peer_bytes = 0;
        std::mem::take(&mut waiting.arrivals)
    }

    /// Takes nothing any more; gives what had arrived.
    pub(crate) fn close(&self) -> Vec<DriverInput<P>> {
        let mut waiting = self.waiting.lock();
        waiting.closed = true;
        std::mem::take(&mut waiting.arrivals)
    }

    /// Whether something waits; if not, `waker` is woken when something comes.
    pub(crate) fn poll(&self, waker: &Waker) -> bool {
        self.waker.register(waker);
        !self.waiting.lock().arrivals.is_empty()
    }

    fn append(&self, mut waiting: MutexGuard<'_, QueuedInputs<P>>, arrival: DriverInput<P>) {
        let first = waiting.arrivals.is_empty();
        waiting.arrivals.push(arrival);
        drop(waiting);
        if first {
            self.waker.wake();
        }
    }
}
