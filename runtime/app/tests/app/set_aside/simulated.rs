//! The operator's decisions in a simulated cluster.

use std::time::Duration;

use synod::error::{AskError, Cause};
use synod::services::entities::SetAsideError;
use synod::services::kv::Consistency;
use synod::sim::SimCluster;
use synod_app::prelude::*;

use super::program::{Item, Seen, app};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const SETTLING: Duration = Duration::from_secs(12);

async fn act(node: &Node, id: &str, what: &str) -> Result<u64, AskError> {
    node.entities_of::<Item>().unwrap().get(id).act(what).deadline(Duration::from_secs(60)).await
}

#[test]
#[ignore = "medium"]
fn a_quarantine_outlasts_all_nodes_and_loses_no_reminder_ask_or_workflow() {
    let start = |boot| app().start_simulated(boot, "");
    SimCluster::run(1, &NODES, start, async |cluster| {
        let node = cluster.node("n1").await;
        for (id, what) in [("held", "later"), ("held", "relay"), ("other", "relay")] {
            act(&node, id, what).await.unwrap();
        }
        cluster.sleep(Duration::from_secs(1)).await;
        node.entities().unwrap().quarantine("item", "held").await.unwrap();
        NODES.iter().for_each(|name| cluster.restart(name));
        let node = cluster.node("n2").await;
        assert_eq!(act(&node, "held", "add").await, Err(AskError::not_executed(Cause::Quarantined)));
        cluster.sleep(SETTLING).await;
        let entities = node.entities().unwrap();
        assert_eq!(entities.inspect("item", "held", SETTLING).await.unwrap().state, 2);
        for (kind, work) in
            [("item", "all"), ("item", "workflow/relay"), ("itme", "projection/seen/1-00000000")]
        {
            assert!(
                matches!(entities.skip(kind, "held", work).await, Err(SetAsideError::Invalid(_))),
                "{work}"
            );
        }
        assert_eq!(entities.release("item", "held", None).await, Ok(1));
        cluster.sleep(SETTLING).await;
        assert_eq!(act(&node, "held", "count").await, Ok(5));
        assert_eq!(entities.set_aside().await, Ok(Vec::new()));
    });
}

#[test]
fn a_projection_names_its_bad_item_and_skips_only_that() {
    let start = |boot| app().start_simulated(boot, "");
    SimCluster::run(1, &["n1"], start, async |cluster| {
        let (node, ids) = (cluster.node("n1").await, ["a", "b", "c", "d", "refuse", "w", "x", "y", "z"]);
        let skip = async |id| {
            cluster.sleep(SETTLING).await;
            let error = node.statuses().await["projections"]["seen"]["error"].to_string();
            assert!(!error.contains("item/"), "{error}");
            let work = error.split(' ').find(|word| word.starts_with("projection/")).expect(&error);
            node.entities().unwrap().skip("item", id, work).await.unwrap();
            cluster.sleep(SETTLING).await;
        };
        let is_seen = async |id: &str, number: u64| {
            let (key, members) = (format!("seen/{id}/{number}"), node.cluster().unwrap());
            members.map().get(&key, Consistency::Linearizable).await.unwrap().value.is_some()
        };
        for id in ids {
            act(&node, id, "add").await.unwrap();
        }
        node.projection("seen", "item", Seen(node.clone())).unwrap();
        skip("refuse").await;
        for id in ids {
            assert_eq!(is_seen(id, 1).await, id != "refuse", "the state of {id}");
        }
        for number in 2..20 {
            act(&node, "a", if [2, 11].contains(&number) { "refuse" } else { "add" }).await.unwrap();
        }
        skip("a").await;
        assert!(is_seen("a", 10).await && !is_seen("a", 12).await);
        skip("a").await;
        for number in 2..20 {
            assert_eq!(is_seen("a", number).await, ![2, 11].contains(&number), "event {number}");
        }
    });
}
