//! Answers with a page of an index. The route fixes the first parts of the key, and the request can only narrow that range.

use futures_util::TryFutureExt;
use hyper::{Response, StatusCode};
use serde_json::json;
use synod::services::entities::{GatewayAccess, IndexError, RawIndexQuery};
use tokio::time::Instant;

use crate::document::target::IndexTarget;
use crate::document::template::Variables;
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
    let attempt = |_| Box::pin(page(call, target, variables)).map_err(failure_of);
    let result = call.single()?.call(attempt).await;
    result.map_err(|mut failed| failed.error.take().unwrap_or_else(|| errors::of_cause(&failed)))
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
            .json_page_in(call.route.json_form())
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
    for part in &target.prefix {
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
        _ => ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error),
    }
}
