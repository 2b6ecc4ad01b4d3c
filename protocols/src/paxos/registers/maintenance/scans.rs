//! Scans over all records of a kind. They copy registers to new members, collect tombstones, and delete the data of a removed member.
//!
//! A tombstone may go when no acceptor can be asked in an epoch that knew the value, and when all members have none: a value that one of them still had
//! would come back. It stays for one epoch more, so that a proposer finds out what became of its change.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use crate::paxos::acceptor::{Acceptor, Proposal};
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::known_members::Standing;
use crate::paxos::registers::message::{Event, Message, Request};
use crate::paxos::registers::record::{MARK, MEMBERS, REGISTERS, Record, mark_of};
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::tracker::cache::CachedAcceptor;
use crate::paxos::registers::tracker::maintenance::{
    KeyScan, MaintenanceTask, Purpose, ScanKind, TombstoneCollection,
};
use crate::paxos::registers::tracker::pending_operations::KeyOperation;
use crate::protocol::Outbox;
use crate::types::{NodeId, RequestId, Timestamp};

/// Maximum number of keys that are listed at a time.
const PAGE: usize = 256;
/// Maximum number of keys that are worked on at a time.
const WINDOW: usize = 64;

/// Maximum pause before a member that lost its disk asks for its vote. `Config::introduction` may be endless.
const RETURN_PAUSE_MAX: Duration = Duration::from_secs(3);

impl Registers {
    /// Finds out what this node has to do in the present epoch.
    pub(crate) fn begin_maintenance(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        self.maintenance.copied.clear();
        self.maintenance.arrived.clear();
        self.maintenance.collections.clear();
        (self.maintenance.scan, self.maintenance.next_at) = (None, None);
        let is_used = self.introductions.kept.as_ref().is_some_and(|kept| kept.is_used);
        let (me, store) = (self.config.id, self.config.store);
        let cleaning = self.config.cleaning;
        let wait = match self.standing() {
            Some(Standing::Voter) if self.members.is_before(me, store) => {
                return self.begin_scan(now, ScanKind::Copy, out);
            }
            Some(Standing::Voter) => self.rng.duration(cleaning / 2, cleaning + cleaning / 2),
            // A founder that was silent keeps its registers until the others have copied theirs.
            Some(Standing::DiskLost) if is_used && self.members.is_changing() => return,
            Some(Standing::DiskLost) | None if is_used && self.members.epoch() > 0 => {
                return self.begin_scan(now, ScanKind::Wipe, out);
            }
            Some(Standing::DiskLost) => self.config.introduction.min(RETURN_PAUSE_MAX),
            Some(Standing::Newcomer | Standing::Stranger) | None => return,
        };
        self.maintenance.next_at = Some(now.after(wait));
    }

    /// When something of it is due.
    pub(crate) fn maintenance_deadline(&self) -> Option<Timestamp> {
        let transition = self.maintenance.transition.as_ref().map(|it| it.again_at.min(it.until));
        let scan = self.maintenance.scan.as_ref().map(|scan| scan.not_before);
        let scan = scan.filter(|at| *at > Timestamp::ZERO);
        [self.maintenance.look_at, self.maintenance.next_at, transition, scan].into_iter().flatten().min()
    }

    /// Does what is due.
    pub(crate) fn run_maintenance(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if self.maintenance.look_at.take_if(|at| *at <= now).is_some() {
            let key = Bytes::from_static(MEMBERS);
            self.send_for(now, MaintenanceTask::Look, key, KeyOperation::Get, out);
        }
        self.go_on_with_transition(now, out);
        self.continue_scan(now, out);
        if self.maintenance.next_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        match self.standing() {
            Some(Standing::Voter) if self.members.is_changing() => self.tell_copied(now, out),
            Some(Standing::Voter) => {
                let cleaning = self.config.cleaning;
                let wait = self.rng.duration(cleaning / 2, cleaning + cleaning / 2);
                self.maintenance.next_at = Some(now.after(wait));
                self.begin_scan(now, ScanKind::Count, out);
            }
            Some(Standing::DiskLost) => {
                self.maintenance.next_at = Some(now.after(self.config.introduction.min(RETURN_PAUSE_MAX)));
                self.begin_transition(now, Purpose::Return, out);
            }
            Some(Standing::Newcomer | Standing::Stranger) | None => {}
        }
    }

