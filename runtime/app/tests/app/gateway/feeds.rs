//! The route `/feeds` of a real node. The gateway's table of rights has its tokens.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use synod::services::entities::NodeEntities;
use synod::services::entities::{EntityKind, EntityOptions, Kinds, Live};

use super::node::Served;

#[derive(Default, Serialize, Deserialize)]
struct Jar {
    coins: u64,
}

#[synod::entity("jar")]
impl Jar {
    fn apply(&mut self, coins: u64) {
        self.coins += coins;
    }

    pub(crate) fn put(jar: &mut Live<Self>, coins: u64) {
        jar.persist(coins);
    }

    pub(crate) fn renew(jar: &mut Live<Self>) {
        jar.persist(1);
        jar.delete();
        jar.persist(2);
    }
}

/// The items have no times.
async fn get(served: &Served, path: &str) -> (u16, Value) {
    let mut answer =
        served.send("GET", &format!("/feeds/{path}"), &[("Synod-Timeout-Ms", "20000")], "").await;
    let mut body: Value = serde_json::from_slice(&answer.body_mut().read_to_vec().unwrap()).unwrap();
    for item in body["items"].as_array_mut().into_iter().flatten() {
        assert!(item.as_object_mut().unwrap().remove("time_ms").unwrap().is_u64());
    }
    (answer.status().as_u16(), body)
}

#[actix_web::test]
async fn a_client_reads_the_states_and_then_the_events_of_an_open_feed() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path()).await;
    let kinds = Kinds::default().entity::<Jar>().with::<Jar, <Jar as EntityKind>::Api>("closed");
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    served
        .node
        .host_entities(["only"], kinds.with_open_feed("jar").with_feed("closed"), options)
        .await
        .unwrap();
    let jar = served.node.entities_of::<Jar>().unwrap().get("one");
    jar.put(5).deadline(Duration::from_secs(20)).await.unwrap();

    let (_, first) = get(&served, "jar/0").await;
    let (offset, state) =
        (first["offset"].as_str().unwrap(), json!({ "id": "one", "number": 1, "state": { "coins": 5 } }));
    assert_eq!(
        first,
        json!({ "shards": 1, "reset": "new", "offset": offset, "copying": false, "items": [state] })
    );
    let (_, empty) = get(&served, &format!("jar/0?offset={offset}&wait_ms=20")).await;
    assert_eq!(empty, json!({ "shards": 1, "reset": null, "offset": offset, "copying": false, "items": [] }));
    jar.renew().deadline(Duration::from_secs(20)).await.unwrap();
    let items = json!([
        { "id": "one", "number": 2, "event": 1 },
        { "id": "one", "number": 0, "deleted": true },
        { "id": "one", "number": 1, "event": 2 },
    ]);
    assert_eq!(get(&served, &format!("jar/0?offset={offset}&wait_ms=60000")).await.1["items"], items);

    // Inside an entry, beyond the end, and of another feed.
    let era = offset.split('-').next().unwrap();
    for offset in [format!("{era}-0-1"), format!("{era}-0-ffff"), "1-0-0".to_owned()] {
        assert_eq!(get(&served, &format!("jar/0?offset={offset}")).await.1["reset"], "restored", "{offset}");
    }
    for (path, expected, words) in [
        ("closed/0", 404, "no open feed"),
        ("jra/0", 404, "no open feed"),
        ("j+r/0", 400, "a kind has 1 to 63"),
        ("jar/1", 400, "are 0 to 0"),
        ("jar/x", 400, "bad shard"),
        ("jar/0?offset=7", 400, "no offset of a feed"),
        ("jar/0?offset=1-0-0-f", 400, "no offset of a feed"),
        ("jar/0?wait_ms=60001", 400, "at most 60000"),
    ] {
        let (status, body) = get(&served, path).await;
        assert!(status == expected && body["error"].as_str().unwrap().contains(words), "{path}: {body}");
    }
    served.stop().await;
}
