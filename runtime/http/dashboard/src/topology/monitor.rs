//! The service that surveys the network: for `GET /topology`, and by itself while this node has lost half of its links.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::web::Bytes;
use futures_util::future::BoxFuture;
use synod::Node;
use synod::internal::storage::Worker;
use synod::node::{Problem, ProblemKind};
use synod::services::members::Cluster;
use synod::services::{Service, ServiceError};
use synod::telemetry::{Counter, Gauge};
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};
use synod_macros::boxed;
use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, sleep};

use super::figures::NODES_MAX;
use super::report::Topology;
use super::survey::{SplitWarning, SplitWarnings, Survey, serve};

/// How often a node counts its links, and the minimum time between two surveys that it takes by itself.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The time between such surveys for each link. So all nodes together take about ten in a second at most.
const PAUSE_PER_LINK: Duration = Duration::from_millis(100);
/// Minimum time for which the route repeats an answer.
const REUSE_MIN: Duration = Duration::from_secs(1);
/// The same for each member.
const REUSE_PER_MEMBER: Duration = Duration::from_millis(10);

struct TopologyMonitor {
    warnings: SplitWarnings,
    surveys: Counter,
    /// The last answer of the route, and until when it is repeated. Requests wait for the lock, so they share one survey.
    answer: Mutex<Option<(Bytes, Instant)>>,
    /// The thread of analyses, from the first one on.
    worker: OnceLock<Arc<dyn Worker>>,
}

impl Service for TopologyMonitor {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let (points, advice) =
            (self.warnings.points(), "mend the links that `synod topology` shows as broken");
        let text = format!("the failure of {} would split the cluster: {advice}", points.join(", "));
        let problem =
            (!points.is_empty()).then(|| Problem::new("network", text).of_kind(ProblemKind::Network));
        Box::pin(async { problem.into_iter().collect() })
    }
}

/// Lets a member of a cluster answer surveys and watch for articulation points. An `App` does this by itself.
///
/// # Errors
/// The node has no cluster, or this was called before.
#[boxed]
pub async fn start(node: &Node) -> Result<(), ServiceError> {
    let cluster = node.cluster()?;
    let warnings = serve(node, cluster.clone()).await?;
    let surveys = node.metrics().counter("synod_topology_surveys", "Surveys of the network by this node");
    let (answer, worker) = (Mutex::default(), OnceLock::new());
    let monitor = Arc::new(TopologyMonitor { warnings, surveys, answer, worker });
    let help = "Nodes whose failure alone would split the cluster";
    let gauge = node.metrics().gauge("synod_topology_articulation_points", help);
    node.add_service(monitor.clone());
    cluster.spawn_task(watch(cluster.clone(), monitor, gauge));
    Ok(())
}

/// The route `GET /topology`, for `Gateway::start_with`.
#[must_use]
pub fn routes() -> Vec<Route> {
    vec![Route::get("/topology", Right::client(), get)]
}

/// The nodes whose failure alone would split the cluster, as this node was told lately. It sends nothing.
#[must_use]
pub fn articulation_points(node: &Node) -> Vec<String> {
    node.service::<TopologyMonitor>().map(|monitor| monitor.warnings.points()).unwrap_or_default()
}

/// Surveys the network now. It needs no majority, and waits at most two seconds for answers.
///
/// # Errors
/// The cluster has more than [`NODES_MAX`] members, or [`start`] was not called.
#[boxed]
pub async fn observe(node: &Node) -> HttpResult<Topology> {
    let monitor = node.service::<TopologyMonitor>().ok_or_else(|| unavailable("it was not started"))?;
    monitor.survey(node, SplitWarning::default(), |topology| topology).await
}

async fn get(request: RouteRequest) -> HttpResult<HttpResponse> {
    let monitor = request.service::<TopologyMonitor>()?;
    let mut answer = monitor.answer.lock().await;
    let body = match &*answer {
        Some((body, until)) if Instant::now() < *until => body.clone(),
        Some(_) | None => {
            let encode = |topology: Topology| (serde_json::to_vec(&topology), topology.nodes.len());
            let (json, members) = monitor.survey(request.node(), SplitWarning::default(), encode).await?;
            let body = Bytes::from(json.map_err(unavailable)?);
            *answer = Some((body.clone(), Instant::now() + times(REUSE_PER_MEMBER, members).max(REUSE_MIN)));
            body
        }
    };
    Ok(HttpResponse::Ok().content_type("application/json").body(body))
}

/// Finds articulation points, and sends nothing in a healthy cluster.
///
/// The nodes on the smaller side of an articulation point are linked to at most half of the others. So only such a node has to look.
async fn watch(cluster: Cluster, monitor: Arc<TopologyMonitor>, gauge: Gauge) {
    let (mut found, mut confirmed, mut next) = (Vec::new(), Vec::new(), Instant::now());
    loop {
        sleep(POLL_INTERVAL).await;
        gauge.set(i64::try_from(monitor.warnings.points().len()).unwrap_or(i64::MAX));
        if let Ok(mut answer) = monitor.answer.try_lock() {
            // It has megabytes in a large cluster.
            answer.take_if(|(_, until)| *until <= Instant::now());
        }
        let Some(node) = cluster.node() else { return };
        let links = node.system().members().len();
        if links == 0 || 2 * links >= node.member_names().len() {
            (found, confirmed) = (Vec::new(), Vec::new());
        } else if Instant::now() >= next {
            let pause = times(PAUSE_PER_LINK, links).max(POLL_INTERVAL);
            next = Instant::now() + pause;
            let warning = SplitWarning { points: confirmed, lasts: 3 * pause };
            let points = monitor.survey(&node, warning, |it| it.certain_points).await.unwrap_or_default();
            // The links of a failed node end one after another, so one survey may show an articulation point that is none.
            confirmed = points.iter().filter(|point| found.contains(*point)).cloned().collect();
            found = points;
        }
    }
}

impl TopologyMonitor {
    /// Asks the members. The analysis and `finish` run on a thread that nothing else uses.
    async fn survey<T: Send + 'static>(
        &self,
        node: &Node,
        warning: SplitWarning,
        finish: fn(Topology) -> T,
    ) -> HttpResult<T> {
        let members = node.member_names().len();
        if members > NODES_MAX {
            let text = format!("the cluster has {members} members, and a topology has at most {NODES_MAX}");
            return Err(HttpError::new(StatusCode::UNPROCESSABLE_ENTITY, text));
        }
        self.surveys.inc();
        let survey = Survey::take(node, warning).await;
        let worker = match self.worker.get() {
            Some(worker) => worker,
            None => {
                let worker = node.env().spawner.worker("topology").map_err(unavailable)?;
                self.worker.get_or_init(|| worker)
            }
        };
        let (sender, done) = oneshot::channel();
        worker.submit(Box::new(move || {
            if !sender.is_closed() {
                // The caller may stop waiting meanwhile.
                drop(sender.send(finish(Topology::of(&survey))));
            }
        }));
        done.await.map_err(|_| unavailable("its analysis was dropped"))
    }
}

fn times(each: Duration, count: usize) -> Duration {
    each.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}

fn unavailable(reason: impl std::fmt::Display) -> HttpError {
    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, format!("this node cannot show the topology: {reason}"))
}
