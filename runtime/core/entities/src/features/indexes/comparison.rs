//! One step of a backfill: wakes copies of some entities on a reader's thread, and compares their keys with the stored ones.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use synod_cluster::replicated::Replicated;

use crate::features::indexes::host::HostedIndex;
use crate::features::indexes::layout::{count_of, is_left_out};
use crate::features::shard_turn::ShardContext;
use crate::limits::quarantine::state::WorkQuarantine;
use crate::limits::quarantine::work::UserWork;
use crate::model::kinds::index_definition::EncodedKeys;
use crate::model::kinds::registry::Kinds;
use crate::model::row_access::read_committed;
use crate::persistence::change::{ShardChange, size_of_all};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::rows::scan::{RowScan, RowView};
use crate::persistence::table::view::TableView;

/// Maximum number of entities in a step.
const ENTITIES_MAX: usize = 256;
/// A step takes no further entity once its records and keys, or its changes, have so many bytes.
const STEP_BYTES: usize = 256 << 10;
/// Maximum number of a shard's gaps that one look reads.
const GAPS_MAX: usize = 100;
const SET_ASIDE: &str = "it is set aside";

pub(super) struct KeyComparison {
    index: Arc<HostedIndex>,
    kinds: Kinds,
    pages: Arc<Pages>,
    quarantine: Arc<WorkQuarantine>,
    round_bytes_max: usize,
}

/// Entities in the order of the records.
pub(super) struct ComparedStep<T = KeyDifference> {
    pub(super) entities: Vec<(String, T)>,
    pub(super) is_last: bool,
}

pub(super) struct KeyDifference {
    /// They correct the entity's rows, or leave it out.
    pub(super) changes: Vec<ShardChange>,
    pub(super) missing: Option<MissingKeys>,
    pub(super) was_left_out: bool,
}

/// Why an entity gives no keys.
pub(super) enum MissingKeys {
    /// It did not wake, so its stored keys may be right.
    Unread(String),
    Refused(String),
}

type GivenKeys = Result<EncodedKeys, MissingKeys>;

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

    /// The first entities that are left out, each with the reason. `None` if the disk cannot be read.
    pub(super) async fn gaps(&self, journal: &Replicated<Journal>) -> Option<Vec<(String, String)>> {
        let (prefix, mut gaps) = (self.index.rows().gap(""), Vec::new());
        let scan = RowScan { rows_max: GAPS_MAX, ..RowScan::all(RowSpan::of_prefix(&prefix)) };
        for (key, reason) in read_committed(journal, &self.pages, &scan).await.ok()?.rows {
            let entity = format!("{}/{}", self.index.kind, String::from_utf8_lossy(&key[prefix.len()..]));
            gaps.push((entity, String::from_utf8_lossy(&reason).into_owned()));
        }
        Some(gaps)
    }

    /// Whether an entity was left out because it was set aside, and may wake again.
    pub(super) fn is_released(&self, entity: &str, reason: &str) -> bool {
        reason == SET_ASIDE && self.quarantine.admit(entity, UserWork::WAKE).is_ok()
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
    fn compare(&self, read: ComparedStep<GivenKeys>, stored: &RowView) -> Option<ComparedStep> {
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
                let reason = "its entries exceed raft.max_uncommitted_bytes";
                changes = Err(MissingKeys::Refused(reason.to_owned()));
            }
            let (changes, missing) = match changes {
                Ok(changes) => (changes, None),
                Err(missing) => {
                    let (MissingKeys::Unread(reason) | MissingKeys::Refused(reason)) = &missing;
                    (rows.leave_out(&entity, stored, reason), Some(missing))
                }
            };
            bytes += size_of_all(&changes);
            step.entities
                .push((entity, KeyDifference { changes, missing, was_left_out: is_left_out(stored) }));
        }
        Some(step)
    }

    /// Blocks.
    fn read_keys(&self, table: &TableView, last: Option<&str>) -> io::Result<ComparedStep<GivenKeys>> {
        let (mut entities, mut bytes) = (Vec::new(), 0);
        let next = table.scan(&format!("{}/", self.index.kind), last, &mut |found| {
            if entities.len() == ENTITIES_MAX || bytes >= STEP_BYTES {
                return Ok(ControlFlow::Break(()));
            }
            let record = found.record()?;
            let keys = self.keys_of(found.name, &record);
            bytes += record.bytes().len() + keys.iter().flatten().map(Vec::len).sum::<usize>();
            entities.push((found.name.to_owned(), keys));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(ComparedStep { entities, is_last: next.is_none() })
    }

    fn keys_of(&self, entity: &str, record: &EntityRecord) -> GivenKeys {
        let admitted = self.quarantine.admit(entity, UserWork::WAKE);
        let _running = admitted.map_err(|_| MissingKeys::Unread(SET_ASIDE.to_owned()))?;
        let kind = self.kinds.find(&self.index.kind).expect("a host has the kinds of its indexes");
        let woken =
            kind.wake(Some(record)).map_err(|it| MissingKeys::Unread(format!("it cannot wake: {it}")))?;
        self.index
            .definition
            .stored_keys_of(entity, woken.as_any())
            .map_err(|(_, reason)| MissingKeys::Refused(reason))
    }
}
