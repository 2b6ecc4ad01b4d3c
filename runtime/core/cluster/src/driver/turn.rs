//! One turn of a driver: everything that has arrived, every deadline that has passed, one frame per peer, one write.
//!
//! What may go before the write is durable leaves before the write begins; what may not leaves in the turn in which it ends. What
//! was committed takes effect after both: nobody waits for the application who need not.

use std::vec;

use actix::{Actor, ActorContext, AsyncContext, Context, StreamHandler};
use bytes::Bytes;
use synod_actors::overload::TURN;
use synod_protocols::{Input, LogIndex, NodeId, Protocol, RequestId, SessionId, Timestamp};
use synod_storage::{ReadFault, StoreFailure, Write, WriteFault};
use synod_wire::address::MachineId;
use synod_wire::decode;
use tokio::task::yield_now;

use crate::driver::input_queue::{DriverInput, Unanswered};
use crate::driver::machine_instance::MachineInstance;
use crate::driver::network::frame;
use crate::driver::state::Driver;
use crate::driver::wakes::{Wake, Wakes};

/// How often in one turn machines may ask to be called at once; beyond it others come first.
const ROUNDS: usize = 8;

impl<P: Protocol> Actor for Driver<P> {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Context<Self>) {
        context.add_stream(Wakes::new(self.inputs.clone(), self.clock.clone(), self.deadline.clone()));
    }
}

impl<P: Protocol> StreamHandler<Wake> for Driver<P> {
    fn handle(&mut self, _wake: Wake, context: &mut Context<Self>) {
        self.turn();
        if !self.stopping.is_empty() && self.is_flushed() {
            context.stop();
        }
    }
}

impl<P: Protocol> Drop for Driver<P> {
    /// Also when the whole place goes down: nobody waits for an answer that will not come.
    fn drop(&mut self) {
        let unfinished = self.unfinished.take().into_iter().flat_map(|(_, arrivals)| arrivals);
        for arrival in unfinished.chain(self.inputs.close()) {
            match arrival {
                DriverInput::Command { answer, .. } => answer.give(Err(Unanswered::Stopped)),
                DriverInput::Shutdown { done } => self.stopping.push(done),
                _ => {}
            }
        }
        if std::thread::panicking() {
            // Whoever runs the node has to know: none of its groups goes on here. Who ends the driver's thread knows.
            self.store.give_up(StoreFailure::Driver { protocol: P::NAME });
        }
        let waiting = std::mem::take(&mut self.stopping);
        self.farewell(waiting);
    }
}

impl<P: Protocol> Driver<P> {
    fn turn(&mut self) {
        let (now, arrivals) = self.unfinished.take().unwrap_or_else(|| {
            // Taken before the clock is read: what arrives is never stamped with a time before it came, however long this thread is
            // held up here, or a lease would end early.
            let arrivals = self.inputs.take().into_iter();
            (self.clock.now(), arrivals)
        });
        self.meters.turns.inc();
        self.arrive_in_time(now, arrivals);
        if self.unfinished.is_some() {
            // No timer may ring yet, because a heartbeat may be among those inputs.
            self.go_out(now);
            self.deadline.set(now);
            return;
        }
        if self.stopping.is_empty() {
            self.expire(now);
            self.seek_room(now);
        }
        self.go_out(now);
        self.apply_committed(now);
        self.welcome();
        let machines = self.deadlines.next().filter(|_| self.stopping.is_empty());
        let others = (!self.newcomers.is_empty()).then_some(now);
        let left = (!self.applying.is_empty()).then_some(now);
        let retries = [self.writes.retry_at(), self.keys.retry_at(), self.room.probe_at()];
        let deadlines = [machines, others, left].into_iter().chain(retries);
        self.deadline.set(deadlines.flatten().min().unwrap_or(Timestamp::NEVER));
    }

    /// Handles inputs until the thread's turn is over. The next turn goes on with the same `now`, as if the thread had been interrupted.
    fn arrive_in_time(&mut self, now: Timestamp, mut arrivals: vec::IntoIter<DriverInput<P>>) {
        let mut end = None;
        while let Some(arrival) = arrivals.next() {
            self.arrive(now, arrival);
            if arrivals.len() == 0 {
                return;
            }
            let time = self.clock.work_time_lately();
            if time >= *end.get_or_insert(time.after(TURN)) {
                self.unfinished = Some((now, arrivals));
                return;
            }
        }
    }

