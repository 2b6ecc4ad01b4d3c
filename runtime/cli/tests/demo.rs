//! The binary as people use it: real processes, real sockets, `kill -9`. What a demo says on standard output drives the test.

mod backup;
mod registers;
mod released;

use std::path::Path;
use std::process::{Command, Output};
use std::thread;

use serde_json::Value;
use synod_testkit::{Ports, Process, Signal, has_ended, signal, until};

const BINARY: &str = env!("CARGO_BIN_EXE_synod");

/// A demo of three nodes that runs. Dropping it kills it, and with it its nodes.
struct Demo {
    process: Process,
    ports: Ports,
}

impl Demo {
    fn start(directory: &Path) -> Self {
        let ports = Ports::reserve();
        // The demo would choose QUIC ports that another test can take while it is stopped.
        let quic = format!("quic_ports = {:?}", [3, 4, 5].map(|index| ports.port(index)));
        std::fs::create_dir_all(directory).unwrap();
        std::fs::write(directory.join("demo.toml"), quic).unwrap();
        let mut command = Command::new(BINARY);
        command.args(["demo", "--json", "--port", &ports.port(0).to_string(), "--dir"]).arg(directory);
        let mut demo = Self { process: Process::spawn(command.envs(crate::RAFT_TIMING)), ports };
        demo.event("ready after");
        demo
    }

    /// The next event that contains the text.
    fn event(&mut self, text: &str) -> String {
        self.process.stdout.wait_for(text, |line| {
            line.parse::<Value>().unwrap()["event"].as_str().filter(|it| it.contains(text)).map(str::to_owned)
        })
    }

    /// Waits for rows that are as they should be.
    fn rows(&mut self, good: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        self.process.stdout.wait_for("the expected rows", |line| {
            line.parse::<Value>().unwrap()["nodes"].as_array().filter(|it| good(it)).cloned()
        })
    }

    fn addresses(&self) -> String {
        [0, 1, 2].map(|index| self.ports.address(index).to_string()).join(",")
    }

    fn synod(&self, arguments: &[&str]) -> Output {
        Command::new(BINARY)
            .args(arguments)
            .args(["--addr", &self.addresses(), "--timeout", "120"])
            .output()
            .unwrap()
    }

    /// Returns its ports, for a node that outlives it.
    fn stop(mut self) -> Ports {
        self.process.signal(Signal::TERM);
        assert!(self.process.wait().success());
        self.ports
    }
}

fn json(output: &Output) -> Value {
    let text = String::from_utf8_lossy(&output.stdout);
    let complaint = String::from_utf8_lossy(&output.stderr);
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("no JSON: {text} {complaint}"))
}

fn pid(row: &Value) -> u32 {
    row["pid"].as_u64().unwrap().try_into().unwrap()
}

fn leader(rows: &[Value]) -> Option<&Value> {
    rows.iter().find(|row| row["role"] == "leader")
}

#[test]
#[ignore = "slow"]
fn an_import_is_whole_although_leaders_are_killed() {
    let directory = tempfile::tempdir().unwrap();
    let rows: String =
        (0..2000).map(|row| format!("{row:04},row {row},{}\n", "x".repeat(row % 100 * 400))).collect();
    let file = directory.path().join("rows.txt");
    std::fs::write(&file, rows).unwrap();
    let file = file.to_str().unwrap().to_owned();
    let mut demo = Demo::start(&directory.path().join("demo"));

    let arguments =
        ["kv", "import", &file, "--json", "--jobs", "1", "--addr", &demo.addresses()].map(str::to_owned);
    let import = thread::spawn(move || Command::new(BINARY).args(arguments).output().unwrap());
    demo.rows(|rows| leader(rows).is_some_and(|row| row["commit_index"].as_u64() > Some(20)));
    let standing = demo.rows(|rows| leader(rows).is_some());
    let victim = leader(&standing).unwrap().clone();
    assert!(signal(pid(&victim), Signal::KILL));
    let told = demo.event("is dead");
    assert!(told.starts_with(victim["node"].as_str().unwrap()), "{told}");
    let command = told.lines().nth(1).unwrap().trim().to_owned();
    let mut revived =
        Process::spawn(Command::new("sh").envs(crate::RAFT_TIMING).args(["-c", &format!("exec {command}")]));
    demo.event("is back");

    let report = json(&import.join().unwrap());
    assert_eq!((&report["acknowledged"], &report["failed"]), (&2000.into(), &0.into()), "{report}");
    let verdicts = demo.synod(&["kv", "verify", &file, "--json", "--settle", "60"]);
    assert!(verdicts.status.success(), "{}", String::from_utf8_lossy(&verdicts.stdout));
    assert_eq!(json(&verdicts).as_array().unwrap().len(), 3);
    let index = |demo: &Demo| json(&demo.synod(&["kv", "get", "0042", "--json"]))["index"].as_u64().unwrap();
    let before = index(&demo);
    let again = json(&demo.synod(&["kv", "import", &file, "--json"]));
    assert_eq!((&again["unchanged"], &again["acknowledged"]), (&2000.into(), &0.into()));
    assert_eq!(index(&demo), before);
    let _ports = demo.stop();
    revived.signal(Signal::TERM);
    assert!(revived.wait().success());
}

#[test]
#[ignore = "slow"]
fn a_second_start_finds_the_data_and_a_killed_demo_leaves_nobody() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path());
    assert!(demo.synod(&["kv", "put", "a/b", "value"]).status.success());
    demo.stop();

    let mut demo = Demo::start(directory.path());
    let read = demo.synod(&["kv", "get", "a/b"]);
    assert_eq!(String::from_utf8_lossy(&read.stdout), "value");
    let conflict = demo.synod(&["kv", "put", "a/b", "other", "--expect-absent"]);
    assert!(!conflict.status.success() && String::from_utf8_lossy(&conflict.stderr).contains("value"));
    assert!(demo.synod(&["status"]).status.success());
    let standing = demo.rows(|rows| rows.iter().all(|row| row["leader"].is_string()));
    demo.process.signal(Signal::KILL);
    for row in &standing {
        until(&format!("{row} ends"), || has_ended(pid(row)).then_some(()));
    }
}
