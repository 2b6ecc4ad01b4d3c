//! The handlers of `/healthz`, `/readyz`, `/servingz`, `/status` and `/metrics`.
//!
//! Probes and scrapers may write into the query what they like.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix_web::http::header::{ACCEPT, CONTENT_TYPE};
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use futures_util::future::join;
use synod::internal::cluster::node::DataCheck;
use synod::node::{Node, Problem, Serving};
use synod::services::kv::Consistency;
use synod_macros::boxed;

use crate::auth::authenticator::Caller;
use crate::backend::status::{Role, Status, StatusReport, redact_statuses};
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::Query;
use crate::request_outcome::error_response;
use crate::state::gateway_state::GatewayState;

const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// `GET /healthz`: the process answers.
pub(crate) async fn healthz() -> HttpResponse {
    HttpResponse::Ok().json(serde_json::json!({ "alive": true }))
}

/// How long one probe waits for a node that catches up.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// `GET /readyz`: all services are ready. The node knows a leader and has applied what was committed when it first asked that one. What the node itself knows to
/// be committed says little: one that was away for long has no more than it had, and a snapshot before it.
pub(crate) async fn readyz(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    if let Err(fault) = check_ready(&request, &state).await {
        return refusal_of_program(&request, &state).ok_or(fault);
    }
    state.caught_up.was_ready.store(true, Ordering::Relaxed);
    Ok(HttpResponse::Ok().json(serde_json::json!({ "ready": true })))
}

/// The answer of a node that waiting does not make ready, because its program does not fit the stored data.
fn refusal_of_program(request: &HttpRequest, state: &GatewayState) -> Option<HttpResponse> {
    let (DataCheck::Refused(reason) | DataCheck::Blocked(reason)) = state.first.node()?.data_check() else {
        return None;
    };
    let error = not_ready(request, Problem::new("program", reason)).to_string();
    let body = serde_json::json!({ "error": error, "outcome": "not_executed", "program_refused": true });
    Some(error_response(&mut HttpResponse::ServiceUnavailable(), body))
}

async fn check_ready(request: &HttpRequest, state: &GatewayState) -> Result<(), Fault> {
    let deadline = Deadline::new(state.config.timeout);
    let status = deadline.wait(state.first.status()).await?.map_err(Fault::NotReady)?;
    if state.stopping.has_begun() {
        return Err(Fault::NotReady("the node shuts down".to_owned()));
    }
    // A gateway that restarted without a majority has nothing to catch up on.
    let unjoined = state.first.node().filter(|node| !has_joined(node));
    if let Some(node) = unjoined
        && node.is_only_gateway().await
        && !is_voter(state, &status).await
    {
        return Ok(());
    }
    check_services(request, state).await?;
    // A voter that was removed while it was down never learns that from a leader.
    if (status.role == Role::Outsider || status.leader.is_none()) && !is_voter(state, &status).await {
        if !is_ready_without_first_map(state).await {
            reach_leader(state, deadline).await?;
        }
        // A node with a new disk learns only from the leader what it has to hold.
        check_services(request, state).await?;
        return Ok(());
    }
    if let Some(reason) = state.caught_up.missing(&status) {
        return Err(Fault::NotReady(reason));
    }
    if status.role != Role::Witness && !state.caught_up.is_known() {
        let read = state.first.map().get(
            "ready".to_owned(),
            Consistency::Follower,
            deadline.left().min(PROBE_TIMEOUT),
        );
        let reason = |error| format!("it has not caught up with the leader: {error}");
        deadline.wait(read).await?.map_err(|error| Fault::NotReady(reason(error)))?;
        state.caught_up.know();
        check_services(request, state).await?;
    }
    Ok(())
}

/// `GET /servingz`: callers may come. Replicas need not have caught up, and some services need no first map.
///
/// With `after_ready`, the node must also have been ready once. That suits a probe that decides both rollouts and endpoints.
pub(crate) async fn servingz(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    if state.stopping.has_begun() {
        return Err(Fault::NotReady("the node shuts down".to_owned()));
    }
    if Query::only(&request, "after_ready").has("after_ready")
        && !state.caught_up.was_ready.load(Ordering::Relaxed)
    {
        readyz(request.clone(), state.clone()).await?;
    }
    let needs_leader = match state.first.node() {
        Some(node) => needs_leader_to_serve(&node).await.map_err(|problem| not_ready(&request, problem))?,
        None => true,
    };
    if needs_leader {
        reach_leader(&state, Deadline::new(state.config.timeout)).await?;
    }
    Ok(HttpResponse::Ok().json(serde_json::json!({ "serving": true })))
}

/// The answer of `/servingz` for a node that neither starts nor stops, for a probe on another port.
#[boxed(local)]
pub async fn is_serving(node: &Node) -> bool {
    let (Ok(needs_leader), Ok(cluster)) = (needs_leader_to_serve(node).await, node.cluster()) else {
        return false;
    };
    !needs_leader || cluster.map().get_within(PROBE_TIMEOUT, "ready", Consistency::Linearizable).await.is_ok()
}

