//! Fetches the schemas of a target, and keeps a client from setting a parameter that its route should set.
//!
//! During a deploy, the host may have other parameters than the schemas. So a message keeps only the fields that were checked.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serde_json::Value;
use synod::Node;
use synod::wire::JsonForm;
use synod_discovery::registry::Registry;
use tokio::time::timeout;

use crate::document::signature::takes;
use crate::document::target::{ActorTarget, MessageRule, RouteTarget};
use crate::message::error::ProxyError;
use crate::targets::clients::RouteCall;

/// Maximum age of the schemas of a kind by which something is refused.
const MAX_AGE: Duration = Duration::from_millis(250);
const ACTOR_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of actors of a group that are asked.
const ACTORS_MAX: usize = 3;

/// `None` if no host answers, and for a target without types.
pub(crate) async fn fetch(node: &Node, target: &RouteTarget, form: JsonForm) -> Option<Arc<Value>> {
    if let RouteTarget::Actor(actor) = target {
        return Box::pin(of_actor(node, actor, form)).await.map(Arc::new);
    }
    let kind = target.kind()?;
    node.reach_pools().recent_schemas(kind, form, MAX_AGE).await
}

/// Checks the arguments of a message, and removes the fields that are no parameters.
pub(super) async fn guard(
    call: RouteCall<'_>,
    rule: &MessageRule,
    message: &mut Value,
) -> Result<(), ProxyError> {
    let Some(fields) = message.as_object_mut().filter(|_| !rule.arguments.is_empty()) else { return Ok(()) };
    let kept = &call.clients[call.position].schemas;
    let known = kept.lock().clone();
    let request = known.as_deref().and_then(|it| it["calls"][&rule.id].get("request"));
    if request.is_some_and(|it| rule.check_names(it).is_ok() && fields.keys().all(|name| takes(it, name))) {
        return Ok(());
    }
    let failure = |status, cause, reason: &str| {
        ProxyError::new(status, cause, format_args!("the message {} failed: {reason}", rule.id))
    };
    let target = &call.route.targets[call.position].target;
    let schemas = Box::pin(fetch(call.node, target, call.route.json_form())).await.or(known);
    let schemas =
        schemas.ok_or_else(|| failure(StatusCode::SERVICE_UNAVAILABLE, "unavailable", "no host answers"))?;
    *kept.lock() = Some(schemas.clone());
    let request = match (&*schemas, schemas["calls"][&rule.id].get("request")) {
        (Value::Bool(_), _) => return Ok(()),
        (Value::Null, _) => Err(("denied", "no host offers its kind to the gateway")),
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
    // The schemas of version 0.2.1 lack some flattened fields.
    fields.retain(|name, _| takes(request, name) || schemas["has_all_fields"] != true);
    Ok(())
}

async fn of_actor(node: &Node, target: &ActorTarget, form: JsonForm) -> Option<Value> {
    let list = Registry::of(node).map(|registry| registry.instances(&target.name));
    let mut actors: Vec<_> = list
        .iter()
        .flat_map(|it| it.instances.iter())
        .filter_map(|it| it.untyped_actor())
        .take(ACTORS_MAX)
        .collect();
    if actors.is_empty() {
        actors.push(
            timeout(ACTOR_TIMEOUT, node.system().lookup_untyped(&target.name, &target.interface))
                .await
                .ok()?
                .ok()?,
        );
    }
    for actor in actors {
        if let Ok(Some(schemas)) = timeout(ACTOR_TIMEOUT, node.system().request_schemas(&actor, form)).await {
            return Some(schemas);
        }
    }
    None
}
