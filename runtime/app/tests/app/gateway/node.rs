//! The gateway of a real node, alone in its cluster: its log on a real disk, its HTTP on a port the operating system chose.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::Wire;
use synod::node::Node;
use synod::services::entities::{
    Entity, EntityKind, EntityOptions, FeedBatch, Kinds, Live, NodeEntities, Projection, Receive,
};
use synod::transport::{Address, Authority, PeerName, Validity};
use synod_http::internal::{Shards, SnapshotTaken, Status, StepResult, Transacted};
use synod_http::{Config, Gateway, Route};
use synod_testkit::{eventually, silent_address};
use ureq::http::{Request, Response};
use ureq::{Agent, Body};

use crate::real_node::{certified, start_member};

pub(crate) struct Served {
    pub(crate) node: Node,
    gateway: Gateway,
    agent: Agent,
}

impl Served {
    pub(crate) async fn start(directory: &Path) -> Self {
        let mut config = Config::loopback(0);
        config.timeout = Duration::from_secs(25);
        Self::with(directory, &["only"], config).await
    }

    /// One of these members; the others never come.
    async fn among(directory: &Path, members: &[&str]) -> Self {
        Self::with(directory, members, Config::loopback(0)).await
    }

    pub(crate) async fn with(directory: &Path, members: &[&str], config: Config) -> Self {
        Self::with_routes(directory, members, config, Vec::new()).await
    }

    pub(crate) async fn with_routes(
        directory: &Path,
        members: &[&str],
        config: Config,
        routes: Vec<Route>,
    ) -> Self {
        let builder = certified("only").directory(directory);
        let others = members.iter().filter(|member| **member != "only");
        let builder = others.fold(builder, |builder, other| builder.peer(other, silent_address()).unwrap());
        let node = builder.start().await.unwrap();
        let mut member = start_member(&node, members).await;
        member.registers.insert("default".to_owned(), node.registers("default", members).await.unwrap());
        let gateway = Gateway::start_with(config, Arc::new(member), routes).await.unwrap();
        let config = Agent::config_builder().http_status_as_error(false).proxy(None);
        let agent = config.timeout_global(Some(Duration::from_secs(30))).build().new_agent();
        Self { node, gateway, agent }
    }

    async fn ask(&self, method: &str, path: &str, key: Option<&str>, body: &'static str) -> Response<Body> {
        let headers: Vec<_> = key.map(|key| ("Idempotency-Key", key)).into_iter().collect();
        self.send(method, path, &headers, body).await
    }

    /// Asks on a thread of its own, as a client would, while this thread's actors go on.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Response<Body> {
        let body = body.to_owned();
        let url = format!("http://{}{path}", self.gateway.address());
        let request = Request::builder().method(method).uri(url);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let (agent, sent) = (self.agent.clone(), !body.is_empty() || method == "PUT");
        let asked = tokio::task::spawn_blocking(move || match sent {
            true => agent.run(request.body(body).unwrap()),
            false => agent.run(request.body(()).unwrap()),
        });
        asked.await.unwrap().unwrap()
    }

    pub(crate) fn address(&self) -> std::net::SocketAddr {
        self.gateway.address()
    }

    pub(crate) async fn stop(self) {
        self.gateway.stop().await;
        self.node.shutdown(Duration::from_secs(5)).await;
    }
}

fn index(answer: &Response<Body>) -> u64 {
    answer.headers()["Synod-Index"].to_str().unwrap().parse().unwrap()
}

#[actix_web::test]
async fn a_retry_gets_the_first_answer_and_takes_no_effect_again() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let created = served.ask("PUT", "/kv/a/b", Some("first"), "one").await;
    assert_eq!(created.status(), 201);
    let replaced = served.ask("PUT", "/kv/a/b?expect=one", None, "two").await;
    assert_eq!(replaced.status(), 200);
    assert!(index(&replaced) > index(&created));
    let retried = served.ask("PUT", "/kv/a/b", Some("first"), "one").await;
    assert_eq!((retried.status().as_u16(), index(&retried)), (201, index(&created)));
    let mut read = served.ask("GET", "/kv/a/b", None, "").await;
    assert_eq!(index(&read), index(&replaced));
    assert_eq!(read.body_mut().read_to_string().unwrap(), "two");
    assert_eq!(served.ask("GET", "/readyz", None, "").await.status(), 200);
    let status = served.ask("GET", "/status", None, "").await.body_mut().read_to_string().unwrap();
    let status: Status = serde_json::from_str(&status).unwrap();
    assert_eq!(
        (status.node.as_str(), status.leader.as_deref(), &status.members[..]),
        ("only", Some("only"), &["only".to_owned()][..])
    );
    assert!(status.applied_index >= index(&replaced) && status.pid == std::process::id());
    served.stop().await;
}

