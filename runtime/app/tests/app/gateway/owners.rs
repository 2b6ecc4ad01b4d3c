//! Leases and idempotency keys belong to their client, and the lease of a node to that node.

use std::path::Path;

use synod_http::Config;
use synod_http::internal::{Granted, token_hash};

use super::node::Served;

const CLIENTS: [(&str, &str); 3] = [("shop", "shop/"), ("mail", "mail/"), ("root", "")];

async fn start(directory: &Path) -> Served {
    let client = |(name, prefix)| {
        let (hash, rights) = (token_hash(name), format!("read = ['{prefix}']\nwrite = ['{prefix}']"));
        format!(
            "[[client]]\nname = '{name}'\ntoken_sha256 = '{hash}'\n{rights}\n[client.groups.g]\nadminister = true\n{rights}\n"
        )
    };
    let mut config = Config::loopback(0);
    let tokens = config.tokens.insert(directory.join("tokens.toml"));
    std::fs::write(tokens, CLIENTS.map(client).concat()).unwrap();
    config.timeout = config.timeout_max;
    Served::with(&directory.join("data"), &["only"], config).await
}

/// Status and body of the answer to `METHOD PATH [BODY]`.
async fn ask(served: &Served, client: &str, key: Option<&str>, line: &str) -> (u16, String) {
    let (words, bearer) = (line.split(' ').collect::<Vec<_>>(), format!("Bearer {client}"));
    let mut headers = vec![("Authorization", &*bearer)];
    headers.extend(key.map(|key| ("Idempotency-Key", key)));
    let mut answer = served.send(words[0], words[1], &headers, words.get(2).unwrap_or(&"")).await;
    (answer.status().as_u16(), answer.body_mut().read_to_string().unwrap())
}

async fn grant(served: &Served, client: &str, map: &str) -> u64 {
    let (_, body) = ask(served, client, Some("lease"), &format!("POST {map}/leases?ttl=600")).await;
    serde_json::from_str::<Granted>(&body).expect(&body).lease
}

/// Each way to use a lease. The last one ends it.
fn uses(map: &str, client: &str, lease: u64) -> [String; 5] {
    let put = format!(r#"[{{"put":{{"key":"{client}/a","value":"","lease":{lease}}}}}]"#);
    [
        format!("PUT {map}/leases/{lease}"),
        format!("PUT {map}/kv/{client}/a?lease={lease}"),
        format!(r#"POST {map}/txn {{"then":{put}}}"#),
        format!(r#"POST {map}/txn {{"otherwise":{put}}}"#),
        format!("DELETE {map}/leases/{lease}"),
    ]
}

async fn statuses(served: &Served, client: &str, map: &str, lease: u64) -> Vec<u16> {
    let mut statuses = Vec::new();
    for line in uses(map, client, lease) {
        statuses.push(ask(served, client, None, &line).await.0);
    }
    statuses
}

/// A lease of the first map that has a row of this kind.
async fn first_with(served: &Served, kind: &str) -> u64 {
    let (_, rows) = ask(served, "root", None, &format!("GET /kv?prefix=synod/names/{kind}/")).await;
    let rows: serde_json::Value = serde_json::from_str(&rows).unwrap();
    rows[0]["key"].as_str().unwrap().rsplit('/').next().unwrap().parse().unwrap()
}

#[actix_web::test]
async fn a_lease_and_an_idempotency_key_belong_to_their_client_in_every_map_and_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path()).await;
    assert_eq!(ask(&served, "root", None, "PUT /groups/g").await.0, 201);
    let mut granted = Vec::new();
    for map in ["", "/groups/g"] {
        granted.push((map, grant(&served, "shop", map).await, grant(&served, "mail", map).await));
    }
    served.stop().await;
    let served = start(directory.path()).await;
    for (map, shops, mails) in granted {
        assert_ne!(shops, mails, "both used the same idempotency key");
        assert_eq!(grant(&served, "shop", map).await, shops, "a retry");
        assert_eq!(ask(&served, "shop", Some("lease"), &format!("PUT {map}/kv/shop/b")).await.0, 422);
        assert_eq!(statuses(&served, "mail", map, shops).await, [403; 5]);
        assert_eq!(statuses(&served, "root", map, shops).await, [403, 403, 403, 403, 204]);
        for _ in 0..2 {
            let ended = ask(&served, "mail", Some("end"), &format!("DELETE {map}/leases/{mails}")).await;
            assert_eq!(ended.0, 204);
        }
        let (_, body) = ask(&served, "mail", None, &format!("POST {map}/leases?ttl=600")).await;
        let own = serde_json::from_str::<Granted>(&body).unwrap().lease;
        assert_eq!(statuses(&served, "mail", map, own).await, [204, 201, 200, 200, 204]);
        assert_eq!(statuses(&served, "mail", map, own).await, [404, 400, 400, 200, 404]);
        assert_eq!(
            ask(&served, "root", None, &format!("GET {map}/kv?prefix=synod/names/leases/")).await.1,
            "[]"
        );
    }
    // Under this condition, a lease stands in for the time to live.
    let headers = [("Authorization", "Bearer shop"), ("If-None-Match", "\"1\"")];
    assert_eq!(served.send("PUT", "/kv/shop/c?ttl=600", &headers, "").await.status(), 201);
    assert_eq!(statuses(&served, "mail", "", first_with(&served, "expiry").await).await, [403; 5]);
    // As one that was granted before the upgrade.
    let map = served.node.cluster().unwrap().map().clone();
    let shared = map.grant(std::time::Duration::from_secs(600), Default::default()).await.unwrap().0;
    assert_eq!(statuses(&served, "mail", "", shared).await, [204, 201, 200, 200, 403]);
    assert_eq!(statuses(&served, "root", "", shared).await, [204, 201, 200, 200, 204]);
    served.stop().await;
}

#[actix_web::test]
async fn no_client_uses_the_lease_of_a_node() {
    let (guarded, open) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for served in [start(guarded.path()).await, Served::start(open.path()).await] {
        let lock = served.node.lock("billing").await.unwrap();
        let lease = first_with(&served, "leases").await;
        assert_eq!(statuses(&served, "root", "", lease).await, [403; 5]);
        assert_eq!(ask(&served, "root", None, "GET /kv/synod/locks/billing").await.0, 200);
        drop(lock);
        served.stop().await;
    }
}