    /// Begins with something, in place of what was done before.
    pub(crate) fn begin_scan(&mut self, now: Timestamp, kind: ScanKind, out: &mut Outbox<Self>) {
        self.maintenance.collections.clear();
        if kind == ScanKind::Wipe {
            self.acceptors.clear();
            self.maintenance.unused.clear();
        }
        self.maintenance.scan = Some(KeyScan {
            kind,
            after: Bytes::from_static(match kind {
                ScanKind::Count | ScanKind::Collect => MARK,
                ScanKind::Copy => REGISTERS,
                ScanKind::Wipe => b"",
            }),
            listing: None,
            page: VecDeque::new(),
            has_ended: false,
            in_flight: 0,
            done: 0,
            write: self.introductions.write,
            not_before: Timestamp::ZERO,
        });
        self.continue_scan(now, out);
    }

    /// Keys were listed.
    pub(crate) fn on_listed(
        &mut self,
        now: Timestamp,
        request: RequestId,
        keys: Vec<Bytes>,
        out: &mut Outbox<Self>,
    ) {
        let Some(scan) = self.maintenance.scan.as_mut().filter(|scan| scan.listing == Some(request)) else {
            return;
        };
        scan.listing = None;
        scan.has_ended = keys.len() < PAGE;
        if let Some(last) = keys.last() {
            scan.after = last.clone();
        }
        if matches!(scan.kind, ScanKind::Count | ScanKind::Collect) {
            scan.has_ended |= !scan.after.starts_with(MARK);
            scan.page.extend(keys.into_iter().filter(|key| key.starts_with(MARK)));
        } else {
            scan.page.extend(keys);
        }
        self.continue_scan(now, out);
    }

    /// Goes on with what is done one after another, as far as it does not have to wait.
    pub(crate) fn continue_scan(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let Some(mut scan) = self.maintenance.scan.take() else { return };
        if scan.write <= self.durable && scan.not_before <= now && scan.listing.is_none() {
            scan.not_before = Timestamp::ZERO;
            while scan.in_flight < WINDOW
                && let Some(key) = scan.page.pop_front()
            {
                self.scan_key(now, &mut scan, key, out);
            }
            if scan.page.is_empty() && scan.has_ended && scan.in_flight == 0 && scan.write <= self.durable {
                return self.end_scan(now, &scan, out);
            }
            if scan.page.is_empty() && !scan.has_ended && scan.write <= self.durable && scan.not_before <= now
            {
                let request = self.acceptors.next_request();
                scan.listing = Some(request);
                out.list(request, scan.after.clone(), PAGE);
            }
        }
        self.maintenance.scan = Some(scan);
    }

    fn scan_key(&mut self, now: Timestamp, scan: &mut KeyScan, key: Bytes, out: &mut Outbox<Self>) {
        scan.done += 1;
        match scan.kind {
            // Millions of tombstones are counted in many small steps.
            ScanKind::Count => scan.not_before = now.after(std::time::Duration::from_micros(100)),
            ScanKind::Copy => {
                scan.in_flight += 1;
                self.copy(now, key, out);
            }
            ScanKind::Wipe => scan.write = out.delete(key),
            ScanKind::Collect => {
                scan.in_flight += 1;
                self.last_question += 1;
                let (number, key) = (self.last_question, key.slice(MARK.len()..));
                self.ask_all(&key, &Request::Read(number), out);
                self.maintenance
                    .collections
                    .insert(number, TombstoneCollection { key, agreed: Default::default() });
            }
        }
    }

