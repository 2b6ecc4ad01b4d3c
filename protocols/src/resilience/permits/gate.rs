//! [`Gate`]: grants the permits of one limit to all holders of a cluster.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::fair_queue::FairQueue;
use super::messages::{GRANT_TIME, Grants, KeyHash, KeyUsage, LimitRules, Succession, UsageReport};
use crate::resilience::rate_limiter::RateLimiter;
use crate::types::Timestamp;

/// A holder that has not reported for this long gets no more grants.
const SILENCE: Duration = Duration::from_secs(2);
/// Maximum number of keys with permits that a gate leaves to the next one. Beyond it, the next gate waits as after a crash.
const SUCCESSION_KEYS_MAX: usize = 4_096;

/// Counts the permits of each key, and chooses the key and the holder that get the next one.
#[derive(Debug)]
pub struct Gate {
    /// The strictest among those of the holders that report.
    rules: LimitRules,
    /// The rates count as used up at this time, because an earlier gate or earlier rules may have done that.
    rates_from: Timestamp,
    /// While permits of an earlier gate are unknown: the start of this one, and their longest call.
    unknown: Option<(Timestamp, Duration)>,
    holders: BTreeMap<u64, HolderState>,
    keys: BTreeMap<KeyHash, KeyState>,
    held: u64,
    /// The keys that may take a permit as soon as the total has room.
    queue: FairQueue<KeyHash>,
    /// The times at which a key's rate admits a call again, or has recovered.
    timers: BTreeSet<(Timestamp, KeyHash)>,
}

#[derive(Debug)]
struct HolderState {
    /// The number of its last report.
    number: u64,
    heard: Timestamp,
    /// Its wishes are forgotten, so it has to send a whole report.
    is_silent: bool,
    rules: LimitRules,
    /// They count undelivered grants as held.
    keys: BTreeMap<KeyHash, KeyUsage>,
    /// The grants for its next answer.
    undelivered: BTreeMap<KeyHash, u32>,
    /// Whether it has not been told that it has such grants.
    has_notice: bool,
}

#[derive(Debug)]
struct KeyState {
    held: u64,
    /// The holders that want a permit, in the order of their turns.
    wanting: VecDeque<u64>,
    rate: Option<RateLimiter>,
}

impl Gate {
    /// A gate that follows the one which left `earlier`.
    #[must_use]
    pub fn new(rules: LimitRules, earlier: Option<Succession>, now: Timestamp) -> Self {
        let mut gate = Self {
            rules,
            rates_from: now,
            unknown: None,
            holders: BTreeMap::new(),
            keys: BTreeMap::new(),
            held: 0,
            queue: FairQueue::new(),
            timers: BTreeSet::new(),
        };
        let Some(Succession { longest_call, held }) = earlier else { return gate };
        gate.unknown = held.is_none().then_some((now, longest_call.max(rules.longest_call)));
        for (holder, keys) in held.into_iter().flatten() {
            gate.holders.insert(holder, HolderState::new(LimitRules { longest_call, ..rules }, now));
            for (key, held) in keys {
                gate.set_usage(holder, key, KeyUsage { held, wanted: 0 }, now);
            }
        }
        gate
    }

    /// Takes a report, and gives the holder's new permits. `None` if the holder has to send a whole report.
    pub fn receive(&mut self, report: UsageReport, now: Timestamp) -> Option<Grants> {
        let UsageReport { holder: id, number, is_whole, rules, keys } = report;
        let last = self.holders.get(&id);
        let follows_last = last.is_some_and(|it| !it.is_silent && Some(number) == it.number.checked_add(1));
        let starts_anew = is_whole && last.is_none_or(|it| number > it.number);
        if !follows_last && !starts_anew {
            return None;
        }
        let holder = self.holders.entry(id).or_insert_with(|| HolderState::new(rules, now));
        holder.number = number;
        holder.heard = now;
        holder.is_silent = false;
        holder.rules = rules;
        let mut usages = BTreeMap::new();
        if is_whole {
            usages.extend(holder.keys.keys().map(|key| (*key, KeyUsage::default())));
        }
        usages.extend(keys);
        for (key, usage) in usages {
            let usage = self.holder(id).with_undelivered(key, usage);
            self.set_usage(id, key, usage, now);
        }
        self.tick(now);
        let holder = self.holder(id);
        holder.has_notice = false;
        Some(std::mem::take(&mut holder.undelivered).into_iter().collect())
    }

