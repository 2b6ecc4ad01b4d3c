//! The steps that give writes up: a recovery, and a restore into a new cluster.

use std::collections::BTreeSet;
use std::io::Cursor;
use std::path::Path;
use std::time::Duration;

use synod::internal::cluster::node::KV;
use synod::internal::cluster::stopped_replica::restore::restore;
use synod::internal::storage::{BackupReader, DamagedLog, OpenStore, Store};
use synod::node::{LogOptions, MapFate};
use synod::services::entities::{ClusterEntities, WithoutReplica};
use synod::telemetry::Metrics;
use tokio::time::{sleep, timeout};

use crate::operator::checks::{Quorums, id, service_of};
use crate::operator::clients::{GROUP, Kind};
use crate::operator::fleet::{Disk, FOUNDERS, File, Fleet, NAMES, Name, STORE, TIMEOUT};
use crate::sim_nodes::named;

impl Fleet {
    /// Two voters are lost for good. The service stays dead if it needed them.
    pub(super) async fn recover(&self) {
        let quorums = self.quorums().await;
        let mut out = self.draw(3, quorums.0[&Kind::Map][0].clone());
        let survivor = out.pop().expect("three voters");
        // Former voters have a first map from before the recovery, and are emptied too.
        for name in self.others(&quorums.0[&Kind::Map][0]) {
            let (_, status) = self.member(name).await.replica(Kind::Map).await.expect("it runs");
            out.extend((status.last_index.0 > 0).then_some(name));
        }
        println!("  {survivor} goes on without {out:?}");
        let is_group_recovered = self.recover_disk(survivor, &out, &quorums).await;
        self.files.borrow_mut().insert(survivor, File::founding(&[survivor]));
        self.restart(&[survivor], Disk::Own);
        let identity = self.member(survivor).await.cluster.identity();
        for name in self.others(&out) {
            let cluster = self.member(name).await.cluster;
            self.eventually(&format!("{name} follows"), async || cluster.identity() == identity).await;
        }
        self.lost_voter_stops(out[0]).await;
        out.iter().for_each(|name| drop(self.files.borrow_mut().insert(name, File::default())));
        self.restart(&out, Disk::Lost);
        self.stray.set(None);
        self.assign_votes(&[Kind::Map]).await;
        if !is_group_recovered && !quorums.survives(Kind::Group, &out) {
            self.reports(service_of(Kind::Group), GROUP).await;
            self.replace_group(survivor).await;
        }
        self.assign_votes(&[Kind::Group]).await;
        let dead = [Kind::Service].into_iter().filter(|kind| !quorums.survives(*kind, &out));
        let dead: Vec<Kind> = dead.collect();
        if dead.contains(&Kind::Service) {
            self.reports(service_of(Kind::Service), "stock has no leader").await;
        } else {
            self.assign_votes(&[Kind::Service]).await;
        }
        if !quorums.survives(Kind::Entities, &out) {
            Box::pin(self.recover_shards(survivor)).await;
        }
        Box::pin(self.is_well_without(&dead)).await;
    }

    /// All nodes run, some on empty disks.
    async fn recover_shards(&self, asked: Name) {
        for (name, member) in self.running() {
            let reports = async || member.node.problems().await.iter().any(|it| it.service == "shards");
            self.eventually(&format!("{name} reports the shards"), reports).await;
        }
        self.history.borrow_mut().keep_only(Kind::Entities, BTreeSet::new());
        let cluster = self.member(asked).await.cluster;
        let is_done = async || {
            cluster.recover_shards(&[], WithoutReplica::BeginEmpty).await.is_ok_and(|it| it.is_empty())
        };
        self.eventually("the shards are recovered", is_done).await;
    }

