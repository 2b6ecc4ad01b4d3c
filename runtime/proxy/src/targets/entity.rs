//! Sends a message to an entity, or starts, reads, signals or cancels one of its workflows.

use std::borrow::Cow;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix_web::ResponseError;
use bytes::Bytes;
use hyper::{Response, StatusCode};
use serde_json::json;
use synod::error::Outcome;
use synod::internal::actors::actor::{CallEffect, CallRules, CallerShare};
use synod::internal::actors::entity_name::ID_BYTES_MAX;
use synod::internal::actors::overload::RequestMark;
use synod::internal::entities::GatewayAccess;
use synod::internal::wire::JsonForm;
use synod::internal::wire::json::untyped::json_of;
use synod::services::entities::{
    Entities, IdempotencyError, NodeEntities, RawWorkflow, WorkflowError, WorkflowStatus,
};
use synod_discovery::calls::Failure;
use synod_http::HttpError;
use synod_http::internal::{LoadShedder, token_hash, workflow_status_json};
use tokio::time::{Instant, timeout_at};

use crate::document::route::ProxyRoute;
use crate::document::run_scope::RunScope;
use crate::document::signature::EntityAction;
use crate::document::target::{EntityTarget, WorkflowRule};
use crate::document::template::Variables;
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::targets::access::{KindCall, effect_of, with_caller};
use crate::targets::clients::RouteCall;
use crate::targets::{errors, json, schemas};

const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// Begins the id of a run that belongs to one caller.
const CALLER_MARK: &str = "caller:";

/// One request to one entity.
struct EntityRequest<'a> {
    call: RouteCall<'a>,
    target: &'a EntityTarget,
    variables: Variables<'a>,
    id: &'a str,
    message: Bytes,
    effect: CallEffect,
    until: Instant,
}

pub(crate) async fn ask(
    call: RouteCall<'_>,
    target: &EntityTarget,
    variables: Variables<'_>,
    body: Body,
) -> Result<Response<Body>, ProxyError> {
    let (id, message) = addressed(call, target, variables, body).await?;
    let until = Instant::now() + call.route.timeout;
    let effect = effect_of(&variables.head.method);
    let request = &EntityRequest { call, effect, target, variables, id: &id, message, until };
    // In a box, because each layer of the policy holds a copy of the future.
    let attempt = |_| Box::pin(request.attempt());
    let error = match call.single()?.call(attempt).await {
        Ok(response) => return Ok(response),
        Err(mut failed) => failed.error.take().unwrap_or_else(|| errors::of_cause(&failed)),
    };
    Err(errors::with_field(error, call.node, target, &request.message, until).await)
}

