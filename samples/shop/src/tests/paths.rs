//! The transaction and the workflow side by side, also across an upgrade: each order is paid once.

use std::time::Duration;

use futures_util::future::{join, join3};
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::synod::services::kv::{Call, Consistency, Put};
use synod_app::synod::sim::SimCluster;

use super::{DEADLINE, NODES, SHARDS};
use crate::app;
use crate::entities::{Order, OrderRef, Stock, User};

/// An order of so many apples, each on its own line. The user can afford `plenty`, and so many are in stock.
pub(super) async fn order_of(node: &Node, id: &str, lines: usize, plenty: u64) -> OrderRef {
    node.entities_of::<Stock>().unwrap().get("apple").create(1, plenty).deadline(DEADLINE).await.unwrap();
    node.entities_of::<User>().unwrap().get("ada").create(plenty).deadline(DEADLINE).await.unwrap();
    let order = node.entities_of::<Order>().unwrap().get(id);
    order.create("ada", vec!["apple".into(); lines], 1).deadline(DEADLINE).await.unwrap().unwrap();
    order
}

async fn buy(node: &Node, id: &str) {
    let answer = SimClient::of(node).post(&format!("/orders/checkout/{id}"), ()).await.unwrap();
    assert_eq!(answer.status(), 200, "{}", answer.text());
}

/// The credit and the stock.
pub(super) async fn left(node: &Node) -> [u128; 2] {
    let credit = node.entities_of::<User>().unwrap().get("ada").credit().await.unwrap().unwrap();
    [credit, node.entities_of::<Stock>().unwrap().get("apple").find().await.unwrap().unwrap().0]
}

#[test]
#[ignore = "slow"]
fn transactions_that_race_each_other_a_workflow_or_a_new_line_take_the_cost_once() {
    let test = async |cluster: SimCluster| {
        let (one, other) = (cluster.node("n1").await, cluster.node("n2").await);
        for round in 0..12 {
            let (id, delay) = (round.to_string(), Duration::from_millis(round / 2));
            let plenty = if round % 2 == 0 { 2 } else { 9 };
            let order = order_of(&one, &id, 2, plenty).await;
            let workflow = async {
                cluster.sleep(delay).await;
                order.begin_checkout().await.unwrap().unwrap();
            };
            join3(buy(&one, &id), buy(&other, &id), workflow).await;
            cluster.sleep(Duration::from_millis(200)).await;
            assert_eq!(left(&one).await, [u128::from(plenty) - 2; 2], "round {round}");

            order_of(&one, &id, 2, 9).await;
            let add = async {
                cluster.sleep(delay).await;
                order.add_item("apple", 1, 1).await.unwrap().is_ok()
            };
            let ((), is_added) = join(buy(&one, &id), add).await;
            assert_eq!(left(&one).await, [7 - u128::from(is_added); 2], "round {round}");
        }
        for lines in [0, 62, 63] {
            order_of(&one, "long", lines, 100).await;
            buy(&one, "long").await;
            assert_eq!(left(&one).await, [100 - lines as u128; 2]);
        }
    };
    SimCluster::run(0, &NODES, |boot| app(SHARDS).start_simulated(boot, ""), test);
}

#[test]
#[ignore = "slow"]
fn the_earlier_lists_are_deleted_once_the_index_answers() {
    let start = |boot| app(SHARDS).start_simulated(boot, "");
    SimCluster::run(0, &NODES, start, async |cluster| {
        let node = cluster.node("n1").await;
        let (client, map) = (SimClient::of(&node), node.cluster().unwrap().map().clone());
        let list = async |after: &str| {
            let answer = client.get(&format!("/orders/list/ada?after={after}")).await.unwrap();
            answer.json::<serde_json::Value>()["orders"].take()
        };
        let row =
            |id, paid, cost| json!({ "order_id": id, "user_id": "ada", "paid": paid, "total_cost": cost });
        order_of(&node, "a", 2, 9).await;
        map.put(Put::new("shop/users/ada/a", ""), Call::default()).await.unwrap();
        buy(&node, "a").await;
        assert_eq!(list("").await, json!([row("a", true, 2)]));
        let order = order_of(&node, "b", 60, 200).await;
        assert_eq!(list("a").await, json!([row("b", false, 60)]));

        cluster.restart("n3");
        cluster.sleep(Duration::from_secs(5)).await;
        order.begin_checkout().await.unwrap().unwrap();
        assert!(left(&node).await[1] > 140, "the workflow still runs");
        buy(&node, "b").await;
        cluster.sleep(Duration::from_secs(6)).await;
        assert_eq!(left(&node).await, [140; 2]);
        assert_eq!(list("").await, json!([row("a", true, 2), row("b", true, 60)]));
        assert_eq!(list("a").await, json!([row("b", true, 60)]));
        assert!(map.get("shop/users/ada/a", Consistency::Linearizable).await.unwrap().value.is_none());
    });
}
