//! One backend dies, stalls or flaps under each strategy with its defaults, and is well again later.

use synod_protocols::balance::{BalancerConfig, EjectionEvent, PickOutcome, Reason, Strategy};
use synod_protocols::prng::Prng;

use super::traffic::{Answer, STRATEGIES, Traffic, weighted};
use crate::seeds::seeds_or;

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Calls fail after this many milliseconds.
    Dies(u64),
    /// Calls are never reported.
    Stalls,
    /// The caller drops each call after this many milliseconds.
    StallsAndIsCancelled(u64),
    /// It is dead and well in turns of this many milliseconds.
    Flaps(u64),
    /// Every second call fails.
    FailsHalf,
}

impl Fault {
    fn answer(self, age: u64, calls: u64, well: Answer) -> Answer {
        let dead = Some((PickOutcome::Failure, 1));
        match self {
            Self::Dies(after) => Some((PickOutcome::Failure, after)),
            Self::Stalls => None,
            Self::StallsAndIsCancelled(after) => Some((PickOutcome::Cancelled, after)),
            Self::Flaps(turn) if (age / turn).is_multiple_of(2) => dead,
            Self::FailsHalf if calls.is_multiple_of(2) => dead,
            Self::Flaps(_) | Self::FailsHalf => well,
        }
    }
}

#[test]
#[ignore = "step sweep_calls: chooses its seeds"]
fn no_seed_calls_a_faulty_backend_after_three_seconds_or_leaves_a_well_one_out() {
    for seed in seeds_or(0..10) {
        for strategy in STRATEGIES {
            let mut rng = Prng::new(seed);
            for fault in [
                Fault::Dies([0, 250, 1_000, 2_000][rng.below(4) as usize]),
                Fault::Stalls,
                Fault::StallsAndIsCancelled(rng.between(300, 5_000)),
                Fault::Flaps(rng.between(50, 1_000)),
                Fault::FailsHalf,
            ] {
                check(seed, strategy, fault, &mut rng);
            }
        }
    }
}

fn check(seed: u64, strategy: Strategy, fault: Fault, rng: &mut Prng) {
    let backends = rng.between(2, 8);
    let (faulty, latency) = (rng.below(backends), [1, 5, 20, 50][rng.below(4) as usize]);
    let mut traffic =
        Traffic::new(BalancerConfig::new(strategy), seed, weighted(&vec![1; backends as usize]));
    // 50 to 100 calls a second for each backend.
    traffic.gap = rng.between(10, 20) / backends;
    let case = format!("seed {seed}, {strategy:?}, {fault:?}, {backends} backends, {latency} ms");
    let warm_up = rng.between(0, 6_000);
    let mut well = || Some((PickOutcome::Success, rng.between(latency, 2 * latency)));

    traffic.run(warm_up, |_, _| well());
    let (start, mut calls) = (traffic.now, 0);
    let picks = traffic.run(12_000, |now, key| {
        calls += u64::from(key == faulty);
        if key == faulty { fault.answer(now - start, calls, well()) } else { well() }
    });
    // Only a trial may follow, and only a trial that succeeded lets other calls follow.
    let late = picks.iter().find(|(time, pick)| pick.key == faulty && *time > start + 3_000);
    assert!(
        late.is_none_or(|(time, pick)| pick.reason == Reason::Trial && *time >= start + 10_000),
        "{case}: fault at {start} ms, but {late:?}"
    );

    traffic.run(30_000, |_, _| well());
    let picks = traffic.run(3_000, |_, _| well());
    let share = picks.iter().filter(|(_, pick)| pick.key == faulty).count() as u64 * backends * 100;
    let share = share / picks.len() as u64;
    assert!(share >= 30, "{case}: the well backend gets {share} % of its share, after {:?}", traffic.events);
    for (time, event) in &traffic.events {
        let is_wrong = matches!(event, EjectionEvent::Ejected { key, .. } if *key != faulty);
        assert!(!is_wrong, "{case}: {event:?} at {time} ms");
    }
}
