//! Inputs and signals that a workflow must not take: callers that a client chose, and forms that a run of release 0.2.0 would misread.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{Principal, TestEntity, WorkflowError, WorkflowStatus};
use synod::sim::{Boot, SimCluster};

use crate::entities::world::TIMEOUT;
use crate::recorded;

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

async fn host(builder: NodeBuilder, kinds: Kinds) -> Result<Node, Box<dyn std::error::Error>> {
    let node = builder.start().await?;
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
    let start = move |boot: Boot| {
        let kinds = Kinds::default();
        host(
            boot.builder(),
            if is_deployed.replace(true) { kinds.entity::<Till>() } else { kinds.entity::<OpenTill>() },
        )
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let run = async |id| cluster.node("a").await.entities().unwrap().workflow("till", "1", id);
        // Only JSON may have a field that is no parameter.
        let forge = Box::pin(async { run("forged").await.for_outsider().start("till.Pay", OF_BOB).await });
        synod::internal::actors::actor::CallRules::OF_HTTP_API.around(forge).await.0.unwrap();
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
fn only_a_run_without_observations_refuses_the_forms_of_json() {
    let start =
        |boot: Boot| host(recorded::migrated(&boot, "waiting-till"), Kinds::default().entity::<Till>());
    SimCluster::run(recorded::SEED, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        let run = |id: &str| node.entities().unwrap().workflow("till", "1", id);
        for (n, value) in JSON_FORMS.map(Bytes::from_static).into_iter().enumerate() {
            assert_eq!(run("old").signal("more", value.clone()).await, Err(WorkflowError::from(UNREADABLE)));
            let new = run(&format!("new {n}"));
            new.start("till.Count", value.clone()).await.unwrap();
            new.signal("more", value).await.unwrap();
        }
        run("old").signal("more", Bytes::from_static(b"\x80")).await.unwrap();
        assert!(matches!(run("old").status(TIMEOUT).await, Ok(WorkflowStatus::Done(_))));
    });
}
