//! `/shards/pools`, and the pool that a request about shards or entities means.

use std::sync::Arc;

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;
use synod::services::entities::Entities;

use crate::auth::authenticator::Caller;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::query::Query;
use crate::state::gateway_state::GatewayState;

const DEFAULT: &str = "default";

/// `GET /shards/pools`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let pools = deadline.wait(all(&state)).await??;
    let caller = Caller::of(&request)?;
    let kinds = |name: &str| {
        let mut kinds = state.first.pools().map(|pools| pools.kinds(name)).unwrap_or_default();
        kinds.retain(|kind| may_see(&caller, kind));
        kinds
    };
    let pools: Vec<_> =
        pools.iter().map(|it| json!({ "name": it.name(), "kinds": kinds(it.name()) })).collect();
    Ok(HttpResponse::Ok().json(json!({ "pools": pools })))
}

fn may_see(caller: &Caller, kind: &str) -> bool {
    let key = format!("entities/{kind}/");
    let has = |need: Need<'_>| caller.check(None, need).is_ok();
    has(Need::Administer) || has(Need::Read(&key)) || has(Need::Write(&key))
}

/// The pool of the parameter `pool`. Without one it is `default`, or the only pool.
pub(crate) async fn chosen(state: &GatewayState, name: Option<String>) -> Result<Arc<Entities>, Fault> {
    let wanted = name.as_deref().unwrap_or(DEFAULT);
    if let Some(own) = state.first.entities().filter(|own| own.name() == wanted) {
        return Ok(own);
    }
    let pools = all(state).await?;
    let is_only = name.is_none() && pools.len() == 1;
    pools.iter().find(|pool| is_only || pool.name() == wanted).cloned().ok_or_else(|| {
        let names = pools.iter().map(|pool| pool.name()).collect::<Vec<_>>().join(", ");
        Fault::Malformed(format!("the cluster has no pool {wanted:?}: name one of {names}"))
    })
}

/// A pool through which a call reaches the kind, or is refused.
pub(crate) async fn for_call(state: &GatewayState, kind: &str) -> Result<Arc<Entities>, Fault> {
    if let Some(own) = state.first.entities() {
        return Ok(own);
    }
    if let Some(pools) = state.first.pools()
        && let Some(pool) = pools.of_kind(kind).await
    {
        return Ok(pool);
    }
    Ok(all(state).await?.swap_remove(0))
}

/// The pools of the cluster. There is at least one.
pub(crate) async fn all(state: &GatewayState) -> Result<Vec<Arc<Entities>>, Fault> {
    let pools = match state.first.pools() {
        Some(pools) => pools.all().await,
        None => state.first.entities().into_iter().collect(),
    };
    if pools.is_empty() {
        Err(Fault::Elsewhere("this node neither hosts nor reaches entities"))
    } else {
        Ok(pools)
    }
}
