//! `/shards`: where the cluster's entities are, and what moves.

use actix_web::http::Method;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod::internal::cluster::members::LeaderDrainError;
use synod::internal::verdict_within;
use synod::services::entities::ShardStatus;
use synod::services::members::DepartureError;

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::pools::chosen;
use crate::state::gateway_state::GatewayState;

/// The shards of a cluster's entities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shards {
    /// Each shard, by its number.
    pub shards: Vec<Shard>,
}

/// One shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// Its number.
    pub shard: u32,
    /// The node that hosts its entities. `null` while there is none.
    pub host: Option<String>,
    /// The nodes that keep it. The first one hosts it when it can.
    pub nodes: Vec<String>,
    /// How many entities are awake.
    pub awake: u64,
    /// How many entities have a state.
    pub entities: u64,
    /// How many messages its entities have handled on this host.
    pub handled: u64,
    /// How many messages its entities have sent to others that are not handled yet.
    pub sending: u64,
    /// How often it has begun to move.
    #[serde(default)]
    pub moves: u64,
}

/// `GET /shards`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    let shards = deadline.wait(pool.shards()).await?;
    Ok(HttpResponse::Ok().json(Shards { shards: shards.into_iter().map(Shard::from).collect() }))
}

/// `GET /shards/plan`
pub(crate) async fn plan(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["add", "drain", "pool", "timeout_ms"])?;
    let (add, drain) = (query.text("add")?.unwrap_or_default(), query.text("drain")?.unwrap_or_default());
    let (add, drain) = (names(&add)?, names(&drain)?);
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    let plan = deadline.wait(pool.plan(&add, &drain)).await??;
    Ok(HttpResponse::Ok().json(plan))
}

/// `PUT` and `DELETE /shards/drained/{node}`
pub(crate) async fn drained(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    let node = request.match_info().query("node");
    let plan = if request.method() == Method::PUT {
        deadline.finish(pool.drain(node)).await??
    } else {
        deadline.finish(pool.undrain(node)).await??
    };
    Ok(HttpResponse::Ok().json(plan))
}

/// `GET`, `PUT` and `DELETE /shards/drained/{node}/leaders`
pub(crate) async fn drained_leaders(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let no_route = || Fault::NoRoute(request.path().to_owned());
    let node = state.first.node().ok_or_else(no_route)?;
    let cluster = node.cluster().map_err(|_alone| no_route())?;
    let name = request.match_info().query("node");
    let is_drained = match *request.method() {
        Method::PUT => deadline.finish(cluster.drain_leaders(name)).await?.map(|()| true),
        Method::DELETE => deadline.finish(cluster.undrain_leaders(name)).await?.map(|()| false),
        _ => deadline.wait(cluster.is_drained_of_leaders(name)).await?,
    };
    let is_drained = is_drained.map_err(|error| match error {
        LeaderDrainError::Unknown(name) => DepartureError::Unknown(name).into(),
        LeaderDrainError::Map(error) => DepartureError::Map(error).into(),
        refusal => Fault::LeaderDrain(refusal),
    })?;
    let leads = verdict_within(&node, deadline.left() / 2).await.led_groups(name);
    Ok(HttpResponse::Ok().json(json!({ "node": name, "drained": is_drained, "leads": leads })))
}

fn names(list: &str) -> Result<Vec<&str>, Fault> {
    const NAMES_MAX: usize = 100;
    let names: Vec<&str> = list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    if names.len() > NAMES_MAX {
        return Err(Fault::Malformed(format!("a plan adds or drains at most {NAMES_MAX} nodes")));
    }
    Ok(names)
}

impl From<ShardStatus> for Shard {
    fn from(status: ShardStatus) -> Self {
        let ShardStatus { shard, host, nodes, awake, entities, handled, sending, moves, applied: _ } = status;
        Self { shard, host, nodes, awake, entities, handled, sending, moves }
    }
}
