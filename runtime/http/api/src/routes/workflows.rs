//! `/workflows/{kind}/{entity}/{id}`: a client starts, follows, signals and cancels a workflow, in JSON.
//!
//! The entity's id may contain slashes, so the workflow's id is the last segment, and all other names are in the query.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse, Result};
use bytes::Bytes;
use futures_util::FutureExt;
use serde_json::{Value, json};
use synod::error::{AskError, Cause, Outcome, outcome_text};
use synod::services::entities::{RawWorkflow, WorkflowError, WorkflowStatus};
use tokio::sync::SemaphorePermit;

use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::Query;
use crate::routes::entities::{answer_json, converted, explained, message_of, parts_below};
use crate::routes::entity_admin::required;
use crate::routes::kind_names::{entity_key, permitted_kind, stored_kind, stored_message};
use crate::routes::pools::for_call;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `PUT /workflows/{kind}/{entity}/{id}?workflow=`
pub(crate) async fn start(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse> {
    let query = Query::of(&request, &["workflow", "wait_ms", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (workflow, name) = (named(&request, &state, deadline).await?, required(&query, "workflow")?);
    let kind = parts(&request)?.0;
    let name = stored_message(&request, &kind, name);
    let (wait, _place) = admit_wait(&query, &state)?;
    let input = message_of(&request, payload, &state, deadline).await?;
    let _ticket = state.admit("start", deadline).await?;
    let starter = workflow.clone().deadline(deadline.left());
    match converted(&name, starter.start(&name, input.clone()).boxed_local()).await? {
        Err(WorkflowError::Ask(error)) if error.cause == Cause::Decode => {
            return Err(explained(error, &state, (&stored_kind(&state, kind), &name), &input, deadline)
                .await
                .into());
        }
        other => other.map_err(HttpError::from)?,
    }
    if wait.is_zero() {
        return Ok(accepted());
    }
    Ok(match poll(workflow, wait, deadline, &state).await {
        Ok(status @ (WorkflowStatus::Running | WorkflowStatus::Paused)) => {
            HttpResponse::Accepted().json(shown(status)?)
        }
        Ok(status) => HttpResponse::Ok().json(shown(status).map_err(|it| it.with_outcome(Outcome::Unknown))?),
        // The start is committed, and an error would deny that.
        Err(_) => accepted(),
    })
}

/// `GET /workflows/{kind}/{entity}/{id}`
pub(crate) async fn status(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["wait_ms", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let workflow = named(&request, &state, deadline).await?;
    let (wait, _place) = admit_wait(&query, &state)?;
    let _ticket = state.admit("status", deadline).await?;
    Ok(HttpResponse::Ok().json(shown(poll(workflow, wait, deadline, &state).await?)?))
}

/// `POST /workflows/{kind}/{entity}/{id}?signal=`
pub(crate) async fn signal(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse> {
    let query = Query::of(&request, &["signal", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (workflow, name) = (named(&request, &state, deadline).await?, required(&query, "signal")?);
    let value = message_of(&request, payload, &state, deadline).await?;
    let _ticket = state.admit("signal", deadline).await?;
    let workflow = workflow.deadline(deadline.left());
    converted(&name, workflow.signal(&name, value).boxed_local()).await?.map_err(HttpError::from)?;
    Ok(accepted())
}

/// `DELETE /workflows/{kind}/{entity}/{id}`
pub(crate) async fn cancel(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    named(&request, &state, deadline)
        .await?
        .deadline(deadline.left())
        .cancel()
        .await
        .map_err(HttpError::from)?;
    Ok(accepted())
}

/// The key of the first map whose rights cover a workflow. It is that of its entity.
pub(crate) fn right_key(request: &HttpRequest) -> Result<String, Fault> {
    let (kind, entity, _) = parts(request)?;
    Ok(entity_key(request, &kind, &entity))
}

impl From<WorkflowError> for HttpError {
    fn from(error: WorkflowError) -> Self {
        let status = match error {
            WorkflowError::Ask(AskError { cause: Cause::NoSuchActor, outcome: Outcome::NotExecuted }) => {
                return Self::bad_request("the kind is not a valid name, or the entity's id is too long");
            }
            WorkflowError::Ask(error) => return Fault::Entity(error).into(),
            WorkflowError::Name => StatusCode::BAD_REQUEST,
            WorkflowError::NotFound => StatusCode::NOT_FOUND,
            WorkflowError::TooLate | WorkflowError::NeedsForce => StatusCode::CONFLICT,
            WorkflowError::Conflict | WorkflowError::SignalPending => StatusCode::UNPROCESSABLE_ENTITY,
            WorkflowError::TooManySignals | WorkflowError::OverShare => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, error)
    }
}

/// The workflow of the path, as an outsider reaches it.
async fn named(
    request: &HttpRequest,
    state: &GatewayState,
    deadline: Deadline,
) -> Result<RawWorkflow, Fault> {
    let (kind, entity, id) = parts(request)?;
    let pool = deadline.wait(for_call(state, &kind)).await??;
    let kind = permitted_kind(request, kind, &entity, |key| Need::Write(key))?;
    Ok(pool.workflow(&kind, &entity, &id).for_outsider())
}

fn parts(request: &HttpRequest) -> Result<(String, String, String), Fault> {
    let usage = "write /workflows/KIND/ENTITY/ID, such as /workflows/order/1042/checkout-1";
    parts_below(request.uri().path(), "/workflows/", usage)
}

/// How long the request waits for the end. It keeps its connection meanwhile, so it takes the place of a watch.
fn admit_wait<'a>(
    query: &Query<'_>,
    state: &'a GatewayState,
) -> Result<(Duration, Option<SemaphorePermit<'a>>), Fault> {
    let wait = Duration::from_millis(query.number("wait_ms")?.unwrap_or(0)).min(state.config.timeout_max);
    let place = (!wait.is_zero()).then(|| state.watches.try_acquire()).transpose();
    Ok((wait, place.map_err(|_| Fault::ManyWatches { limit: state.config.watches_max() })?))
}

/// The status at the workflow's end or after `wait`, which is added to the deadline. A shutdown ends the wait.
async fn poll(
    workflow: RawWorkflow,
    wait: Duration,
    deadline: Deadline,
    state: &GatewayState,
) -> Result<WorkflowStatus<Bytes>, HttpError> {
    let (workflow, deadline) = (workflow.deadline(deadline.left()), Deadline::new(wait + deadline.left()));
    let mut stopping = state.stopping.clone();
    tokio::select! {
        biased;
        status = deadline.wait(workflow.status(wait)) => status?.map_err(HttpError::from),
        () = stopping.wait(), if !wait.is_zero() => {
            Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "the node shuts down: ask another one"))
        }
    }
}

/// The JSON form of a status.
///
/// # Errors
/// Status 500 for a result without a JSON form.
pub fn shown(status: WorkflowStatus<Bytes>) -> Result<Value, HttpError> {
    let unshown = |text| HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, text);
    Ok(match status {
        WorkflowStatus::Running => json!({ "state": "running" }),
        WorkflowStatus::Paused => json!({ "state": "paused" }),
        WorkflowStatus::Done(value) => {
            let result = answer_json(&value)
                .ok_or_else(|| unshown("the workflow is done, but its result has no JSON form"))?;
            json!({ "state": "done", "result": result })
        }
        WorkflowStatus::Failed(error) => json!({
            "state": "failed",
            "failure": {
                "step": error.step(),
                "reason": error.reason(),
                "cancelled": error.is_cancelled(),
                "outcome": outcome_text(error.outcome()),
            },
        }),
        WorkflowStatus::Killed => json!({ "state": "killed" }),
        _ => return Err(unshown("the workflow is in a state that this gateway does not know")),
    })
}

fn accepted() -> HttpResponse {
    HttpResponse::Accepted().json(json!({ "state": "accepted" }))
}

#[cfg(test)]
mod tests {
    use actix_web::ResponseError;
    use synod::services::entities::IdempotencyError;

    use super::*;

    #[test]
    fn unreadable_data_is_blamed_on_the_program_unless_it_may_be_a_signal_of_a_client() {
        for (cause, expected) in [
            (Cause::Decode, [500, 400]),
            (Cause::Encode, [500, 400]),
            (Cause::Denied, [403; 2]),
            (Cause::Timeout, [503; 2]),
        ] {
            let error = AskError::not_executed(cause);
            let answers: [HttpError; 2] =
                [IdempotencyError::Ask(error).into(), WorkflowError::Ask(error).into()];
            assert_eq!(answers.map(|it| it.status_code().as_u16()), expected, "{cause}");
        }
    }
}