/// Whether the node serves only if it reaches the first map's leader. Fails if it does not serve in any case.
async fn needs_leader_to_serve(node: &Node) -> Result<bool, Problem> {
    let serving = node.serving().await?;
    // With all links up, a missing or overloaded leader is a cause that all nodes share.
    Ok(serving == Serving::Neutral && !node.cluster().is_ok_and(|it| it.reaches_all_members()))
}

/// A probe needs no token, and a reason may name a document or a store.
fn not_ready(request: &HttpRequest, mut problem: Problem) -> Fault {
    if !Caller::of(request).is_ok_and(|caller| caller.may_see_all_names()) {
        problem.redact();
    }
    Fault::NotReady(problem.text)
}

async fn check_services(request: &HttpRequest, state: &GatewayState) -> Result<(), Fault> {
    let Some(node) = state.first.node() else { return Ok(()) };
    node.readiness().await.map_err(|problem| not_ready(request, problem))
}

async fn reach_leader(state: &GatewayState, deadline: Deadline) -> Result<(), Fault> {
    let read = state.first.map().get(
        "ready".to_owned(),
        Consistency::Linearizable,
        deadline.left().min(PROBE_TIMEOUT),
    );
    let reason = |error| Fault::NotReady(format!("it does not reach the leader: {error}"));
    deadline.wait(read).await?.map(drop).map_err(reason)
}

/// For a node without a vote. A rollout must not pass a process that has never joined.
async fn is_ready_without_first_map(state: &GatewayState) -> bool {
    let Some(node) = state.first.node() else { return false };
    has_joined(&node) && node.serving().await.is_ok_and(|serving| serving >= Serving::Independent)
}

fn has_joined(node: &Node) -> bool {
    node.cluster().is_ok_and(|cluster| {
        let view = cluster.views().borrow().clone();
        view.members.get(node.name()).is_some_and(|own| own.incarnation == node.system().incarnation())
    })
}

/// Whether the cluster may count on a node's vote. A voter that lost its disk takes itself for an outsider, and is not ready.
async fn is_voter(state: &GatewayState, status: &Status) -> bool {
    let Ok(cluster) = state.first.nodes(0, Duration::ZERO).await;
    let is_unknown = cluster.leader.is_none() && status.role != Role::Outsider;
    is_unknown || cluster.voters.iter().chain(&cluster.witnesses).any(|voter| voter.as_str() == status.node)
}

/// `GET /status`
pub(crate) async fn status(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let service = state.service(&request, deadline).await?;
    let status = deadline.wait(service.status()).await?.map_err(Fault::NotReady)?;
    let mut report = StatusReport::from(status);
    if let Some(node) = state.first.node() {
        report.identity = node.cluster().ok().and_then(|cluster| cluster.identity());
        // A cluster that is being founded has no level yet.
        if report.identity.is_some() {
            report.awaiting_upgrade = node.fixes_awaiting_upgrade().into_iter().map(str::to_owned).collect();
        }
        (report.problems, report.services) = join(node.problems(), node.statuses()).await;
        if !Caller::of(&request)?.may_see_all_names() {
            report.problems.iter_mut().for_each(Problem::redact);
            redact_statuses(&mut report.services);
        }
    }
    Ok(HttpResponse::Ok().json(report))
}

/// `GET /metrics` in the Prometheus text format, or as OpenMetrics for those who ask for it.
pub(crate) async fn metrics(request: HttpRequest, state: Data<GatewayState>) -> HttpResponse {
    let accept = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    state.first.metrics().refresh().await;
    let text = state.first.metrics().render();
    let (kind, text) = if accept.contains("application/openmetrics-text") {
        (OPENMETRICS, text)
    } else {
        (PROMETHEUS, with_whole_names(&text))
    };
    HttpResponse::Ok().insert_header((CONTENT_TYPE, kind)).body(text)
}

/// Describes counters by the names of their samples, which end in `_total`: OpenMetrics leaves that out, and the Prometheus text format
/// takes a counter without it for one of no type.
fn with_whole_names(text: &str) -> String {
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let counters: BTreeSet<&str> = types.filter_map(|named| named.strip_suffix(" counter")).collect();
    let mut whole = String::with_capacity(text.len() + 2 * "_total".len() * counters.len());
    for line in text.lines() {
        let about = line.strip_prefix("# TYPE ").or_else(|| line.strip_prefix("# HELP "));
        let name = about.and_then(|about| about.split(' ').next());
        match name.filter(|&name| counters.contains(name)) {
            Some(name) => {
                let (head, rest) = line.split_at("# TYPE ".len() + name.len());
                whole.extend([head, "_total", rest]);
            }
            None => whole.push_str(line),
        }
        whole.push('\n');
    }
    whole
}
