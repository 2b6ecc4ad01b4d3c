//! Holders and a gate under random faults. The oracle sees only the calls that are open at the service.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Gate, Grants, KeyHash, LimitRules, PermitHolder, PermitTicket, Succession, UsageReport};
use crate::prng::Prng;
use crate::types::Timestamp;

const STEP: Duration = Duration::from_millis(10);
const LONGEST: Duration = Duration::from_secs(3);
const UNLIMITED: LimitRules =
    LimitRules { each_key: u32::MAX, each_key_per_second: u32::MAX, in_all: u32::MAX, longest_call: LONGEST };

fn at(ms: u64) -> Timestamp {
    Timestamp(ms * 1_000_000)
}

struct Caller {
    holder: PermitHolder<()>,
    waiting: Vec<(PermitTicket, KeyHash)>,
    /// Each with its end.
    running: Vec<(PermitTicket, Timestamp)>,
    /// An answer on its way, and its arrival.
    answer: Option<(Timestamp, Option<Grants>)>,
    paused_until: Timestamp,
}

struct World {
    rng: Prng,
    now: Timestamp,
    rules: LimitRules,
    gate: Gate,
    callers: Vec<Caller>,
    /// Reports that reach the present gate after their holders have given up.
    delayed: Vec<UsageReport>,
    /// The key and the end of each call at the service.
    open: Vec<(KeyHash, Timestamp)>,
    begun: usize,
}

impl Caller {
    fn new(id: u64, rules: LimitRules) -> Self {
        let (waiting, running) = Default::default();
        Self { holder: PermitHolder::new(id, rules), waiting, running, answer: None, paused_until: at(0) }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = Prng::new(seed);
        let rules =
            LimitRules { each_key: rng.between(1, 3) as u32, in_all: rng.between(2, 7) as u32, ..UNLIMITED };
        let callers = (0..3).map(|id| Caller::new(id, rules)).collect();
        let (gate, delayed, open) = (Gate::new(rules, None, at(0)), Vec::new(), Vec::new());
        Self { rng, now: at(0), rules, gate, callers, delayed, open, begun: 0 }
    }

    fn inject_fault(&mut self) {
        let caller = &mut self.callers[self.rng.below(3) as usize];
        match self.rng.below(1_500) {
            0 => *caller = Caller::new(self.rng.next_u64(), self.rules),
            1 | 2 => caller.paused_until = self.now.after(self.rng.duration(STEP, 3 * LONGEST)),
            3 => self.replace_gate(|world, _| Some(Succession::unknown(world.rules, None))),
            4..10 => self.replace_gate(|_, gate| gate.end()),
            10..40 => caller.running.pop().into_iter().for_each(|(ticket, _)| caller.holder.abandon(ticket)),
            40..70 => caller.waiting.pop().into_iter().for_each(|(ticket, _)| caller.holder.abandon(ticket)),
            70..150 => _ = self.delayed.pop().map(|report| self.gate.receive(report, self.now)),
            150..300 => {
                let key = self.rng.below(4);
                caller.waiting.push((caller.holder.ticket(key), key));
            }
            _ => {}
        }
    }

    fn replace_gate(&mut self, succession: fn(&Self, Gate) -> Option<Succession>) {
        let old = std::mem::replace(&mut self.gate, Gate::new(self.rules, None, self.now));
        self.gate = Gate::new(self.rules, succession(self, old), self.now);
        self.delayed.clear();
    }

    fn step(&mut self, loss: f64) {
        self.now = self.now.after(STEP);
        let now = self.now;
        self.open.retain(|(_, end)| *end > now);
        if self.gate.next_deadline().is_some_and(|deadline| deadline <= now) {
            self.gate.tick(now);
        }
        for caller in self.callers.iter_mut().filter(|it| it.paused_until <= now) {
            for (ticket, _) in caller.running.extract_if(.., |(_, end)| *end <= now) {
                caller.holder.release(ticket);
            }
            if let Some((_, Some(grants))) = caller.answer.take_if(|(arrival, _)| *arrival <= now) {
                caller.holder.receive(grants);
            }
            let may_begin =
                |(ticket, _): &mut (PermitTicket, KeyHash)| caller.holder.begin(*ticket, now, || ()).is_ok();
            for (ticket, key) in caller.waiting.extract_if(.., may_begin).collect::<Vec<_>>() {
                let end = now.after(
                    self.rng.duration(STEP, if self.begun.is_multiple_of(4) { LONGEST } else { 9 * STEP }),
                );
                caller.running.push((ticket, end));
                self.open.push((key, end));
                self.begun += 1;
            }
            let Some(report) = caller.answer.is_none().then(|| caller.holder.report(now)).flatten() else {
                continue;
            };
            let answer = if self.rng.chance(loss) {
                self.delayed.push(report);
                None
            } else {
                self.gate.receive(report, now).filter(|_| !self.rng.chance(loss))
            };
            caller.answer = Some((now.after(self.rng.duration(STEP, 9 * STEP)), answer));
        }
    }

    fn check(&self, seed: u64) {
        assert!(self.open.len() <= self.rules.in_all as usize, "seed {seed} at {}", self.now);
        for (key, _) in &self.open {
            let count = self.open.iter().filter(|(other, _)| other == key).count();
            assert!(count <= self.rules.each_key as usize, "seed {seed} at {}", self.now);
        }
    }
}

#[test]
fn a_few_seeds_neither_exceed_a_limit_nor_lose_a_permit() {
    sweep(0..4);
}

#[test]
#[ignore = "slow"]
fn no_seed_exceeds_a_limit_or_loses_a_permit() {
    sweep(4..100);
}

