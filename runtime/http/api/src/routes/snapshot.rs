//! `PUT /snapshot`: the node writes a snapshot of its state, whatever its policy says, and forgets the log that it replaces.
//!
//! Not a backup: it stays on the node's disk.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use synod::services::kv::{KvCause, KvError};

use crate::backend::roster::SnapshotTaken;
use crate::fault::Fault;
use crate::request::query::Query;
use crate::state::gateway_state::GatewayState;

const PARAMETERS: &[&str] = &["timeout_ms"];

/// `PUT /snapshot`
pub(crate) async fn put(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, PARAMETERS)?.deadline(&request, &state.config)?;
    let service = state.service(&request, deadline).await?;
    let taken = tokio::time::timeout(deadline.left(), service.snapshot()).await;
    // It goes on without whoever asked.
    let index = taken.unwrap_or(Err(KvError::unknown(KvCause::Timeout)))?;
    Ok(HttpResponse::Ok().json(SnapshotTaken { index: index.0 }))
}
