//! Runs the tasks of a replica in order: the only place where keys are read and changed.

use bytes::Bytes;
use xxhash_rust::xxh32::xxh32;

use crate::protocol::Outbox;
use crate::store::causal::command::{CausalReply, Error};
use crate::store::causal::message::Message;
use crate::store::causal::record::{CausalRecord, MARK, Update, VALUES, bytes_of, stored_key};
use crate::store::causal::state::{
    Causal, ClientWrite, KeyTask, QUEUE_BYTES_MAX, ReadPurpose, WaitingRequest,
};
use crate::store::context::{Context, Found};
use crate::store::version::{Actor, Dot, Sibling, VersionVector};
use crate::types::Token;

/// Maximum number of tasks whose keys are read ahead.
const READ_AHEAD: usize = 64;
/// Maximum size of the siblings of a key. Each replica may fill its share, so that all together fit into one record.
const RECORD_BYTES_MAX: usize = 12 << 20;

impl Causal {
    pub(super) fn run_tasks(&mut self, out: &mut Outbox<Self>) {
        while self.unsynced_bytes < QUEUE_BYTES_MAX {
            while self.pinned < self.tasks.len().min(READ_AHEAD) {
                if let Some(key) = self.tasks[self.pinned].key().cloned()
                    && self.cache.pin(&key)
                {
                    out.get(self.read_for(ReadPurpose::Key(key.clone())), stored_key(VALUES, &key));
                }
                self.pinned += 1;
            }
            let is_ready =
                |task: &mut KeyTask| task.key().is_none_or(|key| self.cache.siblings(key).is_some());
            let Some(task) = self.tasks.pop_front_if(is_ready) else { return };
            self.pinned -= 1;
            self.task_bytes -= task.bytes();
            let key = task.key().cloned();
            self.run(task, out);
            key.inspect(|key| self.cache.unpin(key));
        }
    }

    /// The siblings of the running task's key.
    pub(super) fn siblings(&self, key: &Bytes) -> &[Sibling] {
        self.cache.siblings(key).expect("a task runs when its key is in the cache")
    }

