//! Tests the admission of two nodes that meet, for each pair of histories.

use synod_protocols::NodeId;
use synod_transport::Role;

use super::*;

const RECOVERED_AT: LogIndex = LogIndex(1 << 40);

fn name(text: &str) -> PeerName {
    PeerName::new(text).unwrap()
}

fn names(text: &str) -> BTreeSet<PeerName> {
    text.split_whitespace().map(name).collect()
}

fn peer(node: &Admission) -> Peer {
    Peer { name: node.name.clone(), role: Role::Member, incarnation: 1 }
}

/// A cluster that is as old as its number says.
fn founding(number: u64) -> ClusterIdentity {
    ClusterIdentity { number, index: LogIndex(3), since_ms: number, ..ClusterIdentity::default() }
}

fn recovery(number: u64, predecessor: Option<u64>, lost: &str) -> ClusterIdentity {
    let lost: Vec<NodeId> = names(lost).iter().map(node_id).collect();
    ClusterIdentity { index: RECOVERED_AT, ..founding(number) }
        .recovered_from(predecessor.map(founding), lost.into_iter())
}

fn node(own: &str, founders: &str, origin: Origin) -> Admission {
    let mut node = Admission::new(name(own), origin);
    node.enter(names(founders));
    node
}

fn empty(own: &str, founders: &str) -> Admission {
    node(own, founders, Origin::default())
}

fn restored(own: &str, founders: &str, backup: u64) -> Admission {
    node(own, founders, Origin { backup, last_index: RECOVERED_AT, ..Origin::default() })
}

fn voter(own: &str, identity: Option<ClusterIdentity>, members: &str) -> Admission {
    let last_index = identity.as_ref().map_or(LogIndex(9), |identity| identity.index.next());
    let mut node = node(own, "", Origin { identity, last_index, has_entries: true, ..Origin::default() });
    (node.members, node.is_only_voter) = (names(members), members == own);
    node
}

fn led(mut node: Admission) -> Admission {
    node.has_leader = true;
    node
}

fn joined(own: &str, identity: ClusterIdentity, members: &str) -> Admission {
    let mut node = node(own, "", Origin { identity: Some(identity), ..Origin::default() });
    node.members = names(members);
    node
}

/// Exchanges hellos. Says whether they link, which both ends have to agree on.
fn meet(one: &mut Admission, other: &mut Admission) -> bool {
    let (of_one, of_other) = (one.greeting(&other.name), other.greeting(&one.name));
    let verdicts = (one.check(&peer(other), None, of_other), other.check(&peer(one), None, of_one));
    assert_eq!(verdicts.0.is_ok(), verdicts.1.is_ok(), "{verdicts:?}");
    verdicts.0.is_ok()
}

fn outcome(node: &Admission) -> String {
    match node.eviction() {
        Some(Eviction::Recovered { .. }) => "recovered".to_owned(),
        Some(Eviction::Duplicate { .. }) => "duplicate".to_owned(),
        None => node.origin.identity.as_ref().map_or_else(|| "-".to_owned(), |it| it.number.to_string()),
    }
}

#[test]
fn two_nodes_link_take_an_identity_or_stop_as_their_pasts_say() {
    let old = |own| voter(own, Some(founding(1)), "a b c");
    let new = |own, members| voter(own, Some(founding(2)), members);
    let survivor = |members| led(voter("c", Some(recovery(2, Some(1), "a b")), members));
    let remembers = || joined("d", recovery(2, Some(1), "a b"), "a b c");
    let unnamed = || led(voter("c", Some(recovery(2, None, "a b")), "c"));
    let of_backup = |backup| voter("a", Some(ClusterIdentity { backup, ..founding(1) }), "a b c");
    for (case, mut one, mut other, expected) in [
        ("one cluster", old("a"), old("b"), "link 1 1"),
        ("a lost disk", empty("a", "a b c"), old("b"), "link 1 1"),
        ("a node joins", empty("d", ""), old("b"), "link 1 1"),
        ("an unrelated node dials a founder", empty("x", "x y z"), old("b"), "link - 1"),
        ("an upgraded node reads its own log", voter("a", None, "a b c"), old("b"), "link - 1"),
        ("a lone founder founded again", new("a", "a"), old("b"), "refuse duplicate 1"),
        ("an unrelated lone founder", new("x", "x"), old("b"), "refuse 2 1"),
        ("both list each other", new("a", "a b"), led(old("b")), "refuse 2 1"),
        ("all founders founded again", new("a", "a x y"), led(old("b")), "refuse duplicate 1"),
        ("a forgotten node", new("a", "a x y"), old("b"), "refuse 2 1"),
        ("a newer cluster lists an older one", old("a"), led(new("x", "a x y")), "refuse 1 2"),
        ("a lost voter returns", led(old("a")), survivor("a b c"), "refuse recovered 2"),
        ("the same after its removal", led(old("a")), survivor("c"), "refuse recovered 2"),
        (
            "a node without a vote follows a recovery",
            joined("d", founding(1), "a b c"),
            survivor("c"),
            "refuse 2 2",
        ),
        ("a recovery was rolled back", old("a"), remembers(), "refuse 1 2"),
        ("the same at its survivor", old("c"), remembers(), "refuse 1 2"),
        ("an emptied lost voter", empty("a", ""), survivor("c"), "link 2 2"),
        ("recovered before the upgrade ended", voter("a", None, "a b c"), unnamed(), "link recovered 2"),
        ("the lost voters got an identity since", led(old("a")), unnamed(), "refuse recovered 2"),
        ("one restore", restored("a", "a b c", 7), restored("b", "a b c", 7), "link - -"),
        ("two backups", restored("a", "a b c", 7), restored("b", "a b c", 8), "refuse - -"),
        ("the last node of a restore", restored("b", "a b c", 7), of_backup(7), "link 1 1"),
        ("a restore into a cluster", restored("b", "a b c", 7), of_backup(0), "refuse - 1"),
    ] {
        let verdict = if meet(&mut one, &mut other) { "link" } else { "refuse" };
        assert_eq!(format!("{verdict} {} {}", outcome(&one), outcome(&other)), expected, "{case}");
    }
}

