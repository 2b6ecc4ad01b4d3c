//! A cluster of three processes is upgraded one by one while all of them work, and one is taken back to the old version.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use synod::prelude::*;
use synod::transport::Role;
use synod_samples::rolling::MEMBERS;
use synod_testkit::{Process, until};

const OLD: &str = "stock_old";
const NEW: &str = "stock_new";
/// How much work each process has to have done with each other one at each stage.
const PROGRESS: u64 = 20;

/// One process of the cluster.
struct Member {
    process: Process,
    address: String,
}

impl Member {
    fn start(program: &str, name: &str, directory: &Path, address: &str, others: &[String]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod-samples"));
        command.arg(program).arg(name).arg(directory).arg(address).args(others);
        let mut process = Process::spawn(&mut command);
        Self { address: process.stdout.after(" ready "), process }
    }

    /// The rest of its next line of this kind.
    fn next(&mut self, kind: &str) -> String {
        self.process.stdout.after(&format!(" {kind} "))
    }

    /// The first account that it prints from now on.
    fn account(&self) -> BTreeMap<String, u64> {
        let output = &self.process.stdout;
        let earlier = output.so_far().len();
        until("another account", || {
            output.so_far()[earlier..].lines().find_map(|line| Some(read(line.split_once(" account ")?.1)))
        })
    }

    fn say(&mut self, word: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{word}").unwrap();
    }

    /// Lets it stop working; gives its last account.
    fn stop(&mut self) -> BTreeMap<String, u64> {
        self.say("stop");
        read(&self.next("stopped"))
    }

    /// Ends it; gives what came to its shelf, and what came back to it.
    fn end(mut self) -> BTreeMap<String, u64> {
        assert!(self.process.stop().success());
        read(&self.next("closed"))
    }
}

fn read(account: &str) -> BTreeMap<String, u64> {
    let entry = |entry: &str| entry.rsplit_once('=').map(|(key, n)| (key.to_owned(), n.parse().unwrap()));
    account.split(' ').filter_map(entry).collect()
}

/// The cluster, and what its processes did before they were replaced.
struct Cluster {
    directory: tempfile::TempDir,
    running: BTreeMap<&'static str, Member>,
    added: u64,
    unknown: u64,
    /// Notes that were accepted from their senders, that came to a shelf, and that came back.
    told: u64,
    heard: u64,
    returned: u64,
}

impl Cluster {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::create("stock", Validity::days(1)).unwrap();
        for name in MEMBERS {
            let peer = PeerName::new(name).unwrap();
            let own = directory.path().join(name);
            std::fs::create_dir(&own).unwrap();
            authority.issue(&peer, Role::Member, Validity::days(1)).unwrap().save(&own).unwrap();
        }
        let running = BTreeMap::new();
        Self { directory, running, added: 0, unknown: 0, told: 0, heard: 0, returned: 0 }
    }

    fn start(&mut self, program: &str, name: &'static str, address: &str) {
        let others: Vec<String> = self.running.values().map(|process| process.address.clone()).collect();
        let process = Member::start(program, name, &self.directory.path().join(name), address, &others);
        self.running.insert(name, process);
    }

    /// Replaces one process by another program with the same identity, disk and address.
    fn replace(&mut self, name: &'static str, program: &str) {
        let mut process = self.running.remove(name).unwrap();
        let account = process.stop();
        self.settle(&account);
        let address = process.address.clone();
        self.end(process);
        self.start(program, name, &address);
    }

    fn end(&mut self, process: Member) {
        let notes = process.end();
        assert_eq!(notes["astray"], 0, "a series is heard in order, and nothing of it twice: {notes:?}");
        self.heard += notes["heard"];
        self.returned += notes["returned"];
    }

    /// Takes the last account of a process.
    fn settle(&mut self, account: &BTreeMap<String, u64>) {
        self.added += account["added"];
        self.unknown += account["unknown"];
        self.told += account["told"];
        for (error, count) in account.iter().filter(|(key, _)| key.starts_with("error:")) {
            let expected =
                ["unreachable", "link_lost", "stale_incarnation", "no_such_actor", "stopped", "timeout"];
            let cause = error.trim_start_matches("error:").split('/').next().unwrap();
            assert!(expected.contains(&cause), "{error} {count} times: {account:?}");
        }
    }

    /// Waits until every process has taken from every other one, and raised the counter, so often more.
    fn progress(&self) {
        for (name, process) in &self.running {
            let before = process.account();
            let counts: Vec<String> = MEMBERS
                .iter()
                .filter(|other| *other != name)
                .map(|other| format!("from-{other}"))
                .chain(["added".to_owned()])
                .collect();
            let of = |account: &BTreeMap<String, u64>, key: &String| account.get(key).copied().unwrap_or(0);
            until(&format!("{name} gets beyond {before:?}"), || {
                let now = process.account();
                counts.iter().all(|key| of(&now, key) >= of(&before, key) + PROGRESS).then_some(())
            });
        }
    }

    /// How often the new processes were told by old ones that they do not know a message, and how often they were answered.
    fn more(&self, name: &str) -> (u64, u64) {
        let account = self.running[name].account();
        (account["more"], account["unsupported"])
    }
}

#[test]
#[ignore = "slow"]
fn a_cluster_is_upgraded_and_taken_back_while_it_works() {
    let mut cluster = Cluster::new();
    for name in MEMBERS {
        cluster.start(OLD, name, "127.0.0.1:0");
    }
    cluster.progress();

    cluster.replace("n1", NEW);
    cluster.progress();
    let (understood, unsupported) = cluster.more("n1");
    assert_eq!(understood, 0, "both others are old");
    assert!(unsupported >= 2 * PROGRESS);

    cluster.replace("n2", NEW);
    cluster.progress();
    let (understood, unsupported) = cluster.more("n2");
    assert!(understood >= PROGRESS && unsupported >= PROGRESS, "one is new, one is old");

    cluster.replace("n3", NEW);
    cluster.progress();
    assert_eq!(cluster.more("n3").1, 0, "nobody is old");

    // Back again, because something else went wrong.
    cluster.replace("n1", OLD);
    cluster.progress();

    for name in MEMBERS {
        let account = cluster.running.get_mut(name).unwrap().stop();
        cluster.settle(&account);
    }
    let last = cluster.running.get_mut("n2").unwrap();
    last.say("total");
    let total: u64 = last.next("total").parse().unwrap();
    let counted = cluster.added..=cluster.added + cluster.unknown;
    assert!(counted.contains(&total), "{total} is counted, {counted:?} were added");
    for (_, process) in std::mem::take(&mut cluster.running) {
        cluster.end(process);
    }
    let Cluster { told, heard, returned, .. } = cluster;
    println!("{told} notes were told, {heard} heard, and {returned} came back");
    assert!(heard <= told && told <= heard + returned, "{told} told, {heard} heard, {returned} returned");
    assert!(told > 100 * PROGRESS, "{told} notes are no load");
}
