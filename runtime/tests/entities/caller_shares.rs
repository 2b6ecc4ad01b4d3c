//! Only a caller above its share of a half-used budget is refused.

use std::time::Duration;

use futures_util::future::try_join_all;
use synod::internal::actors::actor::{CallRules, CallerShare};
use synod::internal::entities::GatewayAccess;
use synod::prelude::*;
use synod::services::entities::{Entities, IdempotencyError, TransactionError, WorkflowOptions};
use synod::sim::SimCluster;
use tokio::time::sleep;

use crate::entities::repetitions::host;
use crate::entities::world::TIMEOUT;

const KEPT: Duration = Duration::from_secs(32);
/// A workflow leaves memory in this time.
const REST: Duration = Duration::from_secs(5);
const NO_FIELDS: Bytes = Bytes::from_static(b"\x80");

#[derive(Default, Serialize, Deserialize)]
struct Printer;

#[entity("printer")]
impl Printer {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn print(printer: &mut Live<Self>) -> String {
        printer.persist(());
        "x".repeat(50_000)
    }

    pub(crate) async fn stall(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.call("stall", async |_| std::future::pending().await).await
    }
}

#[derive(Default, Serialize, Deserialize)]
struct PrintShop;

#[entity("shop")]
impl PrintShop {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn bill(shop: &mut Live<Self>) {
        shop.persist(());
    }

    pub(crate) async fn spread(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.sleep("rest", REST).await?;
        let children = (0..50).map(|at| flow.child(format!("child {at}"), Printer::at("shared").stall()));
        try_join_all(children).await.map(drop)
    }
}

fn run(test: impl AsyncFnOnce(Node)) {
    let start = |boot| {
        let mut options = WorkflowOptions::default();
        options.calls_max = 80;
        let kinds = Kinds::default()
            .entity::<Printer>()
            .entity::<PrintShop>()
            .with_workflow_options("printer", options);
        host(boot, kinds.with_keys_kept(KEPT).with_kept_answers_budget(960_000))
    };
    SimCluster::run(1, &["a"], start, async |cluster| test(cluster.node("a").await).await);
}

async fn in_share<T>(share: CallerShare, call: impl Future<Output = T>) -> T {
    let request = Box::pin(async {
        share.make_current();
        call.await
    });
    CallRules::default().around(request).await.0
}

async fn stall(entities: &Entities, caller: &str, id: u32) -> Result<(), WorkflowError> {
    sleep(Duration::from_millis(10)).await;
    let workflow = entities.workflow("printer", caller, &id.to_string());
    in_share(CallerShare::of(caller), workflow.start("printer.Stall", NO_FIELDS)).await
}

#[test]
fn kept_answers_have_shares() {
    run(async |node| {
        let entities = node.entities().unwrap();
        let print = async |caller: &str, key: u32| {
            let (key, entity) = (key.to_string(), ("printer", caller));
            let call = entities.call_once_with(
                GatewayAccess::Member,
                entity,
                &key,
                "printer.Print",
                NO_FIELDS,
                TIMEOUT,
            );
            in_share(CallerShare::of(caller), call).await.map(drop)
        };
        for key in 0..10 {
            print("hog", key).await.unwrap();
        }
        assert_eq!(print("hog", 10).await, Err(IdempotencyError::OverShare));
        assert_eq!(stall(&entities, "hog", 0).await, Err(WorkflowError::OverShare));
        assert_eq!([print("hog", 9).await, print("ann", 0).await], [Ok(()); 2]);
        sleep(KEPT / 4).await;
        assert_eq!(print("hog", 10).await, Ok(()));
    });
}

#[test]
fn running_workflows_have_shares() {
    run(async |node| {
        let entities = node.entities().unwrap();
        for (caller, count) in [("hog", 40), ("ann", 32)] {
            for id in (0..count).chain([0]) {
                stall(&entities, caller, id).await.unwrap();
            }
            assert_eq!(stall(&entities, caller, count).await, Err(WorkflowError::OverShare));
        }
        entities.workflow("printer", "ann", "0").kill().await.unwrap();
        assert_eq!(stall(&entities, "ann", 32).await, Ok(()));
    });
}

#[test]
fn keys_of_transactions_have_shares() {
    run(async |node| {
        node.finish_upgrade().await.unwrap();
        let printer = node.entities_of::<Printer>().unwrap().get("1");
        let shop = node.entities_of::<PrintShop>().unwrap().get("1");
        let order = async |share: CallerShare, key: u32| {
            let order = node.transact((printer.print(), shop.bill())).idempotent(&key.to_string());
            in_share(share, order.into_future()).await.map(drop)
        };
        for key in 0..10 {
            order(CallerShare::of("hog"), key).await.unwrap();
        }
        assert_eq!(order(CallerShare::of("hog"), 10).await, Err(TransactionError::OverShare));
        let reordered = node.transact((shop.bill(), printer.print())).idempotent("9");
        in_share(CallerShare::of("hog"), reordered.into_future()).await.unwrap();
        assert_eq!(order(CallerShare::of("ann"), 10).await, Ok(()));
    });
}

#[test]
fn children_count_for_the_caller_of_their_parent() {
    run(async |node| {
        node.finish_upgrade().await.unwrap();
        let entities = node.entities().unwrap();
        let spread = async |caller: &str, id: &str| {
            let workflow = entities.workflow("shop", caller, id);
            in_share(CallerShare::of(caller), workflow.start("shop.Spread", NO_FIELDS)).await
        };
        spread("hog", "first").await.unwrap();
        sleep(REST + Duration::from_secs(3)).await;
        assert_eq!(spread("hog", "second").await, Err(WorkflowError::OverShare));
        assert_eq!(spread("ann", "first").await, Ok(()));
    });
}
