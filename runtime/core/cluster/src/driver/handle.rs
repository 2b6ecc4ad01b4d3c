//! The handle through which any thread of the node reaches a driver.
//!
//! A future that is dropped takes nothing back: what was asked takes effect or not, and the answer goes nowhere.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_protocols::protocol::NoRecord;
use synod_protocols::{Outcome, Protocol, Recovered};
use synod_storage::{RecoverError, SnapshotFault, SnapshotReader, Store, WriteFault};
use synod_wire::address::MachineId;
use tokio::sync::{broadcast, oneshot};

use crate::driver::create_error::CreateError;
use crate::driver::disk::recovery::recover;
use crate::driver::host::Host;
use crate::driver::input_queue::{
    CommandReplier, Creation, DriverInput, InputQueue, InputRefusal, Unanswered, Uncreated,
};
use crate::driver::input_queues::InputQueues;
use crate::driver::snapshot::thaw::ThawFault;

/// A driver, as its users hold it; clones reach the same one. Small, for there are several for each machine.
pub struct DriverHandle<P: Protocol> {
    inner: Arc<DriverInner<P>>,
}

struct DriverInner<P: Protocol> {
    inputs: Arc<InputQueues<P>>,
    store: Store,
    /// The machines whose records were handed over: asked again, the store would say that there are none.
    claimed: Mutex<BTreeSet<MachineId>>,
}

/// Why a command got no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The driver hosts no such machine. Nothing changed.
    #[error("there is no such machine")]
    NoSuchMachine,
    /// Too much waits for the driver already. Nothing changed.
    #[error("too much waits for the driver")]
    Busy,
    /// The driver had stopped before it took the command. Nothing changed.
    #[error("the driver has stopped")]
    Stopped,
    /// The machine left, its writes failed, or its node went down, while it had the command.
    #[error("the machine has gone")]
    Lost,
}

impl CommandError {
    /// Whether the command may have taken effect.
    #[must_use]
    pub const fn outcome(self) -> Outcome {
        match self {
            Self::NoSuchMachine | Self::Busy | Self::Stopped => Outcome::NotExecuted,
            Self::Lost => Outcome::Unknown,
        }
    }
}

impl<P: Protocol> DriverHandle<P> {
    pub(crate) fn new(inputs: Arc<InputQueues<P>>, store: Store) -> Self {
        Self { inner: Arc::new(DriverInner { inputs, store, claimed: Mutex::default() }) }
    }

    /// Call it before the machine of this name is created, if its host runs code of the program.
    pub(crate) fn note_program_machine(&self, name: &str) {
        self.inner.inputs.note_program_machine(MachineId::of(P::NAME, name));
    }

    /// Hosts a machine, once in the life of a process: recovers it from log and snapshot, and lets `host` be what its entries take effect on. `host` is called
    /// on the driver's thread.
    ///
    /// # Errors
    /// [`CreateError`]; nothing is hosted then.
    pub async fn create(
        &self,
        name: impl Into<Arc<str>>,
        config: P::Config,
        host: impl FnOnce() -> Box<dyn Host<P>> + Send + 'static,
    ) -> Result<MachineId, CreateError> {
        let name = name.into();
        let machine = MachineId::of(P::NAME, &name);
        if self.inner.store.has_removed(machine) {
            return Err(RecoverError::Removed { machine }.into());
        }
        let keeps_nothing = TypeId::of::<P::Record>() == TypeId::of::<NoRecord>();
        if self.inner.store.log().replaces().is_some() && !keeps_nothing && !P::outlives_damage(&config) {
            return Err(CreateError::LogReplaced(name));
        }
        if !self.inner.claimed.lock().insert(machine) {
            return Err(CreateError::Exists);
        }
        let recovered = recover::<P>(&self.inner.store, machine, &config).await?;
        let (done, created) = oneshot::channel();
        let creation = Creation { machine, name, config, recovered, host: Box::new(host), done };
        self.inner
            .inputs
            .of(machine)
            .push_user(0, DriverInput::Create(Box::new(creation)))
            .map_err(|_| CreateError::Stopped)?;
        match created.await {
            Ok(Ok(())) => Ok(machine),
            Ok(Err(Uncreated::Exists)) => Err(CreateError::Exists),
            Ok(Err(Uncreated::Snapshot(ThawFault::Snapshot(fault)))) => Err(CreateError::Snapshot(fault)),
            Ok(Err(Uncreated::Snapshot(ThawFault::Application(error)))) => Err(CreateError::Restore(error)),
            Ok(Err(Uncreated::Removed)) => Err(RecoverError::Removed { machine }.into()),
            Ok(Err(Uncreated::Panicked)) => Err(CreateError::Panicked),
            Ok(Err(Uncreated::Stopped)) | Err(_) => Err(CreateError::Stopped),
        }
    }

