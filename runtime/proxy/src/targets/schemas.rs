//! Fetches the schemas of a target, and keeps a client from setting a parameter that its route should set.
//!
//! During a deploy, the host may have other parameters than the schemas. So a message keeps only the fields that were checked,
//! and the host checks the arguments again.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serde_json::{Map, Value};
use synod::Node;
use synod::actor::LookupError;
use synod::internal::wire::{JsonForm, parameter, takes};
use synod::services::entities::NodeEntities;
use synod_discovery::registry::Registry;
use tokio::time::{Instant, timeout};

use crate::document::signature::elements;
use crate::document::target::{ActorTarget, MessageRule, RouteTarget};
use crate::message::error::ProxyError;
use crate::targets::clients::RouteCall;

/// Maximum age of the schemas by which something is refused.
const MAX_AGE: Duration = Duration::from_millis(250);
const ACTOR_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of actors of a group that are asked.
const ACTORS_MAX: usize = 3;

/// Null if the target does not exist. `None` if no host answers, and for a target without types.
pub(crate) async fn fetch(node: &Node, target: &RouteTarget) -> Option<Arc<Value>> {
    if let RouteTarget::Actor(actor) = target {
        return Box::pin(of_actor(node, actor)).await.map(Arc::new);
    }
    let kind = target.kind()?;
    node.reach_pools().recent_schemas(kind, JsonForm::Strict, MAX_AGE).await
}

/// Checks the arguments of a message, and removes the fields that are no parameters.
pub(super) async fn guard(
    call: RouteCall<'_>,
    rule: &MessageRule,
    message: &mut Value,
) -> Result<(), ProxyError> {
    let Some(fields) = message.as_object_mut().filter(|_| !rule.arguments.is_empty()) else { return Ok(()) };
    let target = &call.route.targets[call.position].target;
    if matches!(target, RouteTarget::Entity(it) if it.signal().is_some()) {
        return check_unnamed(rule, &Value::Null, fields);
    }
    let known = call.clients[call.position].schemas.lock().clone();
    if let Some(request) = known.as_deref().and_then(|it| it["calls"][&rule.id].get("request"))
        && rule.check_names(request).is_ok()
        && fields.keys().all(|name| rule.passes(request, name))
    {
        return check_unnamed(rule, request, fields);
    }
    let failure = |status, cause, reason: &str| {
        ProxyError::new(status, cause, format_args!("the message {} failed: {reason}", rule.id))
    };
    let schemas =
        Box::pin(refreshed(call, target)).await.filter(|it| !it.is_null() || target.kind().is_some());
    let schemas =
        schemas.ok_or_else(|| failure(StatusCode::SERVICE_UNAVAILABLE, "unavailable", "no host answers"))?;
    let request = match (&*schemas, schemas["calls"][&rule.id].get("request")) {
        (Value::Null, _) => Err(("denied", "no host offers its kind to the gateway")),
        // The schemas of version 0.2.1 lack some flattened fields.
        (other, _) if other["has_all_fields"] != true => return Ok(()),
        (_, None) => Err(("unknown_message", "the target does not have it")),
        (_, Some(it)) => rule
            .check_names(it)
            .map(|()| it)
            .or(Err(("bad_route", "an argument of the route is no parameter: see `synod status`"))),
    };
    let request = request.map_err(|(cause, reason)| failure(StatusCode::BAD_GATEWAY, cause, reason))?;
    if let Some(name) =
        fields.keys().find(|name| request["additionalProperties"] == false && !takes(request, name))
    {
        let error =
            failure(StatusCode::BAD_REQUEST, "bad_message", &format!("the field {name} is not allowed"));
        return Err(ProxyError { field: Some(name.as_str().into()), ..error });
    }
    if let Some((name, missing)) = renamed_field(rule, &schemas["calls"][&rule.id], fields) {
        let reason =
            format!("it has the unknown field {name:?} and lacks {missing:?}, which may be the same one");
        let error = failure(StatusCode::BAD_REQUEST, "bad_message", &reason);
        return Err(ProxyError { field: Some(name.into()), ..error });
    }
    fields.retain(|name, _| rule.passes(request, name));
    check_unnamed(rule, request, fields)
}

/// A field that is no parameter, and a parameter that the body lacks. The host would refuse that, but it never gets such a field.
fn renamed_field<'a>(
    rule: &MessageRule,
    call: &'a Value,
    fields: &'a Map<String, Value>,
) -> Option<(&'a str, &'a str)> {
    let request = &call["request"];
    let is_removed = |name: &str| elements(&call["removed"]).iter().any(|it| it == name);
    let (unknown, _) =
        fields.iter().find(|(name, value)| !value.is_null() && !takes(request, name) && !is_removed(name))?;
    let is_given = |own: &str| {
        let is_own = |name: &str| parameter(request, name).is_some_and(|it| it.0 == own);
        fields.keys().any(|name| is_own(name)) || rule.arguments.iter().any(|(name, _)| is_own(name))
    };
    let missing = request["properties"].as_object()?.keys().find(|own| !is_given(own))?;
    Some((unknown.as_str(), missing.as_str()))
}

/// If the name of an argument from the token cannot be checked, any field of the body may be its real name.
fn check_unnamed(rule: &MessageRule, request: &Value, fields: &Map<String, Value>) -> Result<(), ProxyError> {
    let is_of_client = |name: &String| rule.arguments.iter().all(|(own, _)| own != name);
    if rule.has_unchecked_identity(request) && fields.keys().any(is_of_client) {
        let message = "the route has an argument from the token that cannot be checked, so it takes no body";
        return Err(ProxyError::bad_request("bad_json", message));
    }
    Ok(())
}

/// Concurrent requests share one fetch. While no host answers, the last schemas stay.
async fn refreshed(call: RouteCall<'_>, target: &RouteTarget) -> Option<Arc<Value>> {
    let clients = &call.clients[call.position];
    let mut asked = clients.schemas_asked.lock().await;
    if asked.is_none_or(|at| at.elapsed() >= MAX_AGE) {
        if let Some(schemas) = fetch(call.node, target).await {
            *clients.schemas.lock() = Some(schemas);
        }
        *asked = Some(Instant::now());
    }
    clients.schemas.lock().clone()
}

async fn of_actor(node: &Node, target: &ActorTarget) -> Option<Value> {
    let list = Registry::of(node).map(|registry| registry.instances(&target.name));
    let mut actors: Vec<_> = list
        .iter()
        .flat_map(|it| it.instances.iter())
        .filter_map(|it| it.untyped_actor())
        .take(ACTORS_MAX)
        .collect();
    if actors.is_empty() {
        match timeout(ACTOR_TIMEOUT, node.system().lookup_untyped(&target.name, &target.interface))
            .await
            .ok()?
        {
            Ok(actor) => actors.push(actor),
            Err(error) => {
                return matches!(error, LookupError::NotFound(_) | LookupError::WrongInterface { .. })
                    .then_some(Value::Null);
            }
        }
    }
    for actor in actors {
        if let Ok(Some(schemas)) =
            timeout(ACTOR_TIMEOUT, node.system().request_schemas(&actor, JsonForm::Strict)).await
        {
            return Some(schemas);
        }
    }
    None
}
