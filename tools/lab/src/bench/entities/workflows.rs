//! Workflows of `synod bench entities`: those of a few steps, many that have ended, and many that sleep while a host is killed.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use synod::prelude::*;
use tokio::time::Instant;

use crate::bench::closed_loop;
use crate::bench::entities::memory::measure_memory;
use crate::bench::figure::{Figure, Figures};
use crate::bench::messaging::remote::add_asks;
use crate::bench::runs::Runs;
use crate::failure::Failure;
use crate::output::note;
use crate::processes::Children;

/// The numbers of clients, unless others are named.
pub(crate) const WORKFLOW_CLIENTS: [u32; 2] = [1, 256];
/// Kept results belong to so many entities, whose own memory then hardly counts.
const OWNERS: u32 = 2_000;
/// How many sleeping workflows get their signal after the kill. They are spread over all shards.
const SIGNALLED: u32 = 2_000;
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
pub(crate) async fn measure_rates(
    node: &Node,
    steps: &[u32],
    clients: &[u32],
    runs: Runs,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let (errands, count) = (node.entities_of::<Errand>().map_err(Failure::of)?, Rc::new(Cell::new(0_u64)));
    for (steps, clients) in
        steps.iter().flat_map(|&steps| clients.iter().map(move |&it| (steps, it as usize)))
    {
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

/// Runs workflows without steps to their end. Each has an id as long as a UUID, and an empty result.
pub(crate) async fn measure_results(
    node: &Node,
    count: u32,
    children: &Children,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let errands = node.entities_of::<Errand>().map_err(Failure::of)?;
    let run = async |number: u32| {
        errands.get((number % OWNERS).to_string()).call(0).run(&format!("{number:036}")).await
    };
    measure_memory("kept_result", count, run, children, figures).await
}

/// Starts workflows that wait for a signal, each at an entity of its own. Then it kills a host.
pub(crate) async fn measure_sleep(
    node: &Node,
    count: u32,
    children: &mut Children,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let errands = node.entities_of::<Errand>().map_err(Failure::of)?;
    let start = async |number: u32| errands.get(number.to_string()).wait().start("waits").await;
    measure_memory("sleeping_workflow", count, start, children, figures).await?;
    note("killing a host");
    children.kill(0);
    measure_failover(node, count, figures).await
}

/// Signals some of `count` sleeping workflows right after a host was killed, and waits until they have ended.
async fn measure_failover(node: &Node, count: u32, figures: &mut Figures) -> Result<(), Failure> {
    let (errands, began) = (node.entities_of::<Errand>().map_err(Failure::of)?, Instant::now());
    let wake = async |number: u32| {
        let workflow = errands.get(number.to_string()).workflow::<ErrandWait>("waits");
        workflow.raw().clone().deadline(TIMEOUT).signal("go", Bytes::from_static(b"\xc0")).await?;
        workflow.result().await
    };
    try_join_all((0..count.min(SIGNALLED)).map(wake)).await.map_err(Failure::of)?;
    figures.add(Figure::of("workflows_go_on_after_kill", "ms", vec![began.elapsed().as_secs_f64() * 1_000.0]))
}
