//! Tests of rights: requests, the rights of their clients, and the answers.

use std::fs;
use std::time::Duration;

use actix_web::http::Method;
use actix_web::test::TestRequest;
use synod::node::BackupAccess;
use tempfile::TempDir;

use super::http::Node;
use crate::auth::authenticator::Authenticator;
use crate::auth::clients::token_hash;
use crate::config::Config;

/// Clients by their tokens, and what stands in the file of each.
const CLIENTS: [(&str, &str); 6] = [
    ("nothing", ""),
    ("reader", "read = ['orders/', 'registers/r/', 'entities/cart/', 'entities/stock/1']"),
    ("writer", "write = ['orders/', 'registers/r/', 'entities/cart/']"),
    ("both", "read = ['orders/']\nwrite = ['orders/ci/', 'tmp/']"),
    ("admin", "administer = true"),
    (
        "group",
        "groups.x = { read = [''], write = [''], administer = true }\ngroups.'*' = { administer = true }",
    ),
];

fn file(clients: &[(&str, &str)]) -> String {
    let client = |(name, rights): &(&str, &str)| {
        format!(
            "[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n",
            token_hash(&format!("synod_{name}"))
        )
    };
    clients.iter().map(client).collect()
}

fn node() -> (Node, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tokens.toml");
    fs::write(&path, file(&CLIENTS)).unwrap();
    let open =
        Config { backup: BackupAccess::Anybody, members: BackupAccess::Anybody, ..Config::loopback(0) };
    let authenticator = Authenticator::start(path, Duration::from_millis(5)).unwrap();
    (Node::with_authenticator(open, authenticator), directory)
}

fn request(token: &str, line: &str, body: &'static str) -> TestRequest {
    let (method, path) = line.split_once(' ').unwrap();
    let method = Method::from_bytes(method.as_bytes()).unwrap();
    let request = TestRequest::default().method(method).uri(path).set_payload(body);
    match token {
        "" => request,
        token => request.insert_header(("Authorization", format!("Bearer synod_{token}"))),
    }
}

