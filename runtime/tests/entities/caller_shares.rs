//! Only a caller above its share of a half-used budget is refused.

use std::sync::Arc;
use std::time::Duration;

use synod::actor::{CallRules, CallerShare};
use synod::prelude::*;
use synod::services::entities::{Entities, GatewayAccess, IdempotencyError, WorkflowOptions};
use synod::sim::SimCluster;
use tokio::time::sleep;

use crate::entities::repetitions::host;
use crate::entities::world::TIMEOUT;

const KEPT: Duration = Duration::from_secs(32);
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

fn run(test: impl AsyncFnOnce(Arc<Entities>)) {
    let start = |boot| {
        let mut options = WorkflowOptions::default();
        options.calls_max = 80;
        let kinds = Kinds::default().entity::<Printer>().with_workflow_options("printer", options);
        host(boot, kinds.with_keys_kept(KEPT).with_kept_answers_budget(960_000))
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        test(cluster.node("a").await.entities().unwrap()).await
    });
}

fn strict(caller: &str) -> CallerShare {
    let mut share = CallerShare::of(caller);
    share.is_of_strict_route = true;
    share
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
    in_share(strict(caller), workflow.start("printer.Stall", NO_FIELDS)).await
}

#[test]
fn kept_answers_have_shares() {
    run(async |entities| {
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
            in_share(strict(caller), call).await.map(drop)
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
    run(async |entities| {
        for (caller, count) in [("hog", 40), ("ann", 32)] {
            for id in (0..count).chain([0]) {
                stall(&entities, caller, id).await.unwrap();
            }
            assert_eq!(stall(&entities, caller, count).await, Err(WorkflowError::OverShare));
        }
        let lenient = entities.workflow("printer", "hog", "other");
        assert_eq!(
            in_share(CallerShare::of("hog"), lenient.start("printer.Stall", NO_FIELDS)).await,
            Ok(()),
            "neither kind nor route is strict"
        );
        entities.workflow("printer", "ann", "0").kill().await.unwrap();
        assert_eq!(stall(&entities, "ann", 32).await, Ok(()));
    });
}
