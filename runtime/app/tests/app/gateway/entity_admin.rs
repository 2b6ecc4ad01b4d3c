//! The routes below `/admin/entities` of a real node. The gateway's table of rights has their tokens.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use synod::services::entities::NodeEntities;
use synod::services::entities::{Collection, EntityKind, EntityOptions, Kinds, Live};

use super::node::Served;

const PAPERS: Collection<u64, String> = Collection::new("papers");

/// Not open to clients.
#[derive(Default, Serialize, Deserialize)]
struct Safe {
    coins: u64,
}

#[synod::entity("safe")]
impl Safe {
    fn apply(&mut self, coins: u64) {
        self.coins += coins;
    }

    pub(crate) fn put(safe: &mut Live<Self>, coins: u64) {
        safe.persist(coins);
    }

    pub(crate) fn file(safe: &mut Live<Self>, papers: u64) {
        for number in 0..papers {
            PAPERS.put(safe, number, format!("paper {number}"));
        }
    }

    /// Its send fails, because the message is for another kind.
    pub(crate) fn send_astray(safe: &mut Live<Self>) {
        safe.send::<<Self as EntityKind>::Api, _>("sfae", "one", SafePut { coins: 1 });
    }
}

async fn ask(served: &Served, method: &str, path: &str) -> (u16, Value) {
    let headers = [("Synod-Timeout-Ms", "20000")];
    let mut answer = served.send(method, &format!("/admin/entities{path}"), &headers, "").await;
    (answer.status().as_u16(), serde_json::from_slice(&answer.body_mut().read_to_vec().unwrap()).unwrap())
}

#[actix_web::test]
async fn an_operator_inspects_a_closed_kind_and_retries_and_drops_its_send() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    assert_eq!(ask(&served, "GET", "").await.1["elsewhere"], true);
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    served.node.host_entities(["only"], Kinds::default().entity::<Safe>(), options).await.unwrap();
    let safe = served.node.entities_of::<Safe>().unwrap().get("../a b&c\n");
    safe.put(5).deadline(Duration::from_secs(20)).await.unwrap();
    safe.send_astray().deadline(Duration::from_secs(20)).await.unwrap();
    let kind = json!({ "name": "safe", "entities": 1, "hosted": true, "open": false });
    for (method, path, field, expected) in [
        ("GET", "", "/kinds", json!([kind])),
        ("GET", "/ids?kind=safe", "", json!({ "ids": ["../a b&c\n"], "next": null })),
        ("GET", "/ids?kind=safe&limit=1", "/next", json!("../a b&c\n")),
        ("GET", "/ids?kind=safe&after=../a+b%26c%0A", "/ids", json!([])),
        ("GET", "/entity?kind=safe&id=../a+b%26c%0A", "/state", json!({ "coins": 5 })),
        ("GET", "/entity?kind=safe&id=", "/stored", json!(false)),
        ("GET", "/entity?kind=sfae&id=one", "/pending/0/message/body", json!({ "coins": 1 })),
        ("POST", "/sends/0/1/retry", "", json!({ "result": "failed", "cause": "unsupported" })),
        ("GET", "/sends", "/silent", json!([])),
        ("DELETE", "/sends/0/1", "/dropped", json!(true)),
        ("POST", "/sends/0/1/retry", "/result", json!("absent")),
    ] {
        let (status, body) = ask(&served, method, path).await;
        assert_eq!((status, body.pointer(field)), (200, Some(&expected)), "{path}: {body}");
    }
    for (method, path, expected, words) in [
        ("GET", "/ids", 400, "\"kind\" is missing"),
        ("GET", "/ids?kind=a/b", 400, "a kind has 1 to 63"),
        ("GET", "/ids?kind=safe&limit=1001", 400, "1 to 1000 ids"),
        ("GET", "/ids?kind=sfae", 404, "no kind of entities"),
        ("GET", "/entity?kind=safe", 400, "\"id\" is missing"),
        ("GET", "/entity?kind=safe&id=%FF", 400, "not UTF-8"),
        ("POST", "/sends/0/x/retry", 400, "SHARD/NUMBER"),
    ] {
        let (status, body) = ask(&served, method, path).await;
        assert!(status == expected && body["error"].as_str().unwrap().contains(words), "{path}: {body}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn an_operator_pages_through_a_collection() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    served.node.finish_upgrade().await.unwrap();
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    served.node.host_entities(["only"], Kinds::default().entity::<Safe>(), options).await.unwrap();
    for id in ["a", "b"] {
        let safe = served.node.entities_of::<Safe>().unwrap().get(id);
        safe.file(100).deadline(Duration::from_secs(20)).await.unwrap();
    }
    let page =
        async |rest: &str| ask(&served, "GET", &format!("/rows?kind=safe&id=a&collection={rest}")).await;
    let papers =
        |first: u64| Value::from_iter((first..first + 50).map(|it| json!([it, format!("paper {it}")])));
    let (_, first) = page("papers").await;
    assert_eq!(first["rows"], papers(0));
    let second = page(&format!("papers&after={}", first["next"].as_str().unwrap())).await;
    assert_eq!(second, (200, json!({ "rows": papers(50), "next": null })));
    assert_eq!(page("paper").await, (200, json!({ "rows": [], "next": null })));
    assert_eq!(page("papers&after=x").await.0, 400);
    served.stop().await;
}

#[actix_web::test]
async fn all_are_admin_routes_and_refuse_a_foreign_host() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let reads = ["", "/ids", "/entity", "/rows", "/sends"].map(|path| ("GET", path));
    for (method, path) in reads.into_iter().chain([("DELETE", "/sends/0/1"), ("POST", "/sends/0/1/retry")]) {
        let path = format!("/admin/entities{path}");
        assert_eq!(
            served.send(method, &path, &[("Host", "other.example")], "").await.status(),
            403,
            "{path}"
        );
    }
    served.stop().await;
}
