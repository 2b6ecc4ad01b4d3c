//! Adds machines to a driver and removes them.
//!
//! A machine that leaves keeps its records on the disk.

use std::collections::BTreeSet;
use std::sync::Arc;

use synod_actors::env::spawn_boxed;
use synod_protocols::interpreter::Interpreter;
use synod_protocols::log::SnapshotMeta;
use synod_protocols::prng::Prng;
use synod_protocols::{Input, Protocol, Recovered, Timestamp};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::driver::host::Host;
use crate::driver::input_queue::{Creation, DriverInput, Uncreated};
use crate::driver::machine_instance::MachineInstance;
use crate::driver::machines::{Hosted, StartingMachine};
use crate::driver::panic_guard::guard;
use crate::driver::snapshot::installation::Installation;
use crate::driver::snapshot::thaw::{ThawFault, Thawed};
use crate::driver::state::Driver;

impl<P: Protocol> Driver<P> {
    /// Begins to host a machine: at once, or when its snapshot has been read beside this thread.
    pub(crate) fn create(&mut self, now: Timestamp, creation: Creation<P>) {
        let Creation { machine, name, config, recovered, host, done } = creation;
        if self.machines.contains_key(&machine) || self.coming.contains_key(&machine) {
            // Who asked may have lost interest.
            let _ = done.send(Err(Uncreated::Exists));
            return;
        }
        if self.store.has_removed(machine) {
            // Its removal has been here already, and would not find it again.
            let _ = done.send(Err(Uncreated::Removed));
            return;
        }
        let begun = guard::<P, _>(&name, || {
            let host = host();
            let thaw = recovered.snapshot.is_some().then(|| host.thaw());
            (host, thaw)
        });
        let Some((host, thaw)) = begun else {
            let _ = done.send(Err(Uncreated::Panicked));
            return;
        };
        let coming = StartingMachine { name, config, recovered, host, done };
        let Some(thaw) = thaw else { return self.admit(now, machine, coming) };
        let (inputs, snapshots) = (Arc::clone(&self.inputs), self.store.snapshots().clone());
        self.coming.insert(machine, Box::new(coming));
        // Its records were handed over: it could not begin once more in the life of the process.
        spawn_boxed(async move {
            let result = Installation { snapshots, machine, received: None, thaw }.carry_out().await;
            inputs.push(DriverInput::Thawed { machine, result });
        });
    }

    /// The snapshot of a machine that is about to be hosted was read.
    pub(crate) fn thawed(
        &mut self,
        now: Timestamp,
        machine: MachineId,
        result: Result<(SnapshotMeta, Thawed), ThawFault>,
    ) {
        // It may have been removed meanwhile.
        let Some(coming) = self.coming.remove(&machine) else { return };
        let uncreated = match result {
            Ok((_, thawed)) => match self.put(&coming.name, thawed) {
                Some(()) => return self.admit(now, machine, *coming),
                None => Uncreated::Panicked,
            },
            Err(fault) => Uncreated::Snapshot(fault),
        };
        coming.refuse(uncreated);
    }

    /// Hosts a machine whose application is ready, and tells it what it has missed.
    fn admit(&mut self, now: Timestamp, machine: MachineId, coming: StartingMachine<P>) {
        if !self.stopping.is_empty() {
            return coming.refuse(Uncreated::Stopped);
        }
        let StartingMachine { name, config, recovered, host, done } = coming;
        self.revive(machine, name, config, recovered, host);
        self.newcomers.push_back(done);
        self.tell_surroundings(now, machine);
    }

    /// Begins an empty machine again with other settings. One that has written something has made promises, and stays as it is.
    pub(crate) fn reconfigure(&mut self, now: Timestamp, machine: MachineId, config: P::Config) {
        let Some(hosted) = self.machines.get_mut(&machine).filter(|hosted| hosted.is_untouched()) else {
            return;
        };
        let value = P::restore(config, Prng::fork(self.seed, machine.0).next_u64(), Recovered::default());
        self.deadlines.set(machine, value.next_deadline());
        hosted.core = Interpreter::new(value);
        self.tell_surroundings(now, machine);
    }