    /// Says that a machine is hosted, one in each turn: whoever begins thousands is held up by what these begin with, and goes on as they
    /// come to rest. What all of them need at the same time would otherwise stay taken.
    fn welcome(&mut self) {
        if let Some(done) = self.newcomers.pop_front() {
            // Who asked may have lost interest; the machine lives all the same.
            let _ = done.send(Ok(()));
        }
    }

    /// Sends what is to be sent, and writes what is to be written.
    pub(crate) fn go_out(&mut self, now: Timestamp) {
        self.fail_broken(now);
        let sent = self.links.flush();
        self.begin_write(now, sent);
        self.begin_key_write(now);
    }

    fn arrive(&mut self, now: Timestamp, arrival: DriverInput<P>) {
        match arrival {
            DriverInput::Frame { from, session, body } => self.frame(now, from, session, body),
            DriverInput::Bulk { from, session, header, stream } => self.bulk(from, session, header, stream),
            DriverInput::Reachable { peer, session } => {
                self.links.reachable(peer, session);
                self.step_all(now, &Input::Reachable { peer, session });
            }
            DriverInput::Unreachable { peer, session } => {
                if self.links.unreachable(peer, session) {
                    self.step_all(now, &Input::Unreachable { peer });
                }
            }
            DriverInput::Silent { peer } => {
                for machine in self.watches.silent(peer) {
                    self.step(now, machine, Input::Suspected { peer });
                }
            }
            DriverInput::Command { machine, command, answer } => self.command(now, machine, command, answer),
            DriverInput::Create(creation) => self.create(now, *creation),
            DriverInput::Reconfigure { machine, config } => self.reconfigure(now, machine, *config),
            DriverInput::FreeSpace(machine) => self.free_space(now, machine),
            DriverInput::RetainLog(machine) => self.retain_log(now, machine),
            DriverInput::PurgeLog(machine) => self.purge_log(now, machine),
            DriverInput::LimitSpace(limit) => self.limit_space(now, limit),
            DriverInput::Thawed { machine, result } => self.thawed(now, machine, result),
            DriverInput::Remove { machine, done } => self.dismiss(machine, done),
            DriverInput::Observe { machine, observer } => {
                let _ = observer.send(self.machines.get_mut(&machine).map(|hosted| hosted.observe()));
            }
            DriverInput::Written(result) => self.written(now, result),
            DriverInput::Space(available) => {
                if available {
                    self.writes.retry();
                }
                let changed = self.room.log_says(now, available);
                self.tell_space(now, changed);
            }
            DriverInput::Loaded { instance, request, result } => self.loaded(now, instance, request, result),
            DriverInput::Kept(result) => self.kept(now, result),
            DriverInput::Fetched { instance, request, result } if self.is_current(instance) => {
                self.fetched(now, instance, request, result);
            }
            DriverInput::SnapshotTaken { instance, result } if self.is_current(instance) => {
                self.snapshot_taken(now, instance.machine, result);
            }
            DriverInput::SnapshotSent { instance, to, index, delivered } if self.is_current(instance) => {
                self.step(now, instance.machine, Input::SnapshotSent { to, index, delivered });
            }
            DriverInput::SnapshotReceived { instance, from, message, meta } if self.is_current(instance) => {
                self.step(
                    now,
                    instance.machine,
                    Input::SnapshotReceived { from, message: Box::new(message), meta },
                );
                if let Some(hosted) = self.machines.get_mut(&instance.machine) {
                    hosted.transfers().decided(from);
                }
            }
            DriverInput::Installed { instance, result } if self.is_current(instance) => {
                self.installed(now, instance.machine, result)
            }
            // The machine they were meant for has left.
            DriverInput::SnapshotTaken { .. }
            | DriverInput::SnapshotSent { .. }
            | DriverInput::SnapshotReceived { .. }
            | DriverInput::Fetched { .. }
            | DriverInput::Installed { .. } => {}
            DriverInput::Shutdown { done } => self.stopping.push(done),
        }
    }

