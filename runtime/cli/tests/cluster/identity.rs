//! Real processes that meet another cluster, start on a wrong directory, or return after their removal.

use std::fs;

use synod_testkit::Signal;

use super::{Cluster, NAMES, synod, until};

impl Cluster {
    fn identity(&self, place: usize) -> String {
        until("the node knows its cluster", || Some(self.status(place)?["identity"].as_str()?.to_owned()))
    }

    /// Waits until a node has failed, and gives its log.
    fn failure(&mut self, place: usize) -> String {
        assert!(!self.process(place).wait().success());
        self.process(place).stderr.whole()
    }

    /// Three voters that have stored their identity and are killed.
    fn stopped() -> (Self, String) {
        let mut cluster = Self::start("");
        cluster.put(&[0], "old");
        let is_stored = |name: &&str| cluster.root.path().join(name).join("cluster").exists();
        until("all have the identity", || NAMES.iter().all(is_stored).then_some(()));
        let identity = cluster.identity(0);
        (0..3).for_each(|place| cluster.kill(place));
        (cluster, identity)
    }
}

#[test]
#[ignore = "slow"]
fn lost_voters_stop_when_they_meet_the_recovered_cluster() {
    let (mut cluster, old) = Cluster::stopped();
    let (done, said) = cluster.run("recover --config node-3.toml --yes");
    assert!(done && said.contains("Not recovered: other stores of registers"), "{said}");
    (0..3).for_each(|place| cluster.begin(place));
    let new = cluster.identity(2);
    assert_ne!(new, old);
    for place in [0, 1, 0] {
        let log = cluster.failure(place);
        assert!(
            log.contains(&format!("cluster {old} was recovered without this node")) && log.contains(&new),
            "{log}"
        );
        cluster.begin(place);
    }
    cluster.put(&[2], "the survivor serves");
}

#[test]
#[ignore = "slow"]
fn swapped_directories_are_refused_with_both_names_also_those_of_earlier_versions() {
    let (mut cluster, identity) = Cluster::stopped();
    let root = cluster.root.path().to_owned();
    let swap = || {
        for (from, to) in [("node-1", "aside"), ("node-2", "node-1"), ("aside", "node-2")] {
            fs::rename(root.join(from), root.join(to)).unwrap();
        }
    };
    swap();
    let (done, said) = cluster.run("recover --config node-1.toml --yes");
    assert!(!done && said.contains("it belongs to node-2, and this node is node-1"), "{said}");
    for label in ["node", "cluster"] {
        cluster.begin(0);
        let log = cluster.failure(0);
        assert!(log.contains("it belongs to node-2, and this node is node-1"), "{log}");
        let (done, said) = cluster.run("backup kv.backup --map --config node-1.toml");
        assert!(!done && said.contains("it belongs to node-2, and this node is node-1"), "{said}");
        // Earlier versions wrote neither file.
        fs::remove_file(root.join("node-1").join(label)).unwrap();
    }
    swap();
    (0..3).for_each(|place| cluster.begin(place));
    assert_eq!(cluster.identity(1), identity);
}

#[test]
#[ignore = "slow"]
fn a_backup_restored_into_one_voter_does_not_replace_the_cluster() {
    let (mut cluster, identity) = Cluster::stopped();
    let (done, said) = cluster.run("backup kv.backup --map --config node-1.toml");
    assert!(done && said.contains("not in this backup: entities, registers"), "{said}");
    fs::remove_dir_all(cluster.root.path().join("node-1")).unwrap();
    let file = fs::read_to_string(cluster.root.path().join("node-1.toml")).unwrap();
    let rename =
        |line: &str| if line.trim().starts_with("node =") { "node = 'typo'" } else { line }.to_owned();
    fs::write(cluster.root.path().join("typo.toml"), file.lines().map(rename).collect::<Vec<_>>().join("\n"))
        .unwrap();
    let (done, said) = cluster.run("restore kv.backup --config typo.toml --partly");
    assert!(!done && said.contains("its node is typo, but its certificate is for node-1"), "{said}");
    let (done, said) = cluster.run("restore kv.backup --config node-1.toml --partly --accept-loss");
    assert!(done && said.contains("Not restored: entities, registers"), "{said}");
    (0..3).for_each(|place| cluster.begin(place));
    cluster.put(&[1, 2], "new");
    until("status names both clusters", || {
        let (done, said) = cluster.run(&format!("status --addr {}", cluster.address(1)));
        (!done && said.contains(&identity) && said.contains("node-1 belongs to a new cluster")).then_some(())
    });
    // A restored node waits up to two seconds for its registers before it listens.
    assert_eq!(until("node-1 listens", || cluster.request(0, "GET", "/readyz", "")).0, 503);
}