    /// Reports a full disk and then the truth, with no input between them.
    pub(crate) fn free_space(&mut self, now: Timestamp, machine: MachineId) {
        if let Some(hosted) = self.machines.get_mut(&machine) {
            // A replaced snapshot takes room, and may have erased data.
            hosted.end_resumptions();
        }
        for available in [false, self.room.is_available()] {
            self.step(now, machine, Input::Space { available });
        }
    }

    /// Lets the host say what stays of the log. The machine forgets the rest at the timeout.
    pub(crate) fn retain_log(&mut self, now: Timestamp, machine: MachineId) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        hosted.host.retain_log(&mut hosted.core.machine);
        self.step(now, machine, Input::Timeout);
    }

    pub(crate) fn purge_log(&mut self, now: Timestamp, machine: MachineId) {
        if let Some(hosted) = self.machines.get_mut(&machine) {
            // A replaced snapshot may have erased data.
            hosted.end_resumptions();
        }
        self.retain_log(now, machine);
    }

    pub(crate) fn limit_space(&mut self, now: Timestamp, (machine, is_allowed): (MachineId, bool)) {
        self.step(now, machine, Input::Space { available: is_allowed && self.room.is_available() });
    }

    /// Tells a new machine of a full disk and of the links that are up.
    fn tell_surroundings(&mut self, now: Timestamp, machine: MachineId) {
        if !self.room.is_available() {
            self.step(now, machine, Input::Space { available: false });
        }
        let links: Vec<_> = self.links.up().collect();
        for (peer, session) in links {
            self.step(now, machine, Input::Reachable { peer, session });
        }
    }

    /// Ends the hosting of a machine, and says so once nothing of it can come to the log any more: its records may then be removed.
    pub(crate) fn dismiss(&mut self, machine: MachineId, done: oneshot::Sender<bool>) {
        let hosted = self.machines.get(&machine);
        let is_writing = hosted.is_some_and(|hosted| self.writes.is_writing(hosted.instance));
        let removed = self.remove(machine);
        if is_writing || !self.leaving.is_empty() {
            self.leaving.push((done, removed));
        } else {
            // Who asked may have lost interest.
            let _ = done.send(removed);
        }
    }

    /// Ends the hosting of a machine; says whether it was hosted. Its unanswered callers learn that the outcome is unknown.
    pub(crate) fn remove(&mut self, machine: MachineId) -> bool {
        self.deadlines.set(machine, None);
        self.watches.set(machine, BTreeSet::new());
        let coming = self.coming.remove(&machine).map(|coming| coming.end()).is_some();
        let Some(hosted) = self.machines.remove(&machine) else { return coming };
        self.writes.forget(hosted.instance);
        hosted.end();
        true
    }

    /// Whether nothing that was promised waits for the disk, and nobody for an application.
    pub(crate) fn is_flushed(&self) -> bool {
        self.applying.is_empty()
            && self.unfinished.is_none()
            && self.writes.is_idle()
            && self.keys.is_idle()
            && self.machines.values().all(|hosted| hosted.core.installing().is_none())
    }

    /// Lets go of everybody who waits for the driver.
    pub(crate) fn farewell(&mut self, waiting: Vec<oneshot::Sender<()>>) {
        self.store.snapshots().leave();
        std::mem::take(&mut self.machines).into_values().for_each(|hosted| hosted.end());
        std::mem::take(&mut self.coming).into_iter().for_each(|(_, coming)| coming.end());
        for done in waiting {
            // Who asked may have lost interest.
            let _ = done.send(());
        }
    }

    fn revive(
        &mut self,
        machine: MachineId,
        name: Arc<str>,
        config: P::Config,
        recovered: Recovered<P::Record>,
        host: Box<dyn Host<P>>,
    ) {
        let seed = Prng::fork(self.seed, machine.0).next_u64();
        self.last_generation += 1;
        let instance = MachineInstance { machine, generation: self.last_generation };
        let value = P::restore(config, seed, recovered);
        self.deadlines.set(machine, value.next_deadline());
        let mut hosted = Hosted::new(instance, name, value, host);
        hosted.host.set_clock(&self.clock);
        if let Some(left) = self.store.snapshots().left(machine) {
            hosted.transfers().resume(left);
        }
        self.machines.insert(machine, Box::new(hosted));
    }
}