    /// The siblings that decide a read, oldest first.
    pub(super) fn visible<'a>(&self, siblings: &'a [Sibling]) -> impl Iterator<Item = &'a Sibling> + use<'a> {
        let mut sorted: Vec<&Sibling> = siblings.iter().collect();
        sorted.sort_by_key(|sibling| (sibling.stamp, sibling.dot));
        sorted.into_iter().skip(if self.keeps_one() { siblings.len().saturating_sub(1) } else { 0 })
    }

    /// Makes a write of this node, and pushes it to the others once it is durable.
    pub(super) fn originate(&mut self, update: Update, out: &mut Outbox<Self>) {
        debug_assert_eq!(update.dot.actor, self.actor, "a node numbers only its own writes");
        let after = self.applied.clone();
        self.admitted.add(update.dot);
        self.log_and_apply(&update, out);
        for (node, _) in self.peers.iter().filter(|(_, peer)| !peer.is_link_down) {
            out.send(*node, Message::Push { after: after.clone(), update: update.clone() });
        }
    }

    /// From its first write on, a start stays with its actor.
    pub(super) fn next_dot(&mut self) -> Dot {
        self.resumption = None;
        Dot { actor: self.actor, counter: self.applied.counter(self.actor) + 1 }
    }

    /// Replaces the siblings of the running task's key.
    pub(super) fn store(&mut self, key: &Bytes, mut siblings: Vec<Sibling>, out: &mut Outbox<Self>) {
        siblings.sort_by_key(|sibling| sibling.dot);
        siblings.dedup_by_key(|sibling| sibling.dot);
        let before = self.siblings(key).to_vec();
        if before == siblings {
            return;
        }
        self.keep_for_exports(key, &before);
        let (was_marked, is_marked) = (has_tombstone(&before), has_tombstone(&siblings));
        // In this order a crash leaves no tombstone without its mark.
        if is_marked && !was_marked {
            self.status.tombstones += 1;
            out.put(stored_key(MARK, key), CausalRecord::Mark);
        }
        let write = if siblings.is_empty() {
            self.status.keys = self.status.keys.saturating_sub(1);
            out.delete(stored_key(VALUES, key))
        } else {
            self.status.keys += u64::from(before.is_empty());
            out.put(stored_key(VALUES, key), CausalRecord::Values(siblings.clone()))
        };
        if was_marked && !is_marked {
            self.unmark(key, out);
        }
        self.note_write(write, bytes_of(key, &siblings), None);
        self.cache.written(key, siblings, write);
    }

    fn run(&mut self, task: KeyTask, out: &mut Outbox<Self>) {
        match task {
            KeyTask::Read { token, key, after } => self.read(token, &key, after, out),
            KeyTask::Write { token, write } => self.write(token, *write, out),
            KeyTask::Apply(update) => self.log_and_apply(&update, out),
            KeyTask::Redo(update) => {
                self.apply(&update, out);
                self.durable.add(update.dot);
            }
            KeyTask::Merge { key, theirs } => self.merge_key(&key, theirs, out),
            KeyTask::Export { to, number, key } => self.export_key(to, number, key),
            KeyTask::SendPage { to, number } => self.send_page(to, number, out),
            KeyTask::Collect(key) => self.collect(key, out),
            KeyTask::Repair { key, theirs } => self.repair_key(&key, theirs, out),
        }
    }

    fn read(&self, token: Token, key: &Bytes, mut clock: VersionVector, out: &mut Outbox<Self>) {
        debug_assert!(self.applied.includes(&self.durable), "a write is applied before it is durable");
        let values = self.visible(self.siblings(key)).filter_map(|sibling| sibling.value.clone()).collect();
        // A key that no pending write changes has the same siblings in the durable state, so the read need not wait for the disk.
        let is_durable = self.cache.last_write(key).max(self.merge_write) <= self.durable_write;
        clock.join(if is_durable { &self.durable } else { &self.applied });
        let context = Context { dot: Some(read_marker(key)), ..Context::new(clock, self.stamp) };
        let reply = CausalReply::Found(Found::new(values, context));
        if is_durable { out.reply_early(token, reply) } else { out.reply(token, reply) }
    }

    fn write(&mut self, token: Token, write: ClientWrite, out: &mut Outbox<Self>) {
        let ClientWrite { key, value, context, w, wall, deadline } = write;
        let keeps_one = self.keeps_one();
        let is_of_read = context.dot == Some(read_marker(&key));
        let is_seen = |dot: Dot| context.dot == Some(dot) || is_of_read && context.clock.covers(dot);
        let (replaced, kept): (Vec<Sibling>, Vec<Sibling>) =
            self.siblings(&key).iter().cloned().partition(|sibling| keeps_one || is_seen(sibling.dot));
        if let Some(value) = &value
            && !kept.is_empty()
            && (kept.len() >= self.config.siblings_max
                || bytes_of(&key, &kept) + value.len() > RECORD_BYTES_MAX / (self.peers.len() + 1).max(3))
        {
            return out.reply_early(token, CausalReply::Failed(Error::TooManySiblings));
        }
        let dot = self.next_dot();
        let adds = (keeps_one || value.is_some()).then(|| (self.next_stamp(wall), value));
        self.originate(Update { dot, key, replaces: replaced.iter().map(|it| it.dot).collect(), adds }, out);
        let context = Context { dot: Some(dot), ..Context::new(self.applied.clone(), self.stamp) };
        if w > 1 {
            self.wait(deadline, token, WaitingRequest::Copies { dot, w, context });
        } else {
            out.reply(token, CausalReply::Written(context));
        }
    }

    fn log_and_apply(&mut self, update: &Update, out: &mut Outbox<Self>) {
        debug_assert_eq!(
            update.dot.counter,
            self.applied.counter(update.dot.actor) + 1,
            "the writes of an actor are applied once, and without a gap"
        );
        let entry = self.log.append(update.dot, update.bytes());
        let write = out.put(entry, CausalRecord::Update(update.clone()));
        self.note_write(write, update.bytes(), Some(update.dot));
        self.apply(update, out);
    }

    fn apply(&mut self, update: &Update, out: &mut Outbox<Self>) {
        let mut siblings = self.siblings(&update.key).to_vec();
        siblings.retain(|sibling| !update.replaces.contains(&sibling.dot));
        if let Some((stamp, value)) = update.adds.clone() {
            self.stamp = self.stamp.max(stamp);
            siblings.push(Sibling { dot: update.dot, stamp, value });
        } else if self.keeps_one() {
            self.apply_removal(update, &mut siblings, out);
        }
        self.note_for_comparison(&update.key);
        self.store(&update.key, siblings, out);
        self.applied.add(update.dot);
        self.is_checkpoint_due = true;
    }
}

pub(super) fn has_tombstone(siblings: &[Sibling]) -> bool {
    siblings.iter().any(|sibling| sibling.value.is_none())
}

/// Stands in a context for "a read of this key". A token covers writes of all keys, and only those of the key that was read were seen.
fn read_marker(key: &[u8]) -> Dot {
    Dot { actor: Actor(u64::from(xxh32(key, 1)) << 32 | u64::from(xxh32(key, 2))), counter: 0 }
}
