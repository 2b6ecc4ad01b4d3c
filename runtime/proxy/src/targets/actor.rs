//! Asks an actor: one of those that the registry has under the name, or else the one that was spawned with it.

use std::time::Duration;

use bytes::Bytes;
use hyper::Response;
use synod::Node;
use synod::actor::LookupError;
use synod::error::{AskError, Cause};
use synod::internal::actors::actor::{CallRefusal, CallRules, UntypedRef};
use synod::internal::actors::retry::AttemptError;
use synod::internal::wire::JsonForm;
use synod_discovery::calls::{CallTarget, Failure};
use synod_discovery::registry::Registry;
use tokio::time::{Instant, timeout};

use crate::document::target::ActorTarget;
use crate::document::template::Variables;
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::targets::access::effect_of;
use crate::targets::clients::RouteCall;
use crate::targets::{errors, json, schemas};

pub(crate) async fn ask(
    call: RouteCall<'_>,
    target: &ActorTarget,
    variables: Variables<'_>,
    body: Body,
) -> Result<Response<Body>, ProxyError> {
    let mut message = json::message(&target.message, variables, body).await?;
    schemas::guard(call, &target.message, &mut message).await?;
    let message = &json::encoded(&message, &target.message)?;
    let rules = CallRules::of_route(JsonForm::Strict, effect_of(&variables.head.method));
    let answer = if registered_actors(call.node, &target.name) {
        let attempt = |to: CallTarget| async move {
            let actor = to.instance().untyped_actor().ok_or(AskError::not_executed(Cause::NoSuchActor));
            actor
                .map_err(judge)?
                .ask_by(rules, &target.message.id, message, to.time_left())
                .await
                .map_err(judge)
        };
        call.balanced()?
            .call_self_timed(call.options, attempt)
            .await
            .map(|(answer, slot)| (answer, Some(slot)))
    } else {
        let attempt =
            |time| async move { ask_by_name(call, target, rules, message, time).await.map_err(judge) };
        call.single()?.call_with(call.options, attempt).await.map(|answer| (answer, None))
    };
    let of_attempt = |error| errors::of_ask(error, &target.message.id);
    let (answer, slot) = answer.map_err(|failed| errors::of_call(failed, of_attempt))?;
    let refused = |refusal| errors::of_refusal(refusal, &target.message.id, call.route, variables);
    let response = answer.map_err(refused).and_then(|answer| json::answer(&target.message, &answer));
    if let Some(slot) = slot.filter(|_| !response.as_ref().is_ok_and(|it| it.status().is_success())) {
        slot.report_useless();
    }
    response
}

/// Whether the name is that of a group, or of an actor that has registered it.
pub(crate) fn registered_actors(node: &Node, name: &str) -> bool {
    let list = Registry::of(node).map(|registry| registry.instances(name));
    list.is_some_and(|list| list.instances.iter().any(|instance| instance.interface().is_some()))
}

async fn ask_by_name(
    call: RouteCall<'_>,
    target: &ActorTarget,
    rules: CallRules,
    message: &Bytes,
    time: Duration,
) -> Result<Result<Bytes, CallRefusal>, AskError> {
    let (found, until) = (&call.clients[call.position].found, Instant::now() + time);
    let known = found.lock().clone();
    let actor = match known {
        Some(actor) => actor,
        None => look_up(call.node, target, time / 2).await?,
    };
    // Before the caller's timer, so that the error says whether the message has left.
    let left = until.duration_since(Instant::now()).saturating_sub(Duration::from_millis(2));
    let answer = actor.ask_by(rules, &target.message.id, message, left).await;
    // After a failure or a timeout, another actor may have the name.
    *found.lock() = (!answer.as_ref().is_err_and(|error| error.is_passing())).then_some(actor);
    answer
}

async fn look_up(node: &Node, target: &ActorTarget, time: Duration) -> Result<UntypedRef, AskError> {
    let cause = match timeout(time, node.system().lookup_untyped(&target.name, &target.interface)).await {
        Ok(Ok(actor)) => return Ok(actor),
        Ok(Err(LookupError::NotFound(_))) => Cause::NoSuchActor,
        Ok(Err(LookupError::WrongInterface { .. })) => Cause::Unsupported,
        Ok(Err(LookupError::Denied(_))) => Cause::Denied,
        Ok(Err(LookupError::Unreachable { .. })) | Err(_) => Cause::Unreachable,
    };
    Err(AskError::not_executed(cause))
}

/// A client's bad JSON must not eject the actor or open the breaker.
fn judge(error: AskError) -> Failure<AskError> {
    let failure = Failure::of_ask(error);
    if errors::is_bad_message(error) { failure.of_caller() } else { failure }
}
