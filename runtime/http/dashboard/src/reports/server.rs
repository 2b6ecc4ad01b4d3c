//! The actor of each node that answers questions. It uses only the node's own state.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde_json::{Value, to_string};
use synod::actix::{Actor, Context, Handler, ResponseFuture};
use synod::actor::SpawnError;
use synod::internal::cluster::node::KV;
use synod::internal::cluster::replicated::ReplicaSummary;
use synod::internal::telemetry::NodeLoad;
use synod::protocols::small_code::{CollectMap, SortCold};
use synod::services::entities::Pools;
use synod::services::members::Cluster;
use synod::{Node, Remote};
use tokio::time::timeout;

use super::cpu_limit::cpu_limit;
use super::messages::{
    ACTOR, AskDashboard, DashboardApi, FigureReport, GroupReport, HealthReport, LoadReport, OWN_SERVICES,
    Question, ShardLoad,
};
use crate::recording::counts::NamedFigures;
use crate::recording::recorder::Recorder;
use crate::recording::subjects::Subject;

/// How long a replica or a shard may take to answer. The report then goes without its figures.
const PART_TIMEOUT: Duration = Duration::from_millis(400);
/// Maximum number of replicas in a report.
const REPLICAS_MAX: usize = 10_000;

#[derive(Clone, Remote)]
#[remote(DashboardApi)]
struct DashboardServer {
    cluster: Cluster,
    recorder: Arc<Recorder>,
}

pub(crate) async fn serve(node: &Node, cluster: Cluster, recorder: Arc<Recorder>) -> Result<(), SpawnError> {
    let server = DashboardServer { cluster, recorder };
    node.spawn(ACTOR, move || server.clone()).await.map(drop)
}

impl Actor for DashboardServer {
    type Context = Context<Self>;
}

impl Handler<AskDashboard> for DashboardServer {
    type Result = ResponseFuture<Option<String>>;

    fn handle(&mut self, AskDashboard { question }: AskDashboard, _: &mut Context<Self>) -> Self::Result {
        let (node, recorder) = (self.cluster.node(), self.recorder.clone());
        Box::pin(async move { report(&node?, &recorder, serde_json::from_str(&question).ok()?).await.ok() })
    }
}

async fn report(node: &Node, recorder: &Recorder, question: Question) -> serde_json::Result<String> {
    match question {
        Question::Health => to_string(&health(node, recorder).await),
        Question::Samples(steps) => to_string(&recorder.samples.lock().report(steps)),
        Question::Groups => to_string(&groups(node).await),
        Question::Shards { pool } => to_string(&shards(node, &pool).await),
        Question::Figures { subjects, rows_max } => {
            let of = |subject| (subject, figures(node, recorder, subject, rows_max));
            let report: FigureReport = subjects.into_iter().map(of).collect_map();
            to_string(&report)
        }
        Question::Statuses { bytes_max, lists_own } => {
            let mut statuses = fitted(recorder.statuses.read().await, bytes_max);
            if lists_own {
                statuses.insert(OWN_SERVICES.to_owned(), node.own_service_names().into());
            }
            to_string(&statuses)
        }
        Question::Events { kind, count } => to_string(&recorder.events.lock().last(kind, count)),
        Question::Load { rows_max } => to_string(&load(node, recorder, rows_max)),
    }
}

fn load(node: &Node, recorder: &Recorder, rows_max: usize) -> LoadReport {
    let cores_used = recorder.usage.lock().cores_used();
    let asks = recorder.usage.lock().asks();
    let mut report = LoadReport {
        load: NodeLoad { asks, ..node.recent_load() },
        delays: node.cluster().map(|cluster| cluster.delays()).unwrap_or_default(),
        cores_used,
        cores: cores_used.and_then(|_| std::thread::available_parallelism().ok()).map(usize::from),
        cpu_limit: cores_used.and_then(|_| cpu_limit(&|path| std::fs::read_to_string(path).ok())),
    };
    report.keep_names(rows_max);
    report
}

