//! Registers in backups of the whole cluster: every acknowledged write comes back on other nodes, with a greater version.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use synod::Node;
use synod::node::{NodeOperations, RestoreOptions};
use synod::services::backup::{ArchiveContents, ArchiveReader, BackupError, ClusterBackupOptions};
use synod::services::registers::{Condition, Registers, Standing};
use synod::sim::{Simulation, simulate};
use synod::transport::PeerName;
use tokio::time::{Instant, sleep};

use super::cluster::{found, join};
use crate::sim_nodes::named;

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const STRIDE: u64 = 1 << 40;

/// A node, and its handle of the store.
type Member = (Node, Registers);

/// The nodes of one cluster, and the one store that they run.
#[derive(Clone, Copy)]
struct Layout {
    voters: &'static [&'static str],
    store: &'static str,
    founders: &'static [&'static str],
}

const OLD: Layout = Layout { voters: &["a", "b", "c"], store: "locks", founders: &["a", "b", "c"] };
const ALONE: Layout = Layout { voters: &["a"], store: "locks", founders: &["a"] };
/// The store's founders have no vote in the first map.
const APART: Layout = Layout { voters: &["a"], store: "locks", founders: &["d", "e", "f"] };

impl Layout {
    fn voters(self) -> Vec<PeerName> {
        self.voters.iter().copied().map(named).collect()
    }

    async fn enter(self, simulation: &Simulation, name: &str) -> Node {
        let (name, voters) = (named(name), self.voters());
        if voters.contains(&name) {
            found(simulation, &voters, &name, simulation.boot(&name)).await.0
        } else {
            join(simulation, &name, &voters[0], simulation.boot(&name)).await.0
        }
    }

    async fn start(self, simulation: &Simulation, names: &[&str]) -> Vec<Member> {
        let mut members = Vec::new();
        for name in names {
            let node = self.enter(simulation, name).await;
            let store = node.registers(self.store, self.founders).await.expect("it begins");
            members.push((node, store));
        }
        sleep(Duration::from_secs(5)).await;
        members
    }

    async fn restore(self, simulation: &Simulation, names: &[&str], file: &[u8]) {
        self.restore_with(simulation, names, file, &RestoreOptions::default()).await;
    }

    /// Empties all disks, and restores some.
    async fn restore_with(
        self,
        simulation: &Simulation,
        names: &[&str],
        file: &[u8],
        options: &RestoreOptions,
    ) {
        for name in simulation.names() {
            simulation.kill(name);
            simulation.replace_disk(name);
        }
        for name in names.iter().copied().map(named) {
            let env = simulation.boot(&name);
            synod::sim::restore(&env, (&name, &self.voters()), file, options).await.expect("it is restored");
            simulation.kill(&name);
        }
    }
}

async fn back_up(node: &Node) -> Result<Vec<u8>, BackupError> {
    let mut options = ClusterBackupOptions::default();
    options.timeout = Duration::from_secs(10);
    let (mut backup, mut file) = (node.backup_all(options).await?, Vec::new());
    while let Some(piece) = backup.next().await? {
        file.extend_from_slice(&piece);
    }
    Ok(file)
}

fn contents(file: &[u8]) -> ArchiveContents {
    ArchiveReader::open(file, Path::new("backup")).and_then(ArchiveReader::verify).expect("it is whole")
}

async fn put_all(store: &Registers, keys: &[String]) {
    for put in join_all(keys.iter().map(|key| store.put(key, key.clone()))).await {
        put.expect("a majority is there");
    }
}

async fn assert_all(store: &Registers, keys: &[String]) {
    for (key, read) in keys.iter().zip(join_all(keys.iter().map(|key| store.get(key))).await) {
        assert_eq!(read.expect("a majority is there").value, Some(key.clone().into()), "{key}");
    }
}

async fn value(store: &Registers, key: &str) -> Option<Bytes> {
    store.get(key).await.expect("a majority is there").value
}

async fn problems(node: &Node) -> String {
    format!("{:?}", node.problems().await)
}

/// A backup of a store in which `k` is `v`.
async fn small_backup(simulation: &Simulation) -> Vec<u8> {
    let old = ALONE.start(simulation, &["a"]).await;
    old[0].1.put("k", "v").await.expect("it is founded");
    back_up(&old[0].0).await.expect("nothing fails")
}