    fn frame(&mut self, now: Timestamp, from: NodeId, session: SessionId, mut body: Bytes) {
        if !self.stopping.is_empty() {
            return;
        }
        self.meters.frames_received.inc();
        while let Some(part) = frame::next(&mut body) {
            let Ok((machine, bytes)) = part else { return self.bad(from, "a cut frame") };
            if !self.machines.contains_key(&machine) {
                self.skip(machine);
                continue;
            }
            match frame::message::<P>(&bytes) {
                Ok(_) if self.links.holds_back(from, machine) => self.meters.dropped("not_founded"),
                Ok(message) => {
                    self.meters.messages_received.inc();
                    self.step(now, machine, Input::Message { from, session, message });
                }
                Err(error) => self.bad(from, &error.to_string()),
            }
        }
    }

    fn command(
        &mut self,
        now: Timestamp,
        machine: MachineId,
        command: P::Command,
        answer: crate::driver::input_queue::CommandReplier<P>,
    ) {
        if !self.stopping.is_empty() {
            return answer.give(Err(Unanswered::Stopped));
        }
        let Some(hosted) = self.machines.get_mut(&machine) else {
            return answer.give(Err(Unanswered::NoSuchMachine));
        };
        if !hosted.admits(&command) {
            return answer.give(Err(Unanswered::Busy));
        }
        let token = hosted.core.questions.ask(answer);
        let failed = hosted.core.has_failed();
        self.step(now, machine, Input::Command { token, command });
        self.release_questions(machine, failed);
    }

    fn written(&mut self, now: Timestamp, result: Result<(), WriteFault>) {
        for (done, removed) in self.leaving.drain(..) {
            // Who asked may have lost interest.
            let _ = done.send(removed);
        }
        match result {
            Ok(()) => {
                let finished = self.writes.finish();
                let changed = self.room.written(now, self.writes.is_put_off());
                self.tell_space(now, changed);
                for (instance, id) in finished {
                    if self.is_current(instance) {
                        self.durable(now, instance.machine, id);
                    }
                }
            }
            Err(WriteFault::NoSpace) => {
                self.writes.put_off(now);
                let changed = self.room.written(now, true);
                self.tell_space(now, changed);
            }
            Err(fault @ WriteFault::TooLarge { limit, .. }) => {
                let large = |write: &Write| write.body().len() as u64 > limit;
                self.evict(now, &fault, |_, writes| writes.iter().any(large));
            }
            Err(fault @ WriteFault::Gap { machine, .. }) => {
                self.evict(now, &fault, |other, _| other == machine)
            }
            Err(WriteFault::Failed) => self.fail_all(now),
        }
    }

    /// Nothing was written because of single machines: they fail, the others go on.
    fn evict(&mut self, now: Timestamp, fault: &WriteFault, guilty: impl Fn(MachineId, &[Write]) -> bool) {
        tracing::error!(protocol = P::NAME, %fault, "the log refused a write");
        let evicted = self.writes.evict(guilty);
        if evicted.is_empty() {
            return self.fail_all(now);
        }
        for instance in evicted {
            if self.is_current(instance) {
                self.fail(now, instance.machine);
            }
        }
    }

    fn fail_all(&mut self, now: Timestamp) {
        self.writes.clear();
        for machine in self.machines.keys().copied().collect::<Vec<_>>() {
            self.fail(now, machine);
        }
    }

    fn tell_space(&mut self, now: Timestamp, changed: bool) {
        if changed {
            let available = self.room.is_available();
            if available {
                tracing::info!(protocol = P::NAME, "the disk has room again");
            } else {
                tracing::warn!(
                    protocol = P::NAME,
                    "the disk is full: this node takes no writes and does not lead until there is room"
                );
            }
            self.step_all(now, &Input::Space { available });
        }
    }

