//! The shop as it begins by default, with one shard.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use synod_app::synod::services::entities::NodeEntities;
use synod_app::synod::sim::SimCluster;

use super::paths::{left, order_of};
use super::{NODES, buy};
use crate::app;
use crate::entities::{Order, Phase};

const ORDERS: u32 = 12;

#[test]
fn checkouts_of_a_hot_item_count_once_when_the_only_host_crashes() {
    let test = async |cluster: SimCluster| {
        let node = cluster.node("n1").await;
        // Credit and stock suffice for eight orders.
        for id in 0..ORDERS {
            order_of(&node, &id.to_string(), 2, 17).await;
        }
        let shards = node.entities().unwrap().shards().await;
        assert_eq!(shards.len(), 1);
        let (host, answered) = (shards[0].host.clone().unwrap(), Cell::new(0));
        let answers = join_all((0..ORDERS).map(async |id| {
            cluster.sleep(Duration::from_millis(2) * id).await;
            let is_paid = buy(&cluster, id).await;
            if answered.replace(answered.get() + 1) == 0 {
                cluster.kill(&host);
            }
            is_paid
        }))
        .await;

        let node = cluster.any_node().await;
        assert_eq!(answers.iter().filter(|is_paid| **is_paid).count(), 8);
        assert_eq!(left(&node).await, [1, 1]);
        for (id, is_paid) in answers.into_iter().enumerate() {
            let order = node.entities_of::<Order>().unwrap().get(id.to_string());
            let phase = order.find().await.unwrap().unwrap().phase;
            assert_eq!(phase, if is_paid { Phase::Paid } else { Phase::Open }, "order {id}");
        }
    };
    SimCluster::run(0, &NODES, |boot| app(1).start_simulated(boot, ""), test);
}
