//! Groups of the map that are made and removed while the cluster runs: every node does what the list in the first map says.

use std::path::Path;

use bytes::Bytes;
use synod::internal::cluster::kv::GROUP_KEYS;
use synod::internal::wire::address::node_id;
use synod::node::{Founders, GroupError, Groups};
use synod::protocols::raft::Duty;
use synod::protocols::{LogIndex, StoreId};
use synod::services::kv::{Kv, KvLimits, Range, Read};

use super::*;

const WAIT: Duration = Duration::from_secs(20);

/// A node's first map and its groups, as `synod node` starts them.
async fn begin(cluster: &Cluster, name: &str, first: &Group) -> (Kv, Groups) {
    let node = cluster.node(name);
    let kv = node.kv_by("kv", first).await.expect("the first map");
    let groups = Groups::start(&node, kv.clone(), NAMES.map(named), KvLimits::default());
    (kv, groups)
}

async fn begin_all(cluster: &Cluster, first: &Group) -> BTreeMap<&'static str, (Kv, Groups)> {
    let mut all = BTreeMap::new();
    for name in NAMES {
        all.insert(name, begin(cluster, name, first).await);
    }
    all
}

fn founders(voters: &[&str], witnesses: &[&str]) -> Option<Founders> {
    let names = |names: &[&str]| names.iter().map(|name| named(name)).collect();
    Some(Founders { voters: names(voters), witnesses: names(witnesses) })
}

async fn find(groups: &Groups, name: &str) -> Option<Kv> {
    groups.find(name, WAIT).await.expect("the list is read")
}

async fn put(kv: &Kv, key: &str, value: &'static str) {
    let (key, value) = (key.to_owned(), Bytes::from_static(value.as_bytes()));
    let call = Call { deadline: WAIT, ..Call::default() };
    kv.put(Put { key, value, expect: Expect::Any, lease: None }, call).await.expect("a write");
}

async fn read(kv: &Kv, key: &str) -> Option<Bytes> {
    let Read { value, .. } = kv.get(key, Consistency::Linearizable).await.expect("a read");
    value.map(|versioned| versioned.value)
}

/// The keys of the first map, which has none but those of the list.
async fn keys(first: &Kv) -> Vec<String> {
    let all = Range { prefix: String::new(), after: None, limit: 100 };
    let rows = first.range(all, Consistency::Linearizable).await.expect("the first map").value;
    assert!(rows.iter().all(|row| row.key.starts_with(GROUP_KEYS)), "{rows:?}");
    rows.into_iter().map(|row| row.key).collect()
}

