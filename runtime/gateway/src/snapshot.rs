//! `PUT /snapshot`: the node writes a snapshot of its state, whatever its policy says, and forgets the log that it replaces.
//!
//! Not a backup: it stays on the node's disk.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use synod::services::kv::{KvCause, KvError};

use crate::fault::Fault;
use crate::gate::Gate;
use crate::query::Query;
use crate::roster::SnapshotTaken;

const PARAMETERS: &[&str] = &["timeout_ms"];

/// `PUT /snapshot`
pub(crate) async fn put(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let patience = Query::of(&request, PARAMETERS)?.patience(&request, &gate.config)?;
    let service = gate.service(&request, patience).await?;
    let taken = tokio::time::timeout(patience.left(), service.snapshot()).await;
    // It goes on without whoever asked.
    let index = taken.unwrap_or(Err(KvError::unknown(KvCause::Timeout)))?;
    Ok(HttpResponse::Ok().json(SnapshotTaken { index: index.0 }))
}
