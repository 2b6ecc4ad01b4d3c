//! The rules of all kinds, and those of a workflow that began in a lax kind of an earlier release.

use std::cell::Cell;
use std::cmp::Reverse;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{Collection, TestEntity, TestTransaction, TransactionError, WorkflowStatus};
use synod::sim::{Boot, SimCluster};

use crate::entities::repetitions::host;

const SECOND: Duration = Duration::from_secs(1);
const MARKS: Collection<u64, u64> = Collection::new("marks");
const RANKS: Collection<Rank, u64> = Collection::new("ranks");

thread_local! {
    static IS_STRICT: Cell<bool> = const { Cell::new(true) };
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Rank {
    points: Option<Reverse<u8>>,
}

#[derive(Default, Serialize, Deserialize)]
struct Meter(u64);

#[entity("meter")]
impl Meter {
    fn apply(&mut self, n: u64) {
        self.0 += n;
    }

    /// Gives the sum, and the numbers of events and rows.
    pub(crate) fn add(meter: &mut Live<Self>, n: u64) -> (u64, u64, usize) {
        meter.persist(n);
        (meter.0, meter.event_number(), MARKS.range(..).iter(meter).count())
    }

    pub(crate) fn refuse(meter: &mut Live<Self>, keeps: bool) -> Result<(), u64> {
        meter.persist(10);
        MARKS.put(meter, 1, 1);
        meter.this().add(100).send(meter);
        meter.remind("add", SECOND, MeterAdd { n: 1_000 });
        meter.this().outlast().send("begun", meter);
        if keeps {
            meter.keep_changes_on_error();
        }
        Err(meter.0)
    }

    pub(crate) fn shred(meter: &mut Live<Self>) -> Result<(), ()> {
        meter.erase_entity();
        Err(())
    }

    pub(crate) async fn attempt(flow: Workflow<Self>) -> Result<Vec<Result<(), u64>>, StepError> {
        let changed = flow.change("change", |meter| Self::refuse(meter, false)).await?;
        Ok(vec![changed, flow.ask("ask", Self::at(flow.entity_id()).refuse(false)).await?])
    }

    /// Continues at a signal, and then does as `outlast`.
    pub(crate) async fn renew(flow: Workflow<Self>, is_first: bool) -> Result<bool, StepError> {
        if !is_first {
            return Self::outlast(flow).await;
        }
        flow.signal::<bool>("next", 3_600 * SECOND).await?;
        flow.continue_as(Self::at(flow.entity_id()).renew(false)).await
    }

    /// Gives whether a step runs after the cancel.
    pub(crate) async fn outlast(flow: Workflow<Self>) -> Result<bool, StepError> {
        let _cancelled = flow.sleep("wait", 3_600 * SECOND).await;
        Ok(flow.change("go on", |_| ()).await.is_ok())
    }
}

/// A caller's version, in which the method cannot fail.
#[entity("meter")]
trait InfallibleMeter {
    fn refuse(meter: &mut Live<Self>, keeps: bool);
}

#[derive(Default, Serialize, Deserialize)]
struct Door(u8);

#[entity("door")]
impl Door {
    fn apply(&mut self, n: u8) {
        self.0 = n;
    }

    pub(crate) fn set(door: &mut Live<Self>, n: u8) -> Result<(), ()> {
        door.persist(n);
        if n == 1 { Err(()) } else { Ok(()) }
    }

    pub(crate) async fn open(flow: Workflow<Self>) -> Result<bool, StepError> {
        let _cancelled = flow.sleep("wait", SECOND).await;
        Ok(flow.change("go on", |_| ()).await.is_ok())
    }

    #[index]
    fn by_rank(&self) -> Option<Rank> {
        (self.0 == 2).then_some(Rank { points: None })
    }
}

/// No host starts with it.
#[derive(Default, Serialize, Deserialize)]
struct Ladder;

#[entity("ladder")]
impl Ladder {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn rank(ladder: &mut Live<Self>) {
        RANKS.put(ladder, Rank { points: None }, 1);
    }
}

fn run(test: impl AsyncFnOnce(SimCluster)) {
    let start = |boot| {
        let kinds = Kinds::default().entity::<Meter>();
        host(boot, if IS_STRICT.get() { kinds } else { kinds.with_lax_workflow_starts() })
    };
    IS_STRICT.set(true);
    SimCluster::run(1, &["a"], start, test);
}

async fn meter(cluster: &SimCluster) -> MeterRef {
    cluster.node("a").await.entities_of::<Meter>().unwrap().get("1")
}

#[test]
fn an_error_changes_nothing_unless_its_method_keeps_the_changes() {
    run(async |cluster| {
        let it = meter(&cluster).await;
        let answers = tokio::join!(biased; it.add(1), it.refuse(false), it.shred(), it.add(1));
        assert_eq!(answers, (Ok((1, 1, 0)), Ok(Err(11)), Ok(Err(())), Ok((2, 2, 0))));
        assert_eq!(it.refuse(false).idempotent("key").await, Ok(Err(12)));
        assert_eq!(it.attempt().run("1").await, Ok(vec![Err(12); 2]));
        let node = cluster.node("a").await;
        assert_eq!(node.transact((it.add(1), it.refuse(true))).await.unwrap_err().refusal(), Some(13));
        let unaware = node.transact((it.add(1), InfallibleMeterApi::at("1").refuse(false))).await;
        assert_eq!(unaware, Err(TransactionError::Failed { position: 1, cause: Cause::Decode }));
        cluster.sleep(3 * SECOND).await;
        assert_eq!(it.add(1).await, Ok((3, 3, 0)));
        assert_eq!(it.workflow::<MeterOutlast>("begun").cancel().await, Err(WorkflowError::NotFound));

        cluster.restart("a");
        let it = meter(&cluster).await;
        assert_eq!(it.refuse(false).idempotent("key").await, Ok(Err(12)));
        assert_eq!(it.refuse(true).await, Ok(Err(13)));
        cluster.sleep(3 * SECOND).await;
        assert_eq!(it.add(0).await, Ok((1_113, 7, 1)));
    });
}

#[test]
fn a_running_workflow_keeps_the_rules_of_its_start() {
    run(async |cluster| {
        for id in ["strict", "lenient"] {
            meter(&cluster).await.outlast().start(id).await.unwrap();
            meter(&cluster).await.renew(true).start(&format!("{id} loop")).await.unwrap();
            IS_STRICT.set(!IS_STRICT.get());
            cluster.restart("a");
            let workflow = meter(&cluster).await.workflow::<MeterOutlast>(id);
            workflow.cancel().await.unwrap();
            let expected = if id == "lenient" { WorkflowStatus::Done(true) } else { WorkflowStatus::Paused };
            assert_eq!(workflow.status(3 * SECOND).await, Ok(expected));
        }
        let continued = meter(&cluster).await.workflow::<MeterRenew>("lenient loop");
        continued.signal("next", true).await.unwrap();
        cluster.sleep(SECOND).await;
        continued.cancel().await.unwrap();
        assert_eq!(
            continued.status(SECOND).await,
            Ok(WorkflowStatus::Paused),
            "its next run has the new rules"
        );
    });
}

#[test]
fn a_workflow_that_began_before_the_finish_fails_its_steps_after_a_cancel() {
    async fn start(boot: Boot) -> Result<Node, Box<dyn std::error::Error>> {
        let node = boot.builder().found_unfinished().start().await?;
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        node.host_entities(boot.names(), Kinds::default().entity::<Meter>(), options).await?;
        Ok(node)
    }
    SimCluster::run(1, &["a"], start, async |cluster| {
        let before = meter(&cluster).await.outlast().start("before").await.unwrap();
        let continued = meter(&cluster).await.renew(true).start("continued").await.unwrap();
        cluster.node("a").await.finish_upgrade().await.unwrap();
        let after = meter(&cluster).await.outlast().start("after").await.unwrap();
        continued.signal("next", true).await.unwrap();
        cluster.sleep(SECOND).await;
        assert_eq!(
            [before.cancel().await, after.cancel().await, continued.cancel().await],
            [Ok(()), Ok(()), Ok(())]
        );
        assert_eq!(before.result().await, Ok(false));
        assert_eq!(after.status(SECOND).await, Ok(WorkflowStatus::Paused));
        assert_eq!(continued.status(SECOND).await, Ok(WorkflowStatus::Paused));
    });
}

#[test]
fn the_test_kit_has_the_same_rules() {
    let (mut door, mut meter) = (TestEntity::<Door>::new("1"), TestEntity::<Meter>::new("1"));
    assert_eq!((door.call(|it| it.set(1)), meter.call(|it| it.refuse(false))), (Ok(Err(())), Ok(Err(10))));
    assert!(
        TestTransaction::new().with(&mut door).run(vec![Door::at("1").set(3), Door::at("1").set(1)]).is_err()
    );
    assert_eq!((door.state().0, meter.state().0), (0, 0));
    let mut workflow = door.start(|it| it.open());
    workflow.cancel().unwrap();
    assert_eq!(workflow.status(), WorkflowStatus::Paused);
}

#[test]
fn a_key_that_would_sort_wrongly_is_refused() {
    let refused = AskError::not_executed(Cause::Encode);
    assert_eq!(TestEntity::<Ladder>::new("1").call(|it| it.rank()), Err(refused));
    assert_eq!(TestEntity::<Door>::new("1").call(|it| it.set(2)), Err(refused));
    SimCluster::run(
        1,
        &["a"],
        |boot: Boot| boot.builder().start(),
        async |cluster| {
            let (node, kinds) = (cluster.node("a").await, Kinds::default().entity::<Door>());
            let error =
                node.host_entities(["a"], kinds, EntityOptions::default()).await.err().unwrap().to_string();
            assert!(error.contains("by_rank") && error.contains("descending order"), "{error}");
        },
    );
}
