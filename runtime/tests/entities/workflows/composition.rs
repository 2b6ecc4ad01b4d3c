//! Children, continuations, typed signals and errors, streams of calls, and exported histories, on a node.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::error::Error;
use std::fmt;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::select;
use futures_util::stream::{FuturesUnordered, StreamExt};
use synod::prelude::*;
use synod::services::entities::{TestEntity, WorkflowOptions, WorkflowSignal, WorkflowStatus};
use synod::sim::{Boot, SimCluster};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const PAID: WorkflowSignal<u64> = WorkflowSignal::new("paid");

thread_local! {
    /// The name and the key of each call that returned.
    static CALLS: RefCell<Vec<(String, String)>> = const { RefCell::new(Vec::new()) };
    static ROUNDS: Cell<u32> = const { Cell::new(0) };
    static HAS_APPROVAL: Cell<bool> = const { Cell::new(true) };
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum PlanError {
    TooLittle(u64),
    Step(StepError),
}

impl From<StepError> for PlanError {
    fn from(error: StepError) -> Self {
        Self::Step(error)
    }
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Plan;

#[entity("plan")]
impl Plan {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn pay(plan: &mut Live<Self>, id: String, round: u32, cents: u64) {
        plan.this().workflow::<PlanBill>(&id).send(PAID.numbered(round), cents, plan);
    }

    pub(crate) fn begin(plan: &mut Live<Self>, rounds: u32) {
        plan.this().poll(rounds).send("w", plan);
    }

    pub(crate) async fn bill(flow: Workflow<Self>, round: u32, sum: u64) -> Result<u64, PlanError> {
        let flow = flow.strict();
        call(&flow, "invoice", 0).await?;
        match flow.wait_for(PAID.numbered(round), HOUR).await {
            Ok(Some(cents @ ..5)) => Err(PlanError::TooLittle(cents)),
            Ok(Some(cents)) if round == 2 => Ok(sum + cents),
            Ok(cents) => Ok(flow
                .continue_as(Self::at(flow.entity_id()).bill(round + 1, sum + cents.unwrap_or(0)))
                .await?),
            Err(error) => {
                call(&flow.without_cancel(), "void", 0).await?;
                Err(error.into())
            }
        }
    }

    pub(crate) async fn parent(flow: Workflow<Self>) -> Result<u64, StepError> {
        flow.child("child", Self::at("other").bill(1, 0)).await
    }

    pub(crate) async fn impatient(flow: Workflow<Self>) -> Result<(), StepError> {
        select(pin!(Self::parent(flow.clone())), pin!(flow.sleep("deadline", SECOND))).await;
        Ok(())
    }

    pub(crate) async fn postponed(flow: Workflow<Self>) -> Result<(), StepError> {
        select(pin!(call(&flow, "charge", 0)), pin!(flow.change("at once", |_| ()))).await;
        flow.without_cancel().sleep("delay", SECOND / 2).await?;
        call(&flow, "charge", 0).await
    }

    pub(crate) async fn batch(flow: Workflow<Self>) -> Result<(), StepError> {
        let pay = async |n: u32| call(&flow, &format!("pay {n}"), 1 + n % 3).await.map(|()| n);
        let mut paid: FuturesUnordered<_> = (0..6).map(&pay).collect();
        while let Some(n) = paid.next().await {
            call(&flow, &format!("mail {}", n?), 5).await?;
        }
        Ok(())
    }

    pub(crate) async fn poll(flow: Workflow<Self>, rounds: u32) -> Result<(), StepError> {
        for round in 0..rounds {
            ROUNDS.set(ROUNDS.get() + 1);
            flow.sleep(format!("wait {round}"), 3 * SECOND).await?;
        }
        Ok(())
    }

    pub(crate) async fn review(flow: Workflow<Self>) -> Result<(), StepError> {
        for page in u8::from(!HAS_APPROVAL.get())..3 {
            flow.change(format!("page {page}"), |_| "x".repeat(200_000)).await?;
        }
        if HAS_APPROVAL.get() {
            flow.signal::<bool>("approved", HOUR).await?;
        }
        Ok(())
    }
}

/// It fails unless its result beats a timeout that passes while nobody polls it.
async fn call(flow: &Workflow<Plan>, name: &str, seconds: u32) -> Result<(), StepError> {
    let attempt = async |key| {
        sleep(seconds * SECOND).await;
        CALLS.with_borrow_mut(|calls| calls.push((name.to_owned(), key)));
        Ok(())
    };
    flow.with_retry(RetryPolicy::fail_after(1).timeout((seconds + 1) * SECOND)).call(name, attempt).await
}

fn calls() -> Vec<String> {
    let (names, keys): (Vec<_>, BTreeSet<_>) = CALLS.take().into_iter().unzip();
    assert_eq!(names.len(), keys.len(), "a key was used twice: {names:?}");
    names
}

async fn start(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let (node, mut options) = (boot.builder().start().await?, WorkflowOptions::default());
    options.calls_max = 2;
    let kinds = Kinds::default().entity::<Plan>().with_workflow_options("plan", options);
    node.host_entities(boot.names(), kinds, EntityOptions { shards: 2, ..EntityOptions::default() }).await?;
    Ok(node)
}

fn run(test: impl AsyncFnOnce(SimCluster)) {
    CALLS.take();
    ROUNDS.take();
    HAS_APPROVAL.set(true);
    SimCluster::run(0, &["n1"], start, test);
}

async fn plan(cluster: &SimCluster, id: &str) -> PlanRef {
    cluster.node("n1").await.entities_of::<Plan>().unwrap().get(id)
}

#[test]
fn a_continued_workflow_keeps_early_signals_and_gives_calls_new_keys() {
    run(async |cluster| {
        let bill = plan(&cluster, "1").await.bill(0, 0).start("w").await.unwrap();
        bill.signal("unasked", ()).await.unwrap();
        for (round, cents) in [(2, 700), (0, 5)] {
            bill.notify(PAID.numbered(round), cents).await.unwrap();
        }
        cluster.sleep(SECOND).await;
        cluster.restart("n1");
        let one = plan(&cluster, "1").await;
        let bill = one.bill(0, 0).start("w").await.unwrap();
        bill.notify(PAID.numbered(0), 5).await.unwrap();
        one.pay("w", 1, 60).await.unwrap();
        assert_eq!(bill.status(9 * SECOND).await, Ok(WorkflowStatus::Done(765)));
        assert_eq!(calls(), ["invoice"; 3]);
        let pool = cluster.node("n1").await.entities().unwrap();
        let report = pool.inspect_workflow("plan", "1", "w", SECOND).await.unwrap().unwrap();
        assert_eq!((report.run, report.untaken_signals), (2, vec!["unasked".to_owned()]));
    });
}

#[test]
fn a_child_gives_its_result_or_its_own_error() {
    run(async |cluster| {
        for (id, cents, expected) in [("a", 5, Ok(10)), ("b", 3, Err(Some(PlanError::TooLittle(3))))] {
            plan(&cluster, "1").await.parent().start(id).await.unwrap();
            cluster.sleep(SECOND).await;
            cluster.restart("n1");
            let pool = cluster.node("n1").await.entities().unwrap();
            let report = pool.inspect_workflow("plan", "1", id, 9 * SECOND).await.unwrap().unwrap();
            let child = plan(&cluster, "other")
                .await
                .workflow::<PlanBill>(report.steps[0].result["id"].as_str().unwrap());
            for round in [2, 1] {
                child.notify(PAID.numbered(round), cents).await.unwrap();
            }
            let result = match plan(&cluster, "1").await.workflow::<PlanParent>(id).status(9 * SECOND).await {
                Ok(WorkflowStatus::Done(sum)) => Ok(sum),
                Ok(WorkflowStatus::Failed(error)) => Err(error.downcast()),
                other => panic!("{other:?}"),
            };
            assert_eq!(result, expected);
        }
    });
}

#[test]
fn a_cancel_and_a_lost_race_reach_a_child() {
    run(async |cluster| {
        let one = plan(&cluster, "1").await;
        let parent = one.parent().start("a").await.unwrap();
        cluster.sleep(3 * SECOND).await;
        parent.cancel().await.unwrap();
        assert!(
            matches!(parent.status(SECOND).await, Ok(WorkflowStatus::Failed(error)) if error.is_cancelled())
        );
        assert_eq!(calls(), ["invoice", "void"]);
        one.impatient().run("b").await.unwrap();
        cluster.sleep(SECOND).await;
        assert_eq!(calls(), ["invoice", "void"]);
    });
}

#[test]
fn the_parent_of_an_erased_child_goes_on() {
    run(async |cluster| {
        let parent = plan(&cluster, "1").await.parent().start("w").await.unwrap();
        cluster.sleep(3 * SECOND).await;
        cluster.node("n1").await.entities().unwrap().erase("plan", "other", 9 * SECOND).await.unwrap();
        let status = parent.status(9 * SECOND).await.unwrap();
        assert!(
            matches!(&status, WorkflowStatus::Failed(it) if it.reason().contains("erased")),
            "{status:?}"
        );
    });
}

#[test]
fn a_call_that_was_dropped_before_its_attempt_does_not_begin_after_a_cancel() {
    run(async |cluster| {
        let postponed = plan(&cluster, "1").await.postponed().start("w").await.unwrap();
        postponed.cancel().await.unwrap();
        let Err(WorkflowError::Failed(error)) = postponed.result().await else { panic!("{:?}", calls()) };
        assert_eq!((error.outcome(), calls()), (Outcome::NotExecuted, Vec::new()));
    });
}

#[test]
fn calls_that_nobody_polls_block_no_others() {
    run(async |cluster| {
        let one = plan(&cluster, "1").await;
        for batch in [one.batch().start("a").await.unwrap(), one.batch().start("b").await.unwrap()] {
            assert_eq!(batch.status(120 * SECOND).await, Ok(WorkflowStatus::Done(())));
        }
        assert_eq!(calls().len(), 24);
    });
}

#[test]
fn a_loop_is_not_replayed_in_each_round() {
    run(async |cluster| {
        plan(&cluster, "1").await.poll(30).run("w").await.unwrap();
        assert!(ROUNDS.get() <= 60, "{}", ROUNDS.get());
    });
}

#[test]
fn a_start_or_signal_of_a_handler_that_cannot_count_is_listed() {
    run(async |cluster| {
        let (one, pool) = (plan(&cluster, "1").await, cluster.node("n1").await.entities().unwrap());
        for (rounds, listed) in [(0, 0), (0, 1), (1, 2)] {
            one.begin(rounds).await.unwrap();
            cluster.sleep(3 * SECOND).await;
            assert_eq!(pool.failed_sends().await.sends.len(), listed);
        }
        one.pay("absent", 0, 5).await.unwrap();
        cluster.sleep(3 * SECOND).await;
        assert_eq!((pool.failed_sends().await.sends.len(), ROUNDS.get()), (3, 0));
    });
}

#[test]
fn an_export_and_a_resume_replay_a_history_against_a_new_program() {
    run(async |cluster| {
        let review = plan(&cluster, "1").await.review().start("w").await.unwrap();
        cluster.sleep(5 * SECOND).await;
        let pool = cluster.node("n1").await.entities().unwrap();
        let export = pool.export_workflow("plan", "1", "w", 9 * SECOND).await.unwrap();
        let replay =
            || TestEntity::<Plan>::new("1").replay::<PlanReview>(&serde_json::to_string(&export).unwrap());
        assert_eq!(replay().waiting_for(), ["approved"]);
        assert!(replay().unreached().is_empty());
        HAS_APPROVAL.set(false);
        assert_eq!(replay().unreached(), ["page 0"]);
        assert_eq!(replay().status(), WorkflowStatus::Done(()));
        review.raw().resume().await.unwrap();
        assert_eq!(review.status(SECOND).await, Ok(WorkflowStatus::Done(())));
        assert_eq!(pool.export_workflow("plan", "1", "w", SECOND).await.unwrap(), None);
    });
}
