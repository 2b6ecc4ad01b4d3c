//! Dispatches the inputs of a node with registers.

use bytes::Bytes;

use crate::paxos::registers::config::Config;
use crate::paxos::registers::message::{Command, Event, Message, Refusal, Reply};
use crate::paxos::registers::record::Record;
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::tracker::maintenance::Purpose;
use crate::paxos::registers::tracker::pending_operations::{KeyOperation, PendingOperations, Task};
use crate::protocol::{Input, Outbox, Protocol, Recovered};
use crate::types::{NodeId, Outcome, Timestamp, Token};

impl Protocol for Registers {
    const NAME: &'static str = "registers";
    const KEEPS_KEYS: bool = true;

    type Config = Config;
    type Message = Message;
    type Command = Command;
    type Reply = Reply;
    type Event = Event;
    type Record = Record;

    fn restore(config: Config, seed: u64, _nothing: Recovered<Record>) -> Self {
        Self::new(config, seed)
    }

    /// Its records are not in the log.
    fn outlives_damage(_config: &Config) -> bool {
        true
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        if !self.has_begun {
            self.has_begun = true;
            let reading = self.acceptors.read(Bytes::new());
            out.get(reading, Bytes::new());
        }
        match input {
            Input::Message { from, message, .. } if !self.has_failed => self.hear(now, from, message, out),
            Input::Command { token, command } => self.on_command(now, token, command, out),
            Input::Timeout => self.tick(now, out),
            Input::Persisted(id) => {
                self.note_durable(id);
                self.continue_scan(now, out);
            }
            Input::WriteFailed => self.fail(out),
            Input::Space { available } => self.has_space = available,
            Input::Reachable { peer, .. } => self.greet(now, peer, out),
            Input::Unreachable { peer } => {
                self.maintenance.linked.remove(&peer);
            }
            Input::Fetched { request, record } => self.on_fetched(now, request, record, out),
            Input::Listed { request, keys } => self.on_listed(now, request, keys, out),
            // It has no log.
            _ => {}
        }
        loop {
            if let Some(message) = self.local.pop_front() {
                self.hear(now, self.config.id, message, out);
            } else if let Some((task, reply)) = self.returned.pop_front() {
                self.on_task_done(now, task, reply, out);
            } else {
                break;
            }
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        if !self.has_begun {
            return Some(Timestamp::ZERO);
        }
        let alarm = self.alarms.first().map(|(at, _)| *at);
        let introduction = self.introductions.again_at;
        let maintenance = self.maintenance_deadline();
        [alarm, introduction, maintenance].into_iter().flatten().min().filter(|_| !self.has_failed)
    }

    fn payload_bytes(command: &Command) -> usize {
        match command {
            Command::Get { key } => key.len(),
            Command::Change { key, change } => key.len() + change.value.as_ref().map_or(0, Bytes::len),
            Command::SetMembers { nodes } => nodes.len() * size_of::<NodeId>(),
            Command::Status => 0,
        }
    }
}

impl Registers {
    fn hear(&mut self, now: Timestamp, from: NodeId, message: Message, out: &mut Outbox<Self>) {
        match message {
            Message::Ask { epoch, key, request } => self.on_ask(now, from, (epoch, key, request), out),
            Message::Promised { key, ballot, accepted } => {
                self.with_pending(now, &key, out, |it, pending, out| {
                    it.on_promised(now, (&key, pending), from, ballot, accepted, out);
                });
            }
            Message::Accepted { key, ballot } => {
                self.with_pending(now, &key, out, |it, pending, out| {
                    it.on_accepted((&key, pending), from, ballot, out);
                });
            }
            Message::Refused { key, ballot, promised } => {
                self.with_pending(now, &key, out, |it, pending, _| {
                    it.on_refused(now, pending, from, ballot, promised);
                });
            }
            Message::Holds { number, accepted, .. } if self.maintenance.collections.contains_key(&number) => {
                self.on_mark(now, from, number, accepted, out);
            }
            Message::Holds { key, number, accepted } => {
                self.with_pending(now, &key, out, |it, pending, out| {
                    it.on_holds(now, (&key, pending), from, number, accepted, out);
                });
            }
            Message::Introduce { store } => self.on_introduce(from, store, out),
            Message::Known { store } => self.on_known(now, from, store, out),
            Message::Epoch(epoch) => self.on_epoch(now, from, epoch, out),
            Message::Members(members) => self.adopt(now, members, out),
            Message::Probe { epoch } => self.on_probe(now, from, epoch, out),
            Message::Present { epoch, store, votes, is_clean } => {
                self.on_present(now, (from, epoch), (store, votes, is_clean), out);
            }
            Message::Copied { epoch } => self.on_copied(now, from, epoch, out),
        }
    }