    /// Expires silent holders, and grants the free permits. Call it at [`Gate::next_deadline`].
    pub fn tick(&mut self, now: Timestamp) {
        self.expire_holders(now);
        self.adopt_rules(now);
        while let Some(&(at, key)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.timers.remove(&(at, key));
            self.review(key, now);
        }
        if self.opening().is_some_and(|opening| opening <= now) {
            self.unknown = None;
        }
        while self.unknown.is_none()
            && self.held < u64::from(self.rules.in_all)
            && let Some(key) = self.queue.pop()
        {
            self.grant(key, now);
        }
    }

    /// The time of the next [`Gate::tick`].
    #[must_use]
    pub fn next_deadline(&self) -> Option<Timestamp> {
        let holders = self.holders.values().map(HolderState::deadline);
        holders.chain(self.timers.first().map(|(at, _)| *at)).chain(self.opening()).min()
    }

    /// Says once that a holder has grants, which it gets with its next report.
    pub fn take_notice(&mut self, holder: u64) -> bool {
        self.holders.get_mut(&holder).is_some_and(|it| std::mem::take(&mut it.has_notice))
    }

    /// Whether [`Gate::take_notice`] has something for any holder.
    #[must_use]
    pub fn has_notices(&self) -> bool {
        self.holders.values().any(|it| it.has_notice)
    }

    /// Ends the gate. `None` if no permit is held.
    #[must_use]
    pub fn end(self) -> Option<Succession> {
        let of_holders = self.holders.values().map(|it| it.rules.longest_call);
        let longest_call = of_holders.chain(self.unknown.map(|(_, longest)| longest)).max()?;
        let permits = |holder: &HolderState| -> Grants {
            holder.keys.iter().filter(|(_, it)| it.held > 0).map(|(key, it)| (*key, it.held)).collect()
        };
        let mut held: Vec<_> = self.holders.iter().map(|(id, holder)| (*id, permits(holder))).collect();
        held.retain(|(_, keys)| !keys.is_empty());
        let count: usize = held.iter().map(|(_, keys)| keys.len()).sum();
        let is_known = self.unknown.is_none() && count <= SUCCESSION_KEYS_MAX;
        (!is_known || count > 0).then(|| Succession { longest_call, held: is_known.then_some(held) })
    }

    /// The time at which all calls of a crashed gate have ended, unless their holders have reported them.
    fn opening(&self) -> Option<Timestamp> {
        self.unknown.map(|(began, longest_call)| began.after(GRANT_TIME).after(longest_call))
    }

    fn holder(&mut self, id: u64) -> &mut HolderState {
        self.holders.get_mut(&id).expect("a holder is removed only after its keys")
    }