    fn end_scan(&mut self, now: Timestamp, scan: &KeyScan, out: &mut Outbox<Self>) {
        match scan.kind {
            ScanKind::Count => {
                if std::mem::replace(&mut self.maintenance.marks, scan.done) != scan.done {
                    out.emit_early(Event::Marks(scan.done));
                }
                if scan.done > 0 || !self.maintenance.unused.is_empty() {
                    self.begin_transition(now, Purpose::Clean, out);
                }
            }
            ScanKind::Copy => self.tell_copied(now, out),
            ScanKind::Wipe => {
                out.reached("registers of an earlier member deleted");
                if let Some(kept) = &mut self.introductions.kept {
                    kept.is_used = false;
                    self.introductions.write = out.put(Bytes::new(), Record::Acquaintances(kept.clone()));
                }
                self.begin_maintenance(now, out);
            }
            ScanKind::Collect => {}
        }
    }

    /// One key is done.
    pub(crate) fn end_one(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if let Some(scan) = &mut self.maintenance.scan {
            scan.in_flight = scan.in_flight.saturating_sub(1);
        }
        self.continue_scan(now, out);
    }

    /// Sees to it that the present members have a register.
    pub(crate) fn copy(&mut self, now: Timestamp, key: Bytes, out: &mut Outbox<Self>) {
        let task = MaintenanceTask::Copy { epoch: self.members.epoch(), key: key.clone() };
        self.send_for(now, task, key, KeyOperation::Copy, out);
    }

    /// Tells the others that the new members have what this node had.
    fn tell_copied(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        self.maintenance.next_at = Some(now.after(self.config.retry * 5));
        let copied = Message::Copied { epoch: self.members.epoch() };
        for node in self.voters.clone() {
            self.say(node, copied.clone(), out);
        }
    }

    /// A member before has done its part. Once a majority has, every value that it may have chosen is with a majority of the new ones.
    pub(crate) fn on_copied(&mut self, now: Timestamp, from: NodeId, epoch: u64, out: &mut Outbox<Self>) {
        if epoch != self.members.epoch() || !self.members.is_changing() {
            return;
        }
        self.maintenance.copied.insert(from);
        let is_choosing =
            self.maintenance.tasks.values().any(|task| matches!(task, MaintenanceTask::Choose(_)));
        if self.members.have_before(&self.maintenance.copied) && !is_choosing {
            self.choose(now, self.members.settled(), out);
        }
    }

    /// A member says what it has of a deleted key.
    pub(crate) fn on_mark(
        &mut self,
        now: Timestamp,
        from: NodeId,
        number: u64,
        accepted: Option<Proposal<Cell>>,
        out: &mut Outbox<Self>,
    ) {
        let Some(mut collection) = self.maintenance.collections.remove(&number) else { return };
        if !self.is_old_mark(accepted.as_ref()) {
            match accepted {
                Some(accepted) if accepted.value.is_mark() => {
                    self.maintenance.top_mark = self.maintenance.top_mark.max(accepted.value.version());
                }
                // The node has died between two writes.
                Some(_) if from == self.config.id => {
                    out.delete(mark_of(&collection.key));
                }
                Some(_) | None => {}
            }
            return self.end_one(now, out);
        }
        collection.agreed.insert(from);
        if self.voters.iter().all(|voter| collection.agreed.contains(voter)) {
            self.ask_all(&collection.key, &Request::Forget, out);
            return self.end_one(now, out);
        }
        self.maintenance.collections.insert(number, collection);
    }

    /// Whether an acceptor has no value, and no tombstone that is needed.
    pub(crate) fn is_old_mark(&self, accepted: Option<&Proposal<Cell>>) -> bool {
        accepted.is_none_or(|Proposal { ballot, value }| {
            value.is_mark() && self.members.may_forget(*ballot) && value.version() <= self.members.floor()
        })
    }

    /// Deletes promises of earlier epochs for keys without a register. No request of those is answered any more.
    pub(crate) fn give_up_unused(&mut self, votes: bool, out: &mut Outbox<Self>) {
        for key in std::mem::take(&mut self.maintenance.unused).into_iter().filter(|_| votes) {
            let slot = CachedAcceptor { acceptor: Acceptor::default(), write: out.delete(key.clone()) };
            self.acceptors.put(key, slot, self.durable);
        }
    }
}
