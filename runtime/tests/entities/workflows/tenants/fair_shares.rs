//! Without any setting, no tenant or workflow takes all room for outside calls.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod::services::entities::WorkflowStatus;

use super::provider::{HANGS, Service, Shop, assert_paid, with_shop};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, SHARDS};

async fn notify(shop: &Shop, tenant: &str, count: usize, ms: u64, is_expected: bool) {
    let start = |n| async move {
        shop.order(&format!("{tenant}:{n:03}")).notify(ms, is_expected).start("hook").await.unwrap();
    };
    stream::iter(0..count).map(start).buffered(100).count().await;
}

#[test]
#[ignore = "medium"]
fn hanging_calls_stop_neither_another_tenant_nor_another_workflow() {
    with_shop(1, 4, async |shop| {
        notify(shop, "dead", 20, HANGS, false).await;
        for tenant in 0..4 * SHARDS {
            let hook = shop.order(&format!("{tenant}:1")).notify(10, false).start("hook").await.unwrap();
            assert_eq!(hook.status(Duration::from_millis(200)).await, Ok(WorkflowStatus::Done(())));
        }
        assert_paid(&[shop.charge("dead:paid", Service::Bank, 10).await]).await;
        assert_eq!(shop.provider.of("dead:").len(), 4 + 1);
    });
}

#[test]
#[ignore = "medium"]
fn waiting_workflows_leave_memory_and_keep_their_order() {
    with_shop(1, 2, async |shop| {
        notify(shop, "busy", 2, 4_000, false).await;
        notify(shop, "busy:later", 400, 20, false).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(shop.functions() <= 2 + 256, "{} are in memory", shop.functions());
        seconds(3).await;
        assert_eq!(shop.functions(), 2);
        seconds(15).await;
        let orders: Vec<_> = shop.provider.of("busy:later").into_iter().map(|it| it.order).collect();
        assert_eq!(orders, Vec::from_iter((0..400).map(|n| format!("busy:later:{n:03}"))));
        assert_eq!((shop.provider.peak("busy"), shop.functions()), (2, 0));
    });
}

#[test]
#[ignore = "medium"]
fn an_orderly_stop_lets_running_calls_end_and_stores_their_results() {
    with_shop(1, 3, async |shop| {
        notify(shop, "acme", 6, 2_000, false).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
        let host = shop.provider.of("")[0].node.clone();
        shop.deploy(&host).await;
        seconds(15).await;
        let on_host = shop.provider.of("").iter().take_while(|it| it.node == host).count();
        assert_eq!((shop.provider.of("").len(), shop.provider.peak(""), on_host), (6, 3, 3));
    });
}

#[test]
#[ignore = "medium"]
fn a_stop_of_all_nodes_stores_the_result_of_a_running_call() {
    with_shop(1, 3, async |shop| {
        notify(shop, "acme", 1, 2_000, false).await;
        seconds(1).await;
        let stop = async |name| shop.world.node(name).shutdown(Duration::from_secs(5)).await;
        futures_util::future::join_all(NAMES.map(stop)).await;
        shop.world.restart(None).await;
        seconds(10).await;
        assert_eq!(shop.provider.of("").len(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn status_names_the_entity_and_the_key_and_fails_only_for_unexpected_trouble() {
    for is_expected in [false, true] {
        with_shop(1, 2, async |shop| {
            notify(shop, "broken", 1, 0, is_expected).await;
            notify(shop, "dead", 5, HANGS, is_expected).await;
            seconds(65).await;
            let (problems, notes) = (shop.problems().await.concat(), shop.notes().await);
            let (shown, other) = if is_expected { (notes, problems) } else { (problems, notes) };
            assert!(shown.contains("broken:000") && shown.contains("answers 500"), "{shown}");
            assert!(shown.contains("dead") && shown.contains("waited over a minute"), "{shown}");
            assert_eq!(other, "");
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_restart_of_all_hosts_runs_each_parked_call() {
    with_shop(1, 2, async |shop| {
        notify(shop, "busy", 40, 500, false).await;
        seconds(3).await;
        shop.world.restart(None).await;
        seconds(30).await;
        let mut orders: Vec<_> = shop.provider.of("").into_iter().map(|it| it.order).collect();
        orders.sort();
        orders.dedup();
        assert_eq!((orders.len(), shop.functions()), (40, 0));
    });
}
