//! One step of a backfill: wakes copies of some entities on a reader's thread, and compares their keys with the stored ones.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::services::entities::indexes::host::HostedIndex;
use crate::services::entities::indexes::layout::count_of;
use crate::services::entities::kinds::index_definition::EncodedKeys;
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::persistence::change::{ShardChange, size_of_all};
use crate::services::entities::persistence::journal::Journal;
use crate::services::entities::persistence::pages::Pages;
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::rows::keys::RowSpan;
use crate::services::entities::persistence::rows::scan::{RowScan, RowView};
use crate::services::entities::persistence::table::view::TableView;
use crate::services::entities::quarantine::state::WorkQuarantine;
use crate::services::entities::quarantine::work::UserWork;
use crate::services::entities::shard_turn::ShardContext;
use crate::services::replicated::Replicated;

/// Maximum number of entities in a step.
const ENTITIES_MAX: usize = 256;
/// A step takes no further entity once its records and keys, or its changes, have so many bytes.
const STEP_BYTES: usize = 256 << 10;

pub(super) struct KeyComparison {
    index: Arc<HostedIndex>,
    kinds: Kinds,
    pages: Arc<Pages>,
    quarantine: Arc<WorkQuarantine>,
    round_bytes_max: usize,
}

/// Entities in the order of the records. Each has the changes that correct its rows, or the reason why it gives no keys.
pub(super) struct ComparedStep<T = Vec<ShardChange>> {
    pub(super) entities: Vec<(String, Result<T, String>)>,
    pub(super) is_last: bool,
}

impl KeyComparison {
    pub(super) fn new(shard: ShardContext<'_>, index: Arc<HostedIndex>) -> Arc<Self> {
        let (kinds, pages, quarantine) = (shard.kinds.clone(), shard.pages.clone(), shard.quarantine.clone());
        Arc::new(Self { index, kinds, pages, quarantine, round_bytes_max: shard.round_bytes_max })
    }

    /// The entities after `last`. `None` if the disk cannot be read.
    pub(super) async fn step(
        self: &Arc<Self>,
        journal: &Replicated<Journal>,
        last: Option<String>,
    ) -> Option<ComparedStep> {
        let count = journal.inspect(|it| count_of(it, &self.index.kind));
        let step = self.step_in_part(journal, last.clone(), count / ENTITIES_MAX).await?;
        if step.is_last || !step.entities.is_empty() {
            return Some(step);
        }
        self.step_in_part(journal, last, 1).await
    }

    async fn step_in_part(
        self: &Arc<Self>,
        journal: &Replicated<Journal>,
        last: Option<String>,
        parts: usize,
    ) -> Option<ComparedStep> {
        let (_copy, (table, has_end), stored) = journal.inspect(|it| {
            (it.note_copy(), it.table().freeze().part_after(last.as_deref(), parts), it.row_view().clone())
        });
        let this = self.clone();
        let compare = move || this.compare(this.read_keys(&table, last.as_deref()).ok()?, &stored);
        let step = self.pages.on_reader(compare).await??;
        Some(ComparedStep { is_last: step.is_last && has_end, ..step })
    }

    /// Blocks.
    fn compare(&self, read: ComparedStep<EncodedKeys>, stored: &RowView) -> Option<ComparedStep> {
        let (rows, mut bytes) = (self.index.rows(), 0);
        let mut step = ComparedStep { entities: Vec::new(), is_last: read.is_last };
        let Some(((first, _), (last, _))) = read.entities.first().zip(read.entities.last()) else {
            return Some(step);
        };
        let scan = RowScan::all(RowSpan { start: rows.list(first), ..RowSpan::of_key(&rows.list(last)) });
        let lists = stored.read(&[], &scan).ok()?.rows;
        for (entity, keys) in read.entities {
            if bytes >= STEP_BYTES {
                return Some(ComparedStep { is_last: false, ..step });
            }
            let key = rows.list(&entity);
            let stored = lists.binary_search_by(|(it, _)| it.cmp(&key)).map_or(&[][..], |at| &lists[at].1);
            let mut changes = keys.map(|keys| rows.replace(&entity, stored, &keys));
            let size = changes.as_deref().map_or(0, size_of_all);
            if size > self.round_bytes_max {
                changes =
                    Err(format!("its entries take {size} bytes, which exceeds raft.max_uncommitted_bytes"));
            }
            bytes += size;
            step.entities.push((entity, changes));
        }
        Some(step)
    }

    /// Blocks.
    fn read_keys(&self, table: &TableView, last: Option<&str>) -> io::Result<ComparedStep<EncodedKeys>> {
        let (mut entities, mut bytes) = (Vec::new(), 0);
        let next = table.scan(&format!("{}/", self.index.kind), last, &mut |found| {
            if entities.len() == ENTITIES_MAX || bytes >= STEP_BYTES {
                return Ok(ControlFlow::Break(()));
            }
            let record = found.record()?;
            let keys = self.keys_of(found.name, &record);
            // Each attempt of a stuck build then logs one panic.
            let failure_bytes = if keys.is_err() { STEP_BYTES } else { 0 };
            bytes +=
                failure_bytes + record.bytes().len() + keys.iter().flatten().map(Vec::len).sum::<usize>();
            entities.push((found.name.to_owned(), keys));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(ComparedStep { entities, is_last: next.is_none() })
    }

    fn keys_of(&self, entity: &str, record: &EntityRecord) -> Result<EncodedKeys, String> {
        let _running = self.quarantine.admit(entity, UserWork::WAKE).map_err(|_| "it is set aside")?;
        let kind = self.kinds.find(&self.index.kind).expect("a host has the kinds of its indexes");
        let woken = kind.wake(Some(record)).map_err(|reason| format!("it cannot wake: {reason}"))?;
        self.index.definition.keys_of(woken.as_any()).map_err(|(_, reason)| reason)
    }
}
