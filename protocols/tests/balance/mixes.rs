//! Generated mixes of traffic and faults: the default balancer and breaker fail no more calls than a plain round robin.
//!
//! Neither side repeats a call, so retries cannot hide a bad choice. All times are in microseconds.

use std::collections::BTreeMap;
use std::ops::Range;

use synod_protocols::Timestamp;
use synod_protocols::balance::{Balancer, BalancerConfig, Pick, PickOutcome};
use synod_protocols::prng::Prng;
use synod_protocols::resilience::{Breaker, BreakerConfig, CallResult, Permit};

use super::traffic::weighted;
use crate::seeds::seeds_or;

const MS: u64 = 1_000;
const SECOND: u64 = 1_000 * MS;
const TIMEOUT: u64 = 30 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Page {
    /// A quick or a slow page.
    Takes(u64),
    /// Its client waits for it, however impatient it is otherwise.
    LongPoll,
    /// Answers at once. It fails if its backend hangs or restarts within ten seconds.
    Stream,
    Broken,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Hangs,
    Restarts,
    /// Answers this percentage of the calls with a 500 at once.
    FailsFast(u64),
    /// Answers each call with a 404 at once.
    Rejects,
    /// Takes ten times as long.
    Slow,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    Reported(PickOutcome),
    /// A success for the balancer, which turns out to be useless after this further time.
    Useless(u64),
}

#[derive(Debug)]
struct Mix {
    backends: u64,
    calls: u64,
    /// The mean time between two calls.
    gap: u64,
    /// Each call draws one.
    pages: Vec<Page>,
    client_timeout: u64,
    has_keys: bool,
    /// Which backends have the fault, and when.
    faults: Vec<(Range<u64>, Range<u64>, Fault)>,
}

#[test]
#[ignore = "step sweep_calls: chooses its seeds"]
fn no_seed_fails_more_calls_than_round_robin() {
    let mut worse = Vec::new();
    for seed in seeds_or(0..30) {
        let mix = Mix::generate(&mut Prng::new(seed));
        let [ours, plain] = mix.failures(seed).map(|count| 100.0 * count as f64 / mix.calls as f64);
        if ours > plain + 2.0 {
            worse.push(format!("seed {seed}: {ours:.1} % fail, and {plain:.1} % in turn: {mix:?}"));
        }
    }
    assert!(worse.is_empty(), "{}", worse.join("\n"));
}

fn one_of<T: Copy>(rng: &mut Prng, all: &[T]) -> T {
    *rng.pick(all).unwrap()
}

impl Mix {
    fn generate(rng: &mut Prng) -> Self {
        let gap =
            one_of(rng, &[60 * SECOND, 10 * SECOND, 2 * SECOND, 500 * MS, 100 * MS, 20 * MS, 5 * MS, MS / 2]);
        let (backends, calls) = (one_of(rng, &[1, 2, 2, 3, 3, 5, 8]), (90 * SECOND / gap).max(10_000));
        let mut pages = vec![Page::Takes(one_of(rng, &[2, 20, 200]) * MS); one_of(rng, &[1, 4, 16])];
        let slow = Page::Takes(one_of(rng, &[1, 4, 16, 60]) * SECOND);
        for page in [slow, Page::LongPoll, Page::Stream, Page::Broken] {
            pages.extend(vec![page; one_of(rng, &[0, 0, 1, 4])]);
        }
        let (time, mut faults) = (calls * gap, Vec::new());
        for _ in 0..rng.below(4) {
            let partly = Fault::FailsFast(rng.between(10, 90));
            let kinds =
                [Fault::Hangs, Fault::Restarts, Fault::FailsFast(100), partly, Fault::Rejects, Fault::Slow];
            let (fault, backend) = (one_of(rng, &kinds), rng.below(backends));
            let (start, length) = (rng.below(time / 2), rng.between(time / 20, time));
            let turn = |number| start + number * length / backends;
            match rng.below(5) {
                0 => faults.push((0..backends, start..start + length / 4, fault)),
                1 => faults.extend((0..backends).map(|it| (it..it + 1, turn(it)..turn(it + 1), fault))),
                _ => faults.push((backend..backend + 1, start..start + length, fault)),
            }
        }
        let client_timeout = one_of(rng, &[500 * MS, 1_500 * MS, 10 * SECOND, u64::MAX]);
        Self { backends, calls, gap, pages, client_timeout, has_keys: rng.chance(0.25), faults }
    }