#[actix_web::test]
async fn a_retry_of_a_conditional_write_gets_the_first_answer() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let tag = |answer: &Response<Body>| answer.headers()["ETag"].to_str().unwrap().to_owned();
    let first = tag(&served.ask("PUT", "/kv/a", None, "one").await);
    let mut present = tag(&served.ask("PUT", "/kv/a", None, "two").await);
    // Each holds now, and does not hold once it has been carried out.
    for (key, method, condition, tags, status) in [
        ("one", "PUT", "If-Match", "PRESENT", 200),
        ("several", "PUT", "If-Match", "FIRST, PRESENT, \"999999\"", 200),
        ("any", "PUT", "If-Match", "*", 200),
        ("not", "PUT", "If-None-Match", "FIRST, \"999999\"", 200),
        ("not the present", "PUT", "If-None-Match", "FIRST, PRESENT", 412),
        ("gone", "DELETE", "If-Match", "FIRST, PRESENT", 204),
        ("absent", "PUT", "If-None-Match", "*", 201),
        ("gone too", "DELETE", "If-None-Match", "FIRST", 204),
    ] {
        let tags = tags.replace("FIRST", &first).replace("PRESENT", &present);
        let headers = [("Idempotency-Key", key), (condition, &*tags)];
        let path = if method == "PUT" { "/kv/a?ttl=3600" } else { "/kv/a" };
        let done = served.send(method, path, &headers, "new").await;
        assert_eq!(done.status(), status, "{key}");
        let between = served.ask("PUT", "/kv/b", None, "").await;
        let retried = served.send(method, path, &headers, "new").await;
        assert_eq!(
            (retried.status(), retried.headers().get("Synod-Index")),
            (done.status(), done.headers().get("Synod-Index")),
            "{key}"
        );
        let read = served.ask("GET", "/kv/a", None, "").await;
        assert!(index(&read) < index(&between) || read.status() == 404, "{key}: it took effect again");
        present = read.headers().get("ETag").map_or(present, |tag| tag.to_str().unwrap().to_owned());
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_transaction_is_all_or_nothing_and_takes_effect_once() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let body = r#"{"compare":[{"key":"a","absent":true}],
        "then":[{"put":{"key":"a","value":"b25l"}},{"put":{"key":"b","value":"dHdv"}}]}"#;
    let txn = async |key| {
        let mut answer = served.ask("POST", "/txn", Some(key), body).await;
        let said = answer.body_mut().read_to_string().unwrap();
        serde_json::from_str::<Transacted>(&said).expect(&said)
    };
    let done = txn("first").await;
    assert!(
        done.succeeded
            && done.results == [StepResult::Put { created: true }, StepResult::Put { created: true }]
    );
    assert_eq!(txn("first").await, done, "a retry");
    let other = txn("second").await;
    assert!(!other.succeeded && other.results.is_empty());
    for key in ["/kv/a", "/kv/b"] {
        assert_eq!(index(&served.ask("GET", key, None, "").await), done.index, "{key}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn values_and_keys_over_the_limits_are_refused_before_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    // A node writes a few entries of its own after its start.
    eventually("the refused requests add no entry", async || {
        let created = served.ask("PUT", "/kv/a", None, "one").await;
        for (path, status) in [("/kv/", 400), ("/kv/a%00", 400), ("/kv/a?limit=1", 400), ("/kv", 405)] {
            assert_eq!(served.ask("PUT", path, None, "x").await.status(), status, "{path}");
        }
        let next = served.ask("PUT", "/kv/a", None, "two").await;
        index(&next) == index(&created) + 1
    })
    .await;
    served.stop().await;
}

#[actix_web::test]
async fn a_key_vanishes_when_its_time_is_over_and_no_retry_brings_it_back() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let path = "/kv/a?ttl=0.5";
    let created = served.ask("PUT", path, Some("once"), "one").await;
    assert_eq!(created.status(), 201);
    eventually("it vanishes", async || served.ask("GET", "/kv/a", None, "").await.status() == 404).await;
    let retried = served.ask("PUT", path, Some("once"), "one").await;
    assert_eq!((retried.status().as_u16(), index(&retried)), (201, index(&created)));
    assert_eq!(served.ask("GET", "/kv/a", None, "").await.status(), 404);
    let taken = served.ask("PUT", "/snapshot", None, "").await.body_mut().read_to_string();
    let taken: SnapshotTaken = serde_json::from_str(&taken.unwrap()).unwrap();
    assert!(taken.index > index(&created), "it contains the end of the key");
    served.stop().await;
}

