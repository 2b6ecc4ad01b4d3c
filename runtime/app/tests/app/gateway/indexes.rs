//! The routes of indexes on a real node. The gateway's table of rights has their tokens.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use synod::services::entities::{EntityOptions, IndexError, Kinds, Live, NodeEntities};
use synod_http::HttpError;

use super::node::Served;

#[derive(Default, Serialize, Deserialize)]
struct Probe((String, i32));

#[synod::entity("probe")]
impl Probe {
    fn apply(&mut self, reading: (String, i32)) {
        self.0 = reading;
    }

    pub(crate) fn set(probe: &mut Live<Self>, room: String, degrees: i32) {
        probe.persist((room, degrees));
    }

    #[index]
    fn by_room(&self) -> (String, i32) {
        self.0.clone()
    }
}

/// The program before the index.
#[derive(Default, Serialize, Deserialize)]
struct EarlierProbe((String, i32));

#[synod::entity("probe")]
impl EarlierProbe {
    fn apply(&mut self, reading: (String, i32)) {
        self.0 = reading;
    }

    pub(crate) fn set(probe: &mut Live<Self>, room: String, degrees: i32) {
        probe.persist((room, degrees));
    }
}

async fn with_probes(kinds: Kinds, test: impl AsyncFnOnce(&Served)) {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    // Its map was there before its cluster, so it may be that of an earlier release.
    served.node.finish_upgrade().await.unwrap();
    served
        .node
        .host_entities(["only"], kinds, EntityOptions { shards: 2, ..EntityOptions::default() })
        .await
        .unwrap();
    let probes = served.node.entities_of::<Probe>().unwrap();
    for (id, room, degrees) in [("a", "7", -5), ("b", "7", 3), ("c", "7", 20), ("d", "70", 3)] {
        probes.get(id).set(room, degrees).deadline(Duration::from_secs(20)).await.unwrap();
    }
    synod_testkit::eventually("the index is built", async || probes.index(ProbeByRoom).await.is_ok()).await;
    test(&served).await;
    served.stop().await;
}

async fn get(served: &Served, path: &str) -> (u16, Value) {
    let mut answer = served.send("GET", path, &[("Synod-Timeout-Ms", "20000")], "").await;
    (answer.status().as_u16(), serde_json::from_slice(&answer.body_mut().read_to_vec().unwrap()).unwrap())
}

#[actix_web::test]
async fn parameters_become_keys_of_the_indexs_type() {
    with_probes(Kinds::default().entity::<Probe>().open_to_clients("probe"), async |served| {
        let get = async |query: &str| get(served, &format!("/indexes/probe/by_room{query}")).await;
        let after = format!("?after={}", get("?limit=1").await.1["next"].as_str().unwrap());
        for (query, expected) in [
            ("?prefix=7", "abc"),
            ("?starts_with=7&order=desc", "dcba"),
            ("?prefix=%5B%227%22,3%5D", "b"),
            ("?prefix=7&from=-5&below=20", "ab"),
            ("?prefix=7&from=-4&to=20", "bc"),
            ("?from=8&to=7", ""),
            (&after, "bcd"),
        ] {
            let (_, page) = get(query).await;
            let ids: String =
                page["entries"].as_array().unwrap().iter().filter_map(|it| it["id"].as_str()).collect();
            assert_eq!(ids, expected, "{query}");
        }
        for (query, expected, words) in [
            ("s", 404, "it has [\"by_room\"]"),
            ("?prefix=7&from=warm", 400, "expected i32"),
            ("?prefix=%5B7", 400, "no JSON array"),
            ("?to=1&below=2", 400, "not both"),
            ("?limit=1001", 400, "1 to 1000"),
            ("?order=up", 400, "asc or desc"),
            ("?after=a", 400, "cursor"),
        ] {
            let (status, body) = get(query).await;
            assert!(status == expected && body["error"].as_str().unwrap().contains(words), "{query}: {body}");
        }
    })
    .await;
}

#[actix_web::test]
async fn only_an_operator_queries_a_closed_kind() {
    with_probes(Kinds::default().entity::<Probe>(), async |served| {
        assert_eq!(get(served, "/indexes/probe/by_room").await.0, 403);
        let page = json!({ "entries": [{ "key": ["70", 3], "id": "d" }], "next": null });
        assert_eq!(
            get(served, "/admin/entities/index?kind=probe&index=by_room&prefix=70").await,
            (200, page)
        );
        let (_, report) = get(served, "/admin/entities/entity?kind=probe&id=a").await;
        assert_eq!(report["indexes"], json!({ "by_room": [["7", -5]] }));
    })
    .await;
}

#[actix_web::test]
async fn only_a_caller_who_may_list_the_index_learns_which_entity_it_leaves_out() {
    let directory = tempfile::tempdir().unwrap();
    let deploy = async |kinds: Kinds| {
        let served = Served::start(directory.path()).await;
        served.node.finish_upgrade().await.unwrap();
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        served.node.host_entities(["only"], kinds.open_to_clients("probe"), options).await.unwrap();
        served
    };
    let served = deploy(Kinds::default().entity::<EarlierProbe>()).await;
    let probes = served.node.entities_of::<EarlierProbe>().unwrap();
    for (id, room) in [("a", "7".to_owned()), ("secret", "7".repeat(2_000))] {
        probes.get(id).set(room, 3).deadline(Duration::from_secs(20)).await.unwrap();
    }
    served.stop().await;

    let served = deploy(Kinds::default().entity::<Probe>()).await;
    let query = served.node.entities_of::<Probe>().unwrap().index(ProbeByRoom);
    synod_testkit::eventually("the index is built", async || query.clone().allow_partial().await.is_ok())
        .await;
    for path in ["/indexes/probe/by_room?prefix=7", "/admin/entities/index?kind=probe&index=by_room"] {
        let (status, body) = get(&served, path).await;
        assert!(status == 503 && body["error"].as_str().unwrap().contains("secret"), "{body}");
        let page = json!({ "entries": [{ "key": ["7", 3], "id": "a" }], "next": null, "is_partial": true });
        assert_eq!(get(&served, &format!("{path}&allow_partial=true")).await, (200, page));
    }
    let error: IndexError = query.await.unwrap_err();
    let of_own_route = HttpError::from(error).to_string();
    assert!(
        of_own_route.contains("leave out an entity") && !of_own_route.contains("secret"),
        "{of_own_route}"
    );
    served.stop().await;
}
