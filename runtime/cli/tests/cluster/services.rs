//! `synod service` and the routes `/services…` on real processes. `node-3` has no vote.

use std::fs;
use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use synod::node::{Drain, Service};
use synod_app::App;
use synod_testkit::{Process, Signal, child_arguments, test_as_child};

use super::{Cluster, NAMES, answer, until};

const TWO_VOTERS: &[&str] = &["--set", "members.voters=node-1,node-2"];

impl Cluster {
    /// Runs `synod service` at a node. Gives whether it succeeded, and its output with single spaces.
    fn service(&self, place: usize, line: &str) -> (bool, String) {
        self.run_at(place, &format!("service {line}"))
    }

    /// Runs commands at the node without a vote, each with its success and a part of its output.
    fn expect(&self, lines: &[(&str, bool, &str)]) {
        for (line, succeeds, words) in lines {
            let (done, said) = self.service(2, line);
            assert!(done == *succeeds && said.contains(words), "{line}: {said}");
        }
    }

    fn shows(&self, place: usize, line: &str, words: &str) {
        until(&format!("{line} says {words}"), || self.service(place, line).1.contains(words).then_some(()));
    }

    fn append(&self, place: usize, text: &str) {
        let file = self.root.path().join(format!("{}.toml", NAMES[place]));
        fs::write(&file, fs::read_to_string(&file).unwrap() + text).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn instances_are_registered_checked_restored_and_guarded_by_tokens() {
    let mut cluster = Cluster::start_with("", TWO_VOTERS);
    commands(&cluster);
    bad_requests(&cluster);
    waiting(&cluster);
    active_check(&cluster);
    restore_with_tokens(&mut cluster);
    rights(&cluster);
    (0..2).for_each(|place| cluster.kill(place));
    cluster.expect(&[("show stock --token-file stock.token", true, "stock-2 [::1]:8002")]);
}

fn commands(cluster: &Cluster) {
    cluster.expect(&[
        ("list", true, "No service is registered"),
        ("show stock", false, "\"stock\" has no instance"),
        (
            "register stock stock-1 127.0.0.1:8001 --tag a --weight 3 --zone west --meta v=1",
            true,
            "is registered",
        ),
        ("register stock stock-2 [::1]:8002 --ttl 3600 --json", true, r#""outcome":"registered""#),
        ("register pay pay-1 localhost:8003", true, "pay-1 of pay is registered"),
        ("register pay stock-1 localhost:8003", false, "belongs to another service"),
        ("register pay pay-2 localhost", false, "write HOST:PORT"),
        ("register pay a/b localhost:1", false, "bad id"),
        ("register pay pay-2 localhost:1 --interval 1", false, "--http"),
        ("list", true, "pay 1 0 0 stock 1 0 1"),
        (
            "show stock",
            true,
            "stock-1 127.0.0.1:8001 passing 3 west a v=1 stock-2 [::1]:8002 critical 1 - - -",
        ),
        ("show stock", true, "stock-2: check service:stock-2 is critical: no heartbeat"),
        ("show stock --tag b", false, "no such instance"),
        ("heartbeat stock stock-1", false, "has no check with a time to live"),
        ("heartbeat stock stock-2 --check other", false, "time to live: service:stock-2"),
        ("heartbeat stock stock-2 --health warning --output slow", true, "is warning"),
        ("maintenance stock stock-1 --reason disk", true, "is in maintenance"),
        ("maintenance stock stock-9", false, "has no instance \"stock-9\""),
    ]);
    cluster.shows(
        0,
        "show stock",
        "stock-1: in maintenance: disk stock-2: check service:stock-2 is warning: slow",
    );
    cluster.shows(2, "show stock --available --json", r#""instances":[{"id":"stock-2""#);
    let status = cluster.run(&format!("status --addr {}", cluster.address(0))).1;
    assert!(
        status.contains("registry: 2 services, 3 instances (1 passing, 1 warning, 1 critical)"),
        "{status}"
    );
    cluster.expect(&[
        ("register pay pay-2 localhost:1 --ttl 0.1", true, ""),
        ("heartbeat pay pay-2", true, "is passing"),
    ]);
    cluster.shows(1, "show pay", "pay-2: check service:pay-2 is critical: no heartbeat for");
    cluster.expect(&[
        ("deregister pay pay-2", true, "is deregistered"),
        ("deregister pay pay-2", false, "no instance"),
    ]);
}

fn bad_requests(cluster: &Cluster) {
    for (line, body, status, words) in [
        ("PUT /services/a/b", r#"{"adress":"a"}"#, 400, "unknown field `adress`"),
        ("PUT /services/a/b", r#"{"checks":[{"ttl":1}]}"#, 400, "unknown field `ttl`"),
        ("PUT /services/a/b", r#"{"checks":[{}]}"#, 400, "checks[0] needs exactly one"),
        ("PUT /services/a/b", r#"{"checks":[{"ttl_ms":1000,"failures":2}]}"#, 400, "takes no"),
        ("PUT /services/a/b", r#"{"weight":0}"#, 400, "weight is 0"),
        ("PUT /services/a/b", "", 400, "it is empty"),
        ("PUT /services/a/b", "{\0}\0", 400, "UTF-16"),
        ("PUT /services/a%20b/c", "{}", 400, "service: write"),
        ("PUT /services/a/b?ttl=1", "{}", 400, "the parameter"),
        ("PUT /services/stock/stock-2/heartbeat", r#"{"status":"passing"}"#, 400, "unknown field `status`"),
        ("PUT /services/stock/stock-2/maintenance", r#"{"enable":false}"#, 400, "unknown field `enable`"),
        ("GET /services/stock?index=1", "", 400, "known are: after"),
        ("GET /services/stock?after=x", "", 400, "bad after"),
        ("GET /services/stock?wait_ms=5", "", 400, "add after"),
        ("PUT /services/a/b", "\u{feff}{\r\n}\r\n", 204, ""),
        ("DELETE /services/a/b", "", 204, ""),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        let (found, said) = cluster.request(2, method, path, body).unwrap();
        assert!(found == status && said.contains(words), "{line} {body}: {found} {said}");
    }
}

fn waiting(cluster: &Cluster) {
    let parsed = |answer: Option<(u16, String)>| serde_json::from_str::<Value>(&answer.unwrap().1).unwrap();
    let get = |query: &str| cluster.ask(2, "GET", &format!("/services/stock{query}"), "").unwrap();
    let before = parsed(answer(get("")));
    let after = format!("?after={}", before["index"]);
    let waits = get(&format!("{after}&wait_ms=60000"));
    assert_eq!(parsed(answer(get(&format!("{after}&wait_ms=300")))), before);
    assert_eq!(parsed(answer(get(&format!("{after}&timeout_ms=1000")))), before);
    // The node must not wait for an index that it never gave out, so the client gives up first.
    let ahead = get(&format!("?after={}&wait_ms=60000", u64::MAX));
    ahead.set_read_timeout(Some(Duration::from_secs(45))).unwrap();
    assert_eq!(parsed(answer(ahead)), before);
    assert!(cluster.service(0, "maintenance stock stock-1 --end").0);
    waits.set_read_timeout(Some(Duration::from_secs(45))).unwrap();
    let changed = parsed(answer(waits));
    assert!(changed["index"].as_u64() > before["index"].as_u64(), "{changed}");
    assert_eq!(changed["instances"][0]["health"], "passing");
    let check =
        json!([{ "id": "service:stock-2", "ttl_ms": 3_600_000, "health": "warning", "output": "slow" }]);
    assert_eq!(changed["instances"][1]["checks"], check);
}

fn active_check(cluster: &Cluster) {
    let server = TcpListener::bind(cluster.address(3)).unwrap();
    let address = cluster.address(3);
    cluster.expect(&[(&format!("register db db-1 {address} --tcp {address} --interval 0.2"), true, "")]);
    cluster.shows(2, "list", "db 1 0 0");
    drop(server);
    cluster.shows(2, "show db", "db-1: check service:db-1 is critical");
    cluster.expect(&[("deregister db db-1", true, ""), ("maintenance pay pay-1 --reason kept", true, "")]);
}

fn restore_with_tokens(cluster: &mut Cluster) {
    let run = |cluster: &Cluster, line: &str| {
        let (done, said) = cluster.run(line);
        assert!(done, "{line}: {said}");
        said
    };
    run(cluster, &format!("backup all.backup --all --addr {}", cluster.address(0)));
    for (name, rights) in
        [("stock", "--read services/stock --write services/stock"), ("reader", "--read services/")]
    {
        let said = run(cluster, &format!("token create --name {name} {rights} --file tokens.toml --json"));
        let created: Value = serde_json::from_str(said.lines().next().unwrap()).unwrap();
        fs::write(cluster.root.path().join(format!("{name}.token")), created["token"].as_str().unwrap())
            .unwrap();
    }
    for (place, name) in NAMES.into_iter().enumerate() {
        cluster.kill(place);
        let sections = "[members]\nvoters = ['node-1', 'node-2']\n[http]\ntokens = 'tokens.toml'\n[registry]\nweight = 2\n";
        cluster.append(place, sections);
        if place == 0 {
            run(cluster, "backup first.backup --map --config node-1.toml");
        }
        fs::remove_dir_all(cluster.root.path().join(name)).unwrap();
    }
    run(cluster, "restore all.backup --config node-1.toml --config node-2.toml");
    (0..3).for_each(|place| cluster.begin(place));
    cluster.expect(&[
        ("list --token-file reader.token", true, "pay 0 0 1 stock 1 1 0"),
        ("show pay --token-file reader.token", true, "pay-1: in maintenance: kept"),
    ]);
}

fn rights(cluster: &Cluster) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let active = format!("register stock stock-3 localhost:1 --tcp {}", server.local_addr().unwrap());
    cluster.expect(&[("list", false, "token")]);
    for (token, line, succeeds, words) in [
        ("reader", "register stock stock-3 localhost:1", false, "services/stock"),
        ("reader", "deregister stock stock-1", false, "services/stock"),
        ("reader", "heartbeat stock stock-2", false, "services/stock"),
        ("reader", "maintenance stock stock-1", false, "services/stock"),
        ("reader", "maintenance pay pay-1 --end", false, "services/pay"),
        ("stock", "list", true, "critical stock 1 1 0"),
        ("stock", "show pay", false, "services/pay"),
        ("stock", "deregister pay pay-1", false, "services/pay"),
        // The id of another service, under the name of its own.
        ("stock", "register stock pay-1 localhost:1", false, "another service"),
        ("stock", "deregister stock pay-1", false, "no instance"),
        ("stock", "maintenance stock pay-1 --end", false, "no instance"),
        ("stock", "heartbeat stock pay-1", false, "no instance"),
        ("stock", &active, false, "administer"),
        ("stock", "register stock stock-1 localhost:9 --ttl 60", true, ""),
        ("stock", "heartbeat stock stock-1", true, ""),
        ("stock", "deregister stock stock-1", true, ""),
        ("reader", "show pay", true, "localhost:8003 critical"),
    ] {
        cluster.expect(&[(&format!("{line} --token-file {token}.token"), succeeds, words)]);
    }
}

/// Keeps its node in the state `leaving`.
struct NeverDrained;

impl Service for NeverDrained {
    fn drain<'a>(&'a self, _: &'a Drain) -> Pin<Box<dyn Future<Output = bool> + Send + 'a>> {
        Box::pin(async { false })
    }
}

#[test]
#[ignore = "another test runs it as a process"]
fn program() {
    let Some(arguments) = child_arguments() else { return };
    let app = App::new("web").get("/", async || "hello").on_start(async |node| {
        node.add_service(Arc::new(NeverDrained));
        Ok(())
    });
    crate::child_node::run(app, &arguments);
}

/// Runs the program as `node-3`, and waits until it answers on its own port.
fn begin_program(cluster: &mut Cluster) {
    let (config, port) =
        (cluster.root.path().join("node-3.toml"), format!("--set=listen.app={}", cluster.address(3)));
    let mut command = test_as_child("cluster::services::program", &[config.to_str().unwrap(), &port]);
    // Earlier releases left such variables to scripts.
    command.env("SYNOD_REGISTRY_URL", "images.example");
    cluster.running[2] = Some(Process::spawn(command.envs(crate::RAFT_TIMING)));
    until("the program serves", || cluster.request(3, "GET", "/", "").filter(|(_, body)| body == "hello"));
}

#[test]
#[ignore = "slow"]
fn a_program_follows_its_membership_and_starts_without_a_majority() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    until("all are members", || {
        let said = cluster.run(&format!("nodes --addr {}", cluster.address(2))).1;
        (said.matches("  up").count() >= 3).then_some(())
    });
    (0..3).for_each(|place| cluster.kill(place));
    begin_program(&mut cluster);
    let (status, said) = until("it serves the operator", || cluster.request(2, "GET", "/services/web", ""));
    assert!(status == 503 && said.contains("majority"), "no empty list: {status} {said}");
    (0..2).for_each(|place| cluster.begin(place));
    let passing = format!("web@node-3 {} passing", cluster.address(3));
    cluster.shows(0, "show web", &passing);

    cluster.process(2).signal(Signal::STOP);
    cluster.shows(0, "show web", "web@node-3: its process on node-3 is down");
    cluster.process(2).signal(Signal::CONT);
    cluster.shows(0, "show web", &passing);

    let drain = |method| {
        until("the change is taken", || {
            cluster.request(0, method, "/nodes/node-3/drain", "").filter(|it| it.0 < 300)
        })
    };
    drain("PUT");
    cluster.shows(0, "show web", "has no instance");
    assert_eq!(cluster.request(3, "GET", "/", ""), Some((200, "hello".to_owned())));
    drain("DELETE");
    cluster.shows(0, "show web", &passing);
}
