//! Scheduled backups while a member is down.

use std::collections::BTreeSet;
use std::fs;

use super::{Cluster, until};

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
        done.then(|| !said.contains("did not answer"))
    };
    until("a backup is complete", || names().pop_last().filter(|it| is_complete(&cluster, it) == Some(true)));
    cluster.kill(2);
    let first = until("one may lack parts", || {
        names().pop_last().filter(|it| is_complete(&cluster, it) == Some(false))
    });
    let left = until("it is replaced", || Some(names()).filter(|names| !names.contains(&first)));
    assert_eq!(is_complete(&cluster, left.first().unwrap()), Some(true), "{left:?}");
}
