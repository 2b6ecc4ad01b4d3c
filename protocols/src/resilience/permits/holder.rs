//! [`PermitHolder`]: the permits of one limit that a node has and waits for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::messages::{GRANT_TIME, Grants, KeyHash, KeyUsage, LimitRules, UsageReport};
use crate::resilience::rate_limiter::RateLimiter;
use crate::types::Timestamp;

/// Maximum number of changed keys in a report. The others follow in the next one.
const CHANGES_MAX: usize = 16_384;

/// One node's side of a limit, with a waiter `W` for each call that waits. It has at most one report under way.
#[derive(Debug)]
pub struct PermitHolder<W> {
    id: u64,
    rules: LimitRules,
    keys: BTreeMap<KeyHash, KeyPermits<W>>,
    /// The keys whose numbers the gate lacks.
    changed: BTreeSet<KeyHash>,
    /// The permits that end by themselves.
    expiries: BTreeSet<(Timestamp, PermitTicket)>,
    tickets: u64,
    reports: u64,
    reported_at: Timestamp,
    sync: GateSync,
    is_closed: bool,
}

/// Names one call. The calls of a key get their permits in the order of their tickets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PermitTicket {
    key: KeyHash,
    number: u64,
}

#[derive(Debug)]
struct KeyPermits<W> {
    waiting: BTreeMap<u64, W>,
    held: BTreeMap<u64, PermitUse>,
    /// Keeps calls from beginning together whose grants have piled up, as behind a slow disk.
    pace: Option<RateLimiter>,
}

#[derive(Clone, Copy, Debug)]
enum PermitUse {
    /// Its call may begin before this time.
    Granted(Timestamp),
    /// Its call began at this time.
    Running(Timestamp),
    /// The end of its call is unknown, and it counts until this time.
    Abandoned(Timestamp),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GateSync {
    /// The gate knows that this holder has nothing, and may have forgotten it.
    Idle,
    /// The gate has all earlier reports.
    InStep,
    /// The last report has no answer.
    Unconfirmed,
}

impl<W> PermitHolder<W> {
    /// `id` has to differ for each process.
    #[must_use]
    pub const fn new(id: u64, rules: LimitRules) -> Self {
        Self {
            id,
            rules,
            keys: BTreeMap::new(),
            changed: BTreeSet::new(),
            expiries: BTreeSet::new(),
            tickets: 0,
            reports: 0,
            reported_at: Timestamp(0),
            sync: GateSync::Idle,
            is_closed: false,
        }
    }

    /// A ticket for a new call, which waits from its first [`PermitHolder::poll`] on.
    pub const fn ticket(&mut self, key: KeyHash) -> PermitTicket {
        self.tickets += 1;
        PermitTicket { key, number: self.tickets }
    }

    /// Says whether the call may begin now. Otherwise it waits at its ticket's place, and this gives the number of waiters of its key.
    ///
    /// # Errors
    /// The call has to wait.
    pub fn poll(
        &mut self,
        ticket: PermitTicket,
        now: Timestamp,
        waiter: impl FnOnce() -> W,
    ) -> Result<(), usize> {
        let is_granted = matches!(self.use_of(ticket), Some(PermitUse::Granted(until)) if now < until);
        if is_granted { Ok(()) } else { Err(self.wait(ticket, waiter())) }
    }

    /// As [`PermitHolder::poll`], and the call then counts as running. So does an abandoned one that goes on while it still counts.
    ///
    /// # Errors
    /// The call has to wait.
    pub fn begin(
        &mut self,
        ticket: PermitTicket,
        now: Timestamp,
        waiter: impl FnOnce() -> W,
    ) -> Result<(), usize> {
        let may_begin = match self.use_of(ticket) {
            Some(PermitUse::Granted(until)) if now < until => {
                let pace = self.keys.get_mut(&ticket.key).and_then(|permits| permits.pace.as_mut());
                pace.is_none_or(|pace| pace.acquire(now).is_ok())
            }
            Some(PermitUse::Abandoned(until)) => now < until,
            Some(PermitUse::Granted(_) | PermitUse::Running(_)) | None => false,
        };
        if !may_begin {
            return Err(self.wait(ticket, waiter()));
        }
        self.set_use(ticket, PermitUse::Running(now));
        Ok(())
    }

    /// The call has ended, or has not begun. Its permit or its place is free at once.
    pub fn release(&mut self, ticket: PermitTicket) {
        let Some(permits) = self.keys.get_mut(&ticket.key) else { return };
        let (waiter, used) = (permits.waiting.remove(&ticket.number), permits.held.remove(&ticket.number));
        if permits.waiting.is_empty() && permits.held.is_empty() {
            self.keys.remove(&ticket.key);
        }
        if let Some(expiry) = used.and_then(PermitUse::expiry) {
            self.expiries.remove(&(expiry, ticket));
        }
        if waiter.is_some() || used.is_some() {
            self.changed.insert(ticket.key);
        }
    }

    /// The caller has stopped waiting. A call that has begun may still run at the service, so it counts as the longest call.
    pub fn abandon(&mut self, ticket: PermitTicket) {
        match self.use_of(ticket) {
            Some(PermitUse::Running(began)) => {
                self.set_use(ticket, PermitUse::Abandoned(began.after(self.rules.longest_call)));
            }
            Some(PermitUse::Abandoned(_)) => {}
            Some(PermitUse::Granted(_)) | None => self.release(ticket),
        }
    }

