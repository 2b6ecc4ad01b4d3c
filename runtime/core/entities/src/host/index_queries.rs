//! Opens the indexes of a region, and passes them the queries for the regions of a thread.

use std::future::ready;
use std::rc::Rc;

use actix::{MessageResult, ResponseFuture};

use crate::features::indexes::backfill::IndexedShard;
use crate::features::indexes::owned::OwnedIndexes;
use crate::features::indexes::reading::{IndexRead, QueriedShard};
use crate::features::shard_turn::{ShardTurn, TurnAccess};
use crate::features::unique_values::backfill::{ClaimBackfills, has_claimed};
use crate::host::delivery::CallSource;
use crate::host::listed_region::ListedRegion;
use crate::host::region::{Region, RegionHandler};
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{AskIndex, IndexReply};
use crate::messages::unique_values::AskClaimed;

impl Region {
    /// Opens the indexes for this tenure. Their tasks send what this stages to the log.
    pub(super) fn open_indexes(&mut self) {
        let Some(tenure) = self.tenure.epoch else { return };
        let (cell, host) = (self.cell.clone(), self.host.indexes.clone());
        let access: TurnAccess = Rc::new(move |work| {
            let Some(cell) = cell.upgrade() else { return };
            cell.with(|region| {
                if region.tenure.epoch == Some(tenure) {
                    work(region);
                    region.work();
                }
            });
        });
        let shard =
            IndexedShard { number: self.settings.shard, tenure, journal: self.journal.clone(), access };
        let mut owned = OwnedIndexes::open(self, &shard, &host);
        ClaimBackfills::open(self, &shard, &mut owned);
        self.tenure.indexes = Some(owned);
    }

    /// Begins the proof of tenure. `None` unless this node owns the shard.
    pub(super) fn queried(&mut self) -> Option<QueriedShard> {
        let tenure = self.owner.tenure()?;
        self.keep_awake();
        let proof = (!self.has_lease()).then(|| self.is_current());
        let region = Box::new(ListedRegion { cell: self.cell.clone(), tenure });
        Some(QueriedShard {
            number: self.settings.shard,
            tenure,
            journal: self.journal.clone(),
            proof,
            region,
        })
    }

    /// Only an owner refuses a query, because other nodes may run another program.
    pub(super) fn query_index(
        &self,
        ask: AskIndex,
        shards: Vec<QueriedShard>,
        source: CallSource,
    ) -> ResponseFuture<IndexReply> {
        let hosted = self.host.indexes.source_of(&ask.selection.kind, &ask.selection.index);
        let host = shards.is_empty().then(|| self.host_elsewhere()).flatten();
        let mut reply =
            IndexReply { thread: self.settings.thread, host, knows_lists: true, ..IndexReply::default() };
        let read = if source == CallSource::Client && !self.host.kinds.is_open(&ask.selection.kind) {
            Err(IndexError::Denied)
        } else {
            IndexRead::new(&self.host.indexes, self.shard(), ask)
        };
        match read {
            Ok(read) => return Box::pin(read.answer(shards, reply)),
            Err(_) if shards.is_empty() => {}
            Err(error) => {
                // A key may fit only the version of its caller.
                let hosted = hosted.filter(|_| matches!(error, IndexError::Invalid(_)));
                (reply.answered, reply.found) = (shards.iter().map(|it| it.number).collect(), error.into());
                reply.found.source = hosted;
            }
        }
        Box::pin(ready(reply))
    }
}

impl RegionHandler<AskClaimed> for Region {
    type Result = MessageResult<AskClaimed>;

    fn handle(&mut self, ask: AskClaimed) -> Self::Result {
        MessageResult(self.owner.tenure().map(|_| self.journal.inspect(|it| has_claimed(it, &ask))))
    }
}
