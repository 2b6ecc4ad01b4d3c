//! Dispatches the inputs of a causal replica.

use bytes::Bytes;

use crate::protocol::{Input, Outbox, Protocol, Recovered};
use crate::store::causal::command::{CausalCommand, CausalReply};
use crate::store::causal::config::Config;
use crate::store::causal::message::Message;
use crate::store::causal::peer::SnapshotReader;
use crate::store::causal::record::{CHECKPOINT, COLLECTED, CausalRecord, VALUES, listed_keys};
use crate::store::causal::state::{Causal, ReadPurpose, ReplicaPhase};
use crate::types::{NodeId, RequestId, Timestamp, WriteId};

impl Protocol for Causal {
    const NAME: &'static str = "store.causal";
    const KEEPS_KEYS: bool = true;

    type Config = Config;
    type Message = Message;
    type Command = CausalCommand;
    type Reply = CausalReply;
    type Event = std::convert::Infallible;
    type Record = CausalRecord;

    fn restore(config: Config, seed: u64, _nothing: Recovered<CausalRecord>) -> Self {
        Self::new(config, seed)
    }

    /// Its records are not in the log.
    fn outlives_damage(_config: &Config) -> bool {
        true
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        if self.phase == ReplicaPhase::New {
            self.phase = ReplicaPhase::Loading;
            match self.keeps_one() {
                true => out.get(self.read_for(ReadPurpose::Collected), COLLECTED),
                false => out.get(self.read_for(ReadPurpose::Checkpoint), CHECKPOINT),
            }
        }
        match input {
            Input::Command { token, command } => self.on_command(now, token, command, out),
            _ if self.phase == ReplicaPhase::Failed => {}
            Input::Message { from, message, .. } => self.on_message(from, message, out),
            Input::Timeout => self.on_timeout(now, out),
            Input::Persisted(write) => self.on_persisted(write),
            Input::WriteFailed => self.fail(out),
            Input::Space { available } => self.has_space = available,
            Input::Reachable { peer, .. } => self.on_link_up(peer, out),
            Input::Unreachable { peer } => {
                self.peers.entry(peer).and_modify(|peer| peer.is_link_down = true);
                self.has_news = true;
            }
            Input::Fetched { request, record } => self.on_fetched(request, record, out),
            Input::Listed { request, keys } => self.on_listed(request, &keys, out),
            // It has no log of the driver's.
            _ => {}
        }
        if self.phase == ReplicaPhase::Running {
            self.proceed(out);
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        let request = self.waiting.first_key_value().map(|((deadline, _), _)| *deadline);
        match self.phase {
            ReplicaPhase::New => Some(Timestamp::ZERO),
            ReplicaPhase::Loading | ReplicaPhase::Outdated => request,
            ReplicaPhase::Running => Some(request.map_or(self.next_tick, |at| at.min(self.next_tick))),
            ReplicaPhase::Failed => None,
        }
    }

    fn payload_bytes(command: &CausalCommand) -> usize {
        match command {
            CausalCommand::Read { key, .. } => key.len(),
            CausalCommand::Write { key, value, .. } => key.len() + value.as_ref().map_or(0, Bytes::len),
            CausalCommand::Sync { .. }
            | CausalCommand::Scan { .. }
            | CausalCommand::SetMembers { .. }
            | CausalCommand::Snapshot { .. }
            | CausalCommand::AcceptLateWrites
            | CausalCommand::Status => 0,
        }
    }
}

impl Causal {
    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Outbox<Self>) {
        if self.phase != ReplicaPhase::Running || from == self.config.id {
            return;
        }
        match message {
            Message::Have { clock, floor, round, echo } => self.on_have(from, (clock, floor), round, echo),
            Message::Push { after, update } => self.on_push(from, after, update),
            Message::Pull { clock } => self.on_pull(from, clock, out),
            Message::Batch { after, updates } => self.on_batch(from, &after, updates, out),
            Message::Copy { transfer, after } => self.on_copy(SnapshotReader::Replica(from), transfer, after),
            Message::Page { after, clock, stamp, page } => {
                self.on_page(from, after, (clock, stamp), page, out)
            }
            Message::AskCounter { actor, round } => self.on_ask_counter(from, actor, round, out),
            Message::Counter { round, counter } => self.on_counter(from, round, counter),
            Message::Compare(question) => self.on_compare(from, question),
            Message::Values { round, page } => self.on_values(from, round, page),
        }
    }

