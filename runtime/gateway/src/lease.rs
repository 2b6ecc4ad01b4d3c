//! `/leases`: keys that vanish together, unless somebody says in time that they are needed.
//!
//! What a lease is for is said where a key is written (`lease` in `PUT /kv/{key}`).

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use synod::services::kv::{KvCause, KvError, LeaseId};

use crate::fault::Fault;
use crate::gate::Gate;
use crate::owner::Owners;
use crate::patience::Patience;
use crate::query::{Query, malformed};

/// The answer to `POST /leases`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted {
    /// What the lease is called.
    pub lease: u64,
}

/// `POST /leases`
pub(crate) async fn grant(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["ttl", "timeout_ms"])?;
    let patience = query.patience(&request, &gate.config)?;
    let retried = gate.idempotency_key(&request, patience).await?;
    let ttl = query.ttl()?.ok_or_else(|| malformed("ttl", "it has to be there: seconds"))?;
    let service = gate.service(&request, patience).await?;
    let lease = service.map().grant(ttl, patience.call(retried)).await?;
    Owners::new(&request, service.map(), patience).record(lease).await?;
    Ok(HttpResponse::Created().json(Granted { lease: lease.0 }))
}

/// `PUT /leases/{lease}`
pub(crate) async fn keep_alive(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let (lease, patience, retried) = meant(&request, &gate).await?;
    let service = gate.service(&request, patience).await?;
    Owners::new(&request, service.map(), patience).check_use([lease]).await?;
    done(service.map().keep_alive(lease, patience.call(retried)).await)
}

/// `DELETE /leases/{lease}`
pub(crate) async fn revoke(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let (lease, patience, retried) = meant(&request, &gate).await?;
    let service = gate.service(&request, patience).await?;
    if !Owners::new(&request, service.map(), patience).check_end(lease).await? {
        return done(Err(KvError::not_executed(KvCause::LeaseUnknown)));
    }
    done(service.map().revoke(lease, patience.call(retried)).await)
}

/// Which lease a request is about, how long it may take, and what its retries have in common.
async fn meant(request: &HttpRequest, gate: &Gate) -> Result<(LeaseId, Patience, Option<String>), Fault> {
    let query = Query::of(request, &["timeout_ms"])?;
    let lease = request
        .match_info()
        .query("lease")
        .parse()
        .map_err(|_| malformed("lease", "it is no whole number"))?;
    let patience = query.patience(request, &gate.config)?;
    Ok((LeaseId(lease), patience, gate.idempotency_key(request, patience).await?))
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
