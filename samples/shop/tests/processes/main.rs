//! The shop as processes, through HTTP.

mod backup;
mod bucket;
mod checkout;
mod deploy;
mod export;
mod mock_provider;
mod patch;
mod point;
mod postgres;
mod schedule;
mod schema;
mod site;
mod split;

use std::ops::Range;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use synod_app::prelude::serde_json::{self, Value, json};
use synod_testkit::{Ports, Process, Signal, TIMEOUT, signal, until};

/// On a busy machine a node can wait longer for a core than the default election timeout, and then no leader lasts.
const RAFT_TIMING: [(&str, &str); 2] =
    [("SYNOD_RAFT_ELECTION_TIMEOUT_MS", "1500"), ("SYNOD_RAFT_HEARTBEAT_MS", "250")];

const SHARDS: u32 = 12;

/// The program as `cargo run` starts it, but with several shards. Dropping it stops its nodes.
struct Shop {
    program: Process,
    ports: Option<Ports>,
    /// Counts requests, so that the nodes get them in turn.
    turn: AtomicUsize,
    /// The event `started` of each node.
    nodes: Vec<Value>,
    agent: ureq::Agent,
}

impl Shop {
    fn start() -> Self {
        Self::start_with(&[])
    }

    fn start_with(arguments: &[&str]) -> Self {
        Self::start_nodes(3, arguments)
    }

    fn start_nodes(count: u16, arguments: &[&str]) -> Self {
        let ports = Ports::reserve();
        let mut shop = Self::spawn(
            &[&["--json", "--port", &ports.port(0).to_string()], arguments].concat(),
            Some(SHARDS),
        );
        shop.ports = Some(ports);
        shop.nodes = (0..count).map(|_| shop.wait_for("started")).collect();
        shop.wait_for("ready");
        shop
    }

    fn spawn(arguments: &[&str], shards: Option<u32>) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_shop"));
        command.env_remove("SHOP_SHARDS");
        if let Some(shards) = shards.filter(|_| !arguments.contains(&"--split")) {
            command.env("SHOP_SHARDS", shards.to_string());
        }
        let program = Process::spawn(command.envs(RAFT_TIMING).arg("--exit-with-stdin").args(arguments));
        let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None);
        let agent = config.timeout_global(Some(TIMEOUT)).build().into();
        Self { program, ports: None, turn: AtomicUsize::new(0), nodes: Vec::new(), agent }
    }

    fn wait_for(&mut self, event: &str) -> Value {
        self.program
            .stdout
            .wait_for(event, |line| Some(line.parse::<Value>().unwrap()).filter(|it| it["event"] == event))
    }

    fn next_node(&self) -> usize {
        self.turn.fetch_add(1, Ordering::Relaxed)
    }

    /// One of these nodes. The variable `SHOP_SEED` chooses another one.
    fn victim(&self, among: Range<usize>) -> Value {
        let seed: usize = std::env::var("SHOP_SEED").map_or(0, |it| it.parse().unwrap());
        let victim = self.nodes[among.start + seed % among.len()].clone();
        println!("SHOP_SEED={seed} kills {}", victim["node"]);
        victim
    }

    /// Sends a request to the `app` or `http` port of a node, and to the next nodes while the outcome is unknown.
    fn request(&self, port: &str, first: usize, line: &str) -> (u16, Value) {
        let (method, path) = line.split_once(' ').unwrap();
        let mut nodes = self.nodes.iter().cycle().skip(first % 3);
        until(line, || {
            let url = format!("http://{}{path}", nodes.next()?[port].as_str().unwrap());
            let sent = match method {
                "GET" => self.agent.get(url).call(),
                "PUT" => self.agent.put(url).send_empty(),
                "DELETE" => self.agent.delete(url).call(),
                _ => self.agent.post(url).send_empty(),
            };
            let mut answer = sent.ok()?;
            let (status, body) = (answer.status().as_u16(), answer.body_mut().read_to_string().ok()?);
            (status != 503).then(|| (status, serde_json::from_str(&body).unwrap()))
        })
    }

    fn ok(&self, line: &str) -> Value {
        let (status, body) = self.request("app", self.next_node(), line);
        assert_eq!(status, 200, "{line}: {body}");
        body
    }

    /// What the operator sees of an order.
    fn inspect(&self, order: &str) -> Value {
        let line = format!("GET /admin/entities/entity?kind=order&id={order}");
        let (status, body) = self.request("http", self.next_node(), &line);
        assert_eq!(status, 200, "{line}: {body}");
        body
    }

    /// Kills a node with signal 9, and waits until it is back.
    fn kill(&mut self, name: &Value) {
        let index = self.nodes.iter().position(|node| node["node"] == *name).unwrap();
        kill(&self.nodes[index]);
        self.nodes[index] = self.wait_for("started");
        assert_eq!(self.wait_for("back")["node"], *name);
    }

    /// Waits until the list of a user is this one.
    fn lists(&self, user: &str, orders: &Value) {
        let line = format!("GET /orders/list/{user}");
        until(&format!("{line} gives {orders}"), || (self.ok(&line)["orders"] == *orders).then_some(()));
    }

    fn refuses(&self, line: &str, reason: &str) {
        let (status, body) = self.request("app", self.next_node(), line);
        assert!(status == 400 && body["error"].as_str().unwrap().contains(reason), "{line}: {status} {body}");
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        // After a failure the nodes are killed, and their logs stay.
        if !thread::panicking() {
            self.program.stop();
        }
    }
}

