//! Answers with a page of an index. The route fixes the first parts of the key, and the request can only narrow that range.

use futures_util::TryFutureExt;
use hyper::{Response, StatusCode};
use serde_json::json;
use synod::internal::entities::{GatewayAccess, RawIndexQuery};
use synod::internal::wire::JsonForm;
use synod::services::entities::IndexError;
use synod_app::internal::query_pairs;
use tokio::time::Instant;

use crate::document::route::ProxyRoute;
use crate::document::target::IndexTarget;
use crate::document::template::{Template, Variable, Variables};
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::targets::access::KindCall;
use crate::targets::clients::RouteCall;
use crate::targets::entity::{failure_of, pool_of};
use crate::targets::{errors, json};

pub(crate) async fn query(
    call: RouteCall<'_>,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<Response<Body>, ProxyError> {
    check_parameters(call.route, target, variables)?;
    let attempt = |_| Box::pin(page(call, target, variables)).map_err(failure_of);
    let result = call.single()?.call(attempt).await;
    result.map_err(|mut failed| failed.error.take().unwrap_or_else(|| errors::of_cause(&failed)))
}

/// A misspelt parameter would list more than the client wants.
fn check_parameters(
    route: &ProxyRoute,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<(), ProxyError> {
    let mut known = RawIndexQuery::PARAMETERS.to_vec();
    let of_rules =
        route.rate_limit.iter().map(|it| &it.by).chain(&route.key).chain(route.response_headers.templates());
    for variable in target.prefix.iter().chain(of_rules).flat_map(Template::variables) {
        if let Variable::Query(name) | Variable::OptionalQuery(name) = variable {
            known.push(name);
        }
    }
    let given = query_pairs(variables.head.uri.query().unwrap_or_default());
    let Some((name, _)) = given.iter().find(|(name, _)| !known.contains(&name.as_str())) else {
        return Ok(());
    };
    Err(ProxyError::bad_request(
        "bad_value",
        format_args!("the parameter {name:?} is none of {}", known.join(", ")),
    ))
}

async fn page(
    call: RouteCall<'_>,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<Response<Body>, ProxyError> {
    let until = Instant::now() + call.route.timeout;
    let pool = &*pool_of(call, &target.kind, until).await?;
    let read = async |access: GatewayAccess| {
        let query = narrowed(pool.raw_index(&target.kind, &target.name), target, variables)?;
        let query = if access.is_outsider() { query.for_outsider() } else { query };
        query
            .deadline(until.duration_since(Instant::now()))
            .json_page_in(JsonForm::Strict)
            .await
            .map_err(refusal)
    };
    let page = KindCall { call, pool, kind: &target.kind, message: None }.run(read).await?;
    Ok(json::response(StatusCode::OK, &json!(page)))
}

fn narrowed(
    mut query: RawIndexQuery,
    target: &IndexTarget,
    variables: Variables<'_>,
) -> Result<RawIndexQuery, ProxyError> {
    for part in target.prefix.iter().filter(|it| !it.is_left_out(variables)) {
        query = query.part(&part.text(variables)?);
    }
    for name in RawIndexQuery::PARAMETERS {
        if let Some(text) = variables.parameter(name)? {
            query = query.parameter(name, &text);
        }
    }
    Ok(query)
}

/// An index that the route names wrongly is no fault of the client, so it gets 502.
fn refusal(error: IndexError) -> ProxyError {
    match error {
        IndexError::Invalid(_) => ProxyError::new(StatusCode::BAD_REQUEST, "bad_value", error),
        IndexError::Denied => ProxyError::new(StatusCode::BAD_GATEWAY, "denied", error),
        IndexError::NoIndex(_) => {
            ProxyError::new(StatusCode::BAD_GATEWAY, "unknown_index", "a host lacks the index of this route")
        }
        _ => ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error.without_id()),
    }
}
