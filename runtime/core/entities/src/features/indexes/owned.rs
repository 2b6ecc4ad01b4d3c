//! The indexes of a shard during one tenure: corrects their heads, and runs their backfills.

use std::hash::RandomState;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::{AbortHandle, LocalBoxFuture, abortable};
use synod_actors::env::spawn_boxed;

use crate::features::indexes::backfill::{Backfill, IndexedShard};
use crate::features::indexes::host::{HostedIndex, IndexHost};
use crate::features::indexes::layout::{IndexHead, IndexPhase, IndexRows};
use crate::features::shard_turn::ShardTurn;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::persistence::change::ShardChange;
use crate::persistence::rows::keys::{RowSpace, RowSpan};

/// Turns write index rows only while their region has this. Dropping it ends the backfills.
#[derive(Default)]
pub(crate) struct OwnedIndexes {
    backfills: Vec<Rc<Backfill>>,
    tasks: Vec<AbortHandle>,
    /// Hashes the keys of awake entities with a secret seed.
    pub(crate) hasher: RandomState,
}

impl OwnedIndexes {
    /// Call it before the tenure's first change.
    pub(crate) fn open(turn: &mut dyn ShardTurn, shard: &IndexedShard, host: &Arc<IndexHost>) -> Self {
        let (context, mut owned) = (turn.shard(), Self::default());
        let heads = context
            .journal
            .inspect(|it| it.rows().pinned(&RowSpan::of_prefix(&RowSpace::IndexHeads.key(&[]))));
        let unique = UniqueDefinition::all(&context.kinds.settings).iter().filter(|it| it.method.is_some());
        let declared = Vec::from_iter(unique.map(|it| IndexRows::of_unique(it).head_key()));
        for (key, _) in heads.into_iter().filter(|(key, _)| !declared.contains(key)) {
            if let Some(rows) = IndexRows::of_head(&key).filter(|rows| host.find(*rows).is_none()) {
                turn.stage(rows.reset(Some(&IndexHead::default())));
                let shard = shard.clone();
                owned.spawn(Box::pin(async move { shard.finish_removal(IndexRows::of_head(&key)?).await }));
            }
        }
        for index in &host.indexes {
            let (rows, stored) = (index.rows(), shard.journal.inspect(|it| index.rows().head(it)));
            let head = continued(&stored, index);
            if stored.phase == IndexPhase::Removed {
                turn.stage(rows.reset(Some(&head)));
            } else if head != stored {
                turn.stage(vec![rows.set_head(Some(&head))]);
            }
            if head.phase != IndexPhase::Ready || head.has_gaps {
                let backfill = Backfill::new(shard.clone(), turn.shard(), host.clone(), index.clone());
                owned.backfills.push(backfill.clone());
                owned.spawn(Box::pin(async move { backfill.run(head).await }));
            }
        }
        owned
    }

    /// Call it with all changes that the owner gathers.
    pub(crate) fn note(&self, changes: &[ShardChange]) {
        self.backfills.iter().for_each(|backfill| backfill.note(changes));
    }

    pub(crate) fn spawn(&mut self, task: LocalBoxFuture<'static, Option<()>>) {
        let (task, handle) = abortable(task);
        self.tasks.push(handle);
        spawn_boxed(async move { _ = task.await });
    }
}

impl Drop for OwnedIndexes {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
        self.backfills.iter().for_each(|backfill| backfill.end());
    }
}

/// The head with which this program goes on.
fn continued(stored: &IndexHead, index: &HostedIndex) -> IndexHead {
    let (source, program) = (index.definition.source, index.program);
    let phase = match stored.phase {
        IndexPhase::Removed => IndexPhase::Building,
        _ if stored.source != source => IndexPhase::Building,
        _ if stored.program == program => return stored.clone(),
        IndexPhase::Building => IndexPhase::Building,
        IndexPhase::Checking | IndexPhase::Ready => IndexPhase::Checking,
    };
    IndexHead { phase, source, program, last: None, compared: 0, ..*stored }
}
