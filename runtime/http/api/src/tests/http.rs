//! Requests and responses, without a socket.

use std::sync::Arc;
use std::time::Duration;

use actix_web::App;
use actix_web::http::header::HeaderMap;
use actix_web::http::{Method, StatusCode};
use actix_web::middleware::from_fn;
use actix_web::test::{TestRequest, call_service, init_service, read_body};
use actix_web::web::Data;
use bytes::Bytes;
use serde_json::{Value, json};
use synod::node::BackupAccess;
use synod::protocols::LogIndex;
use synod::services::kv::{Consistency, KvCause, KvError};
use synod::services::members::ClusterStatus;
use synod::transport::PeerName;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::memory::Memory;
use crate::auth::authenticator::Authenticator;
use crate::backend::service::Service;
use crate::backend::status::Role;
use crate::config::Config;
use crate::routes::table::built_in;
use crate::routing::Router;
use crate::server::middleware::complete;
use crate::server::request_counter::count;
use crate::state::gateway_state::GatewayState;
use crate::state::metrics::HttpMetrics;
use crate::state::readiness::CaughtUp;
use crate::state::shutdown::ShutdownSender;

pub(super) struct Node {
    pub(super) memory: Arc<Memory>,
    router: Router,
    state: Data<GatewayState>,
    stop: ShutdownSender,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    head: HeaderMap,
    pub(super) body: Bytes,
}

impl Answer {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.get(name).map(|value| value.to_str().unwrap())
    }

    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).expect("the body is JSON")
    }
}

impl Node {
    pub(super) fn new() -> Self {
        Self::of(Config::loopback(0))
    }

    fn of(config: Config) -> Self {
        Self::with_authenticator(config, Authenticator::default())
    }

    pub(super) fn with_authenticator(config: Config, authenticator: Authenticator) -> Self {
        let memory = Memory::new();
        let stop = ShutdownSender::new();
        let router = Router::new(built_in(), Vec::new()).unwrap();
        let state = Data::new(GatewayState {
            shedder: None,
            metrics: HttpMetrics::new(memory.metrics()),
            first: memory.clone(),
            config: Config { body_limit: 100, ..config },
            authenticator,
            caught_up: CaughtUp::default(),
            stopping: stop.stopping(),
            watches: Arc::new(Semaphore::new(1)),
            paths: router.special_paths(),
        });
        Self { memory, router, state, stop }
    }

    pub(super) async fn ask(&self, request: TestRequest) -> Answer {
        let state = self.state.clone();
        let app = init_service(
            App::new()
                .wrap(from_fn(complete))
                .wrap(from_fn(count))
                .configure(|app| self.router.configure(app, state)),
        )
        .await;
        let response = call_service(&app, request.to_request()).await;
        let (status, head) = (response.status(), response.headers().clone());
        Answer { status, head, body: read_body(response).await }
    }

    pub(super) async fn get(&self, path: &str) -> Answer {
        self.ask(TestRequest::get().uri(path)).await
    }

    pub(super) async fn put(&self, path: &str, value: &'static str) -> Answer {
        self.ask(TestRequest::put().uri(path).set_payload(value)).await
    }

    pub(super) async fn delete(&self, path: &str) -> Answer {
        self.ask(TestRequest::delete().uri(path)).await
    }
}

#[actix_web::test]
async fn a_put_says_whether_it_created_and_its_index() {
    let node = Node::new();
    let created = node.put("/kv/a/b%20c", "one").await;
    assert_eq!((created.status, created.header("Synod-Index")), (StatusCode::CREATED, Some("1")));
    let replaced = node.put("/kv/a%2Fb%20c", "two").await;
    assert_eq!((replaced.status, replaced.header("Synod-Index")), (StatusCode::OK, Some("2")));
    node.put("/kv/other", "x").await;
    let read = node.get("/kv/a/b%20c").await;
    assert_eq!((read.status, &read.body[..]), (StatusCode::OK, &b"two"[..]));
    assert_eq!((read.header("Synod-Index"), read.header("Synod-Read-Index")), (Some("2"), Some("3")));
}

#[actix_web::test]
async fn a_delete_answers_204_and_then_404() {
    let node = Node::new();
    node.put("/kv/a", "one").await;
    let deleted = node.delete("/kv/a").await;
    assert_eq!((deleted.status, deleted.header("Synod-Index")), (StatusCode::NO_CONTENT, Some("2")));
    assert_eq!(node.delete("/kv/a").await.status, StatusCode::NOT_FOUND);
    let absent = node.get("/kv/a").await;
    assert_eq!((absent.status, absent.header("Synod-Index")), (StatusCode::NOT_FOUND, Some("2")));
}