#[test]
#[ignore = "medium"]
fn a_backup_has_the_writes_and_deletions_that_the_asked_node_missed() {
    simulate(1, &NAMES, |simulation| async move {
        let old = OLD.start(&simulation, OLD.voters).await;
        // More than a page on each node, and the pages end at different keys.
        let keys: Vec<String> = (0..1_300).map(|number| format!("k{:04}", number * 7 % 1_300)).collect();
        put_all(&old[1].1, &keys[..1_100]).await;
        for key in ["changed", "deleted"] {
            old[1].1.put(key, "old").await.expect("all are there");
        }
        sleep(Duration::from_secs(1)).await;
        assert!(simulation.kill(&named("a")));
        put_all(&old[1].1, &keys[1_100..]).await;
        old[1].1.put("changed", "new").await.expect("a majority is there");
        old[1].1.put("z", "last").await.expect("a majority is there");
        old[1].1.delete("deleted", Condition::Always).await.expect("a majority is there");
        let asked = OLD.start(&simulation, &["a"]).await;
        assert!(simulation.kill(&named("c")));
        sleep(Duration::from_secs(5)).await;
        let file = back_up(&asked[0].0).await.expect("a majority is there");

        let new = Layout { voters: &["e"], store: "locks", founders: &["e"] };
        new.restore(&simulation, &["e"], &file).await;
        let (_, store) = new.start(&simulation, &["e"]).await.remove(0);
        assert_all(&store, &keys).await;
        assert_eq!(value(&store, "changed").await, Some("new".into()));
        assert_eq!(value(&store, "z").await, Some("last".into()));
        assert_eq!(value(&store, "deleted").await, None);
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_is_whole_while_members_change_and_a_client_writes() {
    simulate(2, &NAMES, |simulation| async move {
        let old = APART.start(&simulation, &NAMES).await;
        let keys: Vec<String> = (0..150).map(|number| format!("k{number}")).collect();
        put_all(&old[3].1, &keys).await;
        let (is_over, written) = (Cell::new(false), Cell::new(0));
        let write = async {
            while !is_over.get() {
                let (key, begun) = (format!("z{:06}", written.get()), Instant::now());
                old[4].1.put(&key, key.clone()).await.expect("a majority is there");
                assert!(begun.elapsed() < Duration::from_millis(500), "in virtual time");
                written.set(written.get() + 1);
            }
        };
        let change = async {
            old[3].1.set_members(["a", "b", "c"]).await.expect("they run the store");
        };
        let backup = async {
            while !old[3].1.status().await.expect("it runs").is_changing {
                sleep(Duration::from_millis(1)).await;
            }
            let taken = (written.get(), back_up(&old[0].0).await.expect("nothing fails"));
            is_over.set(true);
            taken
        };
        let ((), (), (written, file)) = tokio::join!(biased; write, change, backup);

        ALONE.restore(&simulation, &["a"], &file).await;
        let (_, store) = ALONE.start(&simulation, &["a"]).await.remove(0);
        assert_all(&store, &keys).await;
        assert_all(&store, &Vec::from_iter((0..written).map(|number| format!("z{number:06}")))).await;
    });
}

#[test]
fn a_store_whose_members_are_all_down_fails_the_backup() {
    simulate(3, &NAMES, |simulation| async move {
        let voter = APART.enter(&simulation, "a").await;
        APART.start(&simulation, APART.founders).await;
        assert!(APART.founders.iter().all(|name| simulation.kill(&named(name))));
        let error = back_up(&voter).await.expect_err("a part is missing").to_string();
        assert!(error.starts_with("cannot back up registers/locks"), "{error}");
    });
}

#[test]
#[ignore = "slow"]
fn versions_go_on_above_the_old_ones_and_the_floor_after_each_restore() {
    simulate(4, &NAMES, |simulation| async move {
        let default = Layout { store: "default", ..OLD };
        let mut members = default.start(&simulation, &["a", "b", "c"]).await;
        let mut greatest = members[0].1.put("kept", "v").await.expect("it is founded");
        for (is_full, floor) in [(true, 0), (true, 7 * STRIDE + 5), (false, 0)] {
            let mut file = back_up(&members[0].0).await.expect("nothing fails");
            for cluster in members.iter().map(|it| it.0.cluster().unwrap()).filter(|_| !is_full) {
                let Ok(mut backup) = cluster.map().backup("test", Duration::from_secs(5)).await else {
                    continue;
                };
                file.clear();
                while let Some(piece) = backup.next().await.expect("it is read") {
                    file.extend_from_slice(&piece);
                }
            }
            for key in ["kept", "later", "kept"] {
                greatest = greatest.max(members[0].1.put(key, "lost").await.expect("all are there"));
            }
            let mut options = RestoreOptions::default();
            options.floor = floor;
            options.accepts_loss = !is_full;
            default.restore_with(&simulation, default.voters, &file, &options).await;
            members = default.start(&simulation, &["a", "b", "c", "d"]).await;
            assert_eq!(value(&members[0].1, "kept").await, is_full.then(|| "v".into()));
            let above = greatest.max(floor);
            // The last node is no member, and was not restored.
            for (key, (_, store)) in ["kept", "later", "new", "absent"].into_iter().zip(&members) {
                let version = store.put(key, "v").await.expect("all are there");
                assert!(above < version && version < 1 << 53, "{key}: {version} after {above}");
                greatest = greatest.max(version);
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn founders_that_were_not_restored_wait_for_the_others_and_copy_from_them() {
    simulate(5, &NAMES, |simulation| async move {
        let file = small_backup(&simulation).await;
        APART.restore(&simulation, &["a", "d"], &file).await;
        let members = APART.start(&simulation, &["a", "d", "e", "f"]).await;
        for (_, store) in &members {
            assert!(store.get("k").await.is_err() && store.put("k", "w").await.is_err());
        }
        assert!(problems(&members[1].0).await.contains("only 1 of their 3 founders are ready"));
        assert!(problems(&members[2].0).await.contains("this node was not"));
        assert_eq!(contents(&back_up(&members[0].0).await.unwrap()).left_out, ["registers/locks"]);

        APART.restore(&simulation, &["a", "d", "e"], &file).await;
        let members = APART.start(&simulation, &["a", "f", "d", "e"]).await;
        sleep(Duration::from_secs(10)).await;
        for (node, _) in &members {
            assert_eq!(node.problems().await, []);
        }
        assert!(simulation.kill(&named("d")) && simulation.kill(&named("f")));
        let (_, store) = APART.start(&simulation, &["f"]).await.remove(0);
        assert_eq!(store.status().await.expect("it runs").standing, Some(Standing::Voter));
        assert_eq!(value(&store, "k").await, Some("v".into()));
        assert!(store.put("new", "v").await.expect("a majority is there") > STRIDE);
    });
}

#[test]
#[ignore = "slow"]
fn an_import_that_a_crash_interrupts_is_repeated_and_a_complete_one_is_not() {
    simulate(6, &NAMES, |simulation| async move {
        let old = ALONE.start(&simulation, &["a"]).await;
        let (keys, large) = (["k0", "k1", "k2", "k3"], Bytes::from(vec![7; 600 << 10]));
        for key in keys {
            old[0].1.put(key, large.clone()).await.expect("it is founded");
        }
        let file = back_up(&old[0].0).await.expect("nothing fails");
        let new = Layout { founders: &["d"], ..ALONE };
        new.restore(&simulation, &["a", "d"], &file).await;
        let _voter = new.enter(&simulation, "a").await;
        // Each life is a little longer, until one sees the store begin.
        let mut life = Duration::from_micros(500);
        let store = loop {
            let node = new.enter(&simulation, "d").await;
            sleep(Duration::from_secs(1)).await;
            if let Ok(store) = tokio::time::timeout(life, node.registers("locks", ["d"])).await {
                break store.expect("it begins");
            }
            assert!(simulation.kill(&named("d")));
            life += Duration::from_millis(1);
        };
        assert!(life > Duration::from_millis(2), "{life:?}");
        for key in keys {
            assert!(value(&store, key).await == Some(large.clone()), "{key}");
        }
        store.delete("k0", Condition::Always).await.expect("it runs");
        assert!(simulation.kill(&named("d")));
        let (_, store) = new.start(&simulation, &["d"]).await.remove(0);
        assert!(value(&store, "k0").await.is_none() && value(&store, "k3").await.is_some());
    });
}

#[test]
fn a_recovered_store_gives_no_lost_version_again() {
    simulate(7, &NAMES, |simulation| async move {
        let (members, a) = (OLD.start(&simulation, OLD.voters).await, named("a"));
        members[0].1.put("kept", "v").await.expect("all are there");
        sleep(Duration::from_secs(1)).await;
        assert!(simulation.kill(&a));
        let mut lost = 0_u64;
        for key in ["kept", "later", "kept", "later"] {
            lost = lost.max(members[1].1.put(key, "lost").await.expect("a majority is there"));
        }
        assert!(simulation.kill(&named("b")) && simulation.kill(&named("c")));
        synod::sim::recover(&simulation.boot(&a), &a, "locks").await.expect("it is recovered");
        assert!(simulation.kill(&a));
        let (_, store) = ALONE.start(&simulation, &["a"]).await.remove(0);
        assert_eq!(value(&store, "kept").await, Some("v".into()));
        for key in ["kept", "later"] {
            assert!(store.put(key, "new").await.expect("it decides alone") > lost, "{key}");
        }
    });
}

#[test]
fn a_backup_after_a_recovery_has_the_registers() {
    simulate(8, &NAMES, |simulation| async move {
        let (members, a) = (OLD.start(&simulation, OLD.voters).await, named("a"));
        members[0].1.put("kept", "v").await.expect("all are there");
        sleep(Duration::from_secs(1)).await;
        assert!(OLD.voters.iter().all(|name| simulation.kill(&named(name))));
        synod::sim::recover(&simulation.boot(&a), &a, "locks").await.expect("it is recovered");
        assert!(simulation.kill(&a));
        let (node, store) = ALONE.start(&simulation, &["a"]).await.remove(0);
        let version = store.put("later", "w").await.expect("it decides alone");
        let file = back_up(&node).await.expect("nothing fails");

        ALONE.restore(&simulation, &["a"], &file).await;
        let (_, store) = ALONE.start(&simulation, &["a"]).await.remove(0);
        assert_eq!(value(&store, "kept").await, Some("v".into()));
        assert_eq!(value(&store, "later").await, Some("w".into()));
        assert!(store.put("later", "x").await.expect("it decides alone") > version);
    });
}
