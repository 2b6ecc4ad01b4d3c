//! Tests of one account, and of the bank while its nodes fail.

use std::time::Duration;

use synod_app::prelude::*;
use synod_app::synod::services::entities::{TestEntity, WorkflowStatus};
use synod_app::synod::sim::{SimCluster, for_each_seed};

use crate::{account::Account, app};

#[test]
fn a_payout_without_approval_is_refunded() {
    let mut ada = TestEntity::<Account>::new("ada");
    ada.call(|it| it.deposit(100)).unwrap();
    let mut payout = ada.start(|it| it.payout(40));
    payout.advance(Duration::from_hours(25)).unwrap();
    assert_eq!(payout.status(), WorkflowStatus::Done("refunded".to_owned()));
}

#[test]
fn crashes_lose_no_money() {
    for_each_seed(0..2, |seed| {
        let start = |boot| app().start_simulated(boot, "");
        SimCluster::run(seed, &["n1", "n2", "n3"], start, async |cluster| {
            let account = async |id: &str| {
                let node = cluster.any_node().await;
                node.entities_of::<Account>().unwrap().get(id)
            };
            account("ada").await.deposit(100).await.unwrap();
            for node in ["n1", "n2", "n3"] {
                account("ada").await.transfer("bob", 10).await.unwrap().unwrap();
                // A power failure, while the money is on its way.
                cluster.restart(node);
                cluster.sleep(Duration::from_secs(10)).await;
            }
            assert_eq!(account("ada").await.balance().await, Ok(70));
            assert_eq!(account("bob").await.balance().await, Ok(30));
        });
    });
}
