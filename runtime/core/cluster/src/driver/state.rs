//! The driver's state; what it does stands in its neighbours, by role.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::vec;

use synod_actors::env::Clock;
use synod_protocols::log::Entries;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{Outbox, Protocol, Timestamp};
use synod_storage::Store;
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::driver::deadlines::Deadlines;
use crate::driver::disk::key_writes::KeyWrites;
use crate::driver::disk::log_writes::LogWrites;
use crate::driver::disk::space::DiskSpace;
use crate::driver::input_queue::{DriverInput, InputQueue, Uncreated};
use crate::driver::input_queues::InputQueues;
use crate::driver::machine_instance::MachineInstance;
use crate::driver::machines::{Hosted, StartingMachine};
use crate::driver::meters::ProtocolMeters;
use crate::driver::network::links::DriverLinks;
use crate::driver::network::peer_watches::Watches;
use crate::driver::snapshot::throttle::Throttle;

/// Drives machines of one protocol at one place.
pub struct Driver<P: Protocol> {
    pub(crate) seed: u64,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) store: Store,
    pub(crate) meters: ProtocolMeters,
    pub(crate) inputs: Arc<InputQueue<P>>,
    /// The inputs that the last turn has taken and had no time for, and when it took them.
    pub(crate) unfinished: Option<(Timestamp, vec::IntoIter<DriverInput<P>>)>,
    /// Those of all drivers of the protocol, `inputs` among them.
    pub(crate) queues: Arc<InputQueues<P>>,
    /// Boxed, so that thousands of them take no more than they need.
    pub(crate) machines: BTreeMap<MachineId, Box<Hosted<P>>>,
    /// Machines whose snapshots are being read; they are hosted when that is done.
    pub(crate) coming: VecMap<MachineId, Box<StartingMachine<P>>>,
    /// Who waits to hear that their machine is hosted.
    pub(crate) newcomers: VecDeque<oneshot::Sender<Result<(), Uncreated>>>,
    pub(crate) links: DriverLinks<P>,
    pub(crate) writes: LogWrites,
    pub(crate) keys: KeyWrites,
    pub(crate) deadlines: Deadlines,
    /// Where the machine that has its turn puts what it wants done; empty between two turns.
    pub(crate) outbox: Outbox<P>,
    /// Entries that are to take effect before the turn ends, or in the next ones if they take long or their answers are long.
    pub(crate) applying: VecDeque<(MachineInstance, Entries)>,
    /// Machines that cannot go on; they fail before the turn ends.
    pub(crate) broken: Vec<MachineInstance>,
    /// Read by the wakes after each turn.
    pub(crate) deadline: Rc<Cell<Timestamp>>,
    pub(crate) last_generation: u64,
    /// How fast snapshots are sent.
    pub(crate) throttle: Throttle,
    /// Whether entries may be written.
    pub(crate) room: DiskSpace,
    /// Of whose silence machines want to hear.
    pub(crate) watches: Watches,
    /// Who waits for machines to be gone, of which records may still be on their way to the log, and whether they were hosted.
    pub(crate) leaving: Vec<(oneshot::Sender<bool>, bool)>,
    /// Who waits until everything promised is durable; nothing is accepted then.
    pub(crate) stopping: Vec<oneshot::Sender<()>>,
}

impl<P: Protocol> Driver<P> {
    /// Leaves out a message to a machine that is not here. It counts as dropped unless it is for another driver.
    pub(crate) fn skip(&self, machine: MachineId) {
        if Arc::ptr_eq(self.queues.of(machine), &self.inputs) {
            self.meters.dropped("no_such_machine");
        }
    }

    /// Drops the questions to a failed machine, and frees the empty queue of one that has answered in its sleep.
    pub(crate) fn release_questions(&mut self, machine: MachineId, has_failed: bool) {
        if (has_failed || self.watches.has(machine))
            && let Some(hosted) = self.machines.get_mut(&machine)
            && (has_failed || hosted.core.questions.is_empty())
        {
            hosted.core.questions.clear();
        }
    }
}

/// Nothing is pinned where it stands here.
impl<P: Protocol> Unpin for Driver<P> {}
