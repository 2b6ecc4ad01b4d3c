//! The sequences and shares of the strategies, slow start, and changes of the list.

use std::time::Duration;

use synod_protocols::balance::{Backend, Balancer, BalancerConfig, PickOutcome, Reason, Strategy};

use super::traffic::{DEAD, STRATEGIES, Traffic, WELL, at, counts, weighted};

fn sequence(strategy: Strategy, weights: &[u32], calls: u64) -> Vec<u64> {
    Traffic::of(strategy, weights).run_well(10 * calls).iter().map(|(_, pick)| pick.key).collect()
}

fn open_calls(balancer: &Balancer) -> Vec<u32> {
    balancer.backends().map(|status| status.open_calls).collect()
}

#[test]
fn round_robin_takes_turns_and_skips_a_weight_of_zero() {
    assert_eq!(sequence(Strategy::RoundRobin, &[5, 1, 0, 1], 7), [0, 1, 3, 0, 1, 3, 0]);
}

#[test]
fn weighted_round_robin_gives_the_smooth_sequence_of_nginx() {
    assert_eq!(sequence(Strategy::WeightedRoundRobin, &[5, 1, 1], 14), [0, 0, 1, 0, 2, 0, 0].repeat(2));
}

#[test]
fn least_connections_takes_turns_when_idle_and_fills_by_weight() {
    assert_eq!(sequence(Strategy::LeastConnections, &[1, 1, 1], 6), [0, 1, 2, 0, 1, 2]);
    let mut traffic = Traffic::of(Strategy::LeastConnections, &[1, 2, 3]);
    traffic.gap = 1;
    traffic.run(60, |_, _| None);
    assert_eq!(open_calls(&traffic.balancer), [10, 20, 30]);
}

#[test]
fn idle_backends_get_calls_in_proportion_to_their_weights() {
    for strategy in [Strategy::PeakEwma, Strategy::WeightedRoundRobin, Strategy::ConsistentHash] {
        let found = counts::<4>(&Traffic::of(strategy, &[1, 0, 3, 6]).run_well(100_000));
        for (count, expected) in found.into_iter().zip([1_000, 0, 3_000, 6_000]) {
            assert!(count.abs_diff(expected) <= expected / 10, "{strategy:?}: {found:?}");
        }
    }
}

#[test]
fn small_differences_of_latency_leave_no_backend_idle() {
    let picks = Traffic::of(Strategy::PeakEwma, &[1; 3])
        .run(30_000, |_, key| Some((PickOutcome::Success, 1 + 2 * key)));
    assert!(counts::<3>(&picks).iter().all(|&count| count > 900), "{:?}", counts::<3>(&picks));
}

#[test]
fn two_choices_keep_the_highest_load_close_to_the_mean() {
    // With one random choice, the highest of 1,000 loads is about 22.
    let mut balancer = Traffic::of(Strategy::PeakEwma, &[1; 1_000]).balancer;
    for _ in 0..10_000 {
        let _open = balancer.choose(at(0), None, None);
    }
    assert!(open_calls(&balancer).into_iter().max() <= Some(13));
}

#[test]
fn one_slow_call_raises_the_estimate_at_once_and_it_fades_with_time() {
    let mut traffic = Traffic::of(Strategy::PeakEwma, &[1]);
    let latency = |traffic: &Traffic| traffic.balancer.status(0).unwrap().latency.unwrap().as_millis();
    traffic.run_well(1_000);
    traffic.run(10, |_, _| Some((PickOutcome::Success, 500)));
    traffic.run_well(490);
    assert_eq!(latency(&traffic), 500);
    traffic.run_well(10_000);
    assert_eq!(latency(&traffic), 185, "2 ms and 498 ms / e");
}

#[test]
fn a_slow_backend_gets_only_rechecks_and_its_share_again_when_it_is_fast() {
    let mut traffic = Traffic::of(Strategy::PeakEwma, &[1; 3]);
    let slow = Some((PickOutcome::Success, 200));
    traffic.run_with(1_000, &[0], slow);
    let picks = traffic.run_with(10_000, &[0], slow);
    assert!(picks.iter().all(|(_, pick)| (pick.key == 0) == (pick.reason == Reason::Recheck)));
    assert!((8..=10).contains(&counts::<1>(&picks)[0]));
    traffic.run_well(1_500);
    assert!(counts::<1>(&traffic.run_well(3_000))[0] > 80);
}

#[test]
fn a_backend_that_fails_at_once_does_not_look_fast() {
    let mut config = BalancerConfig::default();
    config.max_ejected_percent = 0;
    let mut traffic = Traffic::new(config, 1, weighted(&[1; 3]));
    let picks = traffic.run(10_000, |_, key| if key == 0 { DEAD } else { Some((PickOutcome::Success, 50)) });
    assert!(counts::<1>(&picks)[0] <= 15, "{:?}", counts::<3>(&picks));
    assert_eq!(traffic.events, []);
    traffic.run_well(1_500);
    assert!(counts::<1>(&traffic.run_well(3_000))[0] > 80);
}

