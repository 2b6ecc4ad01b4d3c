//! Dispatches the inputs of a store's machine.

use bytes::Bytes;

use crate::protocol::{Input, Protocol, Recovered};
use crate::store::quorum::command::{KeyPosition, QuorumCommand, QuorumReply, StoreRefusal};
use crate::store::quorum::config::Config;
use crate::store::quorum::message::{Message, MessageBody};
use crate::store::quorum::record::{StoreMeta, StoreRecord, StoredKey};
use crate::store::quorum::state::{Effects, QuorumStore, StoreLifecycle};
use crate::store::quorum::tasks::{ReplicaAnswer, RequestOrigin, SyncOrigin};
use crate::types::{NodeId, Outcome, RequestId, Timestamp, Token};

/// Maximum number of keys in the answer to [`QuorumCommand::Scan`].
const SCAN_KEYS_MAX: usize = 1 << 16;

impl Protocol for QuorumStore {
    const NAME: &'static str = "store.quorum";
    const KEEPS_KEYS: bool = true;

    type Config = Config;
    type Message = Message;
    type Command = QuorumCommand;
    type Reply = QuorumReply;
    type Event = ();
    type Record = StoreRecord;

    fn restore(config: Config, seed: u64, _nothing: Recovered<StoreRecord>) -> Self {
        Self::new(config, seed)
    }

    /// Its records are not in the log.
    fn outlives_damage(_config: &Config) -> bool {
        true
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Effects) {
        self.now = now;
        if matches!(self.lifecycle, StoreLifecycle::New) {
            self.lifecycle = StoreLifecycle::Opening(Vec::new());
            out.get(RequestId::ZERO, Bytes::new());
        }
        let is_open = matches!(self.lifecycle, StoreLifecycle::Open);
        match input {
            Input::Command { token, command } => self.on_command(token, command, out),
            Input::WriteFailed => self.fail(out),
            Input::Space { available } => self.has_space = available,
            Input::Fetched { request: RequestId::ZERO, record } => self.open(record, out),
            Input::Reachable { peer, .. } => self.hear_from(peer),
            _ if !is_open => {}
            Input::Message { from, message, .. } => self.on_message(from, message, out),
            Input::Timeout => self.on_timeout(out),
            Input::Persisted(write) => self.table.persisted(write),
            Input::Unreachable { peer } => self.on_unreachable(peer, out),
            Input::Fetched { request, record } => {
                let stored = if let Some(StoreRecord::Key(it)) = record { it } else { StoredKey::default() };
                if let Some(key) = self.fetches.remove(&request) {
                    self.table.fetched(key, stored);
                }
            }
            Input::Listed { request, keys } => match self.listings.remove(&request) {
                Some(token) => {
                    out.reply_early(token, QuorumReply::Keys(keys.into_iter().map(KeyPosition).collect()))
                }
                None => self.on_listed(request.0, keys, out),
            },
            // It has no log.
            _ => {}
        }
        if matches!(self.lifecycle, StoreLifecycle::Open) {
            self.run_ready_work(out);
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        match self.lifecycle {
            StoreLifecycle::New => Some(Timestamp::ZERO),
            StoreLifecycle::Opening(_) | StoreLifecycle::Failed => None,
            StoreLifecycle::Open => {
                let alarms = self.alarms.first().map(|(at, _)| *at).into_iter();
                alarms.chain(self.syncs.values().map(|sync| sync.deadline)).chain([self.next_report]).min()
            }
        }
    }

    fn payload_bytes(command: &QuorumCommand) -> usize {
        match command {
            QuorumCommand::Read { key, .. } => key.len(),
            QuorumCommand::Write { key, write, .. } => key.len() + write.value.as_ref().map_or(0, Bytes::len),
            QuorumCommand::Sync { .. }
            | QuorumCommand::Scan { .. }
            | QuorumCommand::SetLayout(_)
            | QuorumCommand::Status => 0,
        }
    }
}

impl QuorumStore {
    fn open(&mut self, record: Option<StoreRecord>, out: &mut Effects) {
        let StoreLifecycle::Opening(commands) = &mut self.lifecycle else { return };
        let commands = std::mem::take(commands);
        self.lifecycle = StoreLifecycle::Open;
        self.meta = if let Some(StoreRecord::Meta(meta)) = record { meta } else { StoreMeta::default() };
        self.is_unused = self.epoch() == 0;
        self.place();
        self.uncompared.extend(self.peers());
        self.due.extend(self.peers());
        self.next_report = self.now;
        self.next_repair = self.now.after(self.config.repair_interval);
        self.begin_load(out);
        for (token, command) in commands {
            self.on_command(token, command, out);
        }
    }

