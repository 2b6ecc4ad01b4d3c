//! Answers with the result of a query, once or live. The route fixes the first parts of the key, and the request can only narrow that range.

use futures_util::TryFutureExt;
use hyper::{Response, StatusCode};
use synod::internal::entities::{GatewayAccess, RawIndexQuery, RawLiveRead};
use synod::internal::wire::JsonForm;
use synod::services::entities::{Entities, IndexError};
use synod_app::internal::{EventRead, LAST_EVENT_ID, ReadFailure, query_pairs};
use tokio::time::Instant;

use crate::document::route::ProxyRoute;
use crate::document::target::{IndexTarget, RouteTarget};
use crate::document::template::{Template, Variable, Variables};
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::targets::access::{KindCall, with_caller};
use crate::targets::clients::RouteCall;
use crate::targets::entity::{failure_of, pool_of};
use crate::targets::{errors, json, schemas};

pub(crate) async fn query(
    call: RouteCall<'_>,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<Response<Body>, ProxyError> {
    check_parameters(call, variables)?;
    let attempt = |_| Box::pin(result(call, target, variables)).map_err(failure_of);
    let result = call.single()?.call(attempt).await;
    result.map_err(|mut failed| failed.error.take().unwrap_or_else(|| errors::of_cause(&failed)))
}

/// A failure becomes an event, as for the live read of an entity.
pub(crate) async fn open(call: RouteCall<'_>, target: &IndexTarget, variables: Variables<'_>) -> EventRead {
    let read = live_read(call, target, variables).await.map_err(ReadFailure::from);
    EventRead { name: None, read, error_status: StatusCode::BAD_REQUEST.as_u16() }
}

/// A misspelt parameter would list more than the client wants.
fn check_parameters(call: RouteCall<'_>, variables: Variables<'_>) -> Result<(), ProxyError> {
    let (route, target): (&ProxyRoute, &RouteTarget) =
        (call.route, &call.route.targets[call.position].target);
    let mut known = RawIndexQuery::PARAMETERS.to_vec();
    let of_rules =
        route.rate_limit.iter().map(|it| &it.by).chain(&route.key).chain(route.response_headers.templates());
    for variable in
        target.keys().into_iter().chain(target.arguments()).chain(of_rules).flat_map(Template::variables)
    {
        if let Variable::Query(name) | Variable::OptionalQuery(name) = variable {
            known.push(name);
        }
    }
    let given = query_pairs(variables.head.uri.query().unwrap_or_default());
    let Some((name, _)) =
        given.iter().find(|(name, _)| name != LAST_EVENT_ID && !known.contains(&name.as_str()))
    else {
        return Ok(());
    };
    Err(ProxyError::bad_request(
        "bad_value",
        format_args!("the parameter {name:?} is none of {}", known.join(", ")),
    ))
}

async fn result(
    call: RouteCall<'_>,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<Response<Body>, ProxyError> {
    let until = Instant::now() + call.route.timeout;
    let pool = &*pool_of(call, &target.kind, until).await?;
    let kind_call = kind_call(call, pool, target);
    let read = async |access: GatewayAccess| {
        let query = prepare(kind_call, target, access, variables).await?;
        query.deadline(until.duration_since(Instant::now())).json(JsonForm::Strict).await.map_err(refusal)
    };
    Ok(json::response(StatusCode::OK, &kind_call.run(read).await?))
}

async fn live_read(
    call: RouteCall<'_>,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<RawLiveRead, ProxyError> {
    check_parameters(call, variables)?;
    let pool = &*pool_of(call, &target.kind, Instant::now() + call.route.timeout).await?;
    let kind_call = kind_call(call, pool, target);
    let query = prepare(kind_call, target, kind_call.access().await?, variables).await?;
    let mut read = query.live().with_json(JsonForm::Strict);
    read.count_for(variables.address, variables.identity.map(|it| &it.principal));
    Ok(read)
}

fn kind_call<'a>(call: RouteCall<'a>, pool: &'a Entities, target: &'a IndexTarget) -> KindCall<'a> {
    KindCall { call, pool, kind: &target.kind, message: target.columns.as_ref().map(|it| it.id.as_str()) }
}

async fn prepare(
    KindCall { call, pool, .. }: KindCall<'_>,
    target: &IndexTarget,
    access: GatewayAccess,
    variables: Variables<'_>,
) -> Result<RawIndexQuery, ProxyError> {
    let mut query = pool.raw_index(&target.kind, &target.name);
    if let Some(placement_key) = &target.within {
        query = query.within(&placement_key.text(variables)?);
    }
    for part in target.prefix.iter().filter(|it| !it.is_left_out(variables)) {
        query = query.part(&part.text(variables)?);
    }
    for name in RawIndexQuery::PARAMETERS {
        if let Some(text) = variables.parameter(name)? {
            query = query.parameter(name, &text);
        }
    }
    if let Some(rule) = &target.columns {
        let mut message = json::message(rule, variables, Body::default()).await?;
        schemas::guard(call, rule, &mut message).await?;
        query = query.columns(&rule.id, with_caller(access, &json::encoded(&message, rule)?, variables)?);
    }
    query = target.aggregate.into_iter().fold(query, RawIndexQuery::aggregate);
    Ok(if access.is_outsider() { query.for_outsider() } else { query })
}

/// An index that the route names wrongly is no fault of the client, so it gets 502.
fn refusal(error: IndexError) -> ProxyError {
    let ReadFailure { status, cause, error } = error.into();
    let status = StatusCode::from_u16(status).expect("a read fails with a status of HTTP");
    ProxyError::new(status, cause, error.as_str().unwrap_or_default())
}
