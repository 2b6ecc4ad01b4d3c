//! `/admin/workflows`: an operator lists, shows, resumes, cancels and kills workflows, also those of closed kinds.

use std::sync::Arc;

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde_json::json;
use synod::services::entities::{Entities, StepReport, WorkflowError, WorkflowQuery};

use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::{Query, malformed};
use crate::routes::entity_admin::{answer, pool_of, required};
use crate::routes::kind_names::stored_kind;
use crate::routes::pools::chosen;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /admin/workflows`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "state", "after", "limit", "pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (pool, wanted) = deadline.wait(page_of(&query, &state)).await??;
    Ok(answer(pool.workflows(&wanted, deadline.left()).await)?)
}

/// `POST /admin/workflows/resume-all`
pub(crate) async fn resume_all(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "force", "after", "limit", "pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (pool, wanted) = deadline.wait(page_of(&query, &state)).await??;
    Ok(answer(pool.resume_workflows(&wanted, deadline.left()).await)?)
}

/// `GET /admin/workflows/workflow`
pub(crate) async fn show(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let (pool, [kind, entity, id], deadline) = named(&request, &state).await?;
    let report = pool.inspect_workflow(&kind, &entity, &id, deadline.left()).await;
    Ok(answer(report.transpose().ok_or_else(|| HttpError::from(WorkflowError::NotFound))?)?)
}

/// `GET /admin/workflows/history`
pub(crate) async fn export(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let (pool, [kind, entity, id], deadline) = named(&request, &state).await?;
    let export = pool.export_workflow(&kind, &entity, &id, deadline.left()).await;
    let missing = || {
        HttpError::new(
            StatusCode::NOT_FOUND,
            "the entity has no open workflow with this id, and one that has ended keeps no history",
        )
    };
    Ok(answer(export.transpose().ok_or_else(missing)?)?)
}

/// `POST /admin/workflows/{change}`. Answers with the state and the steps that the workflow had just before.
pub(crate) async fn change(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let (pool, [kind, entity, id], deadline) = named(&request, &state).await?;
    // A workflow that cannot be shown can still be changed.
    let before = pool.inspect_workflow(&kind, &entity, &id, deadline.left() / 2).await.ok().flatten();
    let workflow = pool.workflow(&kind, &entity, &id).deadline(deadline.left());
    let changed = match request.match_info().query("change") {
        "resume" => workflow.resume().await,
        "force-resume" => workflow.force_resume().await,
        "cancel" => workflow.cancel().await,
        "kill" => workflow.kill().await,
        _ => return Err(Fault::NoRoute(request.path().to_owned()).into()),
    };
    changed.map_err(HttpError::from)?;
    let steps = |wanted: fn(&StepReport) -> bool| {
        let steps = before.iter().flat_map(|report| &report.steps);
        Vec::from_iter(steps.filter(|step| wanted(step)).map(|step| step.name.as_str()))
    };
    Ok(HttpResponse::Ok().json(json!({
        "was": before.as_ref().map(|report| report.summary.state),
        "finished": steps(StepReport::is_finished),
        "unfinished": steps(|step| !step.is_finished() && step.state != "signalled"),
    })))
}

/// The page that a query names. Its kind selects the pool, unless it names one.
async fn page_of(query: &Query<'_>, state: &GatewayState) -> Result<(Arc<Entities>, WorkflowQuery), Fault> {
    let mut wanted = WorkflowQuery::default();
    (wanted.kind, wanted.after) = (query.text("kind")?, query.text("after")?);
    let named = query.text("state")?.map(|text| text.parse()).transpose();
    wanted.state = named.map_err(|rule| malformed("state", rule))?;
    let is_forced = query.text("force")?.map_or(Ok(false), |text| text.parse());
    wanted.is_forced = is_forced.map_err(|_| malformed("force", "write true or false"))?;
    if let Some(limit) = query.number("limit")? {
        wanted.count = usize::try_from(limit).unwrap_or(usize::MAX);
    }
    let pool = match (&wanted.kind, query.text("pool")?) {
        (Some(kind), None) => pool_of(state, kind).await?,
        (_, name) => chosen(state, name).await?,
    };
    wanted.kind = wanted.kind.take().map(|kind| stored_kind(state, kind));
    Ok((pool, wanted))
}

/// The pool, and the kind, entity and id of the workflow that a query names.
async fn named(
    request: &HttpRequest,
    state: &GatewayState,
) -> Result<(Arc<Entities>, [String; 3], Deadline), Fault> {
    let query = Query::of(request, &["kind", "entity", "id", "timeout_ms"])?;
    let deadline = query.deadline(request, &state.config)?;
    let [kind, entity, id] =
        [required(&query, "kind")?, required(&query, "entity")?, required(&query, "id")?];
    let pool = deadline.wait(pool_of(state, &kind)).await??;
    Ok((pool, [stored_kind(state, kind), entity, id], deadline))
}