#[actix_web::test]
async fn compare_and_set_answers_409_with_what_is_present() {
    let node = Node::new();
    let none = node.put("/kv/a?expect=one", "two").await;
    assert_eq!((none.status, none.header("Synod-Present")), (StatusCode::CONFLICT, Some("false")));
    assert_eq!(node.put("/kv/a?expect_absent=true", "o ne").await.status, StatusCode::CREATED);
    let taken = node.put("/kv/a?expect_absent=true", "x").await;
    assert_eq!((taken.status, &taken.body[..]), (StatusCode::CONFLICT, &b"o ne"[..]));
    assert_eq!((taken.header("Synod-Present"), taken.header("Synod-Index")), (Some("true"), Some("1")));
    assert_eq!(node.put("/kv/a?expect=o+ne", "two").await.status, StatusCode::OK);
    assert_eq!(node.put("/kv/a?expect_index=1", "x").await.status, StatusCode::CONFLICT);
    assert_eq!(node.put("/kv/a?expect_index=2", "thr%ee").await.status, StatusCode::OK);
    assert_eq!(node.delete("/kv/a?expect=two").await.status, StatusCode::CONFLICT);
    assert_eq!(node.delete("/kv/a?expect=thr%25ee").await.status, StatusCode::NO_CONTENT);
}

#[actix_web::test]
async fn ranges_come_in_pages() {
    let node = Node::new();
    for path in ["/kv/a/1", "/kv/a/2", "/kv/a/3", "/kv/b"] {
        node.put(path, "v").await;
    }
    let page = node.get("/kv?prefix=a%2F&limit=2").await;
    assert_eq!(page.header("Synod-Index"), Some("4"));
    let rows =
        json!([{ "key": "a/1", "value": "dg==", "index": 1 }, { "key": "a/2", "value": "dg==", "index": 2 }]);
    assert_eq!(page.json(), rows);
    let rest = node.get("/kv?prefix=a/&limit=2&after=a/2&consistency=stale").await;
    assert_eq!(rest.json(), json!([{ "key": "a/3", "value": "dg==", "index": 3 }]));
    assert_eq!(node.memory.last_read(), Consistency::Stale);
    node.get("/kv/a?consistency=follower").await;
    assert_eq!(node.memory.last_read(), Consistency::Follower);
    node.get("/kv/a?consistency=confirmed").await;
    assert_eq!(node.memory.last_read(), Consistency::Confirmed);
    assert_eq!(node.get("/kv").await.json().as_array().unwrap().len(), 4);
    assert_eq!(node.memory.last_read(), Consistency::Linearizable);
}

#[actix_web::test]
async fn leases_are_granted_kept_alive_and_revoked() {
    let node = Node::new();
    let granted = node.ask(TestRequest::post().uri("/leases?ttl=2.5")).await;
    assert_eq!((granted.status, granted.json()), (StatusCode::CREATED, json!({ "lease": 1 })));
    for (path, status) in [("/leases/1", StatusCode::NO_CONTENT), ("/leases/2", StatusCode::NOT_FOUND)] {
        assert_eq!(node.put(path, "").await.status, status, "{path}");
    }
    assert_eq!(node.put("/kv/a?lease=1", "v").await.status, StatusCode::CREATED);
    assert_eq!(node.delete("/leases/1").await.status, StatusCode::NO_CONTENT);
    let gone = node.delete("/leases/1").await;
    assert_eq!((gone.status, gone.json()["error"].is_string()), (StatusCode::NOT_FOUND, true));
    for bad in ["/leases", "/leases?ttl=0", "/leases?ttl=-1", "/leases?lease=1"] {
        let answer = node.ask(TestRequest::post().uri(bad)).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{bad}");
    }
    for bad in ["/kv/a?lease=1&ttl=1", "/kv/a?lease=x", "/leases/x"] {
        assert_eq!(node.put(bad, "v").await.status, StatusCode::BAD_REQUEST, "{bad}");
    }
}