    fn on_command(&mut self, token: Token, command: QuorumCommand, out: &mut Effects) {
        match &mut self.lifecycle {
            StoreLifecycle::Open => {}
            StoreLifecycle::Opening(commands) if commands.len() < self.config.requests_max => {
                return commands.push((token, command));
            }
            StoreLifecycle::New | StoreLifecycle::Opening(_) => {
                return out.reply_early(token, QuorumReply::Refused(StoreRefusal::Busy));
            }
            StoreLifecycle::Failed => {
                return out
                    .reply_early(token, QuorumReply::Refused(StoreRefusal::Failed(Outcome::NotExecuted)));
            }
        }
        let origin = RequestOrigin::Client(token);
        match command {
            QuorumCommand::Read { key, options } => self.begin_request(origin, &key, None, options, out),
            QuorumCommand::Write { key, write, options } => {
                self.begin_request(origin, &key, Some(write), options, out)
            }
            QuorumCommand::Sync { timeout } => self.begin_sync(SyncOrigin::Client(token), timeout, out),
            QuorumCommand::Scan { after, limit } => {
                let request = RequestId(self.next_id());
                self.listings.insert(request, token);
                out.list(request, after.map(|key| key.0).unwrap_or_default(), limit.min(SCAN_KEYS_MAX));
            }
            QuorumCommand::SetLayout(layout) => {
                self.adopt(layout, out);
                out.reply(token, QuorumReply::Status(Box::new(self.status())));
            }
            QuorumCommand::Status => out.reply(token, QuorumReply::Status(Box::new(self.status()))),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Effects) {
        self.hear_from(from);
        let Message { epoch, generation, floor, mut body, horizon, relayed } = message;
        if let MessageBody::Layout(layout) = &mut body {
            self.adopt(std::mem::take(layout), out);
        }
        let is_current = epoch == self.epoch();
        if is_current {
            if self.is_behind(horizon, self.meta.horizon) {
                // The sender is an older copy, and finds that out from the next report.
                return;
            }
            self.check_generation(generation, out);
            if let Some(horizon) = horizon {
                self.check_horizon(horizon, out);
            }
            self.note_relay(relayed, out);
            self.raise(generation, floor, out);
        }
        match body {
            MessageBody::Layout(_) => {}
            // A forwarded write is a request of its own at the replica, in the replica's epoch.
            MessageBody::Forward { id, ticket, key, write, options } => {
                if self.tickets.remove(&ticket).is_some() {
                    self.begin_request(RequestOrigin::Peer(from, id), &key, Some(write), options, out);
                }
            }
            MessageBody::Forwarded { id, result } => self.on_forwarded(from, id, result, out),
            _ if !is_current => self.on_other_epoch(from, epoch, out),
            MessageBody::Get { id, key, wants_ticket } => self.on_get(from, id, &key, wants_ticket, out),
            MessageBody::Got { id, versions, ticket } => {
                self.on_answer(id, ReplicaAnswer { from, digest: 0, ticket }, Some(versions), out);
            }
            MessageBody::Put { id, key, versions, generation } => {
                self.on_put((from, id), &key, versions, generation, out);
            }
            MessageBody::Stored { id } => {
                self.on_answer(id, ReplicaAnswer { from, digest: 0, ticket: None }, None, out);
            }
            MessageBody::Compare { id, subtree, kind: _ } => self.on_compare(from, id, subtree, out),
            MessageBody::Digests { id, digests, kind: _ } => self.on_digests(from, id, &digests),
            MessageBody::Pull { id, range, have, kind: _ } => self.on_pull((from, id), range, have, out),
            MessageBody::Pulled { id, entries, last } => self.on_pulled(from, id, entries, last, out),
            MessageBody::Sync { id, timeout } => self.begin_sync(SyncOrigin::Peer(from, id), timeout, out),
            MessageBody::Synced { id, missed } => self.on_synced(from, id, missed, out),
            MessageBody::Refused { id } => {
                self.on_request_refused(from, id, out);
                self.on_step_refused(from, id);
            }
            MessageBody::NoHolder { id } => self.on_no_holder(from, id, out),
            MessageBody::Report { is_clean, awaits_comparison } => {
                self.compared_by.remove(&from);
                self.compared_by
                    .extend((!awaits_comparison && self.heard.contains_key(&from)).then_some(from));
                self.on_report(from, generation, is_clean, out);
            }
            MessageBody::Collect { tombstones } => self.on_collect(tombstones, out),
        }
    }

    fn on_timeout(&mut self, out: &mut Effects) {
        while let Some(&(_, id)) = self.alarms.first().filter(|(at, _)| *at <= self.now) {
            self.on_alarm(id, out);
        }
        self.expire_syncs(out);
        if self.next_report <= self.now {
            self.next_report = self.now.after(self.config.report_interval);
            self.expire_tickets();
            self.find_silent_peers();
            self.collect_tombstones(out);
            self.report(out);
            self.schedule_comparisons(out);
            self.retry_syncs(out);
            self.begin_sweep();
        }
    }

    /// Runs all that can run without a further input. Work goes through these queues, so that no function calls itself.
    fn run_ready_work(&mut self, out: &mut Effects) {
        loop {
            if let Some((key, action)) = self.table.ready.pop_front() {
                self.run_action(&key, action, out);
            } else if let Some(first) =
                self.loopback.first_entry().filter(|it| it.key().0 <= self.table.durable)
            {
                let message = first.remove();
                self.on_message(self.config.id, message, out);
            } else {
                self.follow_progress(out);
                self.continue_comparison(out);
                self.continue_sweep(out);
                if self.table.ready.is_empty()
                    && self
                        .loopback
                        .first_key_value()
                        .is_none_or(|((after, _), _)| *after > self.table.durable)
                {
                    return self.table.evict(self.config.cache_bytes_max);
                }
            }
        }
    }

    /// The disk has failed: this node answers nothing any more.
    fn fail(&mut self, out: &mut Effects) {
        let mut tokens: Vec<Token> = std::mem::take(&mut self.listings).into_values().collect();
        if let StoreLifecycle::Opening(commands) =
            std::mem::replace(&mut self.lifecycle, StoreLifecycle::Failed)
        {
            tokens.extend(commands.into_iter().map(|(token, _)| token));
        }
        for sync in std::mem::take(&mut self.syncs).into_values() {
            if let SyncOrigin::Client(token) = sync.origin {
                tokens.push(token);
            }
        }
        for token in tokens {
            out.reply_early(token, QuorumReply::Refused(StoreRefusal::Failed(Outcome::NotExecuted)));
        }
        self.fail_requests(out);
    }
}
