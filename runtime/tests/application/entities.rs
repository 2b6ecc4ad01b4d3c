//! `#[entity]` on whole nodes.

use synod::prelude::*;
use synod::sim::{SimCluster, for_each_seed};

use super::shop::{MINUTE, NAMES, Order, Stock, start};

#[test]
fn a_client_asks_and_tells_and_refuses_an_id_that_is_too_long() -> Result<(), Box<dyn std::error::Error>> {
    let test = async |cluster: SimCluster| {
        let node = cluster.node("n1").await;
        let stocks = node.entities_of::<Stock>()?;
        assert_eq!(stocks.get("apple").add(5).deadline(MINUTE).await?, 5);
        stocks.get("apple").add(2).tell().await?;
        assert_eq!(stocks.get("apple").count().await?, 7);

        assert_eq!(stocks.get("x".repeat(1024)).count().await?, 0);
        for length in [1025, 100_000] {
            let refused = stocks.get("x".repeat(length)).count().await;
            assert_eq!(refused, Err(AskError::not_executed(Cause::TooLarge)), "{length}");
        }
        assert_eq!(Stock::at("apple").count().await, Err(AskError::not_executed(Cause::Unbound)));
        Ok(())
    };
    SimCluster::run(1, &NAMES, start, test).value
}

#[test]
#[ignore = "slow"]
fn each_piece_is_sold_once_whatever_fails() {
    for_each_seed(0..2, |seed| {
        SimCluster::run(seed, &NAMES, start, async |cluster| {
            let stocks = cluster.node("n1").await.entities_of::<Stock>().unwrap();
            stocks.get("apple").add(10).deadline(MINUTE).await.unwrap();
            let customers = async {
                for id in 0..20 {
                    let order = async || cluster.any_node().await.entities_of::<Order>().unwrap();
                    while order().await.get(id.to_string()).place("apple", 1).await.is_err() {}
                    cluster.sleep(MINUTE / 60).await;
                }
            };
            tokio::join!(customers, cluster.disturb(MINUTE / 2));
            cluster.sleep(2 * MINUTE).await;

            let orders = cluster.node("n2").await.entities_of::<Order>().unwrap();
            let mut all = Vec::new();
            for id in 0..20 {
                all.push(orders.get(id.to_string()).status().await.unwrap());
            }
            let count = |status| all.iter().filter(|it| **it == status).count();
            assert_eq!((count(Order::Confirmed), count(Order::Expired)), (10, 10));
        });
    });
}