    /// The failed calls with the defaults, and with a round robin. Both get the same calls.
    fn failures(&self, seed: u64) -> [u64; 2] {
        let (mut rng, at) = (Prng::fork(seed, 1), |micros: u64| Timestamp(micros * 1_000));
        let mut breaker = Breaker::new(BreakerConfig::for_outages());
        let mut balancer = Balancer::new(BalancerConfig::sticky(), seed);
        balancer.set_backends(at(0), weighted(&vec![1; self.backends as usize]));
        // Without a permit, the entry is the end of a useless answer.
        let mut open = BTreeMap::<(u64, u64), (Pick, End, Option<Permit>)>::new();
        let (mut now, mut ours, mut plain) = (0, 0, 0);
        for call in 0..self.calls {
            now += rng.below(2 * self.gap);
            while let Some(first) = open.first_entry().filter(|first| first.key().0 <= now) {
                let ((time, number), (pick, end, permit)) = first.remove_entry();
                let Some(permit) = permit else {
                    balancer.report_useless(pick);
                    continue;
                };
                let outcome = match end {
                    End::Reported(outcome) => outcome,
                    End::Useless(after) => {
                        open.insert((time + after, number), (pick, end, None));
                        PickOutcome::Success
                    }
                };
                balancer.report(at(time), pick, outcome);
                let result = match outcome {
                    PickOutcome::Failure => CallResult::Failure,
                    PickOutcome::Cancelled => CallResult::Cancelled,
                    _ => CallResult::Success,
                };
                breaker.report(at(time), permit, result);
            }
            let (request, success) = (rng.next_u64(), End::Reported(PickOutcome::Success));
            plain += u64::from(self.serve(now, call % self.backends, request).0 != success);
            let Ok(permit) = breaker.acquire(at(now)) else {
                ours += 1;
                continue;
            };
            let pick = balancer.choose(at(now), self.has_keys.then_some(call), None).unwrap();
            let (end, latency) = self.serve(now, pick.key, request);
            ours += u64::from(end != success);
            open.insert((now + latency, call), (pick, end, Some(permit)));
        }
        [ours, plain]
    }

    /// How a request ends at a backend, and after which time.
    fn serve(&self, now: u64, backend: u64, request: u64) -> (End, u64) {
        let mut rng = Prng::new(request);
        let page = one_of(&mut rng, &self.pages);
        let usual = match page {
            Page::Takes(time) => rng.between(time / 2, time * 3 / 2),
            Page::LongPoll => rng.below(50 * SECOND).min(25 * SECOND),
            Page::Stream | Page::Broken => 2 * MS,
        };
        let mut own = self.faults.iter().filter(|fault| fault.0.contains(&backend));
        let latency = match own.clone().find(|fault| fault.1.contains(&now)).map(|fault| fault.2) {
            Some(Fault::Restarts) => return (End::Reported(PickOutcome::Failure), MS),
            Some(Fault::Rejects) => return (End::Useless(0), MS),
            Some(Fault::FailsFast(percent)) if rng.below(100) < percent => {
                return (End::Reported(PickOutcome::ErrorAnswer), MS);
            }
            Some(Fault::Hangs) => u64::MAX,
            Some(Fault::Slow) if page != Page::LongPoll => 10 * usual,
            Some(Fault::Slow | Fault::FailsFast(_)) | None => usual,
        };
        let lifetime = now..now + 10 * SECOND;
        let cut =
            own.find(|it| matches!(it.2, Fault::Hangs | Fault::Restarts) && lifetime.contains(&it.1.start));
        match (page, cut) {
            _ if latency > self.client_timeout && page != Page::LongPoll => {
                (End::Reported(PickOutcome::Cancelled), self.client_timeout)
            }
            _ if latency > TIMEOUT => (End::Reported(PickOutcome::Failure), TIMEOUT),
            (Page::Broken, _) => (End::Reported(PickOutcome::ErrorAnswer), latency),
            (Page::Stream, Some(cut)) => (End::Useless(cut.1.start - now), latency),
            _ => (End::Reported(PickOutcome::Success), latency),
        }
    }
}
