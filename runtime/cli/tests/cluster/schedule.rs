//! Scheduled backups of several nodes, and while a member is down.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::{Cluster, NAMES, until};

#[test]
#[ignore = "slow"]
fn backups_that_may_lack_parts_replace_only_each_other() {
    let mut cluster = Cluster::start("");
    let (file, kept) = (cluster.root.path().join("node-1.toml"), cluster.root.path().join("kept"));
    cluster.put(&[0, 1, 2], "the cluster is founded");
    cluster.kill(0);
    let section = format!("[backup]\ndirectory = '{}'\ninterval_ms = 1000\nkeep = 1\n", kept.display());
    fs::write(&file, fs::read_to_string(&file).unwrap() + section.as_str()).unwrap();
    cluster.begin(0);
    let names = || -> BTreeSet<String> {
        let entries = fs::read_dir(&kept).into_iter().flatten().flatten();
        entries
            .filter_map(|it| it.file_name().into_string().ok())
            .filter(|it| it.ends_with(".backup"))
            .collect()
    };
    // `None` if the file was deleted meanwhile.
    let is_complete = |cluster: &Cluster, name: &String| {
        let (done, said) = cluster.run(&format!("backup kept/{name} --check"));
        (done || said.contains("did not answer")).then_some(done)
    };
    until("a backup is complete", || names().pop_last().filter(|it| is_complete(&cluster, it) == Some(true)));
    cluster.kill(2);
    let first = until("one may lack parts", || {
        names().pop_last().filter(|it| is_complete(&cluster, it) == Some(false))
    });
    let left = until("it is replaced", || Some(names()).filter(|names| !names.contains(&first)));
    assert_eq!(is_complete(&cluster, left.first().unwrap()), Some(true), "{left:?}");
}

#[test]
#[ignore = "slow"]
fn nodes_that_share_a_folder_write_each_backup_once_and_outlast_its_writer() {
    let mut cluster =
        Cluster::start_with("", &["--set", "backup.directory=kept", "--set", "backup.interval_ms=2000"]);
    let written = |cluster: &Cluster| -> Vec<Value> {
        cluster
            .run("backup kept --list --json")
            .1
            .lines()
            .filter_map(|it| serde_json::from_str(it).ok())
            .collect()
    };
    let first = until("backups follow each other at the interval", || {
        let backups = written(&cluster);
        let times: Vec<u64> = backups.iter().filter_map(|it| it["taken_ms"].as_u64()).collect();
        times.last_chunk::<4>()?.windows(2).all(|pair| pair[1] - pair[0] >= 2000).then_some(backups)
    });
    let writer = |backup: &Value| NAMES.iter().position(|it| backup["file"].as_str().unwrap().contains(*it));
    let lost = writer(first.last().unwrap());
    cluster.kill(lost.unwrap());
    until("another node goes on", || written(&cluster).pop().filter(|it| writer(it) != lost));
}
