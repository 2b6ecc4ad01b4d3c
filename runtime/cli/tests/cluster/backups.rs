//! `backup` and `restore` fail if data would be missing, or if numbers would repeat.

use std::fs;

use synod::services::queues::SenderOptions;
use synod_app::App;
use synod_testkit::{Process, child_arguments, test_as_child};

use super::{Cluster, NAMES, until};

const RESTORE: &str = "restore all.backup --config node-1.toml --config node-2.toml --config node-3.toml";

impl Cluster {
    #[track_caller]
    fn ends(&self, line: &str, succeeds: bool, words: &str) -> String {
        let (done, said) = self.run(line);
        assert!(done == succeeds && said.contains(words), "{line}: {said}");
        said
    }

    /// Kills all nodes, and renames their directories.
    fn move_aside(&mut self, suffix: &str) {
        for (place, name) in NAMES.into_iter().enumerate() {
            self.kill(place);
            let directory = self.root.path().join(name);
            fs::rename(&directory, directory.with_extension(suffix)).unwrap();
        }
    }
}

#[test]
#[ignore = "another test runs it as a process"]
fn sender() {
    let Some(arguments) = child_arguments() else { return };
    let app = App::new("test").on_start(async |node| {
        node.reliable_sender::<u64>("mail", SenderOptions::jobs()).await?.send(1).await?;
        Ok(())
    });
    crate::child_node::run(app, &arguments);
}

#[test]
#[ignore = "slow"]
fn a_backup_that_lacks_a_member_or_a_part_needs_that_accepted() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    let skip = "--skip registers/default";
    let take = |file: &str| format!("backup {file} {skip} --addr {}", cluster.address(0));
    until("all members are listed", || {
        (cluster.run_at(0, "nodes").1.matches(" up ").count() == 3).then_some(())
    });
    cluster.ends(&take("part.backup"), true, "");
    cluster.ends("backup part.backup --check", false, "registers/default is left out");
    cluster.ends(&format!("backup part.backup --check {skip}"), true, "");
    cluster.kill(2);
    cluster.put(&[0, 1], "later");
    cluster.check(0, &[("backup all.backup", false, "intact, but node-3 did not answer")]);
    cluster.ends("backup all.backup --check --accept-loss", true, "intact but incomplete");

    cluster.move_aside("old");
    let restore_part = RESTORE.replace("all.backup", "part.backup");
    cluster.ends(&restore_part, false, "registers/default is left out: give --skip");
    cluster.ends(RESTORE, false, "node-3 did not answer: give");
    cluster.ends(&format!("{RESTORE} --accept-loss"), true, "");
    cluster.move_aside("unused");
    cluster.ends(&format!("{restore_part} {skip}"), true, "");
}

#[test]
#[ignore = "slow"]
fn a_backup_names_a_queue_with_messages_and_its_restore_needs_that_accepted() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    cluster.kill(1);
    let config = cluster.root.path().join("node-2.toml");
    let mut sender = test_as_child("cluster::backups::sender", &[config.to_str().unwrap()]);
    cluster.running[1] = Some(Process::spawn(sender.envs(crate::RAFT_TIMING)));
    let lacking = "lacks the unconfirmed messages of the queue mail at node-2";
    until("a backup names the queue", || {
        let _absent = fs::remove_file(cluster.root.path().join("all.backup"));
        let (done, said) = cluster.run_at(0, "backup all.backup");
        (done && said.contains(lacking)).then_some(())
    });
    cluster.move_aside("old");
    cluster.ends(RESTORE, false, lacking);
    cluster.ends(&format!("{RESTORE} --skip queues"), true, lacking);
}

#[test]
#[ignore = "slow"]
fn a_second_restore_of_a_backup_needs_a_floor_above_the_first() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    cluster.check(0, &[("backup all.backup", true, "whole")]);
    let run_restored = |cluster: &mut Cluster| {
        (0..3).for_each(|place| cluster.begin(place));
        cluster.put(&[0], "restored");
        until("it has an identity", || cluster.root.path().join("node-1/cluster").exists().then_some(()));
        until("its index", || cluster.status(0)?["commit_index"].as_u64())
    };
    cluster.move_aside("first");
    cluster.ends(RESTORE, true, "");
    let reached = run_restored(&mut cluster);

    cluster.move_aside("second");
    let said = cluster.ends(RESTORE, false, "node-1.second shows a restore or recovery");
    let floor = said.split_once("--floor ").unwrap().1.split(' ').next().unwrap();
    cluster.ends(&format!("{RESTORE} --floor {floor}"), true, "");
    assert!(run_restored(&mut cluster) >> 40 > reached >> 40);
}
