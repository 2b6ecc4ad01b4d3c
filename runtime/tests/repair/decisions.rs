//! The decisions of self-repair, without nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use synod::protocols::NodeId;
use synod::protocols::repair::{Downtime, RepairMember, RepairRoster, RepairStanding, VotePlan};
use synod::protocols::shard::{Placement, ShardHost};

/// Each digit is a node.
fn nodes(digits: &str) -> BTreeSet<NodeId> {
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
        placement.advance(&nodes(up), 4);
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
    placement.advance(&nodes("0123"), 4);
    (4..6).for_each(|number| enrol(&mut placement, number));
    assert!(placement.is_moving() && placement.replace_hosts(2, &nodes("013"), &nodes("245")));
    placement.advance(&nodes("245"), 4);
    assert!(placement.shards.iter().all(|place| place.voters().count() == 3));
}
