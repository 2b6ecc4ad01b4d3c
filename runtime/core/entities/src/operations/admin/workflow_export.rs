//! Copies the history of a workflow out of a cluster, so that a test can replay it against a new program.

use std::time::Duration;

use actix::ResponseFuture;
use bytes::Bytes;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_wire::address::stable_hash;

use crate::features::shard_turn::ShardTurn;
use crate::messages::workflow_inspection::{AskHistory, HistoryPart};
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::naming::placement_key::shard_of;
use crate::operations::admin::reports::InspectError;
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::SideRecord;
use crate::routing::handle::Entities;

/// Maximum size of one answer.
const PART_BYTES: usize = 512 << 10;

/// The history of an open workflow, with its arguments and all results. `TestEntity::replay` takes it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedWorkflow {
    pub(crate) kind: String,
    pub(crate) entity: String,
    pub(crate) id: String,
    /// Its record, in hexadecimal digits.
    history: String,
}

impl Entities {
    /// The history of a workflow, or `None` unless it is open. Call it on the [pool of the kind](Entities::pool_of).
    ///
    /// # Errors
    /// [`InspectError`] if its shard does not give it within `limit`.
    #[boxed]
    pub async fn export_workflow(
        &self,
        kind: &str,
        entity: &str,
        id: &str,
        limit: Duration,
    ) -> Result<Option<ExportedWorkflow>, InspectError> {
        let until = self.await_shard_count(limit).await?;
        let name = checked_name(kind, entity).map_err(InspectError::Invalid)?;
        let shard = shard_of(name.as_bytes(), self.placements().shards());
        let mut record = Vec::new();
        loop {
            let ask = AskHistory { entity: name.clone(), id: id.to_owned(), offset: record.len() as u64 };
            let HistoryPart { bytes, hash } = self.ask_host(shard, ask, until).await?;
            record.extend_from_slice(&bytes);
            match hash {
                Some(hash) if hash == stable_hash(&record) => break,
                // It was rewritten between two parts.
                Some(_) => record.clear(),
                None => {}
            }
        }
        let history = HEXLOWER.encode(&record);
        let [kind, entity, id] = [kind, entity, id].map(str::to_owned);
        Ok((!record.is_empty()).then_some(ExportedWorkflow { kind, entity, id, history }))
    }
}

impl ExportedWorkflow {
    pub(crate) fn history(&self) -> Option<WorkflowHistory> {
        let bytes = HEXLOWER_PERMISSIVE.decode(self.history.as_bytes()).ok()?;
        WorkflowHistory::read(&EntityRecord::from_bytes(bytes)?)
    }
}

pub(crate) fn history_part(turn: &dyn ShardTurn, ask: AskHistory) -> ResponseFuture<Option<HistoryPart>> {
    let (is_current, pages, journal) =
        (turn.is_current(), turn.shard().pages.clone(), turn.shard().journal.clone());
    Box::pin(async move {
        is_current.await.then_some(())?;
        let name = SideRecord::Open.name(&ask.entity, &ask.id);
        let record = journal.inspect(|journal| journal.records().lookup(&name));
        let read = move || {
            let record = record.read(&name).ok()?;
            let whole = record.as_ref().map_or(&[][..], EntityRecord::bytes);
            let rest = whole.get(usize::try_from(ask.offset).ok()?..).unwrap_or_default();
            let hash = (rest.len() <= PART_BYTES).then(|| stable_hash(whole));
            Some(HistoryPart { bytes: Bytes::copy_from_slice(&rest[..rest.len().min(PART_BYTES)]), hash })
        };
        pages.on_reader(read).await?
    })
}
