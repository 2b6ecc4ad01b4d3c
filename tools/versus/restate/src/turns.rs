//! One turn of Restate or of synod: a new cluster, and every combination of steps and clients on it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::latency::Latencies;
use crate::process::child_command;
use crate::service::{Deployment, steps_run};
use crate::table::readable;
use crate::{Failure, closed_loop};

/// How long a new cluster of Restate gets workflows before anything counts. Its leaders still move in the first seconds.
const WARM_UP: Duration = Duration::from_secs(6);
const WARM_UP_CLIENTS: u32 = 64;

pub(crate) struct Workload {
    pub(crate) steps: Vec<u32>,
    pub(crate) clients: Vec<u32>,
    pub(crate) seconds: u64,
}

/// The result for one number of steps and of clients.
pub(crate) struct Measured {
    pub(crate) rate: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
}

/// Sends workflows to all nodes of Restate in turn, and counts them and their steps.
struct Load {
    connections: Vec<Connection>,
    workflows: Cell<u64>,
    steps: Cell<u64>,
}

impl Workload {
    /// Steps and clients, in the order of a turn's results.
    pub(crate) fn cells(&self) -> impl Iterator<Item = (u32, u32)> {
        self.steps.iter().flat_map(|&steps| self.clients.iter().map(move |&clients| (steps, clients)))
    }
}

impl Measured {
    fn noted(self, contestant: &str, steps: u32, clients: u32) -> Self {
        let [rate, p50, p99] = [self.rate, self.p50_ms, self.p99_ms].map(readable);
        eprintln!(
            "{contestant}, {steps} steps, {clients} clients: {rate} a second, p50 {p50} ms, p99 {p99} ms"
        );
        self
    }
}

pub(crate) fn synod_turn(program: &Path, workload: &Workload) -> Result<Vec<Measured>, Failure> {
    let list = |numbers: &[u32]| numbers.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
    let output = child_command(program)?
        .args(["bench", "entities", "--json", "--measure", "workflows", "--runs", "1"])
        .args(["--steps", &list(&workload.steps), "--clients", &list(&workload.clients)])
        .args(["--seconds", &workload.seconds.to_string()])
        .stdin(Stdio::null())
        .output()?;
    if !output.status.success() {
        return Err(format!(
            "synod ended with {}:\n{}",
            output.status,
            String::from_utf8_lossy(&output.stderr)
        )
        .into());
    }
    let mut medians = BTreeMap::new();
    for line in String::from_utf8(output.stdout)?.lines() {
        let figure: Value = serde_json::from_str(line)?;
        medians.extend(figure["name"].as_str().map(str::to_owned).zip(figure["median"].as_f64()));
    }
    let measured = |(steps, clients)| {
        let figure = |suffix| {
            let name = format!("workflow_{steps}_steps_{clients}{suffix}");
            medians.get(&name).copied().ok_or_else(|| format!("synod gave no figure {name}"))
        };
        let (rate, p50_ms, p99_ms) = (figure("")?, figure("_p50")? / 1_000.0, figure("_p99")? / 1_000.0);
        Ok(Measured { rate, p50_ms, p99_ms }.noted("synod", steps, clients))
    };
    workload.cells().map(measured).collect()
}

pub(crate) fn restate_turn(
    program: &Path,
    partitions: u16,
    workload: &Workload,
) -> Result<Vec<Measured>, Failure> {
    let (deployment, steps_before) = (Deployment::start()?, steps_run());
    let mut cluster = Cluster::start(program, partitions)?;
    actix_rt::System::new().block_on(async {
        let connections = cluster.connect(deployment.address).await?;
        let load = Rc::new(Load { connections, workflows: Cell::new(0), steps: Cell::new(0) });
        load.run(1, WARM_UP_CLIENTS, WARM_UP).await?;
        let (each, mut results) = (Duration::from_secs(workload.seconds), Vec::new());
        for (steps, clients) in workload.cells() {
            load.run(steps, clients, each / 2).await?;
            let (took, latencies) = load.run(steps, clients, each).await?;
            let [p50_ms, p99_ms] = [0.5, 0.99].map(|part| latencies.quantile_us(part) / 1_000.0);
            let rate = latencies.count() as f64 / took.as_secs_f64();
            results.push(Measured { rate, p50_ms, p99_ms }.noted("Restate", steps, clients));
        }
        load.check(&cluster, steps_run() - steps_before).await?;
        Ok(results)
    })
}

impl Load {
    async fn run(
        self: &Rc<Self>,
        steps: u32,
        clients: u32,
        duration: Duration,
    ) -> Result<(Duration, Latencies), Failure> {
        let load = self.clone();
        let next = move || {
            let number = load.workflows.replace(load.workflows.get() + 1);
            load.steps.set(load.steps.get() + u64::from(steps));
            let mut connection = load.connections[number as usize % load.connections.len()].clone();
            async move {
                let answer = connection.run_workflow(&number.to_string(), steps).await?;
                if answer == steps.to_string() {
                    return Ok(());
                }
                Err(Failure::from(format!("a workflow of {steps} steps gave {answer:?}")))
            }
        };
        closed_loop::asks(clients as usize, duration, next).await
    }

    /// Fails unless every step has run, and Restate has stored the end of every workflow and every step.
    async fn check(&self, cluster: &Cluster, run: u64) -> Result<(), Failure> {
        let (workflows, steps) = (self.workflows.get(), self.steps.get());
        let ended =
            "sys_invocation_status WHERE status = 'completed' AND target_service_key NOT LIKE 'ready-%'";
        let ended = cluster.count(ended).await?;
        let stored = cluster.count("sys_journal WHERE entry_type = 'Notification: Run'").await?;
        let words = format!(
            "{ended} of {workflows} workflows have ended; of {steps} steps, {run} ran and {stored} are stored"
        );
        if ended != workflows || run < steps || stored != steps {
            return Err(format!("Restate lacks work: {words}").into());
        }
        eprintln!("Restate: {words}");
        Ok(())
    }
}
