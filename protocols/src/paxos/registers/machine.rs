//! The one `match` over what a node with registers takes in.

use bytes::Bytes;

use crate::paxos::registers::agenda::{Agenda, Task, Wish};
use crate::paxos::registers::config::Config;
use crate::paxos::registers::message::{Command, Event, Message, Refusal, Reply};
use crate::paxos::registers::record::Record;
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::upkeep::Purpose;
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
            let reading = self.shelf.read(Bytes::new());
            out.get(reading, Bytes::new());
        }
        match input {
            Input::Message { from, message, .. } if !self.has_failed => self.hear(now, from, message, out),
            Input::Command { token, command } => self.obey(now, token, command, out),
            Input::Timeout => self.tick(now, out),
            Input::Persisted(id) => {
                self.note_durable(id);
                self.go_on_with_chore(now, out);
            }
            Input::WriteFailed => self.fail(out),
            Input::Space { available } => self.has_space = available,
            Input::Reachable { peer, .. } => self.greet(now, peer, out),
            Input::Unreachable { peer } => {
                self.upkeep.linked.remove(&peer);
            }
            Input::Fetched { request, record } => self.on_fetched(now, request, record, out),
            Input::Listed { request, keys } => self.on_listed(now, request, keys, out),
            // It has no log.
            _ => {}
        }
        loop {
            if let Some(message) = self.local.pop_front() {
                self.hear(now, self.config.id, message, out);
            } else if let Some((errand, reply)) = self.returned.pop_front() {
                self.on_errand(now, errand, reply, out);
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
        let upkeep = self.upkeep_deadline();
        [alarm, introduction, upkeep].into_iter().flatten().min().filter(|_| !self.has_failed)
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
                self.with_agenda(now, &key, out, |it, agenda, out| {
                    it.on_promised(now, (&key, agenda), from, ballot, accepted, out);
                });
            }
            Message::Accepted { key, ballot } => {
                self.with_agenda(now, &key, out, |it, agenda, out| {
                    it.on_accepted((&key, agenda), from, ballot, out);
                });
            }
            Message::Refused { key, ballot, promised } => {
                self.with_agenda(now, &key, out, |it, agenda, _| {
                    it.on_refused(now, agenda, from, ballot, promised);
                });
            }
            Message::Holds { number, accepted, .. } if self.upkeep.burials.contains_key(&number) => {
                self.on_mark(now, from, number, accepted, out);
            }
            Message::Holds { key, number, accepted } => {
                self.with_agenda(now, &key, out, |it, agenda, out| {
                    it.on_holds(now, (&key, agenda), from, number, accepted, out);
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

    fn obey(&mut self, now: Timestamp, token: Token, command: Command, out: &mut Outbox<Self>) {
        if self.has_failed {
            return self.refuse(token, Refusal::Failed(Outcome::NotExecuted), out);
        }
        match command {
            Command::Get { key } => self.take_on(now, token, key, Wish::Get, out),
            Command::Change { key, change } => self.take_on(now, token, key, Wish::Change(change), out),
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
    pub(super) fn take_on(
        &mut self,
        now: Timestamp,
        token: Token,
        key: Bytes,
        wish: Wish,
        out: &mut Outbox<Self>,
    ) {
        let until = now.after(self.config.patience);
        self.last_question += 1;
        let number = self.last_question;
        self.agendas.entry(key.clone()).or_default();
        self.with_agenda(now, &key, out, |_, agenda, _| {
            let is_read = matches!(wish, Wish::Get | Wish::Copy);
            let task = Task { number, token, wish, until, tried: Vec::new() };
            if is_read { agenda.reads.push(task) } else { agenda.changes.push_back(task) }
        });
    }

    /// The disk has failed: this node answers nothing any more.
    fn fail(&mut self, out: &mut Outbox<Self>) {
        self.has_failed = true;
        self.alarms.clear();
        if let Some(Purpose::Wanted { token, .. }) = self.upkeep.transition.take().map(|it| it.purpose) {
            self.refuse(token, Refusal::Failed(Outcome::Unknown), out);
        }
        let agendas = std::mem::take(&mut self.agendas).into_values();
        for (token, outcome) in agendas.flat_map(Agenda::end) {
            self.refuse(token, Refusal::Failed(outcome), out);
        }
    }

    fn tick(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if self.introductions.again_at.is_some_and(|at| at <= now) {
            self.introduce(now, out);
            self.consider_admission(now, out);
        }
        self.see_to_upkeep(now, out);
        while let Some((_, key)) = self.alarms.first().filter(|(at, _)| *at <= now).cloned() {
            self.with_agenda(now, &key, out, |it, agenda, out| {
                for (token, outcome) in agenda.expire(now) {
                    it.refuse(token, Refusal::NoQuorum(outcome), out);
                }
                it.go_on_with_round(now, &key, agenda, out);
                it.go_on_with_inquiry(now, &key, agenda, out);
            });
        }
    }

    /// Does something for a key for which something is to be done, and begins what can begin then.
    pub(super) fn with_agenda(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        out: &mut Outbox<Self>,
        act: impl FnOnce(&mut Self, &mut Agenda, &mut Outbox<Self>),
    ) {
        let Some(mut agenda) = self.agendas.remove(key) else { return };
        act(self, &mut agenda, out);
        self.begin_round(now, key, &mut agenda, out);
        self.begin_inquiry(now, key, &mut agenda, out);
        let alarm = agenda.next_alarm().filter(|_| !agenda.is_empty());
        if alarm != agenda.alarm {
            if let Some(earlier) = agenda.alarm {
                self.alarms.remove(&(earlier, key.clone()));
            }
            self.alarms.extend(alarm.map(|at| (at, key.clone())));
            agenda.alarm = alarm;
        }
        if !agenda.is_empty() {
            self.agendas.insert(key.clone(), agenda);
        }
    }
}
