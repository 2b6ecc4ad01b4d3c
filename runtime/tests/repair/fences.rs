//! The choice of fences, for every graph of broken links among a few members.

use std::collections::BTreeSet;

use synod::protocols::NodeId;
use synod::protocols::repair::BrokenLinks;

use crate::repair::decisions::nodes;

/// Node 0 leads.
fn fences(
    links: &[[NodeId; 2]],
    [voters, witnesses]: [&str; 2],
    before: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let mut broken = BrokenLinks::new(NodeId(0), nodes(voters), &nodes(witnesses));
    links.iter().for_each(|[one, other]| broken.add(*one, *other));
    broken.fences(before)
}

#[test]
fn the_worst_end_is_fenced_and_of_equals_the_most_dispensable() {
    for (links, duties, before, expected) in [
        ("01", ["012", ""], "", "1"),
        ("01", ["012", ""], "0", "0"),
        ("13", ["034", ""], "", "1"),
        ("13", ["034", ""], "34", "1"),
        ("13", ["034", ""], "23", "3"),
        ("03 04", ["012", ""], "34", "34"),
        ("12", ["02", "1"], "", "1"),
        ("03 04", ["012", ""], "3", "0"),
        ("01 02", ["0", ""], "", "12"),
        ("03 04", ["0", "12"], "", "34"),
        ("03 04 12", ["012", ""], "", "234"),
    ] {
        let ends = |link: &str| [0, 1].map(|end| NodeId((link.as_bytes()[end] - b'0').into()));
        let pairs: Vec<_> = links.split(' ').map(ends).collect();
        assert_eq!(fences(&pairs, duties, &nodes(before)), nodes(expected), "{links} with {duties:?}");
    }
}

#[test]
fn links_that_all_members_lack_put_none_at_a_disadvantage() {
    let mut broken = BrokenLinks::new(NodeId(0), nodes("012"), &BTreeSet::new());
    for (one, other, expected) in [(0, 3, "0"), (1, 3, "01"), (2, 3, ""), (1, 2, "12")] {
        broken.add(NodeId(one), NodeId(other));
        assert_eq!(broken.disadvantaged(&nodes("0123"), &nodes("3")), nodes(expected));
    }
}

#[test]
fn in_every_graph_of_five_a_quorum_stays_and_no_fence_is_needless() {
    check_all_graphs(5);
}

#[test]
#[ignore = "slow"]
fn in_every_graph_of_six_a_quorum_stays_and_no_fence_is_needless() {
    check_all_graphs(6);
}

fn check_all_graphs(size: u64) {
    let pairs: Vec<_> =
        (0..size).flat_map(|one| (0..one).map(move |other| [one, other].map(NodeId))).collect();
    for (graph, voters) in (0..1 << pairs.len()).flat_map(|graph| ["0", "012", "01234"].map(|it| (graph, it)))
    {
        let links: Vec<_> =
            (0..pairs.len()).filter(|bit| graph >> bit & 1 == 1).map(|bit| pairs[bit]).collect();
        let (fenced, voting) = (fences(&links, [voters, ""], &BTreeSet::new()), nodes(voters));
        let ends_fenced = |link: &[NodeId; 2]| link.iter().filter(|end| fenced.contains(end)).count();
        let case = format!("{links:?} with the voters {voters}: {fenced:?}");
        assert!(2 * (&voting - &fenced).len() > voting.len(), "{case}");
        for node in &fenced {
            assert!(links.iter().any(|link| link.contains(node) && ends_fenced(link) == 1), "{case}");
        }
        let is_among_voters = |link: &&[NodeId; 2]| link.iter().all(|end| voting.contains(end));
        let may_stay = links.iter().filter(is_among_voters).count() > 2;
        assert!(
            links.iter().all(|link| ends_fenced(link) > 0 || may_stay && is_among_voters(&link)),
            "{case}"
        );
        if (0..size).any(|node| voters != "0" && links.iter().all(|link| link.contains(&NodeId(node)))) {
            assert!(fenced.len() <= 1, "{case}");
        }
        let next = fences(&links, [voters, ""], &fenced);
        assert_eq!(fences(&links, [voters, ""], &next), next, "it comes to rest, {case}");
    }
}
