//! Inputs and signals that a workflow must not take: callers that a client chose, and forms that release 8216cee cannot read.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{Principal, TestEntity, WorkflowError, WorkflowStatus};
use synod::sim::{Boot, SimCluster};

use crate::entities::world::TIMEOUT;

const HOUR: Duration = Duration::from_secs(3_600);
const UNREADABLE: AskError = AskError::not_executed(Cause::Decode);
/// The message `till.Pay` with the caller bob.
const OF_BOB: Bytes = Bytes::from_static(b"\x81\xa7@caller\xc4\x061:abob");
/// `{"counts": {"1": 2}}` and `{"file": [1]}`
const JSON_FORMS: [&[u8]; 2] = [b"\x81\xa6counts\x81\xa11\x02", b"\x81\xa4file\x91\x01"];

#[derive(Default, Serialize, Deserialize)]
struct Till;

#[entity("till")]
impl Till {
    fn apply(&mut self, (): ()) {}

    pub(crate) async fn pay(flow: Workflow<Self>, #[caller] caller: Principal) -> Result<String, StepError> {
        flow.signal::<()>("go", HOUR).await?;
        Ok(caller.subject().to_owned())
    }

    pub(crate) async fn relay(flow: Workflow<Self>) -> Result<bool, StepError> {
        flow.sleep("first", HOUR).await?;
        Ok(flow.signal::<TillPay>("pay", HOUR).await?.is_some())
    }

    pub(crate) async fn count(
        flow: Workflow<Self>,
        #[serde(default)] counts: BTreeMap<u8, u8>,
        #[serde(default, with = "synod::wire::slice")] file: Bytes,
    ) -> Result<usize, StepError> {
        flow.signal::<TillCount>("more", HOUR).await?;
        Ok(counts.len() + file.len())
    }
}

/// The earlier program.
#[derive(Default, Serialize, Deserialize)]
struct OpenTill;

#[entity("till", clients)]
impl OpenTill {
    fn apply(&mut self, (): ()) {}

    pub(crate) async fn pay(flow: Workflow<Self>) -> Result<String, StepError> {
        flow.signal::<()>("go", HOUR).await.map(|_| String::new())
    }
}

async fn host(boot: Boot, kinds: Kinds) -> Result<Node, Box<dyn std::error::Error>> {
    let node = boot.builder().found_unfinished().start().await?;
    node.host_entities(["a"], kinds, EntityOptions { shards: 1, ..EntityOptions::default() }).await?;
    Ok(node)
}

#[test]
fn no_signal_has_a_caller() {
    let forged = || synod::wire::decode::<TillPay>(&OF_BOB, 100).unwrap();
    let mut run = TestEntity::<Till>::new("1").start(|it| it.relay());
    run.signal("pay", forged()).unwrap();
    run.advance(HOUR).unwrap();
    assert_eq!(run.waiting_for(), ["pay"]);
    assert_eq!(run.signal("pay", forged()), Err(UNREADABLE.into()));
    run.advance(HOUR).unwrap();
    assert_eq!(run.status(), WorkflowStatus::Done(false));
}

#[test]
fn a_caller_that_a_client_stored_does_not_count_after_a_deploy() {
    let is_deployed = Rc::new(Cell::new(false));
    let start = move |boot| {
        let kinds = Kinds::default();
        host(
            boot,
            if is_deployed.replace(true) { kinds.entity::<Till>() } else { kinds.entity::<OpenTill>() },
        )
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let run = async |id| cluster.node("a").await.entities().unwrap().workflow("till", "1", id);
        cluster.node("a").await.finish_upgrade().await.unwrap();
        // Only JSON may have a field that is no parameter.
        let forge = Box::pin(async { run("forged").await.for_outsider().start("till.Pay", OF_BOB).await });
        synod::actor::CallRules::OF_HTTP_API.around(forge).await.0.unwrap();
        cluster.restart("a");
        run("verified").await.start("till.Pay", OF_BOB).await.unwrap();
        cluster.restart("a");
        let outcome = async |id| {
            run(id).await.signal("go", Bytes::from_static(b"\xc0")).await.unwrap();
            format!("{:?}", run(id).await.status(TIMEOUT).await.unwrap())
        };
        let (verified, forged) = (outcome("verified").await, outcome("forged").await);
        assert!(verified.contains("bob") && forged.contains("Paused"), "{verified} {forged}");
    });
}

#[test]
fn what_an_earlier_version_cannot_read_waits_for_the_end_of_the_upgrade() {
    SimCluster::run(
        1,
        &["a"],
        |boot| host(boot, Kinds::default().entity::<Till>()),
        async |cluster| {
            let node = cluster.node("a").await;
            for is_finished in [false, true] {
                let expected = |cause| {
                    if is_finished { Ok(()) } else { Err(WorkflowError::from(AskError::not_executed(cause))) }
                };
                let run = |id: &str| node.entities().unwrap().workflow("till", &is_finished.to_string(), id);
                assert_eq!(run("pay").start("till.Pay", OF_BOB).await, expected(Cause::Unsupported));
                for (n, value) in JSON_FORMS.map(Bytes::from_static).into_iter().enumerate() {
                    assert_eq!(
                        run(&format!("input {n}")).start("till.Count", value.clone()).await,
                        expected(Cause::Decode)
                    );
                    let waiting = run(&format!("signal {n}"));
                    waiting.start("till.Count", Bytes::from_static(b"\x80")).await.unwrap();
                    assert_eq!(waiting.signal("more", value).await, expected(Cause::Decode));
                }
                node.finish_upgrade().await.unwrap();
            }
        },
    );
}

#[test]
fn record_tills() {
    let start = |boot| host(boot, Kinds::default().entity::<Till>());
    SimCluster::run(1, &["a"], start, async |cluster| {
        let waiting = cluster.node("a").await.entities().unwrap().workflow("till", "1", "old");
        waiting.start("till.Count", Bytes::from_static(b"\x80")).await.unwrap();
        cluster.sleep(Duration::from_secs(1)).await;
        crate::recorder::record(&cluster, &["a"], "waiting-till").await;
    });
}