impl EntityRequest<'_> {
    async fn attempt(&self) -> Result<Response<Body>, Failure<ProxyError>> {
        let sending = pin!(async {
            self.call.node.service::<LoadShedder>().inspect(|shedder| shedder.allow_refusal());
            self.send().await
        });
        match RequestMark::around(sending).await {
            // The shard serves the other requests, so a refusal must not open the route's breaker.
            (Err(error), calls) if calls.is_refused() => {
                Err(Failure::answer(error.with_retry_after(Some(Duration::from_secs(1)))))
            }
            (result, _) => result.map_err(failure_of),
        }
    }

    async fn send(&self) -> Result<Response<Body>, ProxyError> {
        let (call, EntityTarget { kind, message, .. }) = (self.call, self.target);
        let pool = &*pool_of(call, kind, self.until).await?;
        KindCall { call, pool, kind, message: Some(&message.id) }
            .run(async |access| self.send_by_rules(pool, access).await)
            .await
    }

    async fn send_by_rules(
        &self,
        pool: &Entities,
        access: GatewayAccess,
    ) -> Result<Response<Body>, ProxyError> {
        let route = self.call.route;
        let rules = CallRules::of_route(JsonForm::Strict, self.effect);
        let rules = self.variables.identity.map_or(rules, |it| it.principal.named_in(rules));
        match rules.around(pin!(self.send_with(pool, access))).await {
            (Err(_), Some(refusal)) => {
                Err(errors::of_refusal(refusal, &self.target.message.id, route, self.variables))
            }
            (result, _) => result,
        }
    }

    async fn send_with(&self, pool: &Entities, access: GatewayAccess) -> Result<Response<Body>, ProxyError> {
        let (rule, entity) = (&self.target.message, (self.target.kind.as_str(), self.id));
        if let Some(workflow) = &self.target.workflow {
            let handle = pool.workflow(entity.0, self.id, &self.run_id(workflow, access)?);
            let handle = if access.is_outsider() { handle.for_outsider() } else { handle };
            return Box::pin(self.run(handle.deadline(self.left()), workflow, access)).await;
        }
        let body = with_caller(access, &self.message, self.variables)?;
        let key = idempotency_key(self.call.route, self.variables)?;
        let answer = match key.filter(|_| self.effect != CallEffect::ReadOnly) {
            None => pool
                .call_with(access, entity, &rule.id, body, self.left())
                .await
                .map_err(IdempotencyError::Ask),
            Some(key) => {
                share_of(self.variables).make_current();
                Box::pin(pool.call_once_with(access, entity, &key, &rule.id, body, self.left())).await
            }
        };
        match answer {
            Ok(answer) => json::answer(rule, &answer),
            Err(IdempotencyError::Ask(error)) => Err(errors::of_ask(error, &rule.id)),
            Err(error @ IdempotencyError::OverShare) => Err(over_share(&error.into())),
            Err(error) => Err(converted(&error.into(), "idempotency_key")),
        }
    }

    /// With `per_caller`, a request chooses only the middle of the id. So it reaches no run of another caller or workflow.
    fn run_id(&self, rule: &WorkflowRule, access: GatewayAccess) -> Result<String, ProxyError> {
        let run = rule.run.text(self.variables)?;
        match (rule.scope, self.variables.identity) {
            (RunScope::Caller, _) if access.is_outsider() => {
                let message = "per_caller needs a kind that has this workflow, and the option gateway";
                Err(ProxyError::new(StatusCode::BAD_GATEWAY, "denied", message))
            }
            (RunScope::Caller, Some(identity)) => {
                Ok(format!("{CALLER_MARK}{}:{run}:{}", identity.principal.id(), self.target.message.id))
            }
            (RunScope::Shared, _) => Ok(format!("shared:{run}:{}", self.target.message.id)),
            (RunScope::Exact, _) if run.starts_with(CALLER_MARK) => {
                let message = format_args!("the id of this run cannot begin with {CALLER_MARK}");
                Err(ProxyError::bad_request("bad_value", message))
            }
            (RunScope::Exact, _) => Ok(run.into_owned()),
            (RunScope::Unstated, _) if access.is_outsider() => Ok(run.into_owned()),
            (RunScope::Unstated, _) | (RunScope::Caller, None) => {
                let message = "the route needs per_caller, or exact_run to keep the ids of existing runs";
                Err(ProxyError::new(StatusCode::BAD_GATEWAY, "bad_route", message))
            }
        }
    }

    async fn run(
        &self,
        workflow: RawWorkflow,
        rule: &WorkflowRule,
        access: GatewayAccess,
    ) -> Result<Response<Body>, ProxyError> {
        let (start, action) = (&self.target.message.id, self.target.action(&self.variables.head.method));
        let failed = |error| match error {
            WorkflowError::Ask(error) => errors::of_ask(error, start),
            WorkflowError::OverShare => over_share(&error.into()),
            error => converted(&error.into(), "workflow"),
        };
        let accepted = || json::response(StatusCode::ACCEPTED, &json!({ "state": "accepted" }));
        if action == EntityAction::ReadStatus {
            return self
                .status_response(StatusCode::OK, workflow.status(rule.wait).await.map_err(failed)?)
                .await;
        }
        if action == EntityAction::Cancel {
            return workflow.cancel().await.map(|()| accepted()).map_err(failed);
        }
        if let EntityAction::Signal(signal) = action {
            return workflow.signal(signal, self.message.clone()).await.map(|()| accepted()).map_err(failed);
        }
        share_of(self.variables).make_current();
        workflow.start(start, with_caller(access, &self.message, self.variables)?).await.map_err(failed)?;
        if rule.wait.is_zero() {
            return Ok(accepted());
        }
        match workflow.deadline(self.left()).status(rule.wait).await {
            Ok(status @ (WorkflowStatus::Running | WorkflowStatus::Paused)) => {
                self.status_response(StatusCode::ACCEPTED, status).await
            }
            Ok(status) => self
                .status_response(StatusCode::OK, status)
                .await
                .map_err(|it| it.with_outcome(Outcome::Unknown)),
            // The start is committed, and an error would deny that.
            Err(_) => Ok(accepted()),
        }
    }

    async fn status_response(
        &self,
        code: StatusCode,
        status: WorkflowStatus<Bytes>,
    ) -> Result<Response<Body>, ProxyError> {
        let mut value =
            workflow_status_json(status.clone()).map_err(|error| converted(&error, "bad_response"))?;
        if let WorkflowStatus::Done(stored) = status {
            let EntityTarget { kind, message, .. } = self.target;
            let result = pool_of(self.call, kind, self.until)
                .await?
                .json_result(kind, self.id, &message.id, JsonForm::Strict, stored)
                .await;
            value["result"] = result.and_then(|it| json_of(&it).ok()).ok_or_else(|| {
                let message = "the workflow is done, but no host gives the JSON of its result";
                ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
            })?;
        }
        Ok(json::response(code, &value))
    }

    fn left(&self) -> Duration {
        self.until.duration_since(Instant::now())
    }
}