    /// From now on the holder wants no permits.
    pub fn close(&mut self) {
        self.is_closed = true;
        self.changed.extend(self.keys.keys());
    }

    /// The next report, or `None` while the gate knows that the holder has nothing. Give its answer to [`PermitHolder::receive`].
    pub fn report(&mut self, now: Timestamp) -> Option<UsageReport> {
        while let Some(&(_, ticket)) = self.expiries.first().filter(|(expiry, _)| *expiry <= now) {
            self.release(ticket);
        }
        if self.sync == GateSync::Idle && self.changed.is_empty() {
            return None;
        }
        let is_whole = self.sync != GateSync::InStep;
        let mut listed = BTreeSet::new();
        if is_whole {
            listed.extend(self.keys.iter().filter(|(_, it)| !it.held.is_empty()).map(|(key, _)| *key));
            self.changed = self.keys.keys().copied().collect();
        }
        listed.extend(std::iter::from_fn(|| self.changed.pop_first()).take(CHANGES_MAX));
        self.sync = GateSync::Unconfirmed;
        self.reports += 1;
        self.reported_at = now;
        let keys = listed.into_iter().map(|key| (key, self.usage(key))).collect();
        Some(UsageReport { holder: self.id, number: self.reports, is_whole, rules: self.rules, keys })
    }

    /// Takes the answer to the last report, and gives the waiters that now have a permit. Without an answer, send the next report.
    pub fn receive(&mut self, grants: Grants) -> Vec<W> {
        let mut woken = Vec::new();
        let until = self.reported_at.after(GRANT_TIME);
        for (key, count) in grants {
            for _ in 0..count {
                let permits = self.keys.get_mut(&key).filter(|_| !self.is_closed);
                let Some((number, waiter)) = permits.and_then(|it| it.waiting.pop_first()) else {
                    self.changed.insert(key);
                    break;
                };
                self.set_use(PermitTicket { key, number }, PermitUse::Granted(until));
                woken.push(waiter);
            }
        }
        let is_idle = self.keys.is_empty() && self.changed.is_empty();
        self.sync = if is_idle { GateSync::Idle } else { GateSync::InStep };
        woken
    }

    /// Whether the gate has the present numbers.
    #[must_use]
    pub fn is_reported(&self) -> bool {
        self.changed.is_empty() && self.sync != GateSync::Unconfirmed
    }

    /// Whether a report is due although none is under way.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// The time at which a permit ends by itself.
    #[must_use]
    pub fn next_expiry(&self) -> Option<Timestamp> {
        self.expiries.first().map(|(expiry, _)| *expiry)
    }

    /// The number of calls that run, without the abandoned ones.
    #[must_use]
    pub fn running(&self) -> usize {
        let uses = self.keys.values().flat_map(|permits| permits.held.values());
        uses.filter(|it| matches!(it, PermitUse::Running(_))).count()
    }

    /// The waiters of each key, in their order.
    pub fn waiters(&self) -> impl Iterator<Item = impl ExactSizeIterator<Item = &W>> {
        self.keys.values().map(|permits| permits.waiting.values()).filter(|waiters| waiters.len() > 0)
    }

    /// Gives back a permit that the ticket cannot use, and queues it. Gives the number of waiters of its key.
    fn wait(&mut self, ticket: PermitTicket, waiter: W) -> usize {
        let empty =
            || KeyPermits { waiting: BTreeMap::new(), held: BTreeMap::new(), pace: pace_of(self.rules) };
        let permits = self.keys.entry(ticket.key).or_insert_with(empty);
        if let Some(expiry) = permits.held.remove(&ticket.number).and_then(PermitUse::expiry) {
            self.expiries.remove(&(expiry, ticket));
        }
        if permits.waiting.insert(ticket.number, waiter).is_none() {
            self.changed.insert(ticket.key);
        }
        permits.waiting.len()
    }

    fn usage(&self, key: KeyHash) -> KeyUsage {
        let Some(permits) = self.keys.get(&key) else { return KeyUsage::default() };
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let wanted = if self.is_closed { 0 } else { count(permits.waiting.len()) };
        KeyUsage { held: count(permits.held.len()), wanted }
    }

    fn use_of(&self, ticket: PermitTicket) -> Option<PermitUse> {
        self.keys.get(&ticket.key)?.held.get(&ticket.number).copied()
    }

    fn set_use(&mut self, ticket: PermitTicket, new: PermitUse) {
        let permits = self.keys.get_mut(&ticket.key).expect("the ticket waits or has a permit");
        if let Some(expiry) = permits.held.insert(ticket.number, new).and_then(PermitUse::expiry) {
            self.expiries.remove(&(expiry, ticket));
        }
        self.expiries.extend(new.expiry().map(|expiry| (expiry, ticket)));
    }
}

impl PermitUse {
    const fn expiry(self) -> Option<Timestamp> {
        match self {
            Self::Granted(until) | Self::Abandoned(until) => Some(until),
            Self::Running(_) => None,
        }
    }
}

/// The limit's rate, with a burst of a tenth of a second and two calls.
fn pace_of(rules: LimitRules) -> Option<RateLimiter> {
    let calls = rules.each_key_per_second;
    (calls < u32::MAX).then(|| RateLimiter::new(calls, Duration::from_secs(1), 2 + calls / 10))
}
