//! Carrying out what machines want done: the only `match` over effects.
//!
//! Decides nothing about a protocol; each effect is handed to the part that it concerns.

use std::collections::VecDeque;
use std::mem;

use synod_protocols::{Effect, Input, LogWork, Protocol, Records, Timestamp, WriteId};
use synod_storage::Write;
use synod_wire::address::MachineId;

use crate::driver::applying::ApplyLimit;
use crate::driver::disk::log_writes::encode_records;
use crate::driver::input_queue::DriverInput;
use crate::driver::panic_guard::guard;
use crate::driver::state::Driver;

impl<P: Protocol> Driver<P> {
    /// Gives a machine one input, and carries out what it wants done, until it wants nothing more.
    pub(crate) fn step(&mut self, now: Timestamp, machine: MachineId, input: Input<P>) {
        let (mut next, mut inputs) = (Some(input), VecDeque::new());
        let mut outbox = mem::take(&mut self.outbox);
        while let Some(input) = next.take().or_else(|| inputs.pop_front()) {
            let Some(hosted) = self.machines.get_mut(&machine) else { break };
            hosted.core.handle(now, input, &mut outbox);
            self.meters.steps.inc();
            for path in outbox.take_reached() {
                self.meters.reached(path);
            }
            for effect in outbox.drain() {
                let hosted = self.machines.get_mut(&machine);
                if let Some(effect) = hosted.and_then(|hosted| hosted.core.admit(effect)) {
                    inputs.extend(self.carry_out(machine, effect));
                }
            }
        }
        self.outbox = outbox;
        if let Some(hosted) = self.machines.get_mut(&machine) {
            hosted.host.stepped(&hosted.core.machine);
            self.deadlines.set(machine, hosted.core.machine.next_deadline());
        }
    }

    /// Carries out what no longer has to wait.
    pub(crate) fn release(&mut self, now: Timestamp, machine: MachineId) {
        while let Some(hosted) = self.machines.get_mut(&machine)
            && let Some(effect) = hosted.core.release()
        {
            if let Some(input) = self.carry_out(machine, effect) {
                self.step(now, machine, input);
            }
        }
    }

    /// Carries out one effect; gives the input that answers it at once.
    fn carry_out(&mut self, machine: MachineId, effect: Effect<P>) -> Option<Input<P>> {
        let hosted = self.machines.get_mut(&machine)?;
        let instance = hosted.instance;
        match effect {
            Effect::Send { to, message, .. } => self.links.send(to, machine, message),
            Effect::SendDatagram { to, message, .. } => self.links.send_datagram(to, machine, &message),
            Effect::Reply { token, reply, .. } => {
                if let Some(answer) = hosted.core.questions.answer(token) {
                    answer.give(Ok(reply));
                }
            }
            Effect::Emit { event, .. } => {
                if guard::<P, _>(&hosted.name, || hosted.host.event(&event)).is_none() {
                    self.broken.push(instance);
                }
                hosted.tell(event);
            }
            Effect::Persist { id, records } => self.persist(machine, id, &records),
            Effect::Truncate { id, from } => self.write(machine, id, [Write::Truncate { from }]),
            Effect::Compact { id, upto } => self.write(machine, id, [Write::Compact { upto }]),
            Effect::Log(LogWork::Load { request, from, to, max_bytes }) => {
                let inputs = self.inputs.clone();
                self.store.log().read(machine, from, to, max_bytes, move |result| {
                    inputs.push(DriverInput::Loaded { instance, request, result });
                });
            }
            Effect::Log(LogWork::Apply { entries }) => self.applying.push_back((instance, entries)),
            Effect::Log(LogWork::TakeSnapshot { meta }) => {
                // Of the state after the last `Apply`.
                let mut own = self.take_committed(instance).into_iter().map(|(_, entries)| entries).collect();
                let applied = self.catch_up(instance, &mut own, ApplyLimit::NONE);
                if !self.broken.contains(&instance) {
                    self.take_snapshot(machine, meta);
                }
                return applied;
            }
            Effect::Log(LogWork::SendSnapshot { to, message }) => self.send_snapshot(machine, to, message),
            Effect::Log(LogWork::InstallSnapshot { from, meta, .. }) => {
                self.begin_install(machine, from, meta)
            }
            Effect::Log(LogWork::DropSnapshot { from }) => {
                self.store.snapshots().drop_received(machine, from)
            }
            Effect::Keys(work) => return self.work_on_keys(instance, work),
            Effect::Watch { peers } => {
                if !peers.is_empty() {
                    hosted.core.shrink();
                }
                for peer in self.watches.set(machine, peers) {
                    self.inputs.push(DriverInput::Silent { peer });
                }
            }
        }
        None
    }

    /// Every write of the machine up to `id` is durable: what waited for it is said, then the machine is told, unless it cannot go on.
    pub(crate) fn durable(&mut self, now: Timestamp, machine: MachineId, id: WriteId) {
        let alive = self.machines.get_mut(&machine).filter(|hosted| !hosted.core.has_failed());
        let Some(hosted) = alive else { return };
        hosted.core.persisted(id);
        self.release(now, machine);
        self.write_snapshot(machine);
        self.step(now, machine, Input::Persisted(id));
    }

    /// The machine cannot go on, as after a write that failed: it is told once, and what waits for a write is never said.
    pub(crate) fn fail(&mut self, now: Timestamp, machine: MachineId) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        if !hosted.core.fail() {
            return;
        }
        tracing::error!(
            protocol = P::NAME,
            machine = &*hosted.name,
            "the machine cannot go on and has stopped"
        );
        guard::<P, _>(&hosted.name, || hosted.host.failed());
        self.writes.withdraw(hosted.instance);
        self.step(now, machine, Input::WriteFailed);
        if let Some(hosted) = self.machines.get_mut(&machine) {
            // Whoever got no answer from the machine learns that the outcome is unknown.
            hosted.core.questions.clear();
        }
    }

    fn persist(&mut self, machine: MachineId, id: WriteId, records: &Records<P::Record>) {
        match encode_records::<P>(records) {
            Ok(writes) => self.write(machine, id, writes),
            Err(error) => {
                tracing::error!(protocol = P::NAME, ?machine, error, "a record cannot be encoded");
                if let Some(hosted) = self.machines.get(&machine) {
                    self.broken.push(hosted.instance);
                }
            }
        }
    }

    fn write(&mut self, machine: MachineId, id: WriteId, writes: impl IntoIterator<Item = Write>) {
        if let Some(hosted) = self.machines.get(&machine) {
            self.writes.add(hosted.instance, id, writes);
        }
    }
}