/// Sends signal 9 to the node of an event `started`.
fn kill(node: &Value) {
    assert!(signal(node["pid"].as_u64().unwrap().try_into().unwrap(), Signal::KILL));
}

/// Calls `work` with 0 to `n - 1` on many threads.
fn in_parallel<T: Send>(n: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
    const THREADS: usize = 50;
    let work = &work;
    thread::scope(|scope| {
        let share = move |first| (first..n).step_by(THREADS).map(work).collect::<Vec<T>>();
        let threads: Vec<_> = (0..THREADS).map(|first| scope.spawn(move || share(first))).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
fn the_routes_answer_as_documented() {
    let shop = Shop::start();
    // It waits until every shard has a leader, and can be repeated.
    assert_eq!(shop.ok("POST /payment/batch_init/200/7"), json!({ "created": 200 }));
    let create = |line: &str, key: &str| shop.ok(line)[key].as_str().unwrap().to_owned();
    let (item, user) =
        (create("POST /stock/item/create/5", "item_id"), create("POST /payment/create_user", "user_id"));
    let order = create(&format!("POST /orders/create/{user}"), "order_id");
    let checkout = format!("POST /orders/checkout/{order}");
    shop.ok(&format!("POST /orders/addItem/{order}/{item}/2"));
    shop.refuses(&checkout, "too little credit");
    shop.ok(&format!("POST /payment/add_funds/{user}/13"));
    shop.refuses(&checkout, "too little stock");
    shop.ok(&format!("POST /payment/pay/{user}/1"));
    shop.ok(&format!("POST /stock/add/{item}/4"));
    shop.ok(&format!("POST /stock/subtract/{item}/1"));
    in_parallel(10, |_| shop.ok(&checkout));
    assert_eq!(shop.ok(&format!("GET /stock/find/{item}")), json!({ "stock": 1, "price": 5 }));
    assert_eq!(shop.ok(&format!("GET /payment/find_user/{user}")), json!({ "user_id": user, "credit": 2 }));
    let paid =
        json!({ "order_id": order, "paid": true, "items": [[item, 2]], "user_id": user, "total_cost": 10 });
    assert_eq!(shop.ok(&format!("GET /orders/find/{order}")), paid);
    shop.lists(&user, &json!([{ "order_id": order, "user_id": user, "paid": true, "total_cost": 10 }]));
    assert_eq!(shop.ok(&format!("GET /orders/list/{user}?after={order}")), json!({ "orders": [] }));

    shop.ok("POST /stock/batch_init/3/9/2");
    shop.ok("POST /orders/batch_init/2/3/200/2");
    let random = shop.ok("GET /orders/find/1");
    assert_eq!((random["items"].as_array().unwrap().len(), &random["total_cost"]), (2, &json!(4)));
    shop.ok("POST /orders/checkout/1");
    for (line, reason) in [
        ("GET /stock/find/3", "no such item"),
        ("GET /orders/find/2", "no such order"),
        ("POST /orders/checkout/2", "no such order"),
        ("GET /orders/list/200", "no such user"),
        ("POST /orders/create/200", "no such user"),
        ("POST /orders/addItem/1/0/1", "not open"),
        ("POST /orders/addItem/0/0/18446744073709551615", "overflow"),
        ("POST /payment/add_funds/0/18446744073709551615", "overflow"),
        ("POST /payment/pay/0/8", "too little"),
        ("POST /stock/add/0/-1", "-1"),
        ("POST /stock/batch_init/1000001/1/1", "at most"),
        ("POST /orders/batch_init/1/0/1/1", "at least"),
        (&format!("GET /stock/find/{}", "x".repeat(2000)), "too_large"),
    ] {
        shop.refuses(line, reason);
    }
    // An order that is replaced leaves the list of its earlier user.
    shop.ok("POST /orders/batch_init/2/3/1/4");
    let row = |id| json!({ "order_id": id, "user_id": "0", "paid": false, "total_cost": 8 });
    shop.lists("0", &json!([row("0"), row("1")]));
    if random["user_id"] != "0" {
        shop.lists(random["user_id"].as_str().unwrap(), &json!([]));
    }
    for route in ["GET /nodes", "GET /shards", "GET /status"] {
        let (status, body) = shop.request("http", 0, route);
        assert!(status == 200 && body.to_string().contains("node-3"), "{route}: {body}");
        assert_eq!(shop.request("app", 0, route).0, 404, "the operator's routes have their own port");
    }
    let instances = until("the three nodes have registered themselves", || {
        let (_, list) = shop.request("http", 0, "GET /services/shop?available=true");
        list["instances"].as_array().filter(|instances| instances.len() == 3).cloned()
    });
    for (instance, node) in instances.iter().zip(&shop.nodes) {
        assert_eq!(node["app"], format!("127.0.0.1:{}", instance["port"]));
        assert_eq!(instance["metadata"]["version"], env!("CARGO_PKG_VERSION"));
    }
}

#[test]
#[ignore = "slow"]
fn a_thousand_users_race_for_a_hundred_pieces_while_a_node_is_killed() {
    let mut shop = Shop::start();
    shop.ok("POST /stock/batch_init/1/100/1");
    shop.ok("POST /payment/batch_init/1000/1");
    let mut orders = in_parallel(1000, |user| {
        // A repeated `addItem` could add two pieces, so a failed one begins a new order.
        loop {
            let order =
                shop.ok(&format!("POST /orders/create/{user}"))["order_id"].as_str().unwrap().to_owned();
            shop.ok(&format!("POST /orders/addItem/{order}/0/1"));
            if shop.ok(&format!("GET /orders/find/{order}"))["total_cost"] == 1 {
                return (user, order);
            }
        }
    });
    orders.sort();
    let (answered, victim) = (AtomicUsize::new(0), shop.victim(0..3));
    let answers = in_parallel(1000, |user| {
        let (status, body) = shop.request("app", user, &format!("POST /orders/checkout/{}", orders[user].1));
        assert!([200, 400].contains(&status), "{status} {body}");
        if answered.fetch_add(1, Ordering::Relaxed) == 20 {
            kill(&victim);
        }
        (user, status == 200)
    });
    assert_eq!(shop.wait_for("back")["node"], victim["node"]);
    assert_eq!(answers.iter().filter(|(_, paid)| *paid).count(), 100);
    assert_eq!(shop.ok("GET /stock/find/0")["stock"], 0);
    in_parallel(1000, |index| {
        let (user, paid) = answers[index];
        assert_eq!(shop.ok(&format!("GET /orders/find/{}", orders[user].1))["paid"], paid, "user {user}");
        assert_eq!(
            shop.ok(&format!("GET /payment/find_user/{user}"))["credit"],
            u64::from(!paid),
            "user {user}"
        );
    });
}