    /// While there is no room, lets the log look for some, and the machines give some back.
    fn seek_room(&mut self, now: Timestamp) {
        if !self.writes.is_in_question() {
            // Whoever was refused room may have left, and nothing else would say that others have it.
            let changed = self.room.written(now, false);
            self.tell_space(now, changed);
        }
        if self.room.probe(now) {
            self.store.log().probe_space();
            if self.room.is_pressing() {
                self.step_all(now, &Input::Space { available: false });
            }
        }
    }

    fn loaded(
        &mut self,
        now: Timestamp,
        instance: MachineInstance,
        request: RequestId,
        result: Result<Vec<(LogIndex, Bytes)>, ReadFault>,
    ) {
        if !self.is_current(instance) {
            return;
        }
        let decoded = result.map_err(|fault| fault.to_string()).and_then(|entries| {
            let record =
                |(_, body): (LogIndex, Bytes)| decode(&body, usize::MAX).map_err(|error| error.to_string());
            entries.into_iter().map(record).collect::<Result<Vec<P::Record>, String>>()
        });
        match decoded {
            Ok(records) => self.step(now, instance.machine, Input::Loaded { request, records }),
            Err(error) => {
                // What was durable and cannot be read is lost: the machine must not go on as if it had it.
                tracing::error!(protocol = P::NAME, machine = ?instance.machine, error, "entries cannot be read back");
                self.fail(now, instance.machine);
            }
        }
    }

    fn expire(&mut self, now: Timestamp) {
        for _ in 0..ROUNDS {
            let due = self.deadlines.due(now);
            if due.is_empty() {
                return;
            }
            for machine in due {
                self.step(now, machine, Input::Timeout);
            }
        }
    }

    fn fail_broken(&mut self, now: Timestamp) {
        for instance in std::mem::take(&mut self.broken) {
            if self.is_current(instance) {
                self.fail(now, instance.machine);
            }
        }
    }

    /// Gives the log what waits for it; if something was `sent`, once that has left: the peers' disks are farther away than ours.
    fn begin_write(&mut self, now: Timestamp, sent: bool) {
        if self.writes.is_put_off() {
            self.forget_first();
        }
        let Some(batch) = self.writes.begin(now) else { return };
        self.meters.writes.inc();
        self.meters.records.inc_by(self.writes.records() as u64);
        self.meters.records_per_write.observe(self.writes.records() as f64);
        let (log, inputs) = (self.store.log().clone(), self.inputs.clone());
        let write = move || log.write(batch, move |result| inputs.push(DriverInput::Written(result)));
        if !sent {
            return write();
        }
        // Frames leave in tasks of this thread, all of which have their turn first.
        actix::spawn(async move {
            yield_now().await;
            write();
        });
    }

    /// What waits for room must not keep room from being made: what its machines forget goes before it, and so do their snapshots of what is
    /// in the log.
    fn forget_first(&mut self) {
        for forgotten in self.writes.take_forgotten() {
            // Each by itself: one that does not fit holds up no other. Should the log fail, whoever waits for a write hears of it.
            self.store.log().write_patiently(vec![forgotten], drop);
        }
        let freezing = self.machines.iter().filter(|(_, hosted)| hosted.freezing.is_some());
        for machine in freezing.map(|(machine, _)| *machine).collect::<Vec<_>>() {
            self.write_snapshot(machine);
        }
    }

    pub(crate) fn step_all(&mut self, now: Timestamp, input: &Input<P>) {
        for machine in self.machines.keys().copied().collect::<Vec<_>>() {
            self.step(now, machine, input.clone());
        }
    }

    /// A peer broke the rules of the wire.
    pub(crate) fn bad(&mut self, from: NodeId, what: &str) {
        self.meters.bad.inc();
        // One word for each connection: a newer version may say again and again what this one does not know.
        if self.links.is_news(from) {
            tracing::warn!(
                protocol = P::NAME,
                peer = self.links.name_of(from),
                what,
                "a peer's message was not understood"
            );
        } else {
            tracing::debug!(protocol = P::NAME, peer = %from, what, "a peer's message was not understood");
        }
    }

    pub(crate) fn is_current(&self, instance: MachineInstance) -> bool {
        self.machines.get(&instance.machine).is_some_and(|hosted| hosted.instance == instance)
    }
}
