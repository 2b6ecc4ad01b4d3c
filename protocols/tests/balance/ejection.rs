//! Which backends are ejected, for how long, and how they return.

use synod_protocols::balance::{
    BalancerConfig, EjectionCause, EjectionEvent, Pick, PickOutcome, Reason, Strategy,
};
use synod_protocols::prng::Prng;

use super::traffic::{DEAD, STRATEGIES, Traffic, WELL, at, counts, weighted};

/// The key, cause and seconds of each ejection.
fn ejections(traffic: &Traffic) -> Vec<(u64, EjectionCause, u64)> {
    let ejection = |&(_, event): &(u64, EjectionEvent)| match event {
        EjectionEvent::Ejected { key, cause, duration } => Some((key, cause, duration.as_secs())),
        _ => None,
    };
    traffic.events.iter().filter_map(ejection).collect()
}

fn trial_seconds(picks: &[(u64, Pick)]) -> Vec<u64> {
    picks.iter().filter(|(_, pick)| pick.reason == Reason::Trial).map(|(time, _)| time / 1_000).collect()
}

/// Envoy#6653, istio#8846: an ejected host got traffic, and nothing said why.
#[test]
fn an_ejected_backend_gets_only_trials_at_growing_intervals() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 3]);
    let picks = traffic.run_with(400_000, &[1], DEAD);
    let reasons: Vec<_> =
        picks.iter().filter(|(_, pick)| pick.key == 1).map(|(_, pick)| pick.reason).collect();
    assert_eq!(reasons, [[Reason::NextInTurn; 5].as_slice(), &[Reason::Trial; 6]].concat());
    assert_eq!(trial_seconds(&picks), [10, 30, 70, 150, 270, 390]);
    assert_eq!(
        ejections(&traffic)[..2],
        [(1, EjectionCause::FailuresInARow, 10), (1, EjectionCause::FailedTrial, 20)]
    );
}

#[test]
fn ejections_grow_while_a_backend_flaps_and_start_again_after_it_was_well() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 3]);
    for well in [15_000, 25_000, 170_000, 0] {
        traffic.run_with(2_000, &[0], DEAD);
        traffic.run_well(well);
    }
    assert_eq!(ejections(&traffic).iter().map(|ejection| ejection.2).collect::<Vec<_>>(), [10, 20, 40, 10]);
}

#[test]
fn a_returned_backend_starts_slowly() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 2]);
    traffic.run_with(1_000, &[0], DEAD);
    traffic.run_well(9_100);
    assert_eq!(traffic.events[1].1, EjectionEvent::Returned { key: 0 });
    assert!((8..=10).contains(&counts::<1>(&traffic.run_well(1_000))[0]));
}

/// linkerd2#11493: with every circuit open, calls queued and failed.
#[test]
fn at_most_half_are_ejected_and_never_the_last() {
    for strategy in STRATEGIES {
        for (backends, percent, most) in
            [(1, 50, 0), (2, 50, 1), (3, 50, 2), (10, 50, 5), (4, 100, 3), (4, 1, 1)]
        {
            let mut config = BalancerConfig::new(strategy);
            config.max_ejected_percent = percent;
            let mut traffic = Traffic::new(config, 1, weighted(&vec![1; backends]));
            traffic.run(5_000, |_, _| DEAD);
            assert_eq!(traffic.balancer.ejected(), most, "{strategy:?}, {backends} backends");
        }
    }
}

#[test]
fn an_ejection_survives_a_new_list_unless_too_few_are_left() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 3]);
    traffic.run_with(1_000, &[0], DEAD);
    traffic.balancer.set_backends(at(1_000), weighted(&[1; 2]));
    assert_eq!(counts(&traffic.run_well(1_000)), [0, 100]);
    traffic.balancer.set_backends(at(2_000), weighted(&[1]));
    assert_eq!(counts(&traffic.run_well(1_000)), [100]);
}

#[test]
fn an_ejected_backend_is_tried_early_when_the_rest_fails() {
    let mut traffic = Traffic::of(Strategy::PeakEwma, &[1; 2]);
    traffic.run_with(80_000, &[0], DEAD);
    traffic.run_with(3_000, &[1], DEAD);
    assert_eq!(counts(&traffic.run_with(3_000, &[1], DEAD)), [300, 0]);
}

#[test]
fn an_outage_of_all_backends_does_not_make_ejections_long() {
    let mut traffic = Traffic::of(Strategy::PeakEwma, &[1; 4]);
    traffic.run(60_000, |_, _| DEAD);
    traffic.run_well(11_000);
    assert_eq!(traffic.balancer.ejected(), 0);
}

