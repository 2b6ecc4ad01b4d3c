//! Five `synod node` processes under load lose two founders for good, and get no help.

use std::fs;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use synod_testkit::{Ports, Process, http, run, until};
use tempfile::TempDir;

const SHARDS: u64 = 8;
/// Where the client writes, besides entities.
const STORES: [&str; 3] = ["/kv", "/groups/orders/kv", "/registers/default"];

/// The files of the nodes n0 to n4. They name only the founders n0, n1 and n2.
struct Site {
    root: TempDir,
    ports: Ports,
}

impl Site {
    fn new() -> Self {
        let site = Self { root: tempfile::tempdir().unwrap(), ports: Ports::reserve() };
        run(&mut site.synod("ca init --cluster five --dir .")).success();
        let join = [0, 1, 2].map(|node| site.ports.address(node).to_string());
        for node in 0..5 {
            run(&mut site.synod(&format!("ca issue --name n{node} --dir ."))).success();
            let (quic, http) = (site.ports.address(node), site.ports.address(10 + node));
            let voters = if node < 3 { "voters = ['n0', 'n1', 'n2']" } else { "" };
            let file = format!(
                "cluster = 'five'\nnode = 'n{node}'\ndirectory = 'n{node}'\njoin = {join:?}\n\
                 listen = {{ quic = '{quic}', http = '{http}' }}\n\
                 tls = {{ authority = 'ca.pem', certificate = 'n{node}.pem', key = 'n{node}-key.pem' }}\n\
                 [members]\nrepair_after_ms = 3000\n{voters}"
            );
            fs::write(site.root.path().join(format!("n{node}.toml")), file).unwrap();
        }
        site
    }

    fn synod(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.args(line.split(' ')).current_dir(self.root.path()).envs(crate::RAFT_TIMING);
        command
    }

    fn start(&self, node: usize) -> Process {
        Process::spawn(&mut self.synod(&format!("node --config n{node}.toml --chaos-entities")))
    }

    /// Repeats a command at n2 until it prints these words.
    fn prints(&self, line: &str, words: &str) {
        let line = format!("{line} --addr {}", self.ports.address(12));
        until(words, || {
            thread::sleep(Duration::from_millis(300));
            run(&mut self.synod(&line)).outcome().1.contains(words).then_some(())
        });
    }

    fn request(&self, node: usize, method: &str, path: &str, body: &str) -> Option<String> {
        let answer = http::request(self.ports.address(10 + node), method, path, body);
        answer.filter(|(status, _)| *status < 300).map(|(_, body)| body)
    }

    /// Waits until everything has three copies on the nodes from `first` on.
    fn rests_from(&self, first: usize) {
        let living: Vec<Value> = (first..5).map(|node| json!(format!("n{node}"))).collect();
        let get = |path| serde_json::from_str::<Value>(&self.request(2, "GET", path, "")?).ok();
        let are_living = |names: &Value| {
            names.as_array().is_some_and(|it| it.len() == 3 && it.iter().all(|name| living.contains(name)))
        };
        for path in ["/members", "/groups/orders/members"] {
            until(path, || {
                get(path).filter(|it| it["goal"].is_null() && are_living(&it["members"]["voters"]))
            });
        }
        until("the registers have moved", || {
            get("/registers/default").filter(|it| it["changing"] == false && are_living(&it["members"]))
        });
        until("the shards have moved", || {
            thread::sleep(Duration::from_millis(300));
            let plan = get("/shards/plan").filter(|it| it["moves"] == json!([]))?;
            let hosts = plan["nodes"].as_array()?;
            let replicas: u64 = hosts.iter().filter_map(|it| it["keeps"].as_u64()).sum();
            (hosts.iter().map(|it| &it["name"]).eq(&living) && replicas == 3 * SHARDS).then_some(())
        });
    }

    fn write(&self, number: usize) -> Option<String> {
        match STORES.get(number % 4) {
            Some(store) => self.request(4, "PUT", &format!("{store}/k{number}"), &number.to_string()),
            None => self.access(4, number, &json!({ "Write": number })),
        }
    }

    fn read(&self, number: usize) -> Option<String> {
        match STORES.get(number % 4) {
            Some(store) => self.request(2, "GET", &format!("{store}/k{number}"), ""),
            None => self.access(2, number, &json!("Read")),
        }
    }

    fn access(&self, node: usize, number: usize, message: &Value) -> Option<String> {
        self.request(node, "POST", &format!("/entities/cell/k{number}/chaos.Access"), &message.to_string())
    }
}

#[test]
#[ignore = "slow"]
fn five_nodes_lose_two_founders_and_no_write() {
    let site = &Site::new();
    let (started, said) =
        run(&mut site.synod("node --config n0.toml --set members.repair_after_ms=0")).outcome();
    assert!(!started && said.contains("members.repair_after_ms"), "{said}");
    let mut nodes = [0, 1, 2, 3, 4].map(|node| Some(site.start(node)));
    site.prints("group add orders --voters n0,n1,n2", "n0, n1, n2");
    site.rests_from(0);
    site.prints("repair suspend", "is suspended");
    site.prints("status", "self-repair is suspended");
    site.prints("repair resume", "is on");
    site.prints("writes close", "Its backups are final");
    site.prints("status", "closed for writes");
    assert!((0..4).all(|number| site.write(number).is_none()));
    site.prints("writes open", "accepts writes. Delete the backups taken while it was closed");
    let written = thread::scope(|scope| {
        // A panic drops the sender too.
        let (stop, stopped) = channel::<()>();
        let client = scope.spawn(move || {
            let goes_on =
                |_: &usize| stopped.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout);
            (0..).take_while(goes_on).inspect(|&number| drop(until("a write", || site.write(number)))).count()
        });
        for (founder, process) in nodes.iter_mut().enumerate().take(2) {
            *process = None;
            site.rests_from(founder + 1);
        }
        nodes[2] = None;
        nodes[2] = Some(site.start(2));
        until("the survivor is ready", || site.request(2, "GET", "/readyz", ""));
        drop(stop);
        client.join().unwrap()
    });
    assert!(written > STORES.len());
    for number in 0..written {
        assert_eq!(until(&format!("write {number} is read"), || site.read(number)), number.to_string());
    }
    site.prints("status", "self-repair has nothing left to move from n1");
    site.prints("nodes replace n1 n9 --timeout 2", "n9 is not up");
    site.prints("nodes replace n1 n3", "n3 has taken over");
}
