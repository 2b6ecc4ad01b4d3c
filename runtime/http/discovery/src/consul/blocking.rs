//! Consul's blocking queries: a request with `index` waits until the data has another index, or until `wait` has passed.

use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpResponse;
use serde::Serialize;
use synod_http::{HttpResult, RouteRequest};
use tokio::time::{Instant, timeout_at};

use crate::consul::duration;
use crate::consul::parameters::{Parameters, bad_parameter};
use crate::consul::visibility::{readable, synced_registry};
use crate::registry::InstanceList;

/// Maximum and default of `wait`. It is shorter than Consul's, because a client that disconnects keeps its place so long.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(60);
/// How long a request waits for this node to reach the client's index.
const CATCH_UP: Duration = Duration::from_secs(1);
/// The part of the request's deadline that is kept for the answer.
const ANSWER_TIME: Duration = Duration::from_millis(100);

/// The wait of one request.
pub(super) struct BlockingQuery {
    /// The client's index. 0 does not wait, because no data has that index.
    known: u64,
    began: Instant,
    wait: Duration,
}

impl BlockingQuery {
    pub(super) fn of(request: &RouteRequest, parameters: &Parameters) -> HttpResult<Self> {
        let known = parameters.first("index").map(str::parse).transpose();
        let known = known.map_err(|_| bad_parameter("index", "it is no whole number"))?.unwrap_or(0);
        let wait = parameters.first("wait").map(duration::parse).transpose();
        let wait = wait.map_err(|reason| bad_parameter("wait", reason))?.filter(|wait| !wait.is_zero());
        let most = WAIT_MAX.min(request.time_left().saturating_sub(ANSWER_TIME));
        Ok(Self { known, began: Instant::now(), wait: wait.map_or(most, |wait| wait.min(most)) })
    }

    /// Waits for `change` unless data with this index is to be sent now. Returns whether the change came.
    ///
    /// A client that is ahead comes from another node, or from a cluster that lost its data. It gets the lower index after a short wait,
    /// and starts again from there. Waiting for its index could hide all changes.
    pub(super) async fn waits(&self, index: u64, change: impl Future) -> bool {
        let wait = if index < self.known { self.wait.min(CATCH_UP) } else { self.wait };
        index <= self.known && timeout_at(self.began + wait, change).await.is_ok()
    }
}

/// The list of the service in the path, after the request's wait.
pub(super) async fn service(
    request: &RouteRequest,
    parameters: &Parameters,
) -> HttpResult<Arc<InstanceList>> {
    let (query, name) = (BlockingQuery::of(request, parameters)?, request.parameter("service")?);
    let mut follower = synced_registry(request).await?.follow(&name);
    while query.waits(follower.present().index, follower.changed()).await {}
    Ok(follower.present())
}

/// The index of the catalog and the lists that the client may read, after the request's wait.
pub(super) async fn catalog(
    request: &RouteRequest,
    parameters: &Parameters,
) -> HttpResult<(u64, Vec<Arc<InstanceList>>)> {
    let (query, registry) = (BlockingQuery::of(request, parameters)?, synced_registry(request).await?);
    let mut follower = registry.follow_catalog();
    while query.waits(follower.present(), follower.changed()).await {}
    // The index is read first. If the lists are newer, the client gets them again and misses nothing.
    Ok((follower.present(), readable(request, &registry)))
}

/// An answer with its index. Go's client fails without the other headers.
pub(super) fn indexed(index: u64, body: impl Serialize) -> HttpResponse {
    HttpResponse::Ok()
        .insert_header(("X-Consul-Index", index))
        .insert_header(("X-Consul-LastContact", "0"))
        .insert_header(("X-Consul-KnownLeader", "true"))
        .json(body)
}