#[actix_web::test]
#[ignore = "slow"]
async fn each_request_needs_its_rights() {
    const CAS: &str =
        r#"{"compare":[{"key":"orders/ci/1","absent":true}],"then":[{"put":{"key":"tmp/1","value":""}}]}"#;
    const READS: &str = r#"{"otherwise":[{"get":{"key":"orders/1"}}]}"#;
    const WRITES: &str = r#"{"otherwise":[{"delete":{"key":"orders/1"}}]}"#;
    let (node, _directory) = node();
    // The answer to each client in the order of the table; 0 for any success.
    for (line, body, answers) in [
        ("GET /healthz", "", [0, 0, 0, 0, 0, 0]),
        ("HEAD /healthz", "", [0, 0, 0, 0, 0, 0]),
        ("GET /status", "", [0, 0, 0, 0, 0, 0]),
        ("GET /metrics", "", [0, 0, 0, 0, 0, 0]),
        ("GET /members", "", [0, 0, 0, 0, 0, 0]),
        ("GET /groups", "", [0, 0, 0, 0, 0, 0]),
        ("GET /nowhere", "", [404, 404, 404, 404, 404, 404]),
        ("PUT /groups/x", "", [403, 403, 403, 403, 403, 0]),
        ("PUT /kv/orders/ci/1", "v", [403, 403, 0, 0, 403, 403]),
        ("PUT /kv/orders/1", "v", [403, 403, 0, 403, 403, 403]),
        ("PUT /kv/orders%2f1", "v", [403, 403, 0, 403, 403, 403]),
        ("PUT /kv/other", "v", [403, 403, 403, 403, 403, 403]),
        ("PUT /kv/orders/ci/1?expect=v", "v", [403, 403, 403, 0, 403, 403]),
        ("GET /kv/orders/1", "", [403, 0, 403, 0, 403, 403]),
        ("HEAD /kv/orders/1", "", [403, 0, 403, 0, 403, 403]),
        ("GET /kv/order", "", [403, 403, 403, 403, 403, 403]),
        ("GET /kv?prefix=orders/c", "", [403, 0, 403, 0, 403, 403]),
        ("GET /kv?prefix=order", "", [403, 403, 403, 403, 403, 403]),
        ("GET /kv?after=orders/", "", [403, 403, 403, 403, 403, 403]),
        ("GET /kv", "", [403, 403, 403, 403, 403, 403]),
        ("HEAD /kv?watch=orders/", "", [403, 0, 403, 0, 403, 403]),
        ("HEAD /kv?watch=orders", "", [403, 403, 403, 403, 403, 403]),
        ("HEAD /kv?watch=", "", [403, 403, 403, 403, 403, 403]),
        ("POST /txn", "{}", [0, 0, 0, 0, 0, 0]),
        ("POST /txn", CAS, [403, 403, 403, 0, 403, 403]),
        ("POST /txn", READS, [403, 0, 403, 0, 403, 403]),
        ("POST /txn", WRITES, [403, 403, 0, 403, 403, 403]),
        ("POST /leases?ttl=9", "", [403, 403, 0, 0, 403, 403]),
        ("PUT /leases/1", "", [403, 403, 0, 403, 403, 403]),
        ("PUT /kv/orders/ci/1?lease=2", "v", [403, 403, 403, 0, 403, 403]),
        ("DELETE /leases/1", "", [403, 403, 0, 403, 403, 403]),
        ("GET /nodes", "", [0, 0, 0, 0, 0, 0]),
        ("PUT /nodes/n/drain", "", [403, 403, 403, 403, 404, 403]),
        ("PUT /admin/writes/closure", "", [403, 403, 403, 403, 404, 403]),
        ("DELETE /admin/writes/closure", "", [403, 403, 403, 403, 404, 403]),
        ("PUT /admin/repair/suspension", "", [403, 403, 403, 403, 404, 403]),
        ("DELETE /admin/repair/suspension", "", [403, 403, 403, 403, 404, 403]),
        ("PUT /nodes/n/successor?name=m", "", [403, 403, 403, 403, 404, 403]),
        ("DELETE /admin/repair/vacancies", "", [403, 403, 403, 403, 404, 403]),
        ("DELETE /nodes/n/drain", "", [403, 403, 403, 403, 404, 403]),
        // This node is in no cluster.
        ("GET /shards/lost", "", [409, 409, 409, 409, 409, 409]),
        ("POST /shards/lost", "", [403, 403, 403, 403, 409, 403]),
        ("GET /shards/drained/n/leaders", "", [404, 404, 404, 404, 404, 404]),
        ("PUT /shards/drained/n/leaders", "", [403, 403, 403, 403, 404, 403]),
        ("DELETE /shards/drained/n/leaders", "", [403, 403, 403, 403, 404, 403]),
        ("DELETE /nodes/n", "", [403, 403, 403, 403, 404, 403]),
        // This node has neither registers nor entities, and says so only to those with the right.
        ("GET /shards", "", [503, 503, 503, 503, 503, 503]),
        ("GET /shards/plan", "", [503, 503, 503, 503, 503, 503]),
        ("GET /shards/pools", "", [503, 503, 503, 503, 503, 503]),
        ("GET /shards/sends", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /shards/sends/0/1", "", [403, 403, 403, 403, 503, 403]),
        ("PUT /shards/drained/n", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /shards/drained/n", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/machines/adopt?name=m&from=n", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/actors", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/actors?limit=10001", "", [403, 403, 403, 403, 400, 403]),
        ("GET /admin/entities", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/index?kind=cart&index=by_item", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/machines/state?name=m&from=n", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/machines/schemas", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /admin/machines/schemas?name=bank", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/schemas", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /admin/entities/schemas?kind=cart", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/ids?kind=cart", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/entity?kind=cart&id=1", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/rows?kind=cart&id=1&collection=a", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /admin/entities/entity?kind=a&id=b", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/erasures", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/claims?kind=a&name=b", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /admin/entities/claims?name=a&owner=b", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/import", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/call?kind=a&id=b", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/patch?entity=a/b", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/purge", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/history?kind=a&id=b", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/rebuild?kind=a&id=b", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/rebuild?kind=a&id=b", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/sends", "", [403, 403, 403, 403, 503, 403]),
        ("DELETE /admin/entities/sends/0/1", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/sends/0/1/retry", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/transactions", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/transactions/abort?id=1", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/entities/set-aside", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/entities/set-aside/release?kind=cart&id=1", "", [403, 403, 403, 403, 503, 403]),
        ("POST /entities/cart/1/Add", "", [403, 403, 503, 403, 403, 403]),
        ("POST /entities/stock/1/Add", "", [403, 403, 403, 403, 403, 403]),
        ("GET /indexes/cart/by_item", "", [403, 503, 403, 403, 403, 403]),
        ("GET /indexes/stock/by_item", "", [403, 403, 403, 403, 403, 403]),
        ("GET /feeds/cart/0", "", [403, 503, 403, 403, 403, 403]),
        ("GET /feeds/stock/0", "", [403, 403, 403, 403, 403, 403]),
        ("PUT /workflows/cart/1/a?workflow=Pay", "", [403, 403, 503, 403, 403, 403]),
        ("GET /workflows/cart/1/a", "", [403, 403, 503, 403, 403, 403]),
        ("POST /workflows/cart/1/a?signal=s", "", [403, 403, 503, 403, 403, 403]),
        ("DELETE /workflows/cart/1/a", "", [403, 403, 503, 403, 403, 403]),
        ("GET /workflows/stock/1/a", "", [403, 403, 403, 403, 403, 403]),
        ("GET /admin/workflows", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/workflows/workflow?kind=cart&entity=1&id=a", "", [403, 403, 403, 403, 503, 403]),
        ("GET /admin/workflows/history?kind=cart&entity=1&id=a", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/workflows/kill?kind=cart&entity=1&id=a", "", [403, 403, 403, 403, 503, 403]),
        ("POST /admin/workflows/resume-all", "", [403, 403, 403, 403, 503, 403]),
        ("GET /registers/r", "", [403, 404, 403, 403, 403, 403]),
        ("GET /registers/r/a", "", [403, 404, 403, 403, 403, 403]),
        ("GET /registers/s/a", "", [403, 403, 403, 403, 403, 403]),
        ("PUT /registers/r/a", "v", [403, 403, 404, 403, 403, 403]),
        ("DELETE /registers/r/a", "", [403, 403, 404, 403, 403, 403]),
        ("GET /backup", "", [403, 403, 403, 403, 0, 403]),
        ("GET /backup/all", "", [403, 403, 403, 403, 503, 403]),
        ("PUT /snapshot", "", [403, 403, 403, 403, 0, 403]),
        ("PUT /leader", "", [403, 403, 403, 403, 0, 403]),
        ("PUT /members", r#"{"voters":["a"]}"#, [403, 403, 403, 403, 0, 403]),
        ("GET /groups/x/status", "", [0, 0, 0, 0, 0, 0]),
        ("PUT /groups/x/kv/a", "v", [403, 403, 403, 403, 403, 0]),
        ("GET /groups/x/kv", "", [403, 403, 403, 403, 403, 0]),
        ("GET /groups/x/kv?prefix=orders/", "", [403, 403, 403, 403, 403, 0]),
        ("GET /groups/x/backup", "", [403, 403, 403, 403, 403, 0]),
        ("GET /groups/x", "", [0, 0, 0, 0, 0, 0]),
        ("GET /groups/x/members", "", [0, 0, 0, 0, 0, 0]),
        ("GET /groups/x/kv/a", "", [403, 403, 403, 403, 403, 0]),
        ("HEAD /groups/x/kv?watch=orders/", "", [403, 403, 403, 403, 403, 0]),
        ("DELETE /groups/x/kv/a", "", [403, 403, 403, 403, 403, 0]),
        ("POST /groups/x/txn", WRITES, [403, 403, 403, 403, 403, 0]),
        ("POST /groups/x/leases?ttl=9", "", [403, 403, 403, 403, 403, 0]),
        ("PUT /groups/x/leases/1", "", [403, 403, 403, 403, 403, 0]),
        ("DELETE /groups/x/leases/1", "", [403, 403, 403, 403, 403, 0]),
        ("PUT /groups/x/snapshot", "", [403, 403, 403, 403, 403, 0]),
        ("PUT /groups/x/leader", "", [403, 403, 403, 403, 403, 0]),
        ("PUT /groups/x/members", r#"{"voters":["a"]}"#, [403, 403, 403, 403, 403, 0]),
        ("DELETE /groups/x", "", [403, 403, 403, 403, 403, 0]),
        ("GET /groups/y/backup", "", [403, 403, 403, 403, 403, 404]),
        ("DELETE /kv/orders/ci/1", "", [403, 403, 0, 404, 403, 403]),
    ] {
        for ((client, _), wanted) in CLIENTS.iter().zip(answers) {
            let answer = node.ask(request(client, line, body)).await;
            let status = if answer.status.is_success() { 0 } else { answer.status.as_u16() };
            assert_eq!(status, wanted, "{line} {body} by {client}");
            if wanted == 403 && !line.starts_with("HEAD") {
                let error = answer.json()["error"].as_str().unwrap().to_owned();
                assert!(
                    error.contains(client)
                        && (error.contains("lacks the right") || error.contains("belongs to")),
                    "{error}"
                );
                assert!(
                    answer.header("WWW-Authenticate").unwrap().ends_with(r#"error="insufficient_scope""#)
                );
            }
        }
        if !line.ends_with("/healthz") {
            let stranger = node.ask(request("", line, body)).await;
            assert_eq!(stranger.status, 401, "{line}");
            assert_eq!(stranger.header("WWW-Authenticate"), Some(r#"Bearer realm="synod""#), "{line}");
        }
    }
}

#[actix_web::test]
async fn a_condition_in_a_header_needs_the_right_to_read() {
    let (node, _directory) = node();
    for line in ["PUT /kv/orders/ci/1", "DELETE /kv/orders/ci/1"] {
        for condition in [("If-Match", "\"1\""), ("If-None-Match", "*")] {
            let status =
                async |client| node.ask(request(client, line, "").insert_header(condition)).await.status;
            assert!(status("writer").await == 403 && status("both").await != 403, "{line} {condition:?}");
        }
    }
}

#[actix_web::test]
async fn who_proves_nothing_gets_nothing_and_a_token_is_never_told() {
    let (node, _directory) = node();
    for value in ["Bearer synod_wrong", "Basic c3lub2Q6c3lub2Q=", "Bearer", "Bearer ", "synod_reader"] {
        let request = TestRequest::get().uri("/kv/orders/1").insert_header(("Authorization", value));
        let refused = node.ask(request).await;
        assert_eq!(refused.status, 401, "{value}");
        assert!(!String::from_utf8_lossy(&refused.body).contains("synod_"), "{value}");
    }
    let wrong = node.ask(request("wrong", "GET /kv", "")).await;
    assert!(wrong.header("WWW-Authenticate").unwrap().ends_with(r#"error="invalid_token""#));
    let lower =
        TestRequest::get().uri("/kv/orders/1").insert_header(("Authorization", "bearer synod_reader"));
    assert_eq!(node.ask(lower).await.status, 404);
    assert_eq!(node.ask(request("", "OPTIONS /kv/a", "")).await.status, 204);
    assert_eq!(
        Node::new().ask(request("wrong", "GET /kv", "")).await.status,
        200,
        "without a file all may do all"
    );
}

#[actix_web::test]
async fn the_file_is_read_again_when_it_changes() {
    let (node, directory) = node();
    let path = directory.path().join("tokens.toml");
    let until = async |client: &str, status: u16| {
        let answered = async {
            while node.ask(request(client, "GET /kv?prefix=orders/", "")).await.status != status {
                tokio::task::yield_now().await;
            }
        };
        let answered = tokio::time::timeout(Duration::from_secs(20), answered).await;
        answered.unwrap_or_else(|_| panic!("{client} is never answered {status}"));
    };
    until("reader", 200).await;
    until("new", 401).await;
    fs::write(&path, file(&[("new", "read = ['']")])).unwrap();
    until("new", 200).await;
    until("reader", 401).await;
    fs::write(&path, "").unwrap();
    until("new", 401).await;
    let refused = node.ask(request("new", "GET /status", "")).await.json();
    assert!(refused["error"].as_str().unwrap().contains("lists no client"), "{refused}");
    let missing =
        Authenticator::start(directory.path().join("none.toml"), Duration::from_millis(5)).err().unwrap();
    assert!(missing.to_string().contains("none.toml"), "{missing}");
}