#[test]
fn only_two_voters_of_the_first_map_hold_back_the_messages_of_other_replicas() {
    let mut a = empty("a", "a b c");
    let [b, e] = ["b", "e"].map(|it| node_id(&name(it)));
    assert!(!a.involves_outsider(e), "nothing is known yet");
    a.core = Some(names("a b c").iter().map(node_id).collect());
    assert!(!a.involves_outsider(b) && a.involves_outsider(e));
    a.core = Some(names("b c d").iter().map(node_id).collect());
    assert!(a.involves_outsider(b));
}

#[test]
fn empty_founders_talk_only_while_all_are_linked_and_know_of_no_cluster() {
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|own| empty(own, "a b c"));
    let (to_b, to_c) = (peer(&b), peer(&c));
    assert!(meet(&mut a, &mut b) && meet(&mut a, &mut c));
    let (some, all) = ([to_b.clone()], [to_b.clone(), to_c.clone()]);
    assert!(!a.holds_back(&to_b, &all));
    assert!(a.holds_back(&to_b, &some));
    assert_eq!(a.missing_founders(&some), [name("c")]);
    a.origin.founds_with_majority = true;
    assert!(!a.holds_back(&to_b, &some));

    c.fill();
    assert!(meet(&mut a, &mut c));
    assert!(a.holds_back(&to_b, &all), "a founder with entries is not overruled");
    assert!(!a.holds_back(&to_c, &all));
    c.identify(founding(1));
    assert!(meet(&mut a, &mut c));
    assert!(a.holds_back(&to_b, &some), "nor one that has gone since");
}

#[test]
fn a_restored_node_refuses_the_old_cluster_between_its_first_entry_and_its_identity() {
    let (mut new, mut old) = (restored("a", "a b c", 7), joined("d", founding(1), "a b c d"));
    new.fill();
    assert!(!meet(&mut new, &mut old));
    new.identify(ClusterIdentity { backup: 7, ..founding(2) });
    assert!(new.origin.has_entries && !meet(&mut new, &mut old));
}

#[test]
fn a_greeting_that_was_overtaken_changes_nothing() {
    let [mut a, mut b] = ["a", "b"].map(|own| empty(own, "a b"));
    let earlier = b.greeting(&a.name);
    b.fill();
    assert!(meet(&mut a, &mut b));
    a.check(&peer(&b), None, earlier).unwrap();
    assert_eq!(a.missing_founders(&[peer(&b)]), [name("b")]);
}

#[test]
fn only_a_finished_cluster_of_the_last_release_is_met() {
    let of_release = |mut node: Admission, hidden: u64, level: u8| {
        node.origin.hidden_capabilities = hidden;
        node.origin.level = FormatLevel(level);
        node
    };
    let member = || voter("b", Some(founding(1)), "a b c");
    let host = |is_unused| Admission::new(name("b"), Origin { is_unused, ..Origin::default() });
    let (last, older) =
        (Capability::FormatLevel5.bit(), Capability::FormatLevel5.bit() | Capability::FormatLevel4.bit());
    for (case, other, is_fixed_host, refusal) in [
        ("finished", of_release(member(), last, 4), false, None),
        ("unfinished", of_release(member(), last, 3), false, Some("synod upgrade finish")),
        ("an empty node", of_release(empty("b", ""), last, 0), false, None),
        ("release 0.3.0", of_release(member(), older, 3), false, Some("synod upgrade finish")),
        ("an empty node of 0.3.0", of_release(empty("b", ""), older, 0), false, Some("too old")),
        ("no cluster and no entities", of_release(host(false), last, 0), false, None),
        ("an unfinished host", of_release(host(false), last, 3), true, Some("synod upgrade finish")),
        ("a new host", of_release(host(true), last, 0), true, None),
    ] {
        let mut own = empty("a", "");
        own.fixed_hosts.extend(is_fixed_host.then(|| name("b")));
        let found = own.check(&peer(&other), None, other.greeting(&own.name)).err();
        assert_eq!(found.is_some(), refusal.is_some(), "{case}: {found:?}");
        if let Some((found, refusal)) = found.zip(refusal) {
            assert!(found.contains(refusal), "{case}: {found}");
            let ours = own.greeting(&other.name);
            assert_eq!(
                (ours.identity, ours.level),
                (None, FormatLevel::ZERO),
                "{case}: it would finish the upgrade"
            );
        }
    }
}