/// resilience4j#903 and others: a trial that never ended kept the breaker half open.
#[test]
fn a_trial_that_is_lost_or_cancelled_is_followed_by_another() {
    for (answer, millis, expected) in [
        (None, 75_000, &[10, 30, 70][..]),
        (Some((PickOutcome::Cancelled, 0)), 12_000, &[10, 11, 12]),
        (Some((PickOutcome::Cancelled, 2_000)), 75_000, &[10, 32, 74]),
    ] {
        let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 2]);
        traffic.run_with(500, &[0], DEAD);
        assert_eq!(trial_seconds(&traffic.run_with(millis, &[0], answer)), expected);
        traffic.run_well(90_000);
        assert_eq!(traffic.balancer.ejected(), 0);
    }
}

#[test]
fn a_repeated_call_is_no_trial() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 3]);
    traffic.run_with(1_000, &[0], DEAD);
    assert_eq!(traffic.balancer.choose(at(20_000), None, Some(1)).unwrap().key, 2);
    assert_eq!(traffic.balancer.choose(at(20_000), None, None).unwrap().reason, Reason::Trial);
}

#[test]
fn a_late_answer_from_before_the_ejection_does_not_end_it() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 3]);
    traffic.run_with(9_000, &[0], Some((PickOutcome::Success, 4_000)));
    assert_eq!(ejections(&traffic), [(0, EjectionCause::Stall, 10)]);
    assert_eq!(traffic.balancer.ejected(), 1);
}

#[test]
fn a_service_that_is_slow_as_a_whole_has_no_stalled_backend() {
    for strategy in STRATEGIES {
        let mut traffic = Traffic::of(strategy, &[1; 4]);
        traffic.run_well(1_000);
        traffic.run(2_900, |_, _| Some((PickOutcome::Success, 3_000)));
        assert_eq!(traffic.events, [], "{strategy:?}");
        traffic.run(20_000, |_, _| Some((PickOutcome::Success, 3_000)));
        assert_eq!(traffic.events, [], "{strategy:?}, at the first answers");
    }
}

#[test]
fn one_long_call_is_no_stall() {
    for strategy in STRATEGIES {
        let mut traffic = Traffic::of(strategy, &[1; 3]);
        traffic.run(30_000, |now, _| if now == 1_000 { Some((PickOutcome::Success, 20_000)) } else { WELL });
        assert_eq!(traffic.events, [], "{strategy:?}");
    }
}

#[test]
fn a_failure_rate_ejects_only_if_the_others_have_a_lower_one() {
    let mut rng = Prng::new(1);
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 4]);
    traffic.gap = 1;
    traffic.run(20_000, |_, _| if rng.chance(0.02) { DEAD } else { WELL });
    assert_eq!(traffic.events, []);
    traffic.run(8_000, |now, key| if (key == 2 && now % 16 < 4) || rng.chance(0.02) { DEAD } else { WELL });
    assert_eq!(ejections(&traffic), [(2, EjectionCause::FailureRate, 10)]);
}

/// linkerd2-proxy#4537: a moving average of successes misjudged backends at low traffic.
#[test]
fn rare_failures_do_not_add_up_and_a_dead_backend_is_found_at_low_traffic() {
    let mut traffic = Traffic::of(Strategy::RoundRobin, &[1; 2]);
    traffic.gap = 500;
    traffic.run(600_000, |now, _| if now % 3_000 == 0 { DEAD } else { WELL });
    assert_eq!(traffic.events, []);
    for strategy in STRATEGIES {
        let mut traffic = Traffic::of(strategy, &[1; 2]);
        traffic.gap = 60_000;
        traffic.run_with(30 * 60_000, &[0], DEAD);
        assert_eq!(ejections(&traffic)[0], (0, EjectionCause::FailuresInARow, 10), "{strategy:?}");
    }
}

#[test]
fn events_that_nobody_takes_are_limited() {
    let mut balancer = Traffic::of(Strategy::RoundRobin, &[1; 200]).balancer;
    for _ in 0..2_000 {
        let pick = balancer.choose(at(0), None, None).unwrap();
        balancer.report(at(0), pick, PickOutcome::Failure);
    }
    assert_eq!((balancer.ejected(), std::iter::from_fn(|| balancer.take_event()).count()), (100, 64));
}

#[test]
fn a_hung_backend_gets_a_small_share_of_rare_and_impatient_calls() {
    for strategy in STRATEGIES {
        for gap in [1_700, 60_000] {
            let mut traffic = Traffic::of(strategy, &[1; 2]);
            traffic.gap = gap;
            let [hung] = counts(&traffic.run_with(100 * gap, &[0], Some((PickOutcome::Cancelled, 1_500))));
            assert!(hung <= 20, "{strategy:?}, every {gap} ms: {hung}");
        }
    }
}

#[test]
fn error_answers_eject_a_backend_only_if_another_has_none() {
    for (failing, ejected) in [(&[0][..], 1), (&[0, 1, 2], 0)] {
        let mut traffic = Traffic::of(Strategy::PeakEwma, &[1; 3]);
        traffic.run_well(1_000);
        traffic.run_with(3_000, failing, Some((PickOutcome::ErrorAnswer, 1)));
        assert_eq!(traffic.balancer.ejected(), ejected);
    }
}