    fn on_timeout(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        self.expire_requests(now, out);
        if self.phase != ReplicaPhase::Running || now < self.next_tick {
            return;
        }
        self.next_tick = now.after(self.config.interval);
        self.compare_with_peers(out);
        self.note_progress();
        self.expire_exports();
        self.ask_for_counters(out);
        self.retry_import(out);
        self.repair(out);
        self.trim_log(out);
        self.begin_sweep();
        self.begin_comparison();
        self.note_era();
        self.tick += 1;
        self.has_news = true;
    }

    fn on_persisted(&mut self, durable: WriteId) {
        self.durable_write = self.durable_write.max(durable);
        self.cache.settle(durable);
        while let Some((_, bytes, dot)) = self.unsynced.pop_front_if(|(write, ..)| *write <= durable) {
            self.unsynced_bytes -= bytes;
            let Some(dot) = dot else { continue };
            self.durable.add(dot);
            // The write's node may wait for this copy.
            if let Some(origin) = self.peers.values_mut().find(|peer| peer.actor == Some(dot.actor)) {
                origin.is_owed_report = true;
            }
        }
        self.has_news = true;
    }

    fn on_fetched(&mut self, request: RequestId, record: Option<CausalRecord>, out: &mut Outbox<Self>) {
        match (self.disk_reads.remove(&request), record) {
            (Some(ReadPurpose::Collected), record) => {
                if let Some(CausalRecord::Collected(found)) = record {
                    self.fence.collected = found;
                }
                out.get(self.read_for(ReadPurpose::Checkpoint), CHECKPOINT);
            }
            (Some(ReadPurpose::Checkpoint), Some(CausalRecord::Checkpoint(found))) => {
                self.resume(Some(found), out)
            }
            (Some(ReadPurpose::Checkpoint), None) => self.resume(None, out),
            (Some(ReadPurpose::Redo(at)), Some(CausalRecord::Update(update))) => self.redo(at, update, out),
            (Some(ReadPurpose::Key(key)), Some(CausalRecord::Values(siblings))) => {
                self.cache.fill(&key, siblings)
            }
            (Some(ReadPurpose::Key(key)), None) => self.cache.fill(&key, Vec::new()),
            (Some(ReadPurpose::Batch(to, at)), Some(CausalRecord::Update(update))) => {
                self.fill_batch(to, at, Some(update), out);
            }
            (Some(ReadPurpose::Batch(to, at)), None) => self.fill_batch(to, at, None, out),
            (Some(ReadPurpose::MergePage), Some(CausalRecord::Page(page))) => self.on_merge_page(page),
            (None, _) => {}
            // The disk does not hold what was written to it.
            (Some(_), _) => self.fail(out),
        }
    }

    fn on_listed(&mut self, request: RequestId, keys: &[Bytes], out: &mut Outbox<Self>) {
        match self.disk_reads.remove(&request) {
            Some(ReadPurpose::Inventory) => self.take_inventory(keys, out),
            Some(ReadPurpose::Scan(token)) => {
                out.reply_early(token, CausalReply::Keys(listed_keys(VALUES, keys)))
            }
            Some(ReadPurpose::Export(to, number, limit)) => self.on_export_keys(to, number, limit, keys),
            Some(ReadPurpose::MergeKeys) => self.on_merge_keys(keys),
            Some(ReadPurpose::Marks) => self.on_marks(keys),
            Some(
                ReadPurpose::Checkpoint
                | ReadPurpose::Collected
                | ReadPurpose::Redo(_)
                | ReadPurpose::Key(_)
                | ReadPurpose::Batch(..)
                | ReadPurpose::MergePage,
            )
            | None => {}
        }
    }

    /// Does whatever the last input made possible.
    fn proceed(&mut self, out: &mut Outbox<Self>) {
        self.run_tasks(out);
        self.continue_merge(out);
        self.admit_early();
        self.continue_resumption();
        if std::mem::take(&mut self.has_news) {
            self.wake_requests(out);
        }
        self.run_tasks(out);
        self.begin_answers();
        self.continue_exports(out);
        self.continue_sweep(out);
        self.send_owed_reports(out);
    }
}