async fn health(node: &Node, recorder: &Recorder) -> HealthReport {
    let (problems, progress) =
        join(recorder.problems.read(), timeout(PART_TIMEOUT, node.replica_progress(KV))).await;
    let (replicas, per_second) = (node.replica_summaries(), recorder.samples.lock().client_rate());
    let first_map = replicas.iter().find(|it| &*it.service == KV && !it.has_stopped);
    let changes = recorder.changes.lock();
    HealthReport {
        uptime_ms: node.uptime().as_millis() as u64,
        problems,
        replicas: replicas.len(),
        leads: replicas.iter().filter(|replica| leads(node, replica)).count(),
        per_second,
        first_map: first_map.map(|it| (it.term, it.leader.as_ref().map(ToString::to_string))),
        leaderless_since_ms: changes.leaderless.map(|(since_ms, _)| since_ms),
        uncounted: progress.ok().flatten().map(|progress| progress.uncounted).unwrap_or_default(),
        unreachable: changes.unreachable.clone(),
    }
}

async fn groups(node: &Node) -> Vec<GroupReport> {
    let report = async |replica: ReplicaSummary| {
        let mut report = group(&replica);
        if leads(node, &replica)
            && let Ok(Some(progress)) = timeout(PART_TIMEOUT, node.replica_progress(&replica.service)).await
        {
            report.progress = Some((progress.commit, progress.lags));
        }
        report
    };
    join_all(node.replica_summaries().into_iter().take(REPLICAS_MAX).map(report)).await
}

async fn shards(node: &Node, pool: &str) -> Vec<GroupReport> {
    let pools = node.service::<Pools>().map(|pools| pools.known()).unwrap_or_default();
    let Some(entities) = pools.iter().find(|it| it.name() == pool) else { return Vec::new() };
    let report = async |replica: ReplicaSummary| {
        let (_, shard) = replica.shard().filter(|(own, _)| *own == pool)?;
        let mut report = group(&replica);
        if leads(node, &replica)
            && let Ok(Some(it)) = timeout(PART_TIMEOUT, entities.local_shard(shard)).await
        {
            report.load = Some(ShardLoad { entities: it.entities, awake: it.awake, handled: it.handled });
        }
        Some(report)
    };
    let reports = join_all(node.replica_summaries().into_iter().map(report)).await;
    reports.into_iter().flatten().collect()
}

fn group(replica: &ReplicaSummary) -> GroupReport {
    GroupReport {
        name: replica.service.to_string(),
        shard: replica.shard().map(|(pool, number)| (pool.to_owned(), number)),
        term: replica.term,
        leader: replica.leader.as_ref().filter(|_| !replica.has_stopped).map(ToString::to_string),
        has_stopped: replica.has_stopped,
        progress: None,
        load: None,
    }
}

fn leads(node: &Node, replica: &ReplicaSummary) -> bool {
    !replica.has_stopped && replica.leader.as_ref() == Some(node.name())
}

fn figures(
    node: &Node,
    recorder: &Recorder,
    subject: Subject,
    most: usize,
) -> BTreeMap<String, NamedFigures> {
    let mut rows = recorder.samples.lock().figures(subject);
    for (name, gauges) in subject.gauges(node.metrics()) {
        rows.entry(name).or_default().gauges = gauges;
    }
    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.sort_by_cached_key(|(_, figures)| Reverse(figures.rank()));
    rows.into_iter().take(most).collect_map()
}

/// Replaces the largest statuses by a sentence, so that the others together have at most `bytes_max`.
fn fitted(statuses: BTreeMap<String, Value>, bytes_max: usize) -> BTreeMap<String, Value> {
    let mut sized: Vec<_> = statuses.into_iter().map(|it| (it.1.to_string().len(), it)).collect();
    sized.sort_cold_by_key(|(bytes, _)| *bytes);
    let mut sum = 0;
    let fit = |(bytes, (name, status)): (usize, (String, Value))| {
        sum += bytes;
        let refusal =
            || format!("this status has {bytes} bytes, which is too much here: read /status of the node");
        (name, if sum <= bytes_max { status } else { Value::String(refusal()) })
    };
    sized.into_iter().map(fit).collect_map()
}
