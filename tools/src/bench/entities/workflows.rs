//! `synod bench entities --workflows`: workflows of a few steps, and many that sleep while a host is killed.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use synod::prelude::*;
use tokio::time::{Instant, sleep};

use crate::bench::closed_loop;
use crate::bench::figure::{Figure, Figures};
use crate::bench::messaging::remote::add_asks;
use crate::bench::runs::Runs;
use crate::failure::Failure;
use crate::output::note;

const STEPS: [u32; 3] = [1, 3, 9];
pub(crate) const CLIENTS: [usize; 2] = [1, 256];
/// How many sleeping workflows get their signal after the kill. They are spread over all shards.
const SIGNALLED: u32 = 2_000;
/// Long enough for each function to be dropped, and for records to go to the disk.
const CALM: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Errand;

#[entity("errand")]
impl Errand {
    fn apply(&mut self, _: ()) {}

    /// Each call returns at once, and the next one waits until its result is committed.
    pub(crate) async fn call(workflow: Workflow<Self>, steps: u32) -> Result<(), StepError> {
        for step in 0..steps {
            workflow.call(format!("call {step}"), async |_key| Ok(step)).await?;
        }
        Ok(())
    }

    pub(crate) async fn wait(workflow: Workflow<Self>) -> Result<(), StepError> {
        workflow.signal::<()>("go", Duration::from_secs(86_400)).await.map(drop)
    }
}

/// Each client starts a workflow, waits for its result, and starts the next.
pub(crate) async fn measure_rates(node: &Node, runs: Runs, figures: &mut Figures) -> Result<(), Failure> {
    let (errands, count) = (node.entities_of::<Errand>().map_err(Failure::of)?, Rc::new(Cell::new(0_u64)));
    for (steps, clients) in STEPS.into_iter().flat_map(|steps| CLIENTS.map(|clients| (steps, clients))) {
        let (errands, count, mut results) = (errands.clone(), count.clone(), Vec::new());
        let next = move || errands.get(count.replace(count.get() + 1).to_string()).call(steps).run("calls");
        closed_loop::asks(clients, runs.before, next.clone()).await.map_err(Failure::of)?;
        for _ in 0..runs.times {
            results.push(closed_loop::asks(clients, runs.each, next.clone()).await.map_err(Failure::of)?);
        }
        add_asks(&format!("workflow_{steps}_steps_{clients}"), &results, figures)?;
    }
    Ok(())
}

/// Starts workflows that wait for a signal. `resident` gives the memory of all hosts.
pub(crate) async fn measure_sleep(
    node: &Node,
    count: u32,
    resident: impl Fn() -> Result<f64, Failure>,
    figures: &mut Figures,
) -> Result<(), Failure> {
    note("starting workflows that sleep");
    let (errands, before, began) =
        (node.entities_of::<Errand>().map_err(Failure::of)?, resident()?, Instant::now());
    let starts = stream::iter(0..count).map(|number| errands.get(number.to_string()).wait().start("waits"));
    starts.buffer_unordered(1_024).map_ok(drop).try_collect::<()>().await.map_err(Failure::of)?;
    let rate = f64::from(count) / began.elapsed().as_secs_f64();
    figures.add(Figure::of("workflows_started", "workflows/s", vec![rate]))?;
    sleep(CALM).await;
    figures.add(Figure::of(
        "sleeping_workflow_memory",
        "bytes",
        vec![(resident()? - before) / f64::from(count)],
    ))
}

/// Signals some of `count` sleeping workflows right after a host was killed, and waits until they have ended.
pub(crate) async fn measure_failover(node: &Node, count: u32, figures: &mut Figures) -> Result<(), Failure> {
    let (errands, began) = (node.entities_of::<Errand>().map_err(Failure::of)?, Instant::now());
    let wake = async |number: u32| {
        let workflow = errands.get(number.to_string()).workflow::<ErrandWait>("waits");
        workflow.raw().clone().deadline(TIMEOUT).signal("go", Bytes::from_static(b"\xc0")).await?;
        workflow.result().await
    };
    try_join_all((0..count.min(SIGNALLED)).map(wake)).await.map_err(Failure::of)?;
    figures.add(Figure::of("workflows_go_on_after_kill", "ms", vec![began.elapsed().as_secs_f64() * 1_000.0]))
}