/// The entity's id and the encoded message.
pub(super) async fn addressed<'a>(
    call: RouteCall<'_>,
    target: &'a EntityTarget,
    variables: Variables<'a>,
    body: Body,
) -> Result<(Cow<'a, str>, Bytes), ProxyError> {
    let id = target.id.text(variables)?;
    if id.is_empty() {
        return Err(ProxyError::bad_request("bad_value", "the id of the entity is empty"));
    }
    if id.len() > ID_BYTES_MAX {
        let message = format_args!("the id of the entity has more than {ID_BYTES_MAX} bytes");
        return Err(ProxyError::new(StatusCode::PAYLOAD_TOO_LARGE, "message_too_large", message));
    }
    let mut value = json::message(&target.message, variables, body).await?;
    if !matches!(target.action(&variables.head.method), EntityAction::ReadStatus | EntityAction::Cancel) {
        schemas::guard(call, &target.message, &mut value).await?;
    }
    Ok((id, json::encoded(&value, &target.message)?))
}

/// How an error counts for the route's breaker.
pub(super) fn failure_of(error: ProxyError) -> Failure<ProxyError> {
    match error.status {
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => Failure::unknown(error),
        _ => Failure::answer(error),
    }
}

/// A pool through which a call reaches the kind.
pub(super) async fn pool_of(
    call: RouteCall<'_>,
    kind: &str,
    until: Instant,
) -> Result<Arc<Entities>, ProxyError> {
    let pools = call.node.reach_pools();
    if let Some(pool) = pools.known_of_kind(kind) {
        return Ok(pool);
    }
    Box::pin(timeout_at(until, pools.of_kind(kind))).await.ok().flatten().ok_or_else(|| {
        let message = format_args!("no pool of shards is known that hosts the kind {kind}");
        ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_instance", message)
    })
}

/// Each client has its own keys, so that none gets the answer of another.
fn idempotency_key(route: &ProxyRoute, variables: Variables<'_>) -> Result<Option<String>, ProxyError> {
    let mut values = variables.head.headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let key = value.to_str().ok().filter(|key| !key.is_empty() && values.next().is_none());
    let key =
        key.ok_or_else(|| ProxyError::bad_request("idempotency_key", "give one Idempotency-Key, in ASCII"))?;
    let client = variables.identity.map_or("", |identity| &identity.name);
    Ok(Some(token_hash(&format!("{key}\n{client}\n{}", route.authentication.label()))))
}

fn share_of(variables: Variables<'_>) -> CallerShare {
    let mut share =
        CallerShare::at(variables.address, variables.identity.map(|it| it.principal.id()).as_deref());
    share.is_of_strict_route = true;
    share
}

fn over_share(error: &HttpError) -> ProxyError {
    converted(error, "over_share").with_retry_after(Some(Duration::from_secs(1)))
}

/// With the status that the operator's port gives.
fn converted(error: &HttpError, cause: &'static str) -> ProxyError {
    let status = StatusCode::from_u16(error.status_code().as_u16()).unwrap_or(StatusCode::BAD_GATEWAY);
    ProxyError::new(status, cause, error).with_outcome(error.outcome())
}
