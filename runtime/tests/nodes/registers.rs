//! Registers on whole nodes: no node is missed for long, nothing acknowledged is lost, and a lost disk has no vote.

use std::collections::BTreeSet;
use std::time::Duration;

use synod::Node;
use synod::services::kv::{Call, DeleteOutcome, Expect};
use synod::services::registers::{Condition, Register, RegisterCause, Registers, Standing, Written};
use synod::services::replicated::Change;
use synod::sim::{Simulation, simulate};
use synod::transport::PeerName;
use tokio::time::{Instant, sleep};

use super::cluster::{found, join};
use crate::setup::start;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

async fn member(simulation: &Simulation, name: &PeerName) -> (Node, Registers) {
    let node = start(simulation, name, simulation.boot(name)).await;
    let registers = node.registers("locks", MEMBERS).await.expect("it begins");
    (node, registers)
}

async fn all(simulation: &Simulation) -> Vec<(Node, Registers)> {
    let mut members = Vec::new();
    for name in &simulation.names()[..3] {
        members.push(member(simulation, name).await);
    }
    members
}

#[test]
fn any_node_reads_and_writes_and_the_death_of_one_delays_nobody() {
    simulate(1, &["a", "b", "c", "d"], |simulation| async move {
        let mut members = all(&simulation).await;
        let d = start(&simulation, &simulation.names()[3], simulation.boot(&simulation.names()[3])).await;
        let elsewhere = d.remote_registers("locks");
        let mut version = members[0].1.put("x", "0").await.expect("a majority is there");
        for (dead, name) in simulation.names()[..3].iter().enumerate() {
            assert!(simulation.kill(name));
            for (place, (_, registers)) in members.iter().enumerate().filter(|(place, _)| *place != dead) {
                let asked = Instant::now();
                let before = registers.get("x").await.expect("a majority is there");
                assert_eq!(before.version, version, "{name} is dead");
                let written = registers
                    .compare_and_set("x", Condition::Version(version), format!("{dead}{place}"))
                    .await;
                version += 1;
                assert_eq!(written, Ok(Written::Changed { version, had_value: true }));
                assert!(asked.elapsed() < Duration::from_millis(500), "{:?}", asked.elapsed());
            }
            let seen = elsewhere.get("x").await.expect("any member answers");
            assert_eq!(seen.version, version);
            assert_eq!(elsewhere.put("y", "from d").await.map(|version| version > 0), Ok(true));
            members[dead] = member(&simulation, name).await;
            let back = members[dead].1.get("x").await;
            assert_eq!(back.map(|register| register.version), Ok(version));
        }
    });
}

#[test]
fn a_condition_that_does_not_hold_changes_nothing_and_a_deleted_key_goes_on_counting() {
    simulate(2, &MEMBERS, |simulation| async move {
        let members = all(&simulation).await;
        let (one, other) = (&members[0].1, &members[1].1);
        assert_eq!(one.get("k").await, Ok(Register::default()));
        assert_eq!(
            one.compare_and_set("k", Condition::Absent, "1").await,
            Ok(Written::Changed { version: 1, had_value: false })
        );
        let held = Register { version: 1, value: Some("1".into()) };
        assert_eq!(
            other.compare_and_set("k", Condition::Absent, "2").await,
            Ok(Written::Unchanged(held.clone()))
        );
        assert_eq!(other.delete("k", Condition::Value("2".into())).await, Ok(Written::Unchanged(held)));
        assert_eq!(
            other.delete("k", Condition::Version(1)).await,
            Ok(Written::Changed { version: 2, had_value: true })
        );
        assert_eq!(one.put("k", "3").await, Ok(3));
        for bad in ["", "a\nb", &"k".repeat(1_025)] {
            let refused = one.get(bad).await.expect_err("it is no key");
            assert!(matches!(refused.cause, RegisterCause::BadKey(_)), "{refused}");
        }
    });
}