    fn on_command(&mut self, now: Timestamp, token: Token, command: Command, out: &mut Outbox<Self>) {
        if self.has_failed {
            return self.refuse(token, Refusal::Failed(Outcome::NotExecuted), out);
        }
        match command {
            Command::Get { key } => self.take_on(now, token, key, KeyOperation::Get, out),
            Command::Change { key, change } => {
                self.take_on(now, token, key, KeyOperation::Change(change), out)
            }
            Command::SetMembers { nodes } => {
                self.begin_transition(now, Purpose::Wanted { token, nodes }, out);
            }
            Command::Status => {
                self.ask_for_arrivals(out);
                self.reply(token, Reply::Status(Box::new(self.status())), out);
            }
        }
    }

    /// Lets a request for a key wait for its turn.
    pub(crate) fn take_on(
        &mut self,
        now: Timestamp,
        token: Token,
        key: Bytes,
        operation: KeyOperation,
        out: &mut Outbox<Self>,
    ) {
        let until = now.after(self.config.patience);
        self.last_question += 1;
        let number = self.last_question;
        self.pending_by_key.entry(key.clone()).or_default();
        self.with_pending(now, &key, out, |_, pending, _| {
            let is_read = matches!(operation, KeyOperation::Get | KeyOperation::Copy);
            let task = Task { number, token, operation, until, tried: Vec::new() };
            if is_read { pending.reads.push(task) } else { pending.changes.push_back(task) }
        });
    }

    /// The disk has failed: this node answers nothing any more.
    fn fail(&mut self, out: &mut Outbox<Self>) {
        self.has_failed = true;
        self.alarms.clear();
        if let Some(Purpose::Wanted { token, .. }) = self.maintenance.transition.take().map(|it| it.purpose) {
            self.refuse(token, Refusal::Failed(Outcome::Unknown), out);
        }
        let pending_by_key = std::mem::take(&mut self.pending_by_key).into_values();
        for (token, outcome) in pending_by_key.flat_map(PendingOperations::end) {
            self.refuse(token, Refusal::Failed(outcome), out);
        }
    }

    fn tick(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if self.introductions.again_at.is_some_and(|at| at <= now) {
            self.introduce(now, out);
            self.consider_admission(now, out);
        }
        self.run_maintenance(now, out);
        while let Some((_, key)) = self.alarms.first().filter(|(at, _)| *at <= now).cloned() {
            self.with_pending(now, &key, out, |it, pending, out| {
                for (token, outcome) in pending.expire(now) {
                    it.refuse(token, Refusal::NoQuorum(outcome), out);
                }
                it.go_on_with_round(now, &key, pending, out);
                it.continue_quorum_read(now, &key, pending, out);
            });
        }
    }

    /// Does something for a key for which something is to be done, and begins what can begin then.
    pub(crate) fn with_pending(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        out: &mut Outbox<Self>,
        act: impl FnOnce(&mut Self, &mut PendingOperations, &mut Outbox<Self>),
    ) {
        let Some(mut pending) = self.pending_by_key.remove(key) else { return };
        act(self, &mut pending, out);
        self.begin_round(now, key, &mut pending, out);
        self.begin_quorum_read(now, key, &mut pending, out);
        let alarm = pending.next_alarm().filter(|_| !pending.is_empty());
        if alarm != pending.alarm {
            if let Some(earlier) = pending.alarm {
                self.alarms.remove(&(earlier, key.clone()));
            }
            self.alarms.extend(alarm.map(|at| (at, key.clone())));
            pending.alarm = alarm;
        }
        if !pending.is_empty() {
            self.pending_by_key.insert(key.clone(), pending);
        }
    }
}
