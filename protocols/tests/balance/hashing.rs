//! The consistent hash: which keys move when the list changes, and the bound on load.

use synod_protocols::balance::{Backend, Balancer, BalancerConfig, PickOutcome, Reason, Strategy};

use super::traffic::{DEAD, Traffic, WELL, at, weighted};

/// The backend of each of 5,000 keys.
fn owners(seed: u64, backends: Vec<Backend>) -> Vec<u64> {
    let mut balancer = Balancer::new(BalancerConfig::new(Strategy::ConsistentHash), seed);
    balancer.set_backends(at(0), backends);
    let owner = |key| {
        let pick = balancer.choose(at(0), Some(key), None).unwrap();
        balancer.report(at(0), pick, PickOutcome::Success);
        assert_eq!(pick.reason, Reason::HashOwner);
        pick.key
    };
    (0..5_000).map(owner).collect()
}

#[test]
fn callers_agree_whatever_their_seed_and_the_order_of_their_list() {
    let list = weighted(&[1, 2, 3, 4, 5]);
    assert_eq!(owners(1, list.clone()), owners(2, list.into_iter().rev().collect()));
}

/// Callers of different versions must agree too.
#[test]
fn the_owners_of_keys_are_fixed() {
    assert_eq!(owners(0, weighted(&[1; 10]))[..12], [7, 5, 1, 6, 9, 9, 4, 8, 9, 4, 2, 2]);
}

#[test]
fn only_the_keys_of_an_added_or_removed_backend_move() {
    let (before, after) = (owners(0, weighted(&[1; 9])), owners(0, weighted(&[1; 10])));
    let moved: Vec<_> = before.iter().zip(&after).filter(|(old, new)| old != new).collect();
    assert!(moved.iter().all(|&(_, &new)| new == 9));
    assert!((430..570).contains(&moved.len()), "{}", moved.len());
    for old in 0..9 {
        assert!(moved.iter().filter(|&&(&from, _)| from == old).count() > 30, "each backend gives some");
    }
}

#[test]
fn a_higher_weight_moves_keys_only_to_its_backend() {
    let (before, after) = (owners(0, weighted(&[2, 2, 2])), owners(0, weighted(&[2, 3, 2])));
    assert_ne!(before, after);
    assert!(before.iter().zip(&after).all(|(old, new)| old == new || *new == 1));
}

#[test]
fn a_hot_key_overflows_at_the_load_bound_and_comes_back() {
    let mut balancer = Traffic::of(Strategy::ConsistentHash, &[1; 8]).balancer;
    let mut picks = Vec::new();
    for calls in 1..=400u32 {
        picks.push(balancer.choose(at(0), Some(42), None).unwrap());
        let highest = balancer.backends().map(|status| status.open_calls).max().unwrap();
        assert_eq!(highest, (calls * 125).div_ceil(800).max(calls.min(3)), "after {calls} calls");
    }
    let owner = picks[0].key;
    for pick in picks {
        assert_eq!(pick.reason, if pick.key == owner { Reason::HashOwner } else { Reason::HashOverflow });
        balancer.report(at(1), pick, PickOutcome::Success);
    }
    assert_eq!(balancer.choose(at(1), Some(42), None).unwrap().key, owner);
    assert_eq!(balancer.choose(at(1), None, None).unwrap().reason, Reason::BetterOfTwo);
}

#[test]
fn a_sticky_key_leaves_its_backend_only_while_that_fails() {
    let sticky = || Traffic::new(BalancerConfig::sticky(), 1, weighted(&[1; 3]));
    let owners = sticky().run_well(40_000);
    let (long_poll, error) = (Some((PickOutcome::Success, 5_000)), Some((PickOutcome::ErrorAnswer, 1)));
    for (answer, millis) in [(long_poll, 20_000), (error, 300), (DEAD, 20_000)] {
        let mut traffic = sticky();
        let picks = traffic.run(40_000, |now, key| if key == 0 && now < millis { answer } else { WELL });
        for ((time, pick), (_, owner)) in picks.iter().zip(&owners) {
            let may_move = answer == DEAD && owner.key == 0 && *time < 31_000;
            assert!(pick.key == owner.key || may_move, "{answer:?} at {time} ms: {pick}");
        }
        assert_eq!(traffic.events.is_empty(), answer != DEAD);
    }
}