/// Waits until a node votes alone with the members of a store.
async fn votes(registers: &Registers) {
    let stands = || async {
        let status = registers.status().await.expect("the node runs");
        status.standing == Some(Standing::Voter) && !status.is_changing
    };
    while !stands().await {
        sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn a_member_that_lost_its_disk_votes_once_it_has_all_registers_again() {
    simulate(3, &MEMBERS, |simulation| async move {
        let [a, b, c] = simulation.names() else { unreachable!("three names") };
        let members = all(&simulation).await;
        members[0].1.put("x", "kept").await.expect("a majority is there");
        sleep(Duration::from_secs(2)).await;
        assert!(simulation.kill(a) && simulation.replace_disk(a) && simulation.kill(c));
        let (_a, registers) = member(&simulation, a).await;
        // With b, it would be a majority that has forgotten half of what it knew.
        let refused = registers.put("x", "lost").await.expect_err("b alone is no majority");
        assert_eq!(refused.cause, RegisterCause::NoMajority);
        let _c = member(&simulation, c).await;
        votes(&registers).await;
        assert!(simulation.kill(b));
        assert_eq!(registers.get("x").await.map(|register| register.value), Ok(Some("kept".into())));
        registers.put("x", "new").await.expect("a and c are a majority");
    });
}

#[test]
#[ignore = "slow"]
fn other_nodes_take_over_a_store_and_the_first_ones_go() {
    const ALL: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
    simulate(5, &ALL, |simulation| async move {
        let mut members = Vec::new();
        for name in simulation.names() {
            members.push(member(&simulation, name).await);
        }
        for key in 0..300 {
            members[key % 6].1.put(&format!("k{key}"), key.to_string()).await.expect("a majority is there");
        }
        let refused = members[4].1.set_members(["d", "e", "nobody"]).await.expect_err("nobody does not run");
        assert!(matches!(refused.cause, RegisterCause::Missing(_)), "{refused}");
        members[4].1.set_members(["d", "e", "f"]).await.expect("all of them run the store");
        assert!(simulation.names()[..3].iter().all(|name| simulation.kill(name)));
        for key in 0..300 {
            let read = members[3 + key % 3].1.get(&format!("k{key}")).await;
            assert_eq!(read.map(|register| register.value), Ok(Some(key.to_string().into())));
        }
        let status = members[5].1.status().await.expect("it runs");
        assert_eq!(
            status.members.iter().collect::<BTreeSet<_>>(),
            BTreeSet::from(["d", "e", "f"].map(String::from)).iter().collect()
        );
    });
}

#[test]
fn a_node_that_is_no_member_finds_the_store_after_all_members_changed() {
    simulate(7, &["a", "b", "running", "late"], |simulation| async move {
        let (mut nodes, mut stores) = (Vec::new(), Vec::new());
        for name in simulation.names() {
            nodes.push(start(&simulation, name, simulation.boot(name)).await);
        }
        for node in &nodes[..3] {
            stores.push(node.registers("locks", ["a"]).await.expect("it begins"));
        }
        stores[0].put("x", "1").await.expect("it is the only member");
        stores[1].set_members(["b"]).await.expect("both run");
        assert!(simulation.kill(&simulation.names()[0]));
        // Its links are older than its part in the store, as at each start of a node.
        stores.push(nodes[3].registers("locks", ["a"]).await.expect("it begins"));
        for store in &stores[2..] {
            assert_eq!(store.get("x").await.map(|register| register.value), Ok(Some("1".into())));
            assert_eq!(store.status().await.expect("it runs").members, ["b"]);
        }
    });
}

#[test]
fn marks_of_deleted_keys_go_and_a_new_value_still_has_a_greater_version() {
    simulate(6, &MEMBERS, |simulation| async move {
        let members = all(&simulation).await;
        let registers = &members[1].1;
        for key in ["x", "y"] {
            registers.put(key, "1").await.expect("a majority is there");
            registers.delete(key, Condition::Always).await.expect("a majority is there");
        }
        let marks = || async { registers.status().await.expect("it runs").marks };
        while marks().await == 0 {
            sleep(Duration::from_secs(1)).await;
        }
        while marks().await > 0 {
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(registers.get("x").await.map(|register| register.value), Ok(None));
        assert!(registers.put("x", "2").await.expect("a majority is there") > 2);
    });
}

#[test]
fn a_store_keeps_the_members_with_which_it_began() {
    const MORE: [&str; 5] = ["a", "b", "c", "d", "e"];
    simulate(4, &MORE, |simulation| async move {
        let founders = all(&simulation).await;
        founders[0].1.put("x", "kept").await.expect("a majority is there");
        assert!(simulation.names()[..3].iter().all(|name| simulation.kill(name)));
        let mut later = Vec::new();
        for name in simulation.names() {
            let node = start(&simulation, name, simulation.boot(name)).await;
            let registers = node.registers("locks", MORE).await.expect("it begins");
            later.push((node, registers));
        }
        sleep(Duration::from_secs(10)).await;
        for (node, registers) in &later {
            let read = registers.get("x").await.map(|register| register.value);
            assert_eq!(read, Ok(Some("kept".into())), "{}", node.name());
        }
        // Three of five are left, and one of the three that decide.
        assert!(simulation.kill(&simulation.names()[1]) && simulation.kill(&simulation.names()[2]));
        for place in [0, 3] {
            let refused = later[place].1.put("x", "lost").await.expect_err("it is no majority");
            assert_eq!(refused.cause, RegisterCause::NoMajority);
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_lone_founder_on_an_empty_disk_does_not_found_its_stores_again() {
    simulate(5, &MEMBERS, |simulation| async move {
        let names = simulation.names();
        let start = async |name| {
            let (node, _) = found(&simulation, names, name, simulation.boot(name)).await;
            let alone = node.registers("alone", ["a"]).await.expect("it begins");
            let grown = node.registers("grown", ["a"]).await.expect("it begins");
            (node, alone, grown)
        };
        // The first map has no leader yet, so the stores of this node begin in the background.
        let (_, alone, grown) = start(&names[0]).await;
        let others = [start(&names[1]).await, start(&names[2]).await];
        sleep(Duration::from_secs(15)).await;
        for store in [&alone, &grown] {
            store.put("k", "v").await.expect("it is founded");
        }
        grown.set_members(MEMBERS).await.expect("they run");

        assert!(simulation.kill(&names[0]));
        let (_, alone, _) = start(&names[0]).await;
        assert_eq!(alone.get("k").await.expect("the disk is the same").value, Some("v".into()));

        assert!(simulation.kill(&names[0]) && simulation.replace_disk(&names[0]));
        let (node, alone, grown) = start(&names[0]).await;
        assert!(grown.get("k").await.ok().is_none_or(|read| read.value.is_some()));
        sleep(Duration::from_secs(15)).await;
        assert_eq!(grown.get("k").await.expect("the others have it").value, Some("v".into()));
        assert_eq!(grown.status().await.expect("it runs").standing, Some(Standing::Voter));
        assert!(alone.get("k").await.is_err() && others[0].1.put("k", "w").await.is_err());
        let problems = format!("{:?}", node.problems().await);
        assert!(problems.contains("alone do not answer") && !problems.contains("grown"), "{problems}");
    });
}

/// Joins the cluster of `a`, and runs a store whose founders have no vote there.
async fn non_voter(simulation: &Simulation, name: &PeerName) -> (Node, Registers) {
    let (node, _) = join(simulation, name, &simulation.names()[0], simulation.boot(name)).await;
    let store = node.registers("locks", ["b", "c", "d"]).await.expect("it begins");
    (node, store)
}

/// Starts all four nodes, and writes the register `k`.
async fn store_outside_the_voters(simulation: &Simulation) -> Vec<Node> {
    let names = simulation.names();
    let mut nodes = vec![found(simulation, &names[..1], &names[0], simulation.boot(&names[0])).await.0];
    for name in &names[1..] {
        nodes.push(non_voter(simulation, name).await.0);
    }
    sleep(Duration::from_secs(5)).await;
    nodes[0].remote_registers("locks").put("k", "v").await.expect("it is founded");
    sleep(Duration::from_secs(5)).await;
    nodes
}

#[test]
#[ignore = "slow"]
fn two_founders_on_empty_disks_do_not_found_a_store_again_while_the_third_is_down() {
    simulate(6, &["a", "b", "c", "d"], |simulation| async move {
        let names = simulation.names();
        let _nodes = store_outside_the_voters(&simulation).await;
        let start = |name| non_voter(&simulation, name);

        assert!(simulation.kill(&names[3]));
        for name in &names[1..3] {
            assert!(simulation.kill(name) && simulation.replace_disk(name));
        }
        // The second start finds the record that the first one has stored.
        for _ in 0..2 {
            let emptied = [start(&names[1]).await, start(&names[2]).await];
            sleep(Duration::from_secs(15)).await;
            let read = emptied[0].1.get("k").await;
            assert!(read.is_err(), "{read:?}");
            let problems = format!("{:?}", emptied[0].0.problems().await);
            assert!(problems.contains("locks do not answer"), "{problems}");
            assert!(names[1..3].iter().all(|name| simulation.kill(name)));
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_founders_of_the_cluster_do_not_found_their_store_again_after_their_votes_have_moved() {
    for is_from_a_release in [false, true] {
        simulate(8, &["a", "b", "c", "d"], |simulation| async move {
            let names = simulation.names();
            let start = async |name| {
                let (node, cluster) = found(&simulation, &names[..3], name, simulation.boot(name)).await;
                (node.registers("locks", MEMBERS).await.expect("it begins"), cluster)
            };
            let mut founders = [start(&names[0]).await, start(&names[1]).await, start(&names[2]).await];
            let (d, cluster) = join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await;
            sleep(Duration::from_secs(5)).await;
            founders[0].0.put("k", "v").await.expect("it is founded");
            if is_from_a_release {
                let row = "synod/names/founded/registers/a,b,c/locks";
                let deleted = cluster.map().delete(row, Expect::Any, Call::default()).await;
                assert!(matches!(deleted, Ok(DeleteOutcome::Deleted { .. })), "{deleted:?}");
                assert!(simulation.kill(&names[0]));
                founders[0] = start(&names[0]).await;
                sleep(Duration::from_secs(10)).await;
            }
            let change = Change { voters: [d.id()].into(), ..Change::default() };
            let map = cluster.map().replicated().expect("it has a directory");
            map.change_members(&change, Duration::from_secs(20)).await.expect("the votes move");
            sleep(Duration::from_secs(5)).await;

            assert!(names[..3].iter().all(|name| simulation.kill(name)));
            assert!(names[..2].iter().all(|name| simulation.replace_disk(name)));
            let mut emptied = Vec::new();
            for name in &names[..2] {
                let (node, _) = join(&simulation, name, &names[3], simulation.boot(name)).await;
                emptied.push(node.registers("locks", MEMBERS).await.expect("it begins"));
            }
            sleep(Duration::from_secs(15)).await;
            let read = emptied[0].get("k").await;
            assert!(read.is_err(), "{read:?}");
        });
    }
}

#[test]
fn one_of_several_recorded_founders_gets_its_vote_back_after_a_lost_disk() {
    simulate(7, &["a", "b", "c", "d"], |simulation| async move {
        let names = simulation.names();
        let _nodes = store_outside_the_voters(&simulation).await;
        let start = |name| non_voter(&simulation, name);

        assert!(simulation.kill(&names[1]) && simulation.replace_disk(&names[1]));
        let (_node, store) = start(&names[1]).await;
        sleep(Duration::from_secs(15)).await;
        assert_eq!(store.status().await.expect("it runs").standing, Some(Standing::Voter));
        assert_eq!(store.get("k").await.expect("it answers").value, Some("v".into()));
    });
}