#[test]
fn a_single_failure_costs_a_backend_a_tenth_of_a_second() {
    let mut traffic = Traffic::of(Strategy::PeakEwma, &[1; 2]);
    traffic.run_well(1_000);
    while traffic.run_with(10, &[0], DEAD)[0].1.key != 0 {}
    assert_eq!(counts(&traffic.run_well(90)), [0, 9]);
    assert_eq!(traffic.run_well(10)[0].1.reason, Reason::Recheck);
    assert!(counts::<1>(&traffic.run_well(500))[0] > 15);
}

#[test]
fn a_new_backend_starts_slowly() {
    for strategy in STRATEGIES {
        let mut traffic = Traffic::of(strategy, &[1; 3]);
        traffic.gap = 1;
        let busy = |_, _| Some((PickOutcome::Success, 60));
        traffic.run(1_000, busy);
        traffic.balancer.set_backends(at(traffic.now), weighted(&[1; 4]));
        let seconds: Vec<usize> = (0..11).map(|_| counts::<4>(&traffic.run(1_000, busy))[3]).collect();
        let is_gradual =
            (15..70).contains(&seconds[0]) && (110..200).contains(&seconds[5]) && seconds[10] > 210;
        assert!(is_gradual, "{strategy:?}: {seconds:?}");
    }
}

/// pingora#821: a new list lost the counters of open calls.
#[test]
fn open_calls_survive_a_new_list_and_are_reported_to_the_right_backend() {
    let mut balancer = Traffic::of(Strategy::LeastConnections, &[1; 3]).balancer;
    let picks: Vec<_> = (0..3).map(|_| balancer.choose(at(0), None, None).unwrap()).collect();
    let list = |keys: &[u64]| keys.iter().map(|&key| Backend::new(key, 1, true)).collect::<Vec<_>>();
    balancer.set_backends(at(1), list(&[7, 2, 0]));
    assert_eq!(open_calls(&balancer), [0, 1, 1]);
    balancer.report(at(2), picks[0], PickOutcome::Success);
    assert_eq!(open_calls(&balancer), [0, 1, 0]);

    // Backend 1 left and comes back. Its old call says nothing about it.
    balancer.set_backends(at(3), list(&[2, 1]));
    assert_eq!(balancer.choose(at(3), None, None).map(|pick| (pick.key, pick.position)), Some((1, 1)));
    balancer.report(at(4), picks[1], PickOutcome::Failure);
    assert_eq!(open_calls(&balancer), [1, 1]);
}

#[test]
fn a_repeated_call_goes_to_another_backend_if_there_is_one() {
    for strategy in STRATEGIES {
        for weights in [&[1, 1][..], &[1_000, 1, 1], &[1]] {
            let mut balancer = Traffic::of(strategy, weights).balancer;
            for call in 0..200 {
                let pick = balancer.choose(at(call), Some(call), Some(0)).unwrap();
                assert_eq!(pick.key == 0, weights.len() == 1, "{strategy:?}, {weights:?}");
            }
        }
    }
}

#[test]
fn a_list_without_weights_gives_no_pick_and_a_repeated_key_counts_once() {
    for strategy in STRATEGIES {
        for weights in [&[][..], &[0, 0]] {
            assert_eq!(Traffic::of(strategy, weights).balancer.choose(at(0), Some(1), None), None);
        }
        let mut traffic = Traffic::new(BalancerConfig::new(strategy), 0, vec![Backend::new(4, 1, true); 3]);
        assert!(traffic.run_well(100).iter().all(|(_, pick)| pick.position == 0));
    }
}

#[test]
fn extreme_settings_and_weights_still_give_picks() {
    for strategy in STRATEGIES {
        for (duration, number) in
            [(Duration::ZERO, 0), (Duration::ZERO, 1), (Duration::MAX, u32::MAX), (Duration::MAX, 1)]
        {
            let mut config = BalancerConfig::new(strategy);
            (config.decay, config.slow_call, config.slow_start) = (duration, duration, duration);
            (config.ejection_time, config.max_ejection_time) = (duration, duration);
            (config.min_local_percent, config.load_bound_percent) = (number, number);
            (config.failures_to_eject, config.max_ejected_percent) = (number, number);
            let mut traffic = Traffic::new(config, u64::MAX, weighted(&[u32::MAX, 1]));
            traffic.run_well(100);
            traffic.balancer.set_backends(at(100), weighted(&[u32::MAX, 1, u32::MAX]));
            traffic.run(5_000, |now, _| [WELL, DEAD, None][now as usize % 3]);
            assert_eq!(traffic.balancer.backends().map(|status| status.calls).sum::<u64>(), 510);
        }
    }
}
