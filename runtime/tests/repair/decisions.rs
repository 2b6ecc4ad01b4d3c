//! The decisions of self-repair, without nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use synod::protocols::NodeId;
use synod::protocols::repair::{Downtime, RepairMember, RepairRoster, RepairStanding, VotePlan};
use synod::protocols::shard::{Placement, ShardHost};

/// Each digit is a node.
pub(super) fn nodes(digits: &str) -> BTreeSet<NodeId> {
    digits.bytes().map(|digit| NodeId((digit - b'0').into())).collect()
}

/// Voters, witnesses and stand-ins, with slashes between them.
fn plan(text: &str) -> VotePlan {
    let part = |place| nodes(text.split('/').nth(place).unwrap_or_default());
    VotePlan::new(part(0), part(1), &part(2))
}

fn founded(hosts: &str) -> Placement {
    Placement::founding(nodes(hosts).into_iter().map(|node| (node, format!("n{}", node.0))), 16)
}

#[test]
fn a_vote_is_exchanged_by_zone_and_never_dropped() {
    // One letter for the zone of each node.
    for (zones, lost, before, after) in [
        ("xyz", "0", "012", "012"),
        ("xyzyx", "", "012", "012"),
        ("xyzyx", "0", "012", "124"),
        ("xyzyw", "0", "012", "124"),
        ("xxxxxx", "01", "01234", "12345"),
        ("xyzy", "0", "012", "123//3"),
        ("xyzyz", "03", "123//3", "124//4"),
        ("xyzyz", "01", "123//3", "234//4"),
        ("xyzy", "", "123//3", "012"),
        ("xyzy", "", "123", "123"),
        ("xyzx", "2", "01/2", "01/2"),
        ("xyzz", "2", "01/2", "013"),
    ] {
        let member = |(number, zone): (u64, char)| {
            let is_lost = nodes(lost).contains(&NodeId(number));
            let standing = if is_lost { RepairStanding::Lost } else { RepairStanding::Up };
            (NodeId(number), RepairMember::new(standing, &zone.to_string(), &[]))
        };
        let roster: RepairRoster = (0..).zip(zones.chars()).map(member).collect();
        let repaired = plan(before).repaired(&roster, &nodes(lost), &roster.with(RepairStanding::Up));
        assert_eq!(repaired, plan(after), "{before} in {zones} without {lost}");
    }
}

#[test]
fn only_a_stable_member_loses_its_downtime() {
    let mut downtime = Downtime::default();
    for (up, total) in [(40, 100), (40, 200), (60, 0)] {
        downtime.add_down(Duration::from_secs(100));
        downtime.add_up(Duration::from_secs(up));
        assert_eq!(downtime.total().as_secs(), total);
    }
}

#[test]
fn a_host_is_replaced_only_if_three_others_run() {
    for (hosts, lost, up, moves) in
        [("012", "0", "12", 0), ("0123", "01", "23", 0), ("0123", "0", "123", 4), ("01234", "01", "234", 4)]
    {
        let mut placement = founded(hosts);
        assert_eq!(placement.replace_hosts(1, &nodes(lost), &nodes(up)), moves > 0);
        placement.advance(&nodes(up), 4, &nodes(""), &[]);
        assert_eq!(placement.moves().len(), moves, "{hosts} without {lost}");
        assert!(placement.shards.iter().all(|place| place.voters().count() == 3));
    }
}

#[test]
fn a_moving_shard_that_loses_most_of_its_hosts_keeps_their_places() {
    let mut placement = founded("012");
    let enrol = |placement: &mut Placement, number| {
        placement.enrol(1, NodeId(number), ShardHost::new(format!("n{number}")))
    };
    enrol(&mut placement, 3);
    placement.advance(&nodes("0123"), 4, &nodes(""), &[]);
    (4..6).for_each(|number| enrol(&mut placement, number));
    assert!(placement.is_moving() && placement.replace_hosts(2, &nodes("013"), &nodes("245")));
    placement.advance(&nodes("245"), 4, &nodes(""), &[]);
    assert!(placement.shards.iter().all(|place| place.voters().count() == 3));
}

/// How many shards each host leads.
fn leaders(placement: &Placement) -> Vec<usize> {
    let count = |node: &NodeId| placement.shards.iter().filter(|it| it.replicas[0].node == *node).count();
    placement.hosts.keys().map(count).collect()
}

fn grown(spares: &str) -> Placement {
    let mut placement = founded("012");
    nodes(spares)
        .into_iter()
        .for_each(|node| placement.enrol(1, node, ShardHost::new(format!("n{}", node.0))));
    placement
}

#[test]
fn leaders_are_dealt_evenly_by_weight_and_not_to_a_fenced_host() {
    let shop =
        |hosts, shards| Placement::founding((1..=hosts).map(|it| (NodeId(it), format!("node-{it}"))), shards);
    for (hosts, shards) in (1..8).flat_map(|hosts| [(hosts, 12), (hosts, 256)]) {
        let mut placement = shop(hosts, shards);
        placement.deal_leaders();
        let led = leaders(&placement);
        assert!(led.iter().all(|one| led.iter().all(|other| *one <= other + 1)), "{led:?}");
    }
    let mut placement = shop(3, 12);
    for (weight, fenced, expected) in [(100, "", [4, 4, 4]), (100, "2", [6, 0, 6]), (200, "", [6, 3, 3])] {
        placement.enrol(1, NodeId(1), ShardHost { weight, ..ShardHost::new("node-1") });
        placement.advance(&nodes("123"), 4, &nodes(fenced), &[]);
        assert_eq!((leaders(&placement), placement.moves()), (expected.into(), vec![]));
    }
}

#[test]
fn the_leaders_of_a_demoted_host_are_dealt_evenly_and_no_replica_moves() {
    let mut placement = Placement::founding((1..=5).map(|it| (NodeId(it), format!("node-{it}"))), 60);
    for (demoted, expected) in [("2", [15, 0, 15, 15, 15]), ("12345", [12; 5]), ("", [12; 5])] {
        placement.advance(&nodes("12345"), 4, &nodes(""), &[]);
        placement.demote(&nodes(demoted), &nodes(""));
        assert_eq!((leaders(&placement), placement.moves()), (expected.into(), vec![]));
    }
}

#[test]
fn no_replica_goes_to_an_unfit_host_and_none_is_given_up_for_it() {
    for (spares, expected) in [("34", "124"), ("3", "012")] {
        let (mut placement, up) = (grown(spares), nodes("01234"));
        placement.dismiss(2, NodeId(0));
        placement.advance(&up, 16, &nodes(""), &[]);
        placement.advance(&up, 16, &nodes("3"), &[]);
        for place in placement.forecast(&up, &nodes("3")).1.shards {
            assert_eq!(BTreeSet::from_iter(place.voters()), nodes(expected));
        }
    }
}

#[test]
fn slow_moves_hold_up_only_those_to_the_same_host() {
    let (mut placement, up) = (grown("34"), nodes("01234"));
    for _ in 0..5 {
        placement.advance(&up, 2, &nodes(""), &placement.moves());
    }
    let arriving = |node| placement.moves().iter().filter(|it| it.to == Some(NodeId(node))).count();
    assert_eq!([3, 4].map(arriving), [2, 2]);
}