#[test]
#[ignore = "slow"]
fn a_removed_voter_returns_only_when_told_and_without_a_vote_and_drains_itself() {
    let mut cluster = Cluster::start("");
    let [first, last] = [0, 2].map(|place| cluster.address(place).to_string());
    let is_listed =
        |cluster: &Cluster| cluster.run(&format!("nodes --addr {first}")).1.contains("node-3  up");
    until("node-3 is up", || is_listed(&cluster).then_some(()));
    cluster.kill(2);
    until("it is removed", || cluster.run(&format!("nodes remove node-3 --addr {first}")).0.then_some(()));
    until("it has no vote", || (cluster.status(0)?["members"].as_array()?.len() == 2).then_some(()));
    synod(&["repair", "shrink", "--addr", &first]);
    cluster.put(&[0], "later");
    cluster.begin(2);
    assert!(cluster.process(2).wait().success() && !is_listed(&cluster), "it learns of its removal");
    cluster.begin(2);
    assert!(cluster.failure(2).contains("set members.rejoin = true"));
    cluster.flags = &["--set", "members.rejoin=true"];
    cluster.begin(2);
    until("it is ready", || cluster.request(2, "GET", "/readyz", "").filter(|(status, _)| *status == 200));
    assert_eq!(cluster.request(2, "GET", "/kv/k?consistency=stale", ""), Some((200, "later".to_owned())));
    until("node-3 is up again", || is_listed(&cluster).then_some(()));
    synod(&["nodes", "drain", "node-3", "--addr", &last, "--timeout", "120"]);
    assert!(cluster.process(2).wait().success());
    cluster.flags = &[];
    cluster.begin(2);
    assert!(cluster.failure(2).contains("this node was removed"));

    fs::remove_dir_all(cluster.root.path().join("node-3")).unwrap();
    cluster.begin(2);
    until("a new disk takes the name", || is_listed(&cluster).then_some(()));
}

#[test]
#[ignore = "slow"]
fn a_single_node_whose_registers_lose_their_end_says_so_and_begins_again_when_told() {
    let (mut cluster, _) = Cluster::stopped();
    assert!(cluster.run("recover --config node-1.toml --yes").0);
    cluster.begin(0);
    let path = "/registers/default/a";
    let put = |cluster: &Cluster, value: &str| {
        let written = || cluster.request(0, "PUT", path, value).filter(|(status, _)| *status < 300);
        until("the register is written", written);
    };
    put(&cluster, "earlier value");
    put(&cluster, "later value");
    cluster.process(0).signal(Signal::TERM);
    cluster.process(0).wait();

    let segment = cluster.root.path().join("node-1/keys/00000001.segment");
    let bytes = fs::read(&segment).unwrap();
    let later = bytes.windows(11).position(|it| it == b"later value").expect("the value is there");
    fs::write(&segment, &bytes[..later]).unwrap();
    cluster.begin(0);
    until("status names the registers", || {
        let (done, said) = cluster.run(&format!("status --addr {}", cluster.address(0)));
        (!done && said.contains("the registers of default do not answer")).then_some(())
    });
    cluster.process(0).stderr.line_with("its end is lost");
    let log = cluster.process(0).stderr.so_far();
    assert!(log.contains("00000001.segment"), "{log}");

    cluster.kill(0);
    let (done, said) = cluster.run("recover --config node-1.toml --registers --yes");
    assert!(done && said.contains("all registers are empty"), "{said}");
    cluster.begin(0);
    until("it is empty", || cluster.request(0, "GET", path, "").filter(|(status, _)| *status == 404));
    put(&cluster, "new value");
}
