//! The workflow of the manual, in the test kit and on a cluster.

use std::sync::Arc;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{TestEntity, WorkflowStatus};
use synod::sim::{Boot, SimCluster};

use super::shop::Stock;

const DAY: Duration = Duration::from_secs(86_400);

struct Bank;

impl Bank {
    async fn pay(&self, key: &str, amount: u64) -> Result<String, std::io::Error> {
        Ok(format!("{amount} for {key}"))
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Refund {
    states: Vec<String>,
}

#[entity("refund")]
impl Refund {
    fn apply(&mut self, state: String) {
        self.states.push(state);
    }

    pub(crate) async fn settle(workflow: Workflow<Self>, amount: u64) -> Result<String, StepError> {
        workflow.change("open", |refund| refund.persist("open".to_owned())).await?;
        let paid = async {
            if workflow.signal("approved", 7 * DAY).await? != Some(true) {
                return Err(StepError::new("the refund was not approved"));
            }
            workflow.ask("restock", Stock::at("apple").add(1)).await?;
            let bank = || workflow.settings::<Bank>();
            workflow.call("pay", async |key| Ok(bank().pay(&key, amount).await?)).await
        };
        let paid = paid.await;
        let state = if paid.is_ok() { "paid" } else { "dropped" };
        workflow.without_cancel().change("close", move |it| it.persist(state.to_owned())).await?;
        paid
    }
}

#[test]
fn a_test_gives_the_results_of_steps() -> Result<(), Box<dyn std::error::Error>> {
    let mut refund = TestEntity::<Refund>::new("r1").start(|it| it.settle(30));
    refund.signal("approved", true)?;
    assert_eq!(refund.asked("restock"), Some(Stock::at("apple").add(1).into()));
    refund.complete("restock", 1);
    refund.fail("pay", CallError::retry("the bank is down"));
    refund.restart();
    refund.advance(Duration::from_secs(1))?;
    refund.complete("pay", "receipt");
    assert_eq!(refund.status(), WorkflowStatus::Done("receipt".to_owned()));
    assert_eq!(refund.entity().take_events(), ["open", "paid"]);
    Ok(())
}

#[test]
fn a_deadline_a_cancel_and_a_pause_need_no_node() {
    let start = || TestEntity::<Refund>::new("r1").start(|it| it.settle(30));
    let (mut late, mut cancelled, mut paused) = (start(), start(), start());
    late.advance(7 * DAY - Duration::from_millis(1)).unwrap();
    assert_eq!(late.waiting_for(), ["approved"]);
    late.advance(Duration::from_millis(1)).unwrap();
    assert_eq!(late.status(), WorkflowStatus::Failed(StepError::new("the refund was not approved")));
    assert_eq!(late.signal("approved", true), Err(WorkflowError::TooLate));

    cancelled.cancel().unwrap();
    assert!(matches!(cancelled.status(), WorkflowStatus::Failed(error) if error.is_cancelled()));
    assert_eq!(cancelled.entity().take_events(), ["open", "dropped"]);

    paused.signal("approved", true).unwrap();
    paused.complete("restock", 1);
    for _ in 0..70 {
        paused.fail("pay", CallError::retry("the bank is down"));
        paused.advance(DAY).unwrap();
        paused.restart();
    }
    assert_eq!(paused.pause_reason(), Some("step \"pay\" failed at attempt 70: the bank is down"));
    paused.resume().unwrap();
    assert_eq!((paused.status(), paused.waiting_for()), (WorkflowStatus::Running, vec!["pay".to_owned()]));
}

async fn start(boot: Boot) -> Result<Node, Box<dyn std::error::Error>> {
    let node = boot.builder().start().await?;
    let kinds = Kinds::default().entity::<Stock>().entity::<Refund>().with_settings(Arc::new(Bank));
    node.host_entities(boot.names(), kinds, EntityOptions { shards: 2, ..EntityOptions::default() }).await?;
    Ok(node)
}

async fn use_both(node: &Node) -> Result<(), Box<dyn std::error::Error>> {
    let (refunds, stocks) = (node.entities_of::<Refund>()?, node.entities_of::<Stock>()?);
    refunds.get("r1").settle(30).start("ticket-17").await?;

    let refund = refunds.get("r1").workflow::<RefundSettle>("ticket-17");
    refund.signal("approved", true).await?;
    let receipt = refund.result().await?;
    assert!(receipt.starts_with("30 for "), "{receipt}");

    let first = stocks.get("apple").add(5).idempotent("delivery-42").await?;
    let again = stocks.get("apple").add(5).idempotent("delivery-42").await?;
    assert_eq!(first, again);
    assert_eq!(stocks.get("apple").count().await?, 6);
    Ok(())
}

#[test]
fn a_caller_starts_signals_and_waits() {
    SimCluster::run(0, &["n1"], start, async |cluster| use_both(&cluster.node("n1").await).await.unwrap());
}

#[test]
fn signals_of_a_wrong_type_are_refused_and_take_no_room() {
    let (mut refund, large) =
        (TestEntity::<Refund>::new("r1").start(|it| it.settle(30)), "x".repeat(200_000));
    for _ in 0..100 {
        assert_eq!(refund.signal("approved", &large), Err(AskError::not_executed(Cause::Decode).into()));
    }
    assert_eq!(refund.signal("approved", true), Ok(()));
}
