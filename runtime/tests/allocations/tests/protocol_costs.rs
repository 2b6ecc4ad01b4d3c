//! Heap allocations on the leader's path and in a balanced call, counted by the allocator: a cost that no machine changes.
//!
//! Three machines are pumped on one thread, and only what happens inside the leader is counted. Payloads are made before.

use stats_alloc::Region;
use synod_protocols::Timestamp;
use synod_protocols::balance::{Backend, Balancer, BalancerConfig, PickOutcome, Strategy};
use synod_protocols::resilience::{Breaker, BreakerConfig, CallResult, RetryBudget, RetryBudgetConfig};

use crate::isolation::{ALLOCATOR, alone};
use crate::pumped_group::{Group, LEADER, Meter, NOW};

#[derive(Default)]
struct LeaderAllocations(usize);

impl Meter for LeaderAllocations {
    fn measure(&mut self, node: usize, handle: impl FnOnce()) {
        let region = Region::new(ALLOCATOR);
        handle();
        if node == LEADER {
            let change = region.change();
            self.0 += change.allocations + change.reallocations;
        }
    }
}

/// Allocations inside the leader for each of `count` entries proposed at once, after as many to warm up.
fn allocations_per_entry(count: usize) -> f64 {
    const ROUNDS: usize = 50;
    let mut group = Group::<LeaderAllocations>::elected(|config| config);
    (0..ROUNDS).for_each(|_| group.commit(count));
    group.costs.0 = 0;
    (0..ROUNDS).for_each(|_| group.commit(count));
    group.costs.0 as f64 / (ROUNDS * count) as f64
}

#[test]
fn hot_paths_keep_to_their_allocations() {
    alone(|| {
        the_leader_allocates_for_each_write_and_not_for_each_entry();
        a_balanced_call_allocates_nothing();
    });
}

/// For one entry at a time: the batch that log, disk, peers and application share. For many at once it is shared by all of them. What is left
/// over is the growth of queues, which doubles and so becomes rarer.
fn the_leader_allocates_for_each_write_and_not_for_each_entry() {
    for (count, most) in [(1, 1.1), (64, 0.03), (1_024, 0.005)] {
        let per_entry = allocations_per_entry(count);
        println!("{count} at once: {per_entry:.4} allocations an entry");
        assert!(per_entry <= most, "{count} at once: {per_entry} allocations an entry, at most {most}");
    }
}

/// From the first call, and through ejections, trials, returns and an open breaker.
fn a_balanced_call_allocates_nothing() {
    use Strategy::{ConsistentHash, LeastConnections, PeakEwma, RoundRobin, WeightedRoundRobin};
    for strategy in [PeakEwma, RoundRobin, WeightedRoundRobin, LeastConnections, ConsistentHash] {
        let mut balancer = Balancer::new(BalancerConfig::new(strategy), 1);
        balancer.set_backends(NOW, (0..200).map(|key| Backend::new(key, 1 + key as u32 % 3, key < 150)));
        let mut breaker = Breaker::new(BreakerConfig::default());
        let mut budget = RetryBudget::new(RetryBudgetConfig::default());
        let (mut most_ejected, mut refused) = (0, 0);
        let region = Region::new(ALLOCATOR);
        for call in 0..30_000 {
            let now = Timestamp(NOW.0 + call * 1_000_000);
            let pick = balancer.choose(now, Some(call), None).unwrap();
            let (outcome, result) = if call < 3_000 {
                let _is_allowed = budget.try_withdraw(now);
                (PickOutcome::Failure, CallResult::Failure)
            } else {
                budget.deposit(now);
                (PickOutcome::Success, CallResult::Success)
            };
            balancer.report(now, pick, outcome);
            match breaker.acquire(now) {
                Ok(permit) => breaker.report(now, permit, result),
                Err(_) => refused += 1,
            }
            most_ejected = most_ejected.max(balancer.ejected());
        }
        let change = region.change();
        assert_eq!((change.allocations, change.reallocations), (0, 0), "{strategy:?}");
        assert_eq!((most_ejected, balancer.ejected()), (100, 0), "{strategy:?}");
        assert!(refused > 0);
    }
}
