//! `/leases`: keys that vanish together, unless somebody says in time that they are needed.
//!
//! What a lease is for is said where a key is written (`lease` in `PUT /kv/{key}`).

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use synod::services::kv::{KvCause, KvError, LeaseId};

use crate::auth::authenticator::key_of_client;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::{Query, malformed};
use crate::routes::map::lease_owners::LeaseOwners;
use crate::state::gateway_state::GatewayState;

/// The answer to `POST /leases`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted {
    /// What the lease is called.
    pub lease: u64,
}

/// `POST /leases`
pub(crate) async fn grant(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["ttl", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let retried = key_of_client(&request)?;
    let ttl = query.ttl()?.ok_or_else(|| malformed("ttl", "it has to be there: seconds"))?;
    let service = state.service(&request, deadline).await?;
    let lease = service.map().grant(ttl, deadline.call(retried)).await?;
    LeaseOwners::new(&request, service.map(), deadline).record(lease).await?;
    Ok(HttpResponse::Created().json(Granted { lease: lease.0 }))
}

/// `PUT /leases/{lease}`
pub(crate) async fn keep_alive(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let (lease, deadline, retried) = meant(&request, &state)?;
    let service = state.service(&request, deadline).await?;
    LeaseOwners::new(&request, service.map(), deadline).check_use(&[lease]).await?;
    done(service.map().keep_alive(lease, deadline.call(retried)).await)
}

/// `DELETE /leases/{lease}`
pub(crate) async fn revoke(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let (lease, deadline, retried) = meant(&request, &state)?;
    let service = state.service(&request, deadline).await?;
    if !LeaseOwners::new(&request, service.map(), deadline).check_end(lease).await? {
        return done(Err(KvError::not_executed(KvCause::LeaseUnknown)));
    }
    done(service.map().revoke(lease, deadline.call(retried)).await)
}

/// Which lease a request is about, how long it may take, and what its retries have in common.
fn meant(request: &HttpRequest, state: &GatewayState) -> Result<(LeaseId, Deadline, Option<String>), Fault> {
    let query = Query::of(request, &["timeout_ms"])?;
    let lease = request
        .match_info()
        .query("lease")
        .parse()
        .map_err(|_| malformed("lease", "it is no whole number"))?;
    let deadline = query.deadline(request, &state.config)?;
    Ok((LeaseId(lease), deadline, key_of_client(request)?))
}

fn done(outcome: Result<(), KvError>) -> Result<HttpResponse, Fault> {
    match outcome {
        Ok(()) => Ok(HttpResponse::NoContent().finish()),
        Err(KvError { cause: cause @ KvCause::LeaseUnknown, .. }) => {
            Ok(HttpResponse::NotFound().json(serde_json::json!({ "error": cause.to_string() })))
        }
        Err(error) => Err(error.into()),
    }
}