    /// Gives a machine a command that holds about `bytes`, and waits for its reply.
    ///
    /// # Errors
    /// [`CommandError`] says whether the command may have taken effect.
    pub async fn command(
        &self,
        machine: MachineId,
        command: P::Command,
        bytes: usize,
    ) -> Result<P::Reply, CommandError> {
        // Counted with what it takes besides its payload, so that a flood of empty commands is bounded too.
        const OVERHEAD: usize = 256;
        let (sender, reply) = oneshot::channel();
        let arrival = DriverInput::Command { machine, command, answer: CommandReplier(sender) };
        self.inner.inputs.of(machine).push_user(OVERHEAD + bytes, arrival).map_err(
            |refused| match refused {
                InputRefusal::Full => CommandError::Busy,
                InputRefusal::Closed => CommandError::Stopped,
            },
        )?;
        match reply.await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(Unanswered::NoSuchMachine)) => Err(CommandError::NoSuchMachine),
            Ok(Err(Unanswered::Busy)) => Err(CommandError::Busy),
            Ok(Err(Unanswered::Stopped)) => Err(CommandError::Stopped),
            Err(_) => Err(CommandError::Lost),
        }
    }

    /// Hosts a machine that keeps nothing on the disk, before anything that is asked later. Who hosts it sees to it that its name is
    /// used once.
    pub(crate) fn host_bare(
        &self,
        name: &str,
        config: P::Config,
        host: impl FnOnce() -> Box<dyn Host<P>> + Send + 'static,
    ) -> MachineId {
        let machine = MachineId::of(P::NAME, name);
        let (name, host) = (name.into(), Box::new(host));
        // A driver that has stopped hosts nothing, which whoever asks the machine is told.
        let (done, _) = oneshot::channel();
        let recovered = Recovered::default();
        self.inner.inputs.of(machine).push(DriverInput::Create(Box::new(Creation {
            machine,
            name,
            config,
            recovered,
            host,
            done,
        })));
        machine
    }

    /// Begins a machine again with other settings, unless it has written something. The disk must have had nothing of it at its creation.
    pub(crate) fn reconfigure(&self, machine: MachineId, config: P::Config) {
        self.inner.inputs.of(machine).push(DriverInput::Reconfigure { machine, config: Box::new(config) });
    }

    /// Lets a machine give back the space that it would on a full disk.
    pub(crate) fn free_space(&self, machine: MachineId) {
        self.inner.inputs.of(machine).push(DriverInput::FreeSpace(machine));
    }

    /// Calls [`Host::retain_log`], and lets the machine forget what that releases.
    pub(crate) fn retain_log(&self, machine: MachineId) {
        self.inner.inputs.of(machine).push(DriverInput::RetainLog(machine));
    }

    /// The same, and it drops the replaced snapshots that wait for an interrupted transfer.
    pub fn purge_log(&self, machine: MachineId) {
        self.inner.inputs.of(machine).push(DriverInput::PurgeLog(machine));
    }

    /// Gives a machine a command whose reply nobody wants to hear. For commands of which there are few.
    pub(crate) fn tell(&self, machine: MachineId, command: P::Command) {
        let (sender, _) = oneshot::channel();
        self.inner.inputs.of(machine).push(DriverInput::Command {
            machine,
            command,
            answer: CommandReplier(sender),
        });
    }

    /// The events of a machine from here on; `None` when it is not hosted. Who lags behind by more than 1,024 events misses some and is told.
    pub async fn events(&self, machine: MachineId) -> Option<broadcast::Receiver<P::Event>> {
        let (observer, events) = oneshot::channel();
        self.inner.inputs.of(machine).push_user(0, DriverInput::Observe { machine, observer }).ok()?;
        events.await.ok().flatten()
    }

    /// Opens the newest durable snapshot of a machine, to be read piece by piece.
    ///
    /// # Errors
    /// There is none, or it is damaged.
    pub async fn read_snapshot(&self, machine: MachineId) -> Result<SnapshotReader, SnapshotFault> {
        self.inner.store.snapshots().read(machine).await
    }

    /// Whether the last snapshot of a machine was not written because the disk is full.
    pub(crate) fn lacks_room_for_snapshot(&self, machine: MachineId) -> bool {
        self.inner.store.snapshots().lacks_room(machine)
    }

    /// Hosts a machine no longer; says whether it was hosted. Its records stay on the disk.
    pub async fn remove(&self, machine: MachineId) -> bool {
        let (done, removed) = oneshot::channel();
        // However much waits: whoever removes its records relies on it.
        self.inner.inputs.of(machine).push(DriverInput::Remove { machine, done });
        removed.await.unwrap_or(false)
    }

    /// Hosts a machine no longer and removes everything of it for good: it does not come back under this name. Says whether there
    /// was anything of it, hosted or on the disk. Where another call removes it already, its end is waited for.
    ///
    /// # Errors
    /// [`WriteFault`]: it is not hosted any more, and may be there again after a restart.
    pub async fn remove_for_good(&self, name: &str) -> Result<bool, WriteFault> {
        let machine = MachineId::of(P::NAME, name);
        let store = &self.inner.store;
        // The store has handed over what it found of a machine that is or was hosted, or is about to be.
        let is_claimed = self.inner.claimed.lock().contains(&machine);
        if !(is_claimed || store.knows(machine)) {
            return Ok(self.remove(machine).await);
        }
        // Before the driver is asked: who is about to be hosted is refused there.
        let Some(removal) = store.begin_removal(machine).await else { return Ok(false) };
        self.remove(machine).await;
        let (done, removed) = oneshot::channel();
        // The receiver is gone only if this future was dropped.
        store.remove(removal, name, move |result| drop(done.send(result)));
        removed.await.unwrap_or(Err(WriteFault::Failed))?;
        Ok(true)
    }

    /// Hosts a machine no longer and deletes everything of it. Afterwards it can be created again, and knows nothing of what it promised.
    pub(crate) async fn erase(&self, name: &str) -> Result<(), WriteFault> {
        let machine = MachineId::of(P::NAME, name);
        self.remove(machine).await;
        self.inner.store.erase(machine).await?;
        self.inner.claimed.lock().remove(&machine);
        Ok(())
    }

    /// Tells one machine that the disk is full. The next news of the real disk ends that.
    pub(crate) fn deny_space(&self, machine: MachineId) {
        self.inner.inputs.of(machine).push(DriverInput::LimitSpace((machine, false)));
    }

    pub(crate) fn allow_space(&self, machine: MachineId) {
        self.inner.inputs.of(machine).push(DriverInput::LimitSpace((machine, true)));
    }

    /// Hosts a machine no longer, and lets it be created again. Its records stay, but the store does not hand them over a second time.
    pub(crate) async fn release(&self, name: &str) {
        let machine = MachineId::of(P::NAME, name);
        self.remove(machine).await;
        self.inner.claimed.lock().remove(&machine);
    }

    /// Accepts nothing any more, lets the writes under way become durable, says what waited for them, and stops.
    pub async fn shutdown(&self) {
        let stop = |inputs: &Arc<InputQueue<P>>| {
            let (done, stopped) = oneshot::channel();
            inputs.push_user(0, DriverInput::Shutdown { done }).ok().map(|()| stopped)
        };
        for stopped in Vec::from_iter(self.inner.inputs.all().iter().filter_map(stop)) {
            // An error says that the driver has gone, which is what was asked for.
            let _ = stopped.await;
        }
    }
}

impl<P: Protocol> Clone for DriverHandle<P> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner) }
    }
}

impl<P: Protocol> fmt::Debug for DriverHandle<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DriverHandle({})", P::NAME)
    }
}
