//! Calls stay in the own zone while enough of its backends are well.

use synod_protocols::balance::{Backend, BalancerConfig, Strategy};

use super::traffic::{DEAD, STRATEGIES, Traffic, at, counts};

/// Six backends, of which the last `local` are in the own zone.
fn zoned(strategy: Strategy, local: u64) -> Traffic {
    let backends = (0..6).map(|key| Backend::new(key, 1, key >= 6 - local)).collect();
    Traffic::new(BalancerConfig::new(strategy), 1, backends)
}

#[test]
fn calls_spill_over_while_less_than_half_of_the_zone_is_well() {
    for strategy in STRATEGIES {
        let mut traffic = zoned(strategy, 3);
        assert_eq!(counts(&traffic.run_with(3_000, &[5], DEAD)), [0, 0, 0], "{strategy:?}");
        traffic.run_with(3_000, &[4, 5], DEAD);
        let picks = traffic.run_with(3_000, &[4, 5], DEAD);
        assert!(counts::<4>(&picks).iter().all(|&count| count > 40), "{strategy:?}");
        assert!(picks.iter().all(|(_, pick)| pick.is_spill_over == (pick.key < 3)));
        traffic.run_well(2_000);
        assert_eq!(counts(&traffic.run_well(3_000)), [0, 0, 0], "{strategy:?}");
    }
}

#[test]
fn a_repeated_call_leaves_a_zone_of_one_backend() {
    let mut balancer = zoned(Strategy::RoundRobin, 1).balancer;
    assert_eq!(balancer.choose(at(0), None, None).unwrap().to_string(), "no other is available");
    assert_eq!(
        balancer.choose(at(0), None, Some(5)).unwrap().to_string(),
        "next in turn, outside the own zone"
    );
}

#[test]
fn without_a_backend_in_the_own_zone_all_get_calls() {
    let picks = zoned(Strategy::RoundRobin, 0).run_well(600);
    assert_eq!(counts(&picks), [10; 6]);
    assert!(picks.iter().all(|(_, pick)| !pick.is_spill_over));
}