#[actix_web::test]
async fn a_group_is_made_used_and_there_after_a_restart_until_it_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let made = served.ask("PUT", "/groups/orders", None, "").await;
    assert_eq!(made.status(), 201);
    assert_eq!(served.ask("PUT", "/groups/orders/kv/a", None, "one").await.status(), 201);
    assert_eq!(served.ask("GET", "/kv/a", None, "").await.status(), 404);
    served.stop().await;

    let served = Served::start(directory.path()).await;
    let mut read = served.ask("GET", "/groups/orders/kv/a", None, "").await;
    assert_eq!(read.body_mut().read_to_string().unwrap(), "one");
    assert_eq!(served.ask("DELETE", "/groups/orders", None, "").await.status(), 204);
    assert_eq!(served.ask("GET", "/groups/orders/kv/a", None, "").await.status(), 404);
    let again = served.ask("PUT", "/groups/orders", None, "").await;
    assert_eq!(again.status(), 201);
    assert_eq!(served.ask("GET", "/groups/orders/kv/a", None, "").await.status(), 404);
    served.stop().await;
}

#[actix_web::test]
#[ignore = "slow"]
async fn groups_are_refused_within_the_time_given_when_nobody_leads() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::among(directory.path(), &["only", "absent"]).await;
    for method in ["PUT", "DELETE"] {
        // A read of the list without the request's deadline takes five seconds, and would end second.
        tokio::select! {
            biased;
            refused = served.ask(method, "/groups/orders?timeout_ms=100", None, "") => {
                assert_eq!(refused.status(), 503, "{method}");
            }
            _ = served.ask("PUT", "/registers/default/a?timeout_ms=4000", None, "") => {
                panic!("{method} ignores its timeout");
            }
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_write_without_a_majority_ends_at_its_timeout_with_an_unknown_outcome() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::among(directory.path(), &["only", "absent"]).await;
    for method in ["PUT", "DELETE"] {
        let mut answer = served.ask(method, "/registers/default/a?timeout_ms=20", None, "").await;
        let text = answer.body_mut().read_to_string().unwrap();
        // At its own deadline, the store would know that nothing was executed.
        assert!(answer.status() == 503 && text.contains("no majority") && text.contains("unknown"), "{text}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_register_refuses_an_idempotency_key_and_stays_as_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let (served, path) = (Served::start(directory.path()).await, "/registers/default/a");
    assert_eq!(served.ask("PUT", path, None, "one").await.status(), 201);
    for (method, body) in [("PUT", "two"), ("DELETE", "")] {
        let mut answer = served.ask(method, path, Some("k"), body).await;
        assert_eq!(answer.status(), 400, "{method}");
        assert!(
            answer.body_mut().read_to_string().unwrap().contains("only maps and entities recognise a retry")
        );
    }
    assert_eq!(served.ask("GET", path, None, "").await.body_mut().read_to_string().unwrap(), "one");
    served.stop().await;
}

struct Discard;

impl Projection for Discard {
    type Entity = Notes;

    async fn apply(&self, _: FeedBatch<Notes>) -> Result<(), Box<dyn std::error::Error>> {
        Ok(())
    }
}

/// Every name in the text that a metric of synod may have.
fn metrics_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_');
    words.filter(|word| word.starts_with("synod_")).collect()
}

#[actix_web::test]
async fn what_the_alerts_and_the_dashboard_read_is_served() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    served.node.system().connect(Address { endpoint: silent_address(), name: PeerName::new("absent") });
    assert_eq!(served.ask("PUT", "/kv/a", None, "one").await.status(), 201);
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    let kinds = Kinds::default().entity::<Notes>().with_feed(Notes::KIND);
    served.node.host_entities(["only"], kinds, options).await.unwrap();
    served.node.projection("nothing", Notes::KIND, Discard).unwrap();
    let lines = [
        "synod_service_has_leader{service=\"kv\"} 1",
        "synod_service_stopped{service=\"kv\"} 0",
        "synod_service_member_lag_entries{service=\"kv\",member=\"only\"} 0",
        "synod_peer_linked{peer=\"absent\"} 0",
        "synod_cluster_problems{",
    ];
    // The node writes rows of its own, and lags while one of them is on its way to the disk.
    let mut text = String::new();
    eventually(&format!("the metrics have {lines:?}"), async || {
        text = served.ask("GET", "/metrics", None, "").await.body_mut().read_to_string().unwrap();
        lines.iter().all(|line| text.contains(line))
    })
    .await;
    let deploy = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy");
    for file in ["prometheus/synod.rules.yml", "grafana/synod.json"] {
        let read = std::fs::read_to_string(format!("{deploy}/{file}")).unwrap();
        let (read, served) = (metrics_in(&read), metrics_in(&text));
        // These belong to features of `App`, whose tests look for their metrics.
        let is_of_app = |name: &str| {
            ["synod_app_", "synod_backup_", "synod_proxy_", "synod_registry_", "synod_topology_"]
                .iter()
                .any(|it| name.starts_with(it))
        };
        let missing: Vec<_> = read.difference(&served).filter(|it| !is_of_app(it)).collect();
        assert!(read.len() > 5 && missing.is_empty(), "{file}: {missing:?}");
    }
    served.stop().await;
}

/// Adds to a count, which is the answer.
#[derive(Serialize, Deserialize, Wire)]
#[wire(id = "test.Add")]
struct Add {
    amount: u64,
}

impl synod::actix::Message for Add {
    type Result = u64;
}

synod::interface!(Counts = "test.counts" { Add });

#[derive(Default, Serialize, Deserialize)]
struct Count(u64);

impl Entity for Count {
    type Event = u64;

    fn apply(&mut self, amount: u64) {
        self.0 += amount;
    }
}

impl Receive<Add> for Count {
    fn receive(count: &mut Live<'_, Self>, Add { amount }: Add) -> u64 {
        count.persist(amount);
        count.0
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Notes(Vec<String>);

#[synod::entity("notes", clients)]
impl Notes {
    fn apply(&mut self, note: String) {
        self.0.push(note);
    }

    pub(crate) fn add_note(notes: &mut Live<Self>, text: String) {
        notes.persist(text);
    }

    pub(crate) fn all(&self) -> Vec<String> {
        self.0.clone()
    }
}

#[actix_web::test]
async fn entities_are_reached_in_json_where_their_kind_is_open() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    assert_eq!(served.ask("GET", "/shards", None, "").await.status(), 503);
    let kinds =
        Kinds::default().with::<Count, Counts>("open").with::<Count, Counts>("closed").entity::<Notes>();
    let options = EntityOptions { shards: 4, ..EntityOptions::default() };
    served.node.host_entities(["only"], kinds.open_to_clients("open"), options).await.unwrap();
    for (path, body, status, expected) in [
        ("open/a/b/test.Add", r#"{"amount":5}"#, 200, "5"),
        ("open/a/b/test.Add", r#"{"amount":2}"#, 200, "7"),
        ("open/other/test.Add", r#"{"amount":1}"#, 200, "1"),
        ("notes/a/notes.AddNote", r#"{"text":"milk"}"#, 200, "null"),
        ("notes/a/notes.AddNote", "{}", 400, "decode"),
        ("notes/a/notes.All", "", 200, r#"["milk"]"#),
        ("notes/a/notes.All", "{}", 200, r#"["milk"]"#),
        ("closed/a/test.Add", r#"{"amount":1}"#, 403, "denied"),
        ("open/a/test.Other", "", 404, "unsupported"),
        ("open/a/test.Add", r#"{"amount":-1}"#, 400, "decode"),
        ("open/a/test.Add", "{", 400, "no JSON"),
        ("open/test.Add", "{}", 400, "/entities/KIND/ID/MESSAGE"),
    ] {
        let mut answer = served.ask("POST", &format!("/entities/{path}"), None, body).await;
        let text = answer.body_mut().read_to_string().unwrap();
        assert_eq!(answer.status(), status, "{path}: {text}");
        assert!(text.contains(expected), "{path}: {text}");
    }
    for (method, path, status, expected) in [
        ("GET", "/shards/sends", 200, r#""sends":[]"#),
        ("DELETE", "/shards/sends/0/1", 200, r#""dropped":false"#),
        ("DELETE", "/shards/sends/0/x", 400, "SHARD/NUMBER"),
    ] {
        let mut answer = served.ask(method, path, None, "").await;
        let text = answer.body_mut().read_to_string().unwrap();
        assert!(answer.status() == status && text.contains(expected), "{path}: {text}");
    }
    let keyed = served.ask("POST", "/entities/open/keyed/test.Add", Some("k"), r#"{"amount":1}"#).await;
    assert_eq!(keyed.status(), 200);
    let shards = served.ask("GET", "/shards", None, "").await.body_mut().read_to_string().unwrap();
    let shards: Shards = serde_json::from_str(&shards).unwrap();
    assert_eq!(shards.shards.len(), 4);
    assert_eq!(shards.shards.iter().map(|shard| shard.entities).sum::<u64>(), 4);
    served.stop().await;
}

#[actix_web::test]
async fn requests_reach_the_entities_and_shards_of_named_pools() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    for pool in ["one", "two"] {
        let kinds = Kinds::default().with::<Count, Counts>(pool).open_to_clients(pool);
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        served.node.host_pool(pool, ["only"], kinds, options).await.unwrap();
    }
    for (method, path, status, expected) in [
        ("POST", "/entities/one/a/test.Add", 200, "5"),
        ("POST", "/entities/two/a/test.Add", 200, "5"),
        ("POST", "/entities/three/a/test.Add", 404, "unsupported"),
        ("GET", "/shards/pools", 200, r#""kinds":["two"]"#),
        ("GET", "/shards?pool=two", 200, r#""entities":1"#),
        ("GET", "/shards/plan?pool=one", 200, r#""keeps":1"#),
        ("GET", "/shards/sends?pool=two", 200, r#""sends":[]"#),
        ("PUT", "/shards/drained/only?pool=two", 409, "last node"),
        ("DELETE", "/shards/sends/0/1", 400, "name one of one, two"),
        ("GET", "/shards?pool=three", 400, "no pool"),
    ] {
        let body = if method == "POST" { r#"{"amount":5}"# } else { "" };
        let mut answer = served.ask(method, path, None, body).await;
        let text = answer.body_mut().read_to_string().unwrap();
        assert!(answer.status() == status && text.contains(expected), "{path}: {text}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn callers_may_come_while_a_copy_catches_up_and_a_rollout_waits() {
    use futures_util::future::BoxFuture;
    use synod::node::{Problem, ProblemKind, Service};

    struct Unready(ProblemKind);
    impl Service for Unready {
        fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
            Box::pin(async { Err(Problem::new("test", "not yet").of_kind(self.0)) })
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    for (kind, status) in [(ProblemKind::CopyBehind, 200), (ProblemKind::Service, 503)] {
        served.node.add_service(Arc::new(Unready(kind)));
        synod_testkit::eventually("the probe follows", async || {
            served.ask("GET", "/servingz", None, "").await.status() == status
        })
        .await;
        assert_eq!(served.ask("GET", "/readyz", None, "").await.status(), 503);
    }
    served.stop().await;
}

#[actix_web::test]
async fn one_probe_waits_for_readiness_and_then_outlasts_a_full_disk() {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_util::future::{BoxFuture, ready};
    use synod::node::{Problem, ProblemKind, Service};

    struct Volume(AtomicBool);
    impl Service for Volume {
        fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
            let full = Problem::new("disk", "it is full").of_kind(ProblemKind::DiskFull);
            Box::pin(ready(if self.0.load(Ordering::Relaxed) { Err(full) } else { Ok(()) }))
        }
    }
    let (directory, volume) = (tempfile::tempdir().unwrap(), Arc::new(Volume(AtomicBool::new(true))));
    let served = Served::start(directory.path()).await;
    served.node.add_service(volume.clone());
    let passes = async |path| served.ask("GET", path, None, "").await.status() == 200;
    eventually("it serves", async || passes("/servingz").await).await;
    assert!(!passes("/servingz?after_ready").await);
    volume.0.store(false, Ordering::Relaxed);
    eventually("it is ready", async || passes("/servingz?after_ready").await).await;
    volume.0.store(true, Ordering::Relaxed);
    assert!(passes("/servingz?after_ready").await && !passes("/readyz").await);
    served.stop().await;
}

#[actix_web::test]
async fn a_certificate_is_a_problem_in_the_last_quarter_of_its_validity() {
    let directory = tempfile::tempdir().unwrap();
    let (served, now, day) =
        (Served::start(directory.path()).await, std::time::SystemTime::now(), Duration::from_secs(86_400));
    for (past, left, is_problem) in [(60, 29, false), (70, 20, true), (900, 31, false), (0, 1, false)] {
        let authority =
            Authority::create("test", Validity { not_before: now - past * day, not_after: now + left * day })
                .unwrap();
        let read = synod::transport::Certificate::inspect(authority.certificate_pem(), "it").unwrap();
        served.node.metrics().certificates().unwrap().hold_setting("a.b", "a", &read);
        assert_eq!(served.node.problems().await.iter().any(|it| it.text.contains("a.b expires")), is_problem);
    }
    served.stop().await;
}

#[actix_web::test]
async fn probes_and_pools_give_names_only_to_clients_with_a_right_to_them() {
    use futures_util::future::BoxFuture;
    use synod::node::{Problem, Service};

    struct LacksDocument;
    impl Service for LacksDocument {
        fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
            Box::pin(async { Err(Problem::new("config", "cannot read wages")) })
        }
    }
    let (directory, mut config) = (tempfile::tempdir().unwrap(), Config::loopback(0));
    let clients = [("all", ""), ("other", "entities/cart/")].map(|(name, prefix)| {
        let hash = synod_http::internal::token_hash(name);
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{hash}'\nread = ['{prefix}']\n")
    });
    std::fs::write(config.tokens.insert(directory.path().join("tokens.toml")), clients.concat()).unwrap();
    let served = Served::with(&directory.path().join("data"), &["only"], config).await;
    served.node.add_service(Arc::new(LacksDocument));
    let kinds = Kinds::default().with::<Count, Counts>("wages");
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    served.node.host_pool("one", ["only"], kinds, options).await.unwrap();
    for (path, statuses) in
        [("/readyz", [503, 503]), ("/servingz", [503, 503]), ("/shards/pools", [200, 401])]
    {
        eventually("a reader of all keys gets the name", async || {
            let mut answer = served.send("GET", path, &[("Authorization", "Bearer all")], "").await;
            answer.body_mut().read_to_string().unwrap().contains("wages")
        })
        .await;
        for (token, status) in ["Bearer other", "Bearer unknown"].into_iter().zip(statuses) {
            let mut answer = served.send("GET", path, &[("Authorization", token)], "").await;
            let text = answer.body_mut().read_to_string().unwrap();
            assert!(answer.status().as_u16() == status && !text.contains("wages"), "{path}, {token}: {text}");
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_condition_on_a_register_needs_the_right_to_read() {
    let (directory, mut config) = (tempfile::tempdir().unwrap(), Config::loopback(0));
    let client = format!(
        "[[client]]\nname = 'w'\ntoken_sha256 = '{}'\nwrite = ['']",
        synod_http::internal::token_hash("w")
    );
    std::fs::write(config.tokens.insert(directory.path().join("tokens.toml")), client).unwrap();
    let served = Served::with(&directory.path().join("data"), &["only"], config).await;
    for method in ["PUT", "DELETE"] {
        for header in ["If-None-Match", "If-Match", "Accept"] {
            let headers = [("Authorization", "Bearer w"), (header, "*")];
            let status = served.send(method, "/registers/default/a", &headers, "").await.status();
            assert_eq!(status == 403, header != "Accept", "{method} {header}");
        }
    }
    served.stop().await;
}
