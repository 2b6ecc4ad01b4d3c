//! Entities that share a shard by a key: all routers agree, and nothing creates such an entity twice.

use std::collections::BTreeSet;

use synod::protocols::shard::shard_of;
use synod::services::entities::NodeEntities;

use crate::entities::pool_site::{CORE, Pool, Wallets, give, run, show};
use crate::entities::world::TIMEOUT;

const POOL: Pool =
    Pool { name: "default", founders: &["a"], kinds: &["till@shop", "safe@shop", "plain"], shards: 8 };

#[test]
fn calls_sends_inspection_and_erasure_find_the_shard_of_the_key() {
    run(1, &[POOL], |site| async move {
        let names =
            ["till@shop/acme:1", "till@shop/acme:2:b", "safe@shop/acme", "till@shop/:x", "plain/acme:a@b"];
        let (node, pool) = (site.node(CORE), site.node("a").entities().unwrap());
        for (from, to) in names.iter().zip(names.iter().cycle().skip(1)) {
            give(&node, from, to).await.unwrap();
        }
        assert_eq!(site.count(&names).await, names.len());
        for (name, key) in names.into_iter().zip(["acme", "acme", "acme", "", names[4]]) {
            let (kind, id) = name.split_once('/').unwrap();
            let report = pool.inspect(kind, id, TIMEOUT).await.unwrap();
            assert_eq!(report.shard, shard_of(key.as_bytes(), POOL.shards), "{name}");
        }
        let (mut ids, mut after) = (BTreeSet::new(), None::<String>);
        for _ in 0..3 {
            let page = pool.ids("till@shop", after.as_deref(), 1, TIMEOUT).await.unwrap();
            ids.extend(page.ids);
            after = page.next;
        }
        assert_eq!(Vec::from_iter(ids), [":x", "acme:1", "acme:2:b"]);
        pool.erase("till@shop", "acme:1", TIMEOUT).await.unwrap();
        assert_eq!(show(&node, names[0]).await.unwrap().transfers, []);
        for kind in ["@shop", "till@", "till@shop@town"] {
            assert!(node.entity::<Wallets>(kind, "1").is_err(), "{kind}");
        }
    });
}

#[test]
fn a_host_that_adds_removes_or_renames_a_key_is_refused_unless_it_keeps_the_earlier_kind() {
    run(1, &[POOL], |site| async move {
        give(&site.node(CORE), "plain/1", "plain/2").await.unwrap();
        let node = site.start("b", &[]).await;
        for kinds in [&["plain@shop"], &["till"], &["till@town"]] {
            let refusal = Pool { kinds, ..POOL }.host(&node).await.unwrap_err().to_string();
            assert!(refusal.contains("a placement key cannot change"), "{refusal}");
        }
        const BOTH: &[&str] = &["plain", "plain@shop", "till@shop", "safe@shop"];
        for (kinds, has_problem) in [(BOTH, false), (&BOTH[1..], true)] {
            site.kill("a");
            site.start_all(&[Pool { kinds, ..POOL }]).await;
            let problems = site.node("a").problems().await;
            assert_eq!(problems.iter().any(|it| it.text.contains("entities of \"plain\"")), has_problem);
        }
    });
}