/// Waits until no node has anything left to remove.
async fn settled(first: &Kv, wanted: &[&str]) {
    let settled = async {
        while keys(first).await != wanted {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(WAIT, settled).await.expect("every node removes what it has");
}

#[test]
fn a_group_that_one_node_makes_is_served_by_all_and_there_again_after_they_were_killed() {
    run(21, RaftConfig::default(), |cluster| async move {
        let first = Group::of(NAMES);
        let nodes = begin_all(&cluster, &first).await;
        let (made, is_new) =
            nodes["a"].1.add("orders", founders(&["b", "a"], &[]), WAIT).await.expect("made");
        assert!(is_new);
        let again = nodes["c"].1.add("orders", founders(&["a", "b"], &[]), WAIT).await;
        assert_eq!(again, Ok((made.clone(), false)), "asked for again");
        let anybody = nodes["c"].1.add("orders", None, WAIT).await;
        assert_eq!(anybody, Ok((made.clone(), false)), "whoever has founded it");
        let other = nodes["b"].1.add("orders", founders(&["a", "c"], &[]), WAIT).await;
        assert_eq!(other, Err(GroupError::Taken("orders".to_owned())));

        // At once, wherever it is asked for: also where it is no member, and the first map has nothing of it.
        put(&find(&nodes["c"].1, "orders").await.expect("at c"), "k", "v").await;
        assert_eq!(read(&find(&nodes["b"].1, "orders").await.expect("at b"), "k").await, Some("v".into()));
        assert_eq!(read(&nodes["a"].0, "k").await, None);

        NAMES.iter().for_each(|name| cluster.kill(name));
        drop(nodes);
        for name in NAMES {
            cluster.start(name).await;
        }
        let nodes = begin_all(&cluster, &first).await;
        assert_eq!(nodes["b"].1.list().await, Ok(vec![made]));
        let orders = find(&nodes["c"].1, "orders").await.expect("it is there");
        assert_eq!(read(&orders, "k").await, Some("v".into()));

        // The node that was no founder can be taken in, because it runs the group and waits.
        let taken = orders.replicated().expect("a replica").change_members(&voters(&["b", "c"]), WAIT).await;
        assert!(taken.is_ok(), "{taken:?}");
        cluster.kill("a");
        assert_eq!(read(&orders, "k").await, Some("v".into()));
    });
}

#[test]
fn a_removed_group_is_gone_from_a_node_that_was_down_and_another_one_of_its_name_is_empty() {
    run(22, RaftConfig::default(), |cluster| async move {
        let first = Group::of(NAMES);
        let mut nodes = begin_all(&cluster, &first).await;
        let (old, _) = nodes["a"].1.add("orders", None, WAIT).await.expect("made");
        assert_eq!(Some(old.founders.clone()), founders(&NAMES, &[]), "those of the first map");
        let orders = find(&nodes["b"].1, "orders").await.expect("at b");
        put(&orders, "k", "old").await;

        cluster.kill("b");
        assert_eq!(nodes["a"].1.remove("orders", Some(LogIndex(1)), WAIT).await, Ok(false), "another one");
        assert_eq!(nodes["a"].1.remove("orders", None, WAIT).await, Ok(true));
        assert!(find(&nodes["a"].1, "orders").await.is_none());
        assert_eq!(nodes["a"].1.remove("orders", None, WAIT).await, Ok(false));
        let (new, is_new) = nodes["c"].1.add("orders", None, WAIT).await.expect("made");
        assert!(is_new && new.service() != old.service());

        cluster.start("b").await;
        nodes.insert("b", begin(&cluster, "b", &first).await);
        let orders = find(&nodes["b"].1, "orders").await.expect("at b");
        assert_eq!(read(&orders, "k").await, None, "nothing of the old one");
        // The list keeps nothing of the old one either, once the last node has removed it.
        settled(&nodes["a"].0, &["synod/groups/listed/orders"]).await;
        let back = cluster.node("b").replicated_by(&old.service(), &first, Counter::default()).await;
        assert!(matches!(back, Err(ServiceError::Removed(_))), "{back:?}");
    });
}

#[test]
fn a_founder_removes_its_group_though_it_is_no_peer_of_the_node_that_was_asked() {
    run(26, RaftConfig::default(), |cluster| async move {
        let first = Group::of(NAMES);
        let mut nodes = BTreeMap::new();
        for (name, peers) in [("a", &NAMES[..]), ("b", &NAMES), ("c", &["a"])] {
            let node = cluster.node(name);
            let kv = node.kv_by("kv", &first).await.expect("the first map");
            let peers = peers.iter().map(|peer| named(peer));
            nodes.insert(name, (kv.clone(), Groups::start(&node, kv, peers, KvLimits::default())));
        }
        let (orders, _) = nodes["a"].1.add("orders", founders(&["a", "b"], &[]), WAIT).await.expect("made");
        assert!(find(&nodes["b"].1, "orders").await.is_some());
        assert_eq!(nodes["c"].1.remove("orders", None, WAIT).await, Ok(true));
        settled(&nodes["a"].0, &[]).await;
        let back = cluster.node("b").replicated_by(&orders.service(), &first, Counter::default()).await;
        assert!(matches!(back, Err(ServiceError::Removed(_))), "{back:?}");
    });
}

#[test]
fn a_witness_of_the_first_map_runs_and_ends_groups_though_it_hears_of_no_changes() {
    run(23, RaftConfig::default(), |cluster| async move {
        let nodes = begin_all(&cluster, &Group::of(["a", "b"]).witnesses(["c"])).await;
        // Without c there is no majority, hence no leader: it has to find out by itself.
        nodes["a"].1.add("orders", founders(&["c"], &[]), WAIT).await.expect("made");
        put(&find(&nodes["b"].1, "orders").await.expect("at b"), "k", "v").await;
        assert_eq!(nodes["a"].1.remove("orders", None, WAIT).await, Ok(true));
        settled(&nodes["a"].0, &[]).await;
    });
}

#[test]
fn a_group_that_could_not_be_is_refused_before_it_stands_in_the_list() {
    run(24, RaftConfig::default(), |cluster| async move {
        let nodes = begin_all(&cluster, &Group::of(NAMES)).await;
        let (kv, groups) = &nodes["a"];
        for (voters, witnesses, reason) in [
            (&["a", "z"][..], &[][..], "z is neither a nor one of its peers"),
            (&["a", "a"], &[], "a is named twice"),
            (&["a", "b"], &["b"], "b is named twice"),
            (&["a"], &["b", "c"], "could decide without anybody who holds the data"),
            (&[], &["b"], "a group needs a voter that holds the data"),
            (&[], &[], "a group needs founders"),
        ] {
            let refusal = groups.add("orders", founders(voters, witnesses), WAIT).await.expect_err(reason);
            assert!(refusal.to_string().contains(reason), "{refusal}");
            assert_eq!(refusal.outcome(), Outcome::NotExecuted);
        }
        for name in ["", "a/b", "Orders", &"x".repeat(64)] {
            assert_eq!(groups.add(name, None, WAIT).await, Err(GroupError::Name(name.to_owned())));
            assert!(find(groups, name).await.is_none());
        }
        assert_eq!(keys(kv).await, [""; 0]);
    });
}

/// Lets a node start anew without its log, in whose place it finds that of a node that had set a damaged one aside.
async fn lose_log(cluster: &Cluster, name: &'static str) {
    cluster.kill(name);
    let disk = cluster.simulation.boot(&named(name)).disk.expect("a disk");
    let (log, aside) = (Path::new("log"), Path::new("log.damaged-1"));
    for file in disk.list(log).expect("a log") {
        disk.remove(&log.join(file)).expect("it goes");
    }
    disk.create_directory(aside).expect("there is room");
    for directory in [log, Path::new("")] {
        disk.sync_directory(directory).expect("it is durable");
    }
    assert!(cluster.simulation.kill(&named(name)));
    cluster.start(name).await;
}

/// The disk of a voter, as the first map's group names it, once nothing is on the way.
async fn voter_disk(first: &Kv, name: &str) -> Option<StoreId> {
    let membership = first.status().await.expect("a status").membership;
    let member = membership.member(node_id(&named(name))).filter(|member| member.duty == Duty::Voter);
    member.filter(|_| !membership.is_joint()).and_then(|member| member.store)
}

#[test]
#[ignore = "slow"]
fn whoever_has_lost_its_log_votes_in_groups_that_are_made_afterwards_and_in_none_that_was_there() {
    run(24, RaftConfig::default(), |cluster| async move {
        let first = Group::of(NAMES);
        let mut nodes = begin_all(&cluster, &first).await;
        let both = || founders(&["b", "c"], &[]);
        nodes["a"].1.add("old", both(), WAIT).await.expect("made");
        for name in ["b", "c"] {
            let taken_in = async |before: Option<StoreId>| loop {
                match voter_disk(&nodes["a"].0, name).await {
                    Some(disk) if Some(disk) != before => break Some(disk),
                    Some(_) | None => sleep(Duration::from_millis(50)).await,
                }
            };
            let before = taken_in(None).await;
            lose_log(&cluster, name).await;
            let again = begin(&cluster, name, &first).await;
            timeout(WAIT, taken_in(before)).await.expect("the first map's group takes it in");
            nodes.insert(name, again);
        }
        let known = ["synod/groups/listed/old", "synod/groups/logs/b", "synod/groups/logs/c"];
        settled(&nodes["a"].0, &known).await;

        let (new, _) = nodes["a"].1.add("new", both(), WAIT).await.expect("its founders vote");
        put(&find(&nodes["b"].1, "new").await.expect("at b"), "k", "v").await;
        // They may have voted there, and do not know for whom.
        let old = find(&nodes["b"].1, "old").await.expect("it runs");
        assert!(old.get("k", Consistency::Linearizable).await.is_err(), "somebody leads");

        // One more start changes nothing of that, one more loss does.
        cluster.kill("b");
        cluster.start("b").await;
        nodes.insert("b", begin(&cluster, "b", &first).await);
        put(&find(&nodes["b"].1, "new").await.expect("at b"), "k", "w").await;
        lose_log(&cluster, "b").await;
        nodes.insert("b", begin(&cluster, "b", &first).await);
        let known_anew = async {
            let known = async || nodes["a"].0.get("synod/groups/logs/b", Consistency::Linearizable).await;
            while known().await.expect("a read").value.is_none_or(|row| row.index < new.index) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(WAIT, known_anew).await.expect("the list knows the third log");
        let new = find(&nodes["b"].1, "new").await.expect("it runs");
        assert!(new.get("k", Consistency::Linearizable).await.is_err(), "somebody leads");
    });
}
