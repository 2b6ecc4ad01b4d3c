//! Three `synod node` processes as an operator runs them: leases under suspension, a log that its disk has changed, groups that come and go.

mod backups;
mod config;
mod entities;
mod identity;
mod outsider;
mod proxy;
mod recovery;
mod schedule;
mod services;
mod stores;
mod top;
mod topology;
mod workflows;

use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use synod_testkit::http::{self, answer};
use synod_testkit::{Ports, Process, Signal, run, until};
use tempfile::TempDir;

const BINARY: &str = env!("CARGO_BIN_EXE_synod");
const NAMES: [&str; 3] = ["node-1", "node-2", "node-3"];

/// The nodes that run, by their place in [`NAMES`]; killed when dropped.
struct Cluster {
    running: [Option<Process>; 3],
    root: TempDir,
    ports: Ports,
    flags: &'static [&'static str],
}

impl Cluster {
    /// All three, with these settings of Raft.
    fn start(raft: &str) -> Self {
        Self::start_with(raft, &[])
    }

    fn start_with(raft: &str, flags: &'static [&'static str]) -> Self {
        let mut cluster = Self {
            root: tempfile::tempdir().unwrap(),
            ports: Ports::reserve(),
            flags,
            running: [const { None }; 3],
        };
        let root = cluster.root.path();
        synod(&["ca", "init", "--cluster", "three", "--dir", root.to_str().unwrap()]);
        for (place, name) in NAMES.into_iter().enumerate() {
            synod(&["ca", "issue", "--name", name, "--dir", root.to_str().unwrap()]);
            let mut text = format!(
                "cluster = \"three\"\nnode = \"{name}\"\ndirectory = \"{name}\"\n\
                 [listen]\nquic = \"127.0.0.1:{}\"\nhttp = \"{}\"\n\
                 [tls]\nauthority = \"ca.pem\"\ncertificate = \"{name}.pem\"\nkey = \"{name}-key.pem\"\n\
                 [raft]\n{raft}\n[peers]\n",
                cluster.quic(place),
                cluster.address(place),
            );
            for other in (0..3).filter(|other| *other != place) {
                text.push_str(&format!("{} = \"127.0.0.1:{}\"\n", NAMES[other], cluster.quic(other)));
            }
            fs::write(root.join(format!("{name}.toml")), text).unwrap();
        }
        (0..3).for_each(|place| cluster.begin(place));
        // A write during the first election can end with an unknown outcome.
        for place in 0..3 {
            until("the node is ready", || http::get(cluster.address(place), "/readyz"));
        }
        cluster
    }

    fn begin(&mut self, place: usize) {
        let file = self.root.path().join(format!("{}.toml", NAMES[place]));
        let mut command = Command::new(BINARY);
        command.args(["node", "--config"]).arg(file).args(self.flags);
        self.running[place] = Some(Process::spawn(command.envs(crate::RAFT_TIMING)));
    }

    fn kill(&mut self, place: usize) {
        self.running[place] = None;
    }

    fn process(&mut self, place: usize) -> &mut Process {
        self.running[place].as_mut().expect("it was started")
    }

    fn quic(&self, place: usize) -> u16 {
        self.ports.port(place)
    }

    fn address(&self, place: usize) -> SocketAddr {
        self.ports.address(10 + place)
    }

    /// Runs a command in the folder of the nodes. Gives whether it succeeded, and all that it printed.
    fn run(&self, line: &str) -> (bool, String) {
        run(Command::new(BINARY).args(line.split(' ')).current_dir(self.root.path())).outcome()
    }

    /// The same at a node. The output has single spaces.
    fn run_at(&self, place: usize, line: &str) -> (bool, String) {
        let (done, said) = self.run(&format!("{line} --addr {} --timeout 120", self.address(place)));
        assert!(!said.contains(|it: char| it.is_control() && it != '\n'), "{line}: {said:?}");
        (done, said.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Runs each line at a node, and checks its success and some words of its output.
    fn check(&self, place: usize, script: &[(&str, bool, &str)]) {
        for (line, succeeds, words) in script {
            let (done, said) = self.run_at(place, line);
            assert!(done == *succeeds && said.contains(words), "{line}: {said}");
        }
    }

    fn ask(&self, place: usize, method: &str, path: &str, body: &str) -> Option<TcpStream> {
        http::send(self.address(place), method, path, body)
    }

    fn request(&self, place: usize, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
        http::request(self.address(place), method, path, body)
    }

    fn status(&self, place: usize) -> Option<Value> {
        serde_json::from_str(&self.request(place, "GET", "/status", "")?.1).ok()
    }

    /// Which of these nodes says of itself that it leads.
    fn leader(&self, places: &[usize]) -> Option<usize> {
        let leads = |place: usize| self.status(place).is_some_and(|status| status["role"] == "leader");
        places.iter().copied().find(|place| leads(*place))
    }

    /// Writes through one of these nodes, as soon as one takes it.
    fn put(&self, places: &[usize], value: &str) {
        until("a write is taken", || {
            let put = |place: &usize| self.request(*place, "PUT", "/kv/k", value);
            places.iter().find_map(put).filter(|(status, _)| *status < 300).map(drop)
        });
    }

    /// From which index the configuration is in force that a node knows, unless it leads to another one.
    fn configured(&self, place: usize) -> Option<u64> {
        let members: Value = serde_json::from_str(&self.request(place, "GET", "/members", "")?.1).ok()?;
        let settled = members["goal"].is_null() && members["leaving"] == Value::Array(Vec::new());
        members["index"].as_u64().filter(|_| settled)
    }
}

fn synod(arguments: &[&str]) {
    run(Command::new(BINARY).args(arguments)).success();
}

/// Changes one byte of the newest segment of a node's log, before much of what was durable.
fn damage(directory: &Path) {
    let segments = fs::read_dir(directory.join("log")).unwrap().map(|entry| entry.unwrap().path());
    let mut segments: Vec<PathBuf> =
        segments.filter(|path| path.extension().is_some_and(|extension| extension == "segment")).collect();
    segments.sort();
    let path = segments.last().expect("a segment");
    let bytes = fs::read(path).unwrap();
    let written = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    assert!(written > 16_000, "{written} bytes were written");
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(&[!bytes[written / 4]], (written / 4) as u64).unwrap();
}

#[test]
#[ignore = "slow"]
fn a_leader_that_was_suspended_answers_no_read_under_a_lease_that_is_over() {
    let mut cluster = Cluster::start("lease_reads = true");
    for round in 0..4 {
        cluster.put(&[0, 1, 2], &format!("old {round}"));
        let (leader, read) = until("a leader answers", || {
            let leader = cluster.leader(&[0, 1, 2])?;
            Some((leader, cluster.request(leader, "GET", "/kv/k", "").filter(|it| it.0 != 503)?))
        });
        assert_eq!(read, (200, format!("old {round}")));
        cluster.process(leader).signal(Signal::STOP);
        let others: Vec<usize> = (0..3).filter(|place| *place != leader).collect();
        cluster.put(&others, &format!("new {round}"));
        // They wait in the leader's sockets, and are read before anything that tells it of its successor.
        let asked: Vec<_> = (0..8).filter_map(|_| cluster.ask(leader, "GET", "/kv/k", "")).collect();
        cluster.process(leader).signal(Signal::CONT);
        assert_eq!(asked.len(), 8);
        for (status, value) in asked.into_iter().filter_map(answer) {
            assert!(status != 200 || value == format!("new {round}"), "{value} is read in round {round}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_node_whose_log_was_damaged_sets_it_aside_and_has_no_vote_until_the_group_takes_it_in_anew() {
    let mut cluster = Cluster::start("");
    let value = "x".repeat(1_000);
    (0..60).for_each(|_| cluster.put(&[0, 1, 2], &value));
    // A majority can write without the third node.
    let value = "y".repeat(1_000);
    cluster.put(&[0, 1, 2], &value);
    until("the third node has all writes", || {
        http::get(cluster.address(2), "/kv/k?consistency=stale").filter(|it| *it == value)
    });
    let before = until("the members are known", || cluster.configured(2));
    assert_eq!(cluster.status(2).expect("a status")["set_aside"], Value::Array(Vec::new()));
    (0..3).for_each(|place| cluster.kill(place));
    damage(&cluster.root.path().join(NAMES[2]));

    (1..3).for_each(|place| cluster.begin(place));
    let status = until("the damaged node serves", || cluster.status(2));
    let aside = status["set_aside"].as_array().expect("a list");
    assert!(aside.len() == 1 && aside[0].as_str().is_some_and(|path| Path::new(path).is_dir()), "{status}");
    // Two of three, linked; one of them has forgotten what it promised. Several elections long nobody can win.
    let linked = |status: &Value| {
        status["links"].as_array().expect("links").iter().any(|link| link["connected"] == true)
    };
    until("the two are linked", || cluster.status(2).filter(linked));
    let watched = Instant::now();
    while watched.elapsed() < Duration::from_secs(15) {
        assert_eq!(cluster.leader(&[1, 2]), None, "a node without a past has voted");
        thread::sleep(Duration::from_millis(250));
    }

    cluster.begin(0);
    until("the group takes the node in anew, and everybody knows", || {
        let anew = |place: usize| cluster.configured(place).is_some_and(|index| index > before);
        (0..3).all(anew).then_some(())
    });
    until("it has caught up", || {
        http::get(cluster.address(2), "/kv/k?consistency=stale").filter(|it| *it == value)
    });
    cluster.kill(0);
    cluster.put(&[1, 2], "its vote counts again");
}

#[test]
#[ignore = "slow"]
fn a_group_is_made_by_one_command_used_at_every_node_and_there_after_a_restart_until_it_is_removed() {
    let mut cluster = Cluster::start("");
    let (first, last) = (cluster.address(0).to_string(), cluster.address(2).to_string());
    let at = |address: &str, arguments: &[&str]| {
        run(Command::new(BINARY).args(arguments).args(["--addr", address, "--timeout", "120"])).outcome()
    };
    let (made, said) = at(&first, &["group", "add", "orders", "--voters", "node-1,node-2"]);
    assert!(made && said.contains("node-1, node-2"), "{said}");
    let (taken, said) = at(&last, &["group", "add", "orders", "--voters", "node-3"]);
    assert!(
        !taken && said.contains("there is a group orders already") && said.lines().count() == 1,
        "{said}"
    );
    let (put, said) = at(&last, &["kv", "--group", "orders", "put", "k", "v"]);
    assert!(put, "{said}");
    let (moved, said) = at(&first, &["member", "--group", "orders", "add", "node-3"]);
    assert!(moved && said.contains("node-3"), "{said}");

    (0..3).for_each(|place| cluster.kill(place));
    // One disk is enough, though no majority is left that could give a backup.
    let (resting, config) =
        (cluster.root.path().join("resting.backup"), cluster.root.path().join("node-2.toml"));
    let (resting, config) = (resting.to_str().unwrap().to_owned(), config.to_str().unwrap().to_owned());
    synod(&["backup", "--group", "orders", &resting, "--config", &config]);
    (0..3).for_each(|place| cluster.begin(place));
    assert_eq!(at(&last, &["kv", "get", "k", "--group", "orders"]), (true, "v".to_owned()));
    let (found, said) = at(&last, &["kv", "get", "k"]);
    assert!(!found && said.contains("the key \"k\" is absent"), "{said}");
    let (listed, said) = at(&first, &["group", "list"]);
    assert!(listed && said.contains("orders"), "{said}");

    let backup = cluster.root.path().join("orders.backup");
    let (kept, said) = at(&last, &["backup", "--group", "orders", backup.to_str().unwrap()]);
    assert!(kept, "{said}");

    let (removed, said) = at(&first, &["group", "remove", "orders"]);
    assert!(removed, "{said}");
    let (found, said) = at(&first, &["kv", "get", "k", "--group", "orders"]);
    assert!(!found && said.contains("there is no group orders"), "{said}");

    (0..3).for_each(|place| cluster.kill(place));
    let mut restore = vec!["restore".to_owned(), resting, "--accept-loss".to_owned()];
    for name in NAMES {
        fs::remove_dir_all(cluster.root.path().join(name)).unwrap();
        restore.extend(["--config".to_owned(), format!("{}/{name}.toml", cluster.root.path().display())]);
    }
    let unasked = restore.iter().filter(|word| *word != "--accept-loss");
    let refusal = Command::new(BINARY).args(unasked).output().unwrap().stderr;
    assert!(String::from_utf8(refusal).unwrap().contains("lacks the cluster's first map"));
    synod(&restore.iter().map(String::as_str).collect::<Vec<_>>());
    (0..3).for_each(|place| cluster.begin(place));
    assert_eq!(at(&first, &["kv", "get", "k"]), (true, "v".to_owned()), "the group's map is the first one");
}

#[test]
#[ignore = "slow"]
fn a_member_that_lost_its_disk_is_named_with_the_command_that_gives_it_its_vote_back() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "before");
    // From then on the group knows everybody's disk.
    let is_named = |place: usize| {
        let members: Value = serde_json::from_str(&cluster.request(place, "GET", "/members", "")?.1).ok()?;
        (members["disks"].as_object()?.len() == 3).then_some(())
    };
    until("the disks are known", || is_named(0));
    let address = cluster.address(0).to_string();
    // Only a leader knows this of the others.
    until("the node that is asked leads", || {
        let status: Value = serde_json::from_str(&cluster.request(0, "GET", "/status", "")?.1).ok()?;
        let leads = status["role"] == "leader";
        if !leads {
            Command::new(BINARY).args(["member", "transfer", NAMES[0], "--addr", &address]).output().unwrap();
        }
        leads.then_some(())
    });
    cluster.kill(2);
    fs::remove_dir_all(cluster.root.path().join(NAMES[2])).unwrap();
    cluster.begin(2);

    let told = |command: &[&str]| {
        let output = Command::new(BINARY).args(command).args(["--addr", &address]).output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        said.lines().find(|line| line.starts_with("node-3 has no vote")).map(str::to_owned)
    };
    let by_status = until("the status names it", || told(&["status"]));
    let by_list = until("the list of members names it", || told(&["member", "list"]));
    // The status leaves the command to its verdict.
    assert!(by_list.starts_with(&by_status), "{by_status}\n{by_list}");
    until("the status advises one command", || {
        let output = Command::new(BINARY).args(["status", "--addr", &address]).output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        (said.contains("synod nodes replace node-3 node-3") && !said.contains("member replace")).then_some(())
    });
    let (_, mend) = by_list.split_once("run: synod ").expect("a command");
    synod(&mend.split(' ').collect::<Vec<_>>());
    until("nothing is wrong any more", || {
        (told(&["status"]).is_none() && told(&["member", "list"]).is_none()).then_some(())
    });
    cluster.kill(0);
    cluster.put(&[1, 2], "its vote counts again");
}

#[test]
#[ignore = "slow"]
fn a_node_that_outlives_the_majority_goes_on_alone_and_others_join_it_again() {
    let mut cluster = Cluster::start("");
    let rows = [("/kv/a", "apples"), ("/kv/b", "pears"), ("/groups/orders/kv/c", "three")];
    let has = |cluster: &Cluster, place: usize, more: &str| {
        let read = |path: &str| cluster.request(place, "GET", &format!("{path}{more}"), "");
        rows.iter().all(|(path, value)| read(path) == Some((200, (*value).to_owned()))).then_some(())
    };
    let (first, last) = (cluster.address(0).to_string(), cluster.address(2).to_string());
    synod(&["group", "add", "orders", "--addr", &first, "--timeout", "120"]);
    for (path, value) in rows {
        until("a write is taken", || {
            cluster.request(0, "PUT", path, value).filter(|(status, _)| *status < 300)
        });
    }
    until("the survivor has all of it", || has(&cluster, 2, "?consistency=stale"));
    // Without node-1, every majority includes the survivor.
    cluster.kill(0);
    write_register(&cluster, 2, "500");

    let config = cluster.root.path().join("node-3.toml");
    let recover = |more: &[&str]| {
        run(Command::new(BINARY).args(["recover", "--config"]).arg(&config).args(more)).outcome()
    };
    cluster.kill(1);
    let (done, said) = recover(&["--yes"]);
    assert!(!done && said.contains("stop the node first"), "{said}");
    cluster.kill(2);
    let (done, said) = recover(&[]);
    assert!(!done && said.contains("will be lost") && said.contains("nothing was changed"), "{said}");
    let (done, said) = recover(&["--yes"]);
    assert!(done && said.contains("node-3 is the only voter now"), "{said}");
    let (done, said) = recover(&["--yes"]);
    assert!(done && said.contains("nothing to recover"), "{said}");

    let text = fs::read_to_string(&config).unwrap();
    fs::write(&config, format!("{text}[members]\nvoters = [\"node-3\"]\n")).unwrap();
    cluster.begin(2);
    until("it serves what it had", || has(&cluster, 2, ""));
    assert_eq!(read_register(&cluster, 2), "500");
    // One of the lost nodes comes back with its old disk, the other one with an empty one.
    cluster.begin(1);
    cluster.put(&[2], "alone");
    fs::remove_dir_all(cluster.root.path().join("node-1")).unwrap();
    let config = cluster.root.path().join("node-1.toml");
    let text = fs::read_to_string(&config).unwrap();
    let own = text.split("[peers]").next().unwrap();
    fs::write(&config, format!("join = \"127.0.0.1:{}\"\n{own}", cluster.quic(2))).unwrap();
    cluster.begin(0);
    synod(&["member", "add", "node-1", "--addr", &last, "--timeout", "120"]);
    synod(&["member", "--group", "orders", "add", "node-1", "--addr", &last, "--timeout", "120"]);
    until("it has the data", || has(&cluster, 0, "?consistency=stale"));
    let members = cluster.request(2, "GET", "/members", "").expect("an answer").1;
    let members: Value = serde_json::from_str(&members).unwrap();
    assert_eq!(members["members"]["voters"], serde_json::json!(["node-1", "node-3"]), "{members}");
    cluster.put(&[0], "through the new member");
    registers_follow_the_new_voter(&cluster);
    backups_list_the_present_members(&mut cluster);
}

const REGISTER: &str = "/registers/default/limit";

fn write_register(cluster: &Cluster, place: usize, value: &str) {
    until("the register is written", || {
        cluster.request(place, "PUT", REGISTER, value).filter(|it| it.0 < 300)
    });
}

fn read_register(cluster: &Cluster, place: usize) -> String {
    until("the register is read", || cluster.request(place, "GET", REGISTER, "").filter(|it| it.0 == 200)).1
}

fn registers_follow_the_new_voter(cluster: &Cluster) {
    until("the new voter keeps the registers too", || {
        let store: Value =
            serde_json::from_str(&cluster.request(0, "GET", "/registers/default", "")?.1).ok()?;
        (store["votes"] == true && store["changing"] == false).then_some(())
    });
    write_register(cluster, 0, "600");
    assert_eq!(read_register(cluster, 2), "600");
}

/// The members come from the log. Neither file lists them: that of node-3 has node-2, that of node-1 no other node.
fn backups_list_the_present_members(cluster: &mut Cluster) {
    let root = cluster.root.path().to_owned();
    let members = |file: &str, source: [&str; 2]| {
        let mut command = Command::new(BINARY);
        let output =
            command.args(["backup", "--map", "--json"]).arg(root.join(file)).args(source).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["members"].clone()
    };
    let running = members("running.backup", ["--addr", &cluster.address(2).to_string()]);
    cluster.kill(0);
    let stopped = members("stopped.backup", ["--config", root.join("node-1.toml").to_str().unwrap()]);
    assert_eq!([&running, &stopped], [&serde_json::json!(["node-1", "node-3"]); 2]);
}

#[test]
#[ignore = "slow"]
fn an_operator_plans_and_drains_shards() {
    let cluster = Cluster::start_with("", &["--chaos-entities"]);
    let access = |body: &str| {
        let ask = || cluster.request(2, "POST", "/entities/cell/one/chaos.Access", body);
        until("the entity answers", || ask().filter(|(status, _)| *status == 200)).1
    };
    access(r#"{"Write":7}"#);
    for (arguments, succeeds, words) in [
        (&["plan", "--drain", "node-3"][..], true, "node-3 drained 8 0 0"),
        (&["plan"], true, "Nothing moves."),
        (&["plan", "--pool", "default"], true, "Nothing moves."),
        (&["--pool", "shop"], false, "no pool \"shop\": name one of default"),
        (&["drain", "--leaders", "node-9"], false, "the cluster has no member node-9"),
        (&["drain", "--leaders", "node-3"], true, "node-3 leads nothing"),
        (&["plan"], true, "node-3 active 8 8 0"),
        (&["undrain", "--leaders", "node-3"], true, "node-3 may lead again"),
        (&["drain", "node-3"], true, "node-3 drained 0 0 0"),
        (&["drain", "node-9"], false, "no node called node-9 hosts entities"),
        (&["plan", "--drain", "node-1,node-2"], false, "node-2 is the last node"),
        (&["undrain", "node-3"], true, "- node-3 repair"),
    ] {
        let (succeeded, text) = cluster.run_at(2, &format!("shards {}", arguments.join(" ")));
        assert!(succeeded == succeeds && text.contains(words), "{arguments:?}: {text}");
    }
    assert_eq!(access(r#""Read""#), "7");
    assert_eq!(cluster.request(0, "DELETE", "/kv/synod/entities/placement", "").unwrap().0, 403);
}