    fn expire_holders(&mut self, now: Timestamp) {
        let due = self.holders.iter().filter(|(_, it)| it.deadline() <= now).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            let holder = self.holder(id);
            let is_gone = std::mem::replace(&mut holder.is_silent, true);
            let undelivered = std::mem::take(&mut holder.undelivered);
            for (key, usage) in holder.keys.clone() {
                let delivered = usage.held.saturating_sub(undelivered.get(&key).copied().unwrap_or(0));
                let held = if is_gone { 0 } else { delivered };
                self.set_usage(id, key, KeyUsage { held, wanted: 0 }, now);
            }
            if is_gone {
                self.holders.remove(&id);
            }
        }
    }

    fn adopt_rules(&mut self, now: Timestamp) {
        let reported = self.holders.values().filter(|it| !it.is_silent).map(|it| it.rules);
        let Some(rules) = reported.reduce(LimitRules::strictest).filter(|it| *it != self.rules) else {
            return;
        };
        if let Some((_, longest_call)) = &mut self.unknown {
            *longest_call = rules.longest_call.max(*longest_call);
        }
        self.rules = rules;
        self.rates_from = now;
        self.keys.values_mut().for_each(|state| state.rate = rate_of(rules, now));
        for key in self.keys.keys().copied().collect::<Vec<_>>() {
            self.review(key, now);
        }
    }

    fn grant(&mut self, key: KeyHash, now: Timestamp) {
        let state = self.keys.get_mut(&key).expect("a key in the queue has a state");
        let id = *state.wanting.front().expect("a key in the queue is wanted");
        state.wanting.rotate_left(1);
        if let Some(rate) = &mut state.rate {
            rate.acquire(now).expect("a key in the queue is within its rate");
        }
        let holder = self.holder(id);
        *holder.undelivered.entry(key).or_default() += 1;
        holder.has_notice = true;
        let KeyUsage { held, wanted } = holder.keys[&key];
        self.set_usage(id, key, KeyUsage { held: held.saturating_add(1), wanted: wanted - 1 }, now);
    }

    fn set_usage(&mut self, id: u64, key: KeyHash, new: KeyUsage, now: Timestamp) {
        let usages = &mut self.holder(id).keys;
        let old = if new == KeyUsage::default() { usages.remove(&key) } else { usages.insert(key, new) };
        let old = old.unwrap_or_default();
        let unused =
            || KeyState { held: 0, wanting: VecDeque::new(), rate: rate_of(self.rules, self.rates_from) };
        let state = self.keys.entry(key).or_insert_with(unused);
        state.held = state.held - u64::from(old.held) + u64::from(new.held);
        self.held = self.held - u64::from(old.held) + u64::from(new.held);
        if new.wanted == 0 {
            state.wanting.retain(|holder| *holder != id);
        } else if old.wanted == 0 {
            state.wanting.push_back(id);
        }
        self.review(key, now);
    }

    /// Puts a key into the queue, sets its timer, or forgets it.
    fn review(&mut self, key: KeyHash, now: Timestamp) {
        let Some(state) = self.keys.get(&key) else { return };
        let is_due = !state.wanting.is_empty() && state.held < u64::from(self.rules.each_key);
        let admitted = state.rate.as_ref().map_or(now, RateLimiter::next_admission);
        if is_due && admitted <= now {
            return self.queue.set(&key, state.held);
        }
        self.queue.remove(&key);
        if is_due {
            self.timers.insert((admitted, key));
        } else if state.wanting.is_empty() && state.held == 0 {
            match state.rate.as_ref().filter(|rate| !rate.is_idle(now)) {
                Some(rate) => _ = self.timers.insert((rate.idle_from(), key)),
                None => _ = self.keys.remove(&key),
            }
        }
    }
}

impl HolderState {
    fn new(rules: LimitRules, now: Timestamp) -> Self {
        let (keys, undelivered) = (BTreeMap::new(), BTreeMap::new());
        Self { number: 0, heard: now, is_silent: true, rules, keys, undelivered, has_notice: false }
    }

    /// When it becomes silent, or else when its permits stop counting.
    fn deadline(&self) -> Timestamp {
        if self.is_silent {
            self.heard.after(GRANT_TIME).after(self.rules.longest_call)
        } else {
            self.heard.after(SILENCE)
        }
    }

    /// Adds the grants that the holder did not know when it reported. Those that it no longer wants are withdrawn.
    fn with_undelivered(&mut self, key: KeyHash, reported: KeyUsage) -> KeyUsage {
        let granted = self.undelivered.remove(&key).unwrap_or(0).min(reported.wanted);
        self.undelivered.extend((granted > 0).then_some((key, granted)));
        KeyUsage { held: reported.held.saturating_add(granted), wanted: reported.wanted - granted }
    }
}

/// A rate that is used up at `from`. A burst of 20 ms makes up for late timers, and the steady rate is lower by that burst.
fn rate_of(rules: LimitRules, from: Timestamp) -> Option<RateLimiter> {
    let (calls, extra) = (rules.each_key_per_second, rules.each_key_per_second / 50);
    (calls < u32::MAX)
        .then(|| RateLimiter::new(calls - extra, Duration::from_secs(1), 1 + extra).used_up_at(from))
}
