//! One machine at its driver, with what the driver keeps for it.
//!
//! What is done with it stands in the driver's roles.

use std::sync::Arc;

use synod_protocols::interpreter::Interpreter;
use synod_protocols::log::SnapshotMeta;
use synod_protocols::{NodeId, Protocol, Recovered, WriteId};
use tokio::sync::{broadcast, oneshot};

use crate::driver::apply_backlog::ApplyBacklog;
use crate::driver::host::Host;
use crate::driver::input_queue::{CommandReplier, Uncreated};
use crate::driver::machine_instance::MachineInstance;
use crate::driver::panic_guard::guard;
use crate::driver::snapshot::frozen::Frozen;
use crate::driver::snapshot::transfer::Transfers;

/// How many events an observer may lag behind before it misses some.
const EVENTS_HELD: usize = 1024;

/// One machine at its driver.
pub(crate) struct Hosted<P: Protocol> {
    pub(crate) instance: MachineInstance,
    pub(crate) name: Arc<str>,
    pub(crate) core: Interpreter<P, CommandReplier<P>>,
    pub(crate) host: Box<dyn Host<P>>,
    /// To observers, once there was one: its room is worth many idle machines.
    events: Option<broadcast::Sender<P::Event>>,
    /// A frozen state that becomes a snapshot once the write is durable.
    pub(crate) freezing: Option<Box<(WriteId, SnapshotMeta, Frozen)>>,
    /// From the first snapshot on that it sends or receives.
    transfers: Option<Box<Transfers>>,
    pub(crate) backlog: ApplyBacklog,
}

impl<P: Protocol> Hosted<P> {
    pub(crate) fn new(instance: MachineInstance, name: Arc<str>, machine: P, host: Box<dyn Host<P>>) -> Self {
        Self {
            instance,
            name,
            core: Interpreter::new(machine),
            host,
            events: None,
            freezing: None,
            transfers: None,
            backlog: ApplyBacklog::default(),
        }
    }

    /// Whether the application has time for a command. Only one with a payload becomes an entry.
    pub(crate) fn admits(&mut self, command: &P::Command) -> bool {
        P::payload_bytes(command) == 0
            || !self.host.has_callers_that_retry()
            || self.backlog.admit(self.core.questions.len())
    }

    /// The machine's events from here on.
    pub(crate) fn observe(&mut self) -> broadcast::Receiver<P::Event> {
        self.events.get_or_insert_with(|| broadcast::channel(EVENTS_HELD).0).subscribe()
    }

    /// Tells observers. When nobody listens any more, the channel goes until somebody does.
    pub(crate) fn tell(&mut self, event: P::Event) {
        self.events.take_if(|events| events.send(event).is_err());
    }

    /// The machine's snapshots on their way.
    pub(crate) fn transfers(&mut self) -> &mut Transfers {
        self.transfers.get_or_insert_default()
    }

    /// Closes the snapshots that are kept for broken transfers.
    pub(crate) fn end_resumptions(&mut self) {
        if let Some(transfers) = &mut self.transfers {
            transfers.end_resumptions();
        }
    }

    /// Whether the machine has neither written nor begun to receive a snapshot since it was hosted.
    pub(crate) fn is_untouched(&self) -> bool {
        self.core.last_write() == WriteId::ZERO && self.transfers.is_none() && !self.core.has_failed()
    }

    /// Lets go of the machine and of its application.
    pub(crate) fn end(self: Box<Self>) {
        let name = Arc::clone(&self.name);
        guard::<P, _>(&name, || drop(self));
    }

    /// Whether a snapshot from this peer waits for the machine's decision or to be installed. Another one would take its place.
    pub(crate) fn has_snapshot_of(&self, peer: NodeId) -> bool {
        self.transfers.as_ref().is_some_and(|transfers| transfers.is_whole(peer))
            || self.core.has_snapshot_of(peer)
    }
}

/// A machine that is about to be hosted.
pub(crate) struct StartingMachine<P: Protocol> {
    pub(crate) name: Arc<str>,
    pub(crate) config: P::Config,
    pub(crate) recovered: Recovered<P::Record>,
    pub(crate) host: Box<dyn Host<P>>,
    pub(crate) done: oneshot::Sender<Result<(), Uncreated>>,
}

impl<P: Protocol> StartingMachine<P> {
    /// Lets go of the machine's application, and says why it is not hosted.
    pub(crate) fn refuse(self, uncreated: Uncreated) {
        let Self { name, host, done, .. } = self;
        guard::<P, _>(&name, || drop(host));
        // Who asked may have lost interest.
        let _ = done.send(Err(uncreated));
    }

    /// Lets go of the machine's application.
    pub(crate) fn end(self) {
        let name = Arc::clone(&self.name);
        guard::<P, _>(&name, || drop(self));
    }
}
