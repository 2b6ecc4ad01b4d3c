//! The placement of shards while hosts come, fail and go, with reports that arrive late and twice.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocols::NodeId;
use synod_protocols::prng::Prng;
use synod_protocols::shard::{MoveReason, Placement, ShardHost};

const MOST: usize = 4;

fn founded(nodes: u64, shards: u32) -> (Placement, BTreeSet<NodeId>) {
    let placement = Placement::founding((0..nodes).map(|node| (NodeId(node), format!("n{node}"))), shards);
    (placement, (0..nodes).map(NodeId).collect())
}

fn join(placement: &mut Placement, up: &mut BTreeSet<NodeId>, node: NodeId) {
    placement.enrol(placement.view + 1, node, ShardHost::new(format!("n{}", node.0)));
    up.insert(node);
}

/// Lets all moves succeed; gives their number.
fn finish(placement: &mut Placement, up: &BTreeSet<NodeId>) -> usize {
    let mut count = 0;
    loop {
        placement.hosts.values_mut().for_each(|host| host.leftovers.clear());
        placement.advance(up, MOST, &BTreeSet::new(), &[]);
        let moves = placement.moves();
        if moves.is_empty() {
            return count;
        }
        count += moves.len();
        assert!(count < 10_000, "shards move for ever");
        moves.iter().for_each(|it| placement.settle(it.shard, placement.shards[it.shard as usize].epoch));
    }
}

#[test]
fn only_the_share_of_a_new_node_moves_and_the_forecast_says_so() {
    let (mut placement, mut up) = founded(9, 256);
    join(&mut placement, &mut up, NodeId(9));
    let (moves, future) = placement.forecast(&up, &BTreeSet::new());
    assert!(moves.iter().all(|it| it.to == Some(NodeId(9)) && it.reason == MoveReason::Balance));
    assert!((55..100).contains(&moves.len()), "a tenth of 768 replicas, not {}", moves.len());
    placement.advance(&up, MOST, &BTreeSet::new(), &[]);
    placement.advance(&up, MOST, &BTreeSet::new(), &[]);
    assert_eq!(placement.moves(), moves[..MOST]);
    assert_eq!(finish(&mut placement, &up), moves.len());
    assert_eq!(placement.shards, future.shards);
}

#[test]
fn nothing_moves_while_a_host_is_unreachable_and_repairs_come_first() {
    let (mut placement, mut up) = founded(5, 64);
    up.remove(&NodeId(0));
    join(&mut placement, &mut up, NodeId(5));
    assert_eq!(finish(&mut placement, &up), 0);
    placement.dismiss(placement.view - 1, NodeId(0));
    assert_eq!(finish(&mut placement, &up), 0, "an old view removes nobody");
    placement.dismiss(placement.view, NodeId(0));
    placement.advance(&up, MOST, &BTreeSet::new(), &[]);
    let moves: Vec<_> = placement.moves().iter().map(|it| (it.reason, it.from)).collect();
    assert_eq!(moves, [(MoveReason::Repair, Some(NodeId(0))); MOST]);
}

#[test]
fn repairs_go_around_a_second_host_that_is_unreachable() {
    let (mut placement, mut up) = founded(3, 16);
    (3..5).for_each(|node| join(&mut placement, &mut up, NodeId(node)));
    up.retain(|node| ![0, 3].contains(&node.0));
    placement.dismiss(placement.view, NodeId(0));
    assert_eq!(finish(&mut placement, &up), 16);
    assert!(placement.shards.iter().all(|place| place.voters().collect::<BTreeSet<_>>() == up));
}

#[test]
fn a_move_to_a_node_that_is_removed_is_taken_back() {
    let (mut placement, mut up) = founded(3, 16);
    join(&mut placement, &mut up, NodeId(3));
    placement.advance(&up, MOST, &BTreeSet::new(), &[]);
    up.remove(&NodeId(3));
    placement.dismiss(9, NodeId(3));
    placement.advance(&up, MOST, &BTreeSet::new(), &[]);
    assert!(placement.shards.iter().all(|place| place.voters().collect::<BTreeSet<_>>() == up));
}

#[test]
fn replicas_spread_over_zones() {
    let (mut placement, up) = founded(6, 64);
    for node in 0..6 {
        let host = ShardHost { zone: format!("z{}", node % 3), ..ShardHost::new(format!("n{node}")) };
        placement.enrol(1, NodeId(node), host);
    }
    finish(&mut placement, &up);
    for place in &placement.shards {
        assert_eq!(place.voters().map(|node| node.0 % 3).collect::<BTreeSet<_>>().len(), 3);
    }
}

#[test]
#[ignore = "slow"]
fn no_voter_is_erased_and_all_ends_where_the_ring_says() {
    const SHARDS: u32 = 6;
    let mut erased = 0;
    for seed in 0..300 {
        let mut rng = Prng::new(seed);
        let (mut placement, mut up) = founded(1 + seed % 4, SHARDS);
        let mut voters: Vec<Vec<NodeId>> = placement.shards.iter().map(|it| it.voters().collect()).collect();
        let (mut reports, mut disks) = (Vec::new(), BTreeMap::new());
        for _ in 0..400 {
            let (node, shard) = (NodeId(rng.below(6)), rng.below(SHARDS.into()) as u32);
            match rng.below(40) {
                0..3 => join(&mut placement, &mut up, node),
                3 => drop(up.remove(&node)),
                4 => placement.dismiss(placement.view + 1, node),
                5 => placement.hosts.get_mut(&node).into_iter().for_each(|host| host.is_drained ^= true),
                6..12 => placement.advance(&up, MOST, &BTreeSet::new(), &[]),
                12..24 => {
                    let place = &placement.shards[shard as usize];
                    voters[shard as usize] = place.voters().collect();
                    reports.push((shard, place.epoch));
                }
                24..32 => {
                    let late = reports.iter().rev().skip(rng.below(4) as usize).take(3);
                    late.for_each(|(shard, epoch)| placement.settle(*shard, *epoch));
                }
                _ if placement.hosts.get(&node).is_some_and(|host| host.leftovers.contains(&shard)) => {
                    disks.remove(&(node, shard));
                    placement.erased(node, shard);
                    erased += 1;
                }
                _ => {}
            }
            for (shard, place) in (0..).zip(&placement.shards) {
                assert!((1..=3).contains(&place.voters().count()), "seed {seed}: {place:?}");
                let is_kept = voters[shard as usize].iter().all(|voter| place.on(*voter).is_some());
                assert!(is_kept, "seed {seed}: a voter of shard {shard} is to erase it");
                for replica in &place.replicas {
                    let stay = *disks.entry((replica.node, shard)).or_insert(replica.since);
                    assert_eq!(
                        stay, replica.since,
                        "seed {seed}: shard {shard} is back before it was erased"
                    );
                }
            }
        }
        (0..6).for_each(|node| join(&mut placement, &mut up, NodeId(node)));
        placement.hosts.values_mut().for_each(|host| host.is_drained = false);
        finish(&mut placement, &up);
        let (mut ring, _) = founded(6, SHARDS);
        ring.deal_leaders();
        assert!((0..SHARDS).all(|shard| placement.names(shard) == ring.names(shard)), "seed {seed}");
    }
    assert!(erased > 300, "only {erased} replicas were erased");
}