#[actix_web::test]
async fn a_group_has_below_its_path_what_the_first_map_has() {
    let node = Node::new();
    let local = |request: TestRequest| request.peer_addr("127.0.0.1:9".parse().unwrap());
    let make = |body: &'static str| local(TestRequest::put().uri("/groups/orders")).set_payload(body);
    let made = node.ask(make(r#"{"voters":["a","b"],"witnesses":["c"]}"#)).await;
    let group = json!({ "name": "orders", "founders": { "voters": ["a", "b"], "witnesses": ["c"] }, "index": 9,
        "service": "kv/orders/9" });
    assert_eq!((made.status, made.json()), (StatusCode::CREATED, group.clone()));
    assert_eq!(node.ask(make(r#"{"voters":["a","b"],"witnesses":["c"]}"#)).await.status, StatusCode::OK);
    assert_eq!(node.ask(make(r#"{"voters":["a"]}"#)).await.status, StatusCode::CONFLICT);
    for bad in [r#"{"voters":["a"],"learners":["b"]}"#, r#"{"voters":["A b"]}"#, "[", "{}"] {
        assert_eq!(node.ask(make(bad)).await.status, StatusCode::BAD_REQUEST, "{bad}");
    }
    assert_eq!(node.get("/groups").await.json(), json!([group]));
    assert_eq!(node.get("/groups/orders").await.json(), group);

    assert_eq!(node.put("/groups/orders/kv/a%2Fb", "v").await.status, StatusCode::CREATED);
    assert_eq!(node.get("/groups/orders/kv/a/b").await.body, "v");
    for written in ["/groups/orders/kv", "/%67roups/orders/kv"] {
        assert_eq!(node.get(written).await.json()[0]["key"], "a/b", "{written}");
    }
    assert_eq!(node.get("/%67roups/orders/kv/a/b").await.body, "v");
    assert_eq!(node.get("/kv/a/b").await.status, StatusCode::NOT_FOUND, "not in the first map");
    let lease = node.ask(TestRequest::post().uri("/groups/orders/leases?ttl=2")).await;
    assert_eq!(lease.status, StatusCode::CREATED);
    assert_eq!(node.delete("/groups/orders/leases/1").await.status, StatusCode::NO_CONTENT);
    for path in ["/groups/orders/status", "/groups/orders/members", "/groups/orders/backup"] {
        assert_eq!(node.ask(local(TestRequest::get().uri(path))).await.status, StatusCode::OK, "{path}");
    }
    assert_eq!(node.get("/groups/orders/metrics").await.status, StatusCode::NOT_FOUND);

    let remove = || TestRequest::delete().uri("/groups/orders");
    assert_eq!(
        node.ask(remove().peer_addr("192.0.2.1:9".parse().unwrap())).await.status,
        StatusCode::FORBIDDEN
    );
    let earlier = TestRequest::delete().uri("/groups/orders?index=8");
    assert_eq!(node.ask(local(earlier)).await.status, StatusCode::NOT_FOUND, "that was another one");
    assert_eq!(node.ask(local(remove())).await.status, StatusCode::NO_CONTENT);
    for gone in [node.ask(local(remove())).await, node.get("/groups/orders/kv/a/b").await] {
        let said = json!({ "error": "there is no group orders", "outcome": "not_executed" });
        assert_eq!((gone.status, gone.json()), (StatusCode::NOT_FOUND, said));
    }
}

#[actix_web::test]
async fn a_transaction_takes_the_branch_that_its_conditions_say() {
    let node = Node::new();
    let txn = |body: Value| TestRequest::post().uri("/txn").set_payload(body.to_string());
    let swap = json!({
        "compare": [{ "key": "a", "absent": true }],
        "then": [{ "put": { "key": "a", "value": "b25l" } }, { "delete": { "key": "b" } }, { "get": { "key": "a" } }],
        "otherwise": [{ "get": { "key": "b" } }],
    });
    let done = node.ask(txn(swap.clone()).insert_header(("Idempotency-Key", "k"))).await;
    let results = json!([{ "put": { "created": true } }, { "delete": { "existed": false } },
        { "get": { "value": "b25l", "index": 1 } }]);
    let wanted = json!({ "succeeded": true, "results": results, "index": 1 });
    assert_eq!((done.status, done.json()), (StatusCode::OK, wanted));
    assert_eq!(node.memory.last_call().idempotency_key.as_deref(), Some("k"));
    assert_eq!(node.get("/kv/a").await.body, "one");
    let other = node.ask(txn(swap)).await.json();
    assert_eq!((&other["succeeded"], &other["results"]), (&json!(false), &json!([{ "get": null }])));

    let put = |key: &str, value: &str| json!({ "then": [{ "put": { "key": key, "value": value } }] });
    for (bad, status, said) in [
        (json!({ "compare": [{ "key": "a" }] }), 400, "the condition on \"a\": write one of"),
        (json!({ "compare": [{ "key": "a", "absent": false }] }), 400, "write one of"),
        (json!({ "compare": [{ "key": "a", "index": 1, "value": "" }] }), 400, "write one of"),
        (json!({ "else": [] }), 400, "unknown field `else`"),
        (put("a", "one!"), 400, "the value for \"a\" is no base64"),
        (put("synod/groups/listed/x", ""), 403, "/groups"),
    ] {
        let refused = node.ask(txn(bad)).await;
        let error = refused.json()["error"].as_str().unwrap().to_owned();
        assert!(refused.status.as_u16() == status && error.contains(said), "{error}");
    }
}

#[actix_web::test]
async fn the_list_of_groups_is_not_written_as_keys_on_any_way() {
    let node = Node::new();
    let local = |request: TestRequest| request.peer_addr("127.0.0.1:9".parse().unwrap());
    node.ask(local(TestRequest::put().uri("/groups/x"))).await;
    let own = "synod/groups/listed/x";
    let put = |key: &str| json!({ "put": { "key": key, "value": "" } });
    let leased = json!({ "put": { "key": own, "value": "", "lease": 1 } });
    let delete = json!({ "delete": { "key": own } });
    let absent = json!([{ "key": "a", "absent": true }]);
    let present = json!([{ "key": "a", "value": "" }]);
    for map in ["", "/groups/x"] {
        for path in [
            "/kv/synod/groups/listed/x",
            "/kv/synod%2Fgroups/listed/x",
            "/kv/%73ynod/groups/",
            "/kv/synod/groups/listed/x?lease=1",
            "/kv/synod/groups/listed/x?ttl=1",
            "/kv/synod/groups/listed/x?expect_absent=true",
        ] {
            let path = format!("{map}{path}");
            assert_eq!(node.put(&path, "v").await.status, StatusCode::FORBIDDEN, "{path}");
            let path = path.replace("?lease=1", "").replace("?ttl=1", "");
            assert_eq!(node.delete(&path).await.status, StatusCode::FORBIDDEN, "{path}");
            for condition in ["If-Match", "If-None-Match"] {
                let request = TestRequest::put().uri(&path).insert_header((condition, "\"1\""));
                assert_eq!(node.ask(request).await.status, StatusCode::FORBIDDEN, "{path}");
            }
        }
        // Whichever branch is taken, first or last in it, alone or repeated.
        for step in [put(own), leased.clone(), delete.clone()] {
            for steps in
                [json!([step]), json!([put("a"), step]), json!([step, put("a")]), json!([step, step])]
            {
                for compare in [json!([]), absent.clone(), present.clone()] {
                    for branch in ["then", "otherwise"] {
                        let body = json!({ "compare": compare, branch: steps });
                        let txn =
                            TestRequest::post().uri(&format!("{map}/txn")).set_payload(body.to_string());
                        assert_eq!(node.ask(txn).await.status, StatusCode::FORBIDDEN, "{body}");
                    }
                }
            }
        }
        assert_eq!(node.get(&format!("{map}/kv")).await.json(), json!([]), "nothing was written");
        let read =
            json!({ "compare": [{ "key": own, "absent": true }], "then": [{ "get": { "key": own } }] });
        let txn = TestRequest::post().uri(&format!("{map}/txn")).set_payload(read.to_string());
        assert_eq!(node.ask(txn).await.status, StatusCode::OK, "they may be read");
        assert_eq!(node.get(&format!("{map}/kv?prefix=synod/groups/")).await.status, StatusCode::OK);
        // The border is that of the whole prefix.
        for beside in ["synod/other", "synod/groups", "synod/group/x", "a/synod/groups/x"] {
            assert_eq!(
                node.put(&format!("{map}/kv/{beside}"), "v").await.status,
                StatusCode::CREATED,
                "{beside}"
            );
        }
    }
}

#[actix_web::test]
async fn an_idempotency_key_reaches_the_map() {
    let node = Node::new();
    let put = || TestRequest::put().uri("/kv/a").insert_header(("Idempotency-Key", "k1")).set_payload("v");
    assert_eq!(node.ask(put()).await.status, StatusCode::CREATED);
    let again = node.ask(put()).await;
    assert_eq!((again.status, again.header("Synod-Index")), (StatusCode::CREATED, Some("1")));
    for bad in ["", &"k".repeat(256)] {
        let answer = node.ask(put().insert_header(("Idempotency-Key", bad))).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{bad:?}");
    }
}

#[actix_web::test]
async fn deadlines_come_from_the_request_within_limits() {
    let node = Node::new();
    node.put("/kv/a", "v").await;
    // What was needed before the map was asked is gone from it.
    let left = |whole: Duration| {
        let left = node.memory.last_call().deadline;
        left < whole && left > whole / 2
    };
    assert!(left(Duration::from_secs(5)));
    node.put("/kv/a?timeout_ms=20000", "v").await;
    assert!(left(Duration::from_secs(20)));
    node.ask(TestRequest::put().uri("/kv/a").insert_header(("Synod-Timeout-Ms", "9999999"))).await;
    assert!(left(Duration::from_secs(60)));
    assert_eq!(node.put("/kv/a?timeout_ms=0", "v").await.status, StatusCode::BAD_REQUEST);
    for path in ["/kv/a?timeout_ms=30000", "/kv?timeout_ms=30000"] {
        assert_eq!(node.get(path).await.status, StatusCode::OK);
        let left = node.memory.last_read_deadline();
        assert!(left > Duration::from_secs(20), "{left:?} for {path}");
    }
    node.memory.hang();
    let late = node.get("/kv/a?timeout_ms=1").await;
    assert_eq!(late.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(late.json()["outcome"], "not_executed");
}

#[actix_web::test]
async fn nobody_waits_for_ever_for_a_replica_that_does_not_answer() {
    let node = Node::of(Config { timeout: Duration::from_millis(20), ..Config::loopback(0) });
    node.memory.hang();
    for path in ["/readyz", "/status", "/members", "/kv?watch=a", "/kv/a", "/kv"] {
        let answer = timeout(Duration::from_secs(10), node.get(path)).await;
        let answer = answer.unwrap_or_else(|_| panic!("{path} is answered"));
        assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE, "{path}");
    }
    let patient = Node::new();
    patient.memory.hang();
    for path in ["/status", "/members", "/kv?watch=a"] {
        let request = TestRequest::get().uri(path).insert_header(("Synod-Timeout-Ms", "soon"));
        assert_eq!(patient.ask(request).await.status, StatusCode::BAD_REQUEST, "{path}");
        let asked = format!("{path}{}timeout_ms=1", if path.contains('?') { '&' } else { '?' });
        assert_eq!(patient.get(&asked).await.status, StatusCode::SERVICE_UNAVAILABLE, "{path}");
    }
}

#[actix_web::test]
async fn what_cannot_be_served_says_its_outcome() {
    let node = Node::new();
    let cases = [
        (KvError::not_executed(KvCause::NoLeader), 503, "not_executed"),
        (KvError::unknown(KvCause::Timeout), 503, "unknown"),
        (KvError::unknown(KvCause::Link("gone".into())), 503, "unknown"),
        (KvError::not_executed(KvCause::NoSpace), 503, "not_executed"),
        (KvError::not_executed(KvCause::TooLarge { size: 2, limit: 1 }), 413, "not_executed"),
        (KvError::unknown(KvCause::SessionExpired), 422, "unknown"),
    ];
    for (failure, status, outcome) in cases {
        let sentence = failure.to_string();
        node.memory.fail(failure);
        let answer = node.put("/kv/a", "v").await;
        assert_eq!(answer.status.as_u16(), status, "{sentence}");
        assert_eq!(answer.json(), json!({ "error": sentence, "outcome": outcome }));
    }
}

#[actix_web::test]
async fn bodies_over_the_limit_are_refused() {
    let node = Node::new();
    let put = |size: usize| TestRequest::put().uri("/kv/a").set_payload(vec![b'x'; size]);
    assert_eq!(node.ask(put(100)).await.status, StatusCode::CREATED);
    let refused = node.ask(put(101)).await;
    assert_eq!(
        (refused.status, refused.json()["outcome"].as_str()),
        (StatusCode::PAYLOAD_TOO_LARGE, Some("not_executed"))
    );
}

#[actix_web::test]
async fn a_put_may_say_after_how_many_seconds_its_key_vanishes() {
    let node = Node::new();
    for (path, ttl) in [("/kv/a", None), ("/kv/a?ttl=5", Some(5_000)), ("/kv/a?ttl=0.25&expect=v", Some(250))]
    {
        assert!(node.put(path, "v").await.status.is_success(), "{path}");
        assert_eq!(node.memory.last_ttl(), ttl.map(Duration::from_millis), "{path}");
    }
    for path in
        ["/kv/a?ttl=0", "/kv/a?ttl=-1", "/kv/a?ttl=NaN", "/kv/a?ttl=inf", "/kv/a?ttl=soon", "/kv/a?ttl="]
    {
        assert_eq!(node.put(path, "v").await.status, StatusCode::BAD_REQUEST, "{path}");
    }
}

#[actix_web::test]
async fn a_snapshot_is_taken_on_demand_and_not_for_everybody() {
    let node = Node::new();
    node.put("/kv/a", "v").await;
    let ask = |from: &str, path: &str| TestRequest::put().uri(path).peer_addr(from.parse().unwrap());
    let taken = node.ask(ask("127.0.0.1:9", "/snapshot")).await;
    assert_eq!((taken.status, taken.json()), (StatusCode::OK, json!({ "index": 1 })));
    assert_eq!(node.ask(ask("192.0.2.1:9", "/snapshot")).await.status, StatusCode::FORBIDDEN);
    node.memory.hang();
    let late = node.ask(ask("127.0.0.1:9", "/snapshot?timeout_ms=1")).await;
    assert_eq!(
        (late.status, late.json()["outcome"].as_str()),
        (StatusCode::SERVICE_UNAVAILABLE, Some("unknown"))
    );
}

#[actix_web::test]
async fn malformed_requests_are_refused_in_json() {
    let node = Node::new();
    let long = format!("/kv/{}", "x".repeat(1025));
    for path in [
        "/kv/",
        "/kv/a%00b",
        "/kv/%ff",
        "/kv/%zz",
        &long,
        "/kv/a?expect_absent=yes",
        "/kv/a?expect=1&expect_absent=true",
    ] {
        let answer = node.put(path, "v").await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{path}");
        assert_eq!(answer.json()["outcome"], "not_executed");
    }
    for path in [
        "/kv?limit=0",
        "/kv?limit=1001",
        "/status?verbose",
        "/groups/x/status?a=b",
        "/kv?limit=x",
        "/kv?prefix=a&prefix=b",
        "/kv?prefx=a",
        "/kv/a?consistency=strong",
        "/kv?watch=a&from=x",
    ] {
        let answer = node.get(path).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{path}");
        assert!(answer.json()["error"].is_string());
    }
}

#[actix_web::test]
async fn other_routes_and_methods_are_refused_in_json() {
    let node = Node::new();
    let nowhere = node.get("/kvx").await;
    assert_eq!((nowhere.status, nowhere.json()["error"].is_string()), (StatusCode::NOT_FOUND, true));
    let cases = [
        ("/kv/a", Method::POST, "GET, HEAD, PUT, DELETE, OPTIONS"),
        ("/kv/a", Method::TRACE, "GET, HEAD, PUT, DELETE, OPTIONS"),
        ("/kv", Method::PUT, "GET, HEAD, OPTIONS"),
        ("/txn", Method::GET, "POST, OPTIONS"),
        ("/status", Method::DELETE, "GET, HEAD, OPTIONS"),
        ("/registers/r/a", Method::POST, "GET, HEAD, PUT, DELETE, OPTIONS"),
        ("/groups/x/members", Method::POST, "GET, HEAD, PUT, OPTIONS"),
        ("/nodes/n/drain", Method::GET, "PUT, DELETE, OPTIONS"),
    ];
    for (path, method, allowed) in cases {
        let answer = node.ask(TestRequest::default().uri(path).method(method)).await;
        assert_eq!((answer.status, answer.header("Allow")), (StatusCode::METHOD_NOT_ALLOWED, Some(allowed)));
        assert!(answer.json()["error"].is_string());
    }
}

#[actix_web::test]
async fn every_route_knows_the_methods_that_every_server_has() {
    let node = Node::new();
    node.put("/kv/a", "value").await;
    for path in
        ["/kv/a", "/kv?prefix=a", "/kv?watch=a", "/healthz", "/metrics", "/status", "/members", "/groups"]
    {
        let ask = |method| node.ask(TestRequest::default().uri(path).method(method));
        let head = ask(Method::HEAD).await;
        assert_eq!((head.status, &head.body[..]), (StatusCode::OK, &b""[..]), "{path}");
        assert!(head.header("Content-Type").is_some(), "{path}");
        let options = ask(Method::OPTIONS).await;
        assert_eq!(options.status, StatusCode::NO_CONTENT, "{path}");
        assert!(options.header("Allow").unwrap().starts_with("GET, HEAD"), "{path}");
        let unknown = ask(Method::from_bytes(b"BREW").unwrap()).await;
        assert_eq!(
            (unknown.status, unknown.json()["outcome"].as_str()),
            (StatusCode::NOT_IMPLEMENTED, Some("not_executed"))
        );
    }
    assert_eq!(node.ask(TestRequest::default().uri("/readyz").method(Method::HEAD)).await.status, 503);
    let absent = node.ask(TestRequest::default().uri("/kv/b").method(Method::HEAD)).await;
    assert_eq!((absent.status, &absent.body[..]), (StatusCode::NOT_FOUND, &b""[..]));
}

#[actix_web::test]
async fn no_answer_may_be_kept_by_a_cache() {
    let node = Node::new();
    node.put("/kv/a", "v").await;
    for (method, path) in [
        (Method::GET, "/kv/a"),
        (Method::HEAD, "/kv/a"),
        (Method::GET, "/kv"),
        (Method::GET, "/kv/b"),
        (Method::HEAD, "/kv?watch="),
        (Method::PUT, "/kv/a"),
        (Method::DELETE, "/kv/a"),
        (Method::PATCH, "/kv/a"),
        (Method::OPTIONS, "/kv/a"),
        (Method::GET, "/kv?limit=x"),
        (Method::GET, "/healthz"),
        (Method::GET, "/readyz"),
        (Method::GET, "/metrics"),
        (Method::GET, "/backup"),
        (Method::GET, "/nowhere"),
        (Method::GET, "/groups/nowhere/kv/a"),
    ] {
        let request = TestRequest::default().uri(path).method(method.clone());
        let request = request.peer_addr("127.0.0.1:9".parse().unwrap());
        assert_eq!(node.ask(request).await.header("Cache-Control"), Some("no-store"), "{method} {path}");
    }
}

#[actix_web::test]
async fn a_node_is_ready_only_with_a_leader_and_until_it_stops() {
    let node = Node::new();
    assert_eq!(node.get("/healthz").await.status, StatusCode::OK);
    assert_eq!(node.get("/readyz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    {
        let mut status = node.memory.status.lock().unwrap();
        let status = status.as_mut().unwrap();
        (status.commit_index, status.applied_index) = (1, 1);
    }
    assert_eq!(node.get("/readyz").await.status, StatusCode::OK);
    assert_eq!(node.memory.last_read(), Consistency::Follower, "the leader says what there is to have");
    node.stop.begin();
    assert_eq!(node.get("/readyz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    *node.memory.status.lock().unwrap() = Err("the service has stopped".into());
    assert_eq!(node.get("/readyz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(node.get("/healthz").await.status, StatusCode::OK);
}

#[actix_web::test]
async fn a_node_without_a_vote_is_ready_while_the_leader_answers_it() {
    let node = Node::new();
    {
        let mut status = node.memory.status.lock().unwrap();
        let status = status.as_mut().unwrap();
        (status.role, status.leader) = (Role::Outsider, None);
    }
    assert_eq!(node.get("/readyz").await.status, StatusCode::OK);
    assert_eq!(node.memory.last_read(), Consistency::Linearizable);
    // It should vote: its disk is lost, or it is not let in yet.
    let voters = [PeerName::new("node-1").unwrap()].into();
    node.memory.set_cluster(ClusterStatus { voters, ..ClusterStatus::default() });
    assert_eq!(node.get("/readyz").await.status, StatusCode::SERVICE_UNAVAILABLE);
}

#[actix_web::test]
async fn the_status_has_the_promised_fields() {
    let status = Node::new().get("/status").await.json();
    for field in [
        "node",
        "pid",
        "role",
        "leader",
        "term",
        "commit_index",
        "applied_index",
        "members",
        "disk_full",
        "set_aside",
        "uptime_ms",
        "links",
    ] {
        assert!(status.get(field).is_some(), "{field}");
    }
    assert_eq!((&status["role"], &status["members"]), (&json!("leader"), &json!(["node-1", "node-2"])));
}

#[actix_web::test]
async fn requests_are_counted_by_route_and_not_by_key() {
    let node = Node::new();
    node.put("/kv/one", "v").await;
    node.put("/kv/two", "v").await;
    node.put("/kv/", "v").await;
    node.ask(TestRequest::post().uri("/leases?ttl=9")).await;
    assert!(node.put("/leases/1", "").await.status.is_success(), "no put of a key");
    let answer = node.get("/metrics").await;
    let text = String::from_utf8(answer.body.to_vec()).unwrap();
    let line = |status: u16| {
        format!("synod_http_requests_total{{route=\"/kv/{{key:.*}}\",method=\"PUT\",status=\"{status}\"}}")
    };
    assert!(text.contains(&format!("{} 2\n", line(201))), "{text}");
    assert!(text.contains(&format!("{} 1\n", line(400))), "{text}");
    assert!(text.contains("synod_http_put_seconds_count 2\n"), "{text}");
}

#[actix_web::test]
async fn counters_have_a_type_in_both_text_formats() {
    let node = Node::new();
    node.get("/healthz").await;
    let plain = String::from_utf8(node.get("/metrics").await.body.to_vec()).unwrap();
    assert!(plain.contains("# HELP synod_http_requests_total Requests answered"), "{plain}");
    assert!(plain.contains("# TYPE synod_http_requests_total counter\n"), "{plain}");
    assert!(plain.contains("# TYPE synod_http_put_seconds histogram\n"), "{plain}");
    let open = TestRequest::get().uri("/metrics").insert_header(("Accept", "application/openmetrics-text"));
    let open = String::from_utf8(node.ask(open).await.body.to_vec()).unwrap();
    assert!(open.contains("# TYPE synod_http_requests counter\n"), "{open}");
}

#[actix_web::test]
async fn a_watch_whose_history_is_gone_answers_410_with_the_oldest() {
    let node = Node::new();
    node.memory.forget_before(5);
    let gone = node.get("/kv?watch=a&from=4").await;
    assert_eq!((gone.status, gone.json()["oldest"].as_u64()), (StatusCode::GONE, Some(5)));
    let later =
        TestRequest::get().uri("/kv?watch=a").insert_header(("Last-Event-ID", LogIndex(3).to_string()));
    assert_eq!(node.ask(later).await.status, StatusCode::GONE);
}

#[actix_web::test]
async fn a_backup_goes_to_whom_the_configuration_says() {
    let asked = |from: &str| TestRequest::get().uri("/backup").peer_addr(from.parse().unwrap());
    let (near, mapped, far) = ("127.0.0.1:9", "[::ffff:127.0.0.1]:9", "192.0.2.7:9");
    let cases = [
        (BackupAccess::Loopback, near, 200),
        (BackupAccess::Loopback, mapped, 200),
        (BackupAccess::Loopback, far, 403),
        (BackupAccess::Anybody, far, 200),
        (BackupAccess::Nobody, near, 403),
    ];
    for (access, from, status) in cases {
        let node = Node::of(Config { backup: access, ..Config::loopback(0) });
        node.put("/kv/a", "one").await;
        let answer = node.ask(asked(from)).await;
        assert_eq!(answer.status.as_u16(), status, "{access:?} {from}");
        if status == 200 {
            assert_eq!((answer.header("Synod-Index"), &answer.body[..]), (Some("1"), &b"one, two"[..]));
        } else {
            assert!(answer.json()["error"].as_str().unwrap().contains("http.backup"));
        }
    }
    let open = Config { backup: BackupAccess::Anybody, ..Config::loopback(0) };
    for (access, from) in [(BackupAccess::Loopback, far), (BackupAccess::Nobody, near)] {
        let node = Node::of(Config { backup: access, ..Config::loopback(0) });
        let answer = node.ask(asked(from).uri("/backup/all")).await;
        assert!(answer.json()["error"].as_str().unwrap().contains("http.backup"), "{access:?}");
    }
    let closed = Node::of(Config { backup: BackupAccess::Nobody, ..Config::loopback(0) });
    for path in ["/admin/entities/call", "/admin/entities/patch"] {
        let answer = closed.ask(TestRequest::post().uri(path).peer_addr(near.parse().unwrap())).await;
        assert!(answer.json()["error"].as_str().unwrap().contains("http.backup"), "{path}");
    }
    let unknown = Node::of(open).get("/backup?from=1").await;
    assert_eq!(unknown.status, StatusCode::BAD_REQUEST);
}

#[actix_web::test]
async fn members_are_told_to_everybody_and_changed_by_whom_the_configuration_says() {
    let node = Node::new();
    let asked = |from: &str, body: &'static str| {
        TestRequest::put().uri("/members").peer_addr(from.parse().unwrap()).set_payload(body)
    };
    let (near, far) = ("127.0.0.1:9", "192.0.2.7:9");
    let wanted = r#"{"voters":["node-1","node-3"],"learners":["node-2"]}"#;
    let refused = node.ask(asked(far, wanted)).await;
    assert_eq!(refused.status, StatusCode::FORBIDDEN);
    assert!(refused.json()["error"].as_str().unwrap().contains("http.members"));
    assert_eq!(node.ask(asked(near, wanted)).await.json()["index"].as_u64(), Some(8));
    let told = node.get("/members").await.json();
    assert_eq!(told["members"]["voters"], serde_json::json!(["node-1", "node-3"]));
    assert_eq!(told["members"]["learners"], serde_json::json!(["node-2"]));
    for (deadline, status, least, most) in
        [(None, 200, 59, 60), (Some("20000"), 200, 19, 20), (Some("soon"), 400, 0, 0)]
    {
        let request = deadline.into_iter().fold(asked(near, wanted), |request, deadline| {
            request.insert_header(("Synod-Timeout-Ms", deadline))
        });
        assert_eq!(node.ask(request).await.status.as_u16(), status, "{deadline:?}");
        if status == 200 {
            let left = node.memory.last_change_deadline();
            assert!((least..=most).contains(&left.as_secs()), "{left:?} of {deadline:?}");
        }
    }
    for (body, status) in [("{}", 400), (r#"{"voters":[],"chairs":[]}"#, 400), (r#"{"voters":[]}"#, 400)] {
        let answer = node.ask(asked(near, body)).await;
        assert_eq!(answer.status.as_u16(), status, "{body}");
        assert_eq!(answer.json()["outcome"].as_str(), Some("not_executed"), "{body}");
    }
}

#[actix_web::test]
async fn leadership_is_handed_over_by_whom_the_configuration_says_and_to_whom_can_lead() {
    let node = Node::new();
    let asked = |from: &str, uri: &str| TestRequest::put().uri(uri).peer_addr(from.parse().unwrap());
    let (near, far) = ("127.0.0.1:9", "192.0.2.7:9");
    assert_eq!(node.ask(asked(far, "/leader?to=node-2")).await.status, StatusCode::FORBIDDEN);
    assert_eq!(node.ask(asked(near, "/leader?to=node-3")).await.json()["leader"], "node-3");
    assert_eq!(node.ask(asked(near, "/leader")).await.json()["leader"], "node-2", "whoever is furthest");
    let refused = node.ask(asked(near, "/leader?to=learner")).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert_eq!(refused.json()["error"], "node-4 is a learner: only a voter can lead");
    assert_eq!(refused.json()["outcome"], "not_executed");
    assert_eq!(node.ask(asked(near, "/leader?from=node-1")).await.status, StatusCode::BAD_REQUEST);
    assert_eq!(node.get("/leader").await.status, StatusCode::METHOD_NOT_ALLOWED);
}

#[actix_web::test]
async fn no_web_page_of_another_site_writes_or_uses_what_is_for_the_nodes_own_machine() {
    let node = Node::new();
    let lease = node.ask(TestRequest::post().uri("/leases?ttl=9")).await;
    assert_eq!(lease.status, StatusCode::CREATED);
    let asked = |method: &Method, path: &str, head: &[(&'static str, &str)]| {
        let request = TestRequest::default().method(method.clone()).uri(path);
        let request = request.peer_addr("127.0.0.1:9".parse().unwrap()).set_payload("{}");
        head.iter().fold(request, |request, header| request.insert_header(*header))
    };
    let foreign = [("Host", "127.0.0.1:8080"), ("Origin", "http://evil.example")];
    let rebound = [("Host", "evil.example"), ("Origin", "http://evil.example")];
    let own = [("Host", "127.0.0.1:8080"), ("Origin", "http://127.0.0.1:8080")];
    let private = [
        (Method::GET, "/backup"),
        (Method::PUT, "/leader"),
        (Method::PUT, "/snapshot"),
        (Method::PUT, "/members"),
        (Method::PUT, "/groups/x"),
        (Method::DELETE, "/groups/x"),
    ];
    let data = [
        (Method::PUT, "/kv/a"),
        (Method::DELETE, "/kv/a"),
        (Method::POST, "/txn"),
        (Method::POST, "/leases?ttl=1"),
        (Method::PUT, "/leases/1"),
        (Method::DELETE, "/leases/1"),
    ];
    for (method, path) in private.iter().chain(&data) {
        let refused = node.ask(asked(method, path, &foreign)).await;
        assert_eq!(refused.status, StatusCode::FORBIDDEN, "{method} {path}");
        assert!(refused.json()["error"].as_str().unwrap().contains("evil.example"));
    }
    for (method, path) in private.iter().chain(&data) {
        for head in [&rebound[..], &rebound[..1]] {
            assert_eq!(node.ask(asked(method, path, head)).await.status, StatusCode::FORBIDDEN, "{path}");
        }
    }
    for (method, path) in private[..3].iter().chain(&data) {
        assert!(node.ask(asked(method, path, &own)).await.status.is_success(), "{method} {path}");
    }
    for header in
        [("X-Forwarded-For", "192.0.2.1"), ("Forwarded", "for=a"), ("Via", "1.1 a"), ("X-Real-IP", "a")]
    {
        for (method, path) in &private {
            assert_eq!(
                node.ask(asked(method, path, &[header])).await.status,
                StatusCode::FORBIDDEN,
                "{path}"
            );
        }
        assert!(node.ask(asked(&Method::PUT, "/kv/a", &[header])).await.status.is_success());
    }
    let of_nginx = asked(&Method::GET, "/backup", &own[..1]).version(actix_web::http::Version::HTTP_10);
    assert_eq!(node.ask(of_nginx).await.status, StatusCode::FORBIDDEN);
    // A browser keeps the answer from a page of another origin.
    assert!(node.ask(asked(&Method::GET, "/kv/a", &foreign)).await.status.is_success());
}
