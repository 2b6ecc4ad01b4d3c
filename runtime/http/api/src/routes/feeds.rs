//! `/feeds/{kind}/{shard}`: the events and states of a kind with an open feed, by long polling.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use synod::services::entities::FeedOffset;

use crate::auth::clients::Need;
use crate::request::key;
use crate::request::query::{Query, malformed};
use crate::routes::entity_admin::{answer, pool_of};
use crate::routes::kind_names::permitted_kind;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

const WAIT_MS_MAX: u64 = 60_000;

/// `GET /feeds/{kind}/{shard}`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["offset", "wait_ms", "timeout_ms"])?;
    let (deadline, kind) = (query.deadline(&request, &state.config)?, key::parameter(&request, "kind")?);
    let shard = request.match_info().query("shard").parse();
    let shard = shard.map_err(|_| malformed("shard", "it is a number from 0 on"))?;
    let after = query.text("offset")?.map(|text| text.parse::<FeedOffset>()).transpose();
    let after = after.map_err(|error| malformed("offset", &error.to_string()))?;
    let wait_ms = query.number("wait_ms")?.unwrap_or_default();
    if wait_ms > WAIT_MS_MAX {
        return Err(malformed("wait_ms", &format!("it is at most {WAIT_MS_MAX}")).into());
    }
    let (pool, mut stopping) = (deadline.wait(pool_of(&state, &kind)).await??, state.stopping.clone());
    let kind = permitted_kind(&request, kind, "", |key| Need::Read(key))?;
    let page = pool.read_feed(&kind, shard, after.as_ref(), Duration::from_millis(wait_ms), deadline.left());
    tokio::select! {
        biased;
        page = page => Ok(answer(page)?),
        () = stopping.wait() => Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "the node shuts down").into()),
    }
}