fn sweep(seeds: Range<u64>) {
    let (mut begun, begun_min) = (0, 20 * seeds.clone().count());
    for seed in seeds {
        let mut world = World::new(seed);
        for _ in 0..4_000 {
            world.inject_fault();
            world.step(0.05);
            world.check(seed);
        }
        begun += world.begun;
        while world.callers.iter().any(|it| !it.waiting.is_empty()) {
            world.step(0.0);
            world.check(seed);
            assert!(world.now < at(600_000), "seed {seed}: calls wait for good");
        }
        (0..2_000).for_each(|_| world.step(0.0));
        assert_eq!(world.gate.next_deadline(), None, "seed {seed}");
        assert_eq!(world.gate.end(), None, "seed {seed}");
    }
    assert!(begun > begun_min, "only {begun} calls began among the faults");
}

/// A holder whose waiters are their tickets and keys.
type KeyHolder = PermitHolder<(PermitTicket, KeyHash)>;

fn request(holder: &mut KeyHolder, key: KeyHash, count: usize) {
    for _ in 0..count {
        let ticket = holder.ticket(key);
        holder.poll(ticket, at(0), || (ticket, key)).unwrap_err();
    }
}

fn exchange(holder: &mut KeyHolder, gate: &mut Gate, now: Timestamp) -> Vec<(PermitTicket, KeyHash)> {
    let grants = holder.report(now).and_then(|report| gate.receive(report, now));
    grants.map(|grants| holder.receive(grants)).unwrap_or_default()
}

#[test]
fn no_second_has_more_calls_than_the_rate_even_with_a_new_gate() {
    for rate in [1, 10, 49, 50, 1_000] {
        let rules = LimitRules { each_key_per_second: rate, ..UNLIMITED };
        let (mut holder, mut gate) = (PermitHolder::new(1, rules), Gate::new(rules, None, at(0)));
        request(&mut holder, 7, 20 * rate as usize);
        let mut begins = Vec::new();
        // Some milliseconds pass without a tick.
        for ms in (1..=20_000).filter(|ms| ms % 100 < 90) {
            if ms == 10_050 {
                gate = Gate::new(rules, gate.end(), at(ms));
            }
            for (ticket, _) in exchange(&mut holder, &mut gate, at(ms)) {
                holder.release(ticket);
                begins.push(ms);
            }
        }
        assert!(begins.windows(rate as usize + 1).all(|it| it[rate as usize] - it[0] >= 1_000), "{rate}");
        assert!(begins.len() >= 18 * rate as usize, "{rate}: {}", begins.len());
    }
}

#[test]
fn grants_that_have_piled_up_do_not_begin_together() {
    let rules = LimitRules { each_key_per_second: 10, ..UNLIMITED };
    let (mut holder, mut gate) = (PermitHolder::new(1, rules), Gate::new(rules, None, at(0)));
    request(&mut holder, 7, 20);
    let granted: Vec<_> = (0..=1_500).flat_map(|ms| exchange(&mut holder, &mut gate, at(ms))).collect();
    let begun = granted.iter().filter(|waiter| holder.begin(waiter.0, at(1_500), || **waiter).is_ok());
    assert_eq!((begun.count(), granted.len()), (3, 15));
}

#[test]
fn an_abandoned_call_goes_on_only_while_it_counts() {
    let (mut holder, mut gate) = (PermitHolder::new(1, UNLIMITED), Gate::new(UNLIMITED, None, at(0)));
    request(&mut holder, 7, 1);
    let waiter = exchange(&mut holder, &mut gate, at(0))[0];
    for (ms, goes_on) in [(0, true), (2_900, true), (5_800, true), (8_800, false)] {
        assert_eq!(holder.begin(waiter.0, at(ms), || waiter).is_ok(), goes_on, "{ms}");
        holder.abandon(waiter.0);
    }
}

#[test]
fn keys_take_turns_at_the_total_and_a_full_key_blocks_no_other() {
    let rules = LimitRules { each_key: 1, in_all: 2, ..UNLIMITED };
    let (mut holder, mut gate) = (PermitHolder::new(1, rules), Gate::new(rules, None, at(0)));
    [0, 1, 2].into_iter().for_each(|key| request(&mut holder, key, 100));
    let mut counts = BTreeMap::<KeyHash, u32>::new();
    for ms in 0..20 {
        for (ticket, key) in exchange(&mut holder, &mut gate, at(ms)) {
            *counts.entry(key).or_default() += 1;
            if key != 0 {
                holder.release(ticket);
            }
        }
    }
    assert_eq!(counts, BTreeMap::from([(0, 1), (1, 10), (2, 10)]));
}

#[test]
fn the_stricter_numbers_count_while_two_programs_report() {
    let [old, new] = [2, 5].map(|each_key| LimitRules { each_key, ..UNLIMITED });
    let (mut old, mut gate, mut new) =
        (PermitHolder::new(1, old), Gate::new(new, None, at(0)), PermitHolder::new(2, new));
    request(&mut old, 8, 1);
    request(&mut new, 7, 9);
    assert_eq!(exchange(&mut old, &mut gate, at(0)).len(), 1);
    assert_eq!(exchange(&mut new, &mut gate, at(1_000)).len(), 2);
    assert_eq!(exchange(&mut new, &mut gate, at(2_500)).len(), 3);
}

#[test]
fn a_holder_with_more_keys_than_fit_a_report_gets_all_permits() {
    let (mut holder, mut gate) = (PermitHolder::new(1, UNLIMITED), Gate::new(UNLIMITED, None, at(0)));
    (0..20_000).for_each(|key| request(&mut holder, key, 1));
    let counts = [0, 1, 2].map(|ms| exchange(&mut holder, &mut gate, at(ms)).len());
    assert_eq!(counts, [16_384, 3_616, 0]);
    assert_eq!(gate.end(), Some(Succession::unknown(UNLIMITED, None)));
}