    /// Kills the survivor and the nodes in `out`, and runs the command. Says whether it recovered the group.
    async fn recover_disk(&self, survivor: Name, out: &[Name], quorums: &Quorums) -> bool {
        // A voter has everything that was acknowledged some time ago. That does not hold for a member of the registers.
        let [map, group] = [Kind::Map, Kind::Group].map(|kind| self.history.borrow().acknowledged(kind));
        sleep(Duration::from_secs(2)).await;
        self.kill(&[out, &[survivor]].concat());
        let env = self.simulation.boot(&named(survivor));
        let remains = synod::sim::recover(&env, &named(survivor), STORE).await.expect("it is recovered");
        assert_eq!(remains.maps[0].fate, MapFate::Recovered);
        self.history.borrow_mut().keep_only(Kind::Map, map);
        self.history.borrow_mut().keep_only(Kind::Registers, BTreeSet::new());
        let is_recovered = remains.maps[1].fate == MapFate::Recovered;
        let is_voter = quorums.0[&Kind::Group][0].contains(&survivor);
        if is_recovered {
            self.history.borrow_mut().keep_only(Kind::Group, if is_voter { group } else { BTreeSet::new() });
        }
        // A former voter's copy may replace a group that still works, and that other nodes would go on using for some seconds.
        if is_recovered && !is_voter || self.pick([true, false]) {
            self.restart(&self.others(&[out, &[survivor]].concat()), Disk::Own);
        }
        is_recovered
    }

    async fn lost_voter_stops(&self, name: Name) {
        self.stray.set(Some(name));
        self.restart(&[name], Disk::Own);
        // It may stop before it has started everything.
        if let Ok(member) = self.started(name).await {
            let failure = timeout(TIMEOUT, member.node.failed()).await.expect("it stops").to_string();
            assert!(failure.contains("was recovered without this node"), "{failure}");
        }
    }

    async fn replace_group(&self, asked: Name) {
        let groups = self.member(asked).await.groups;
        self.history.borrow_mut().keep_only(Kind::Group, BTreeSet::new());
        self.eventually("the group is removed", async || {
            groups.remove(GROUP, None, TIMEOUT / 8).await.is_ok()
        })
        .await;
        self.add_group(&self.draw(3, self.names())).await;
    }

    /// A new cluster begins with a backup of the first map. The operator forgets to stop one old node at first.
    pub(super) async fn restore(&self) {
        let kept = self.history.borrow().acknowledged(Kind::Map);
        let back_up = async || self.leader(Kind::Map).await?.0.backup("test", TIMEOUT / 8).await.ok();
        let (mut backup, mut file) = (self.found("a backup is taken", back_up).await, Vec::new());
        while let Some(piece) = backup.next().await.expect("the backup is read") {
            file.extend_from_slice(&piece);
        }
        self.stray.set(Some("e"));
        self.kill(&self.others(&["e"]));
        Kind::ALL.into_iter().for_each(|kind| self.history.borrow_mut().keep_only(kind, BTreeSet::new()));
        self.history.borrow_mut().keep_only(Kind::Map, kept);
        // The time of the commands, in which the old node notices that it has no leader.
        sleep(Duration::from_secs(5)).await;
        for name in FOUNDERS {
            self.restore_disk(name, file.clone()).await;
        }
        *self.files.borrow_mut() = File::of_all();
        self.restart(&FOUNDERS, Disk::Own);
        self.reports("cluster", "no link to e").await;
        self.restart(&NAMES[3..], Disk::Lost);
        self.stray.set(None);
        self.assign_votes(&Kind::MAPS).await;
    }

    async fn restore_disk(&self, name: Name, file: Vec<u8>) {
        self.simulation.replace_disk(&named(name));
        let env = self.simulation.boot(&named(name));
        let request = OpenStore {
            disk: env.disk.clone().expect("a disk"),
            log_worker: env.spawner.worker("log").unwrap(),
            snapshot_worker: env.spawner.worker("snapshots").unwrap(),
            options: LogOptions::sim(),
            damaged: DamagedLog::Refuse,
            seed: env.seed,
            metrics: Metrics::default(),
        };
        let (store, _) = Store::opened(request).await.expect("an empty disk opens");
        let backup = BackupReader::open(Cursor::new(file), Path::new("backup")).expect("a backup");
        restore(&store, KV, FOUNDERS.map(id).into(), backup).await.expect("it is restored");
        store.close().await.expect("it closes");
    }
}
