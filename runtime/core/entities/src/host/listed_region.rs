//! A region's part in a list: sets its watches, and reads its columns.

use std::rc::Weak;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::shard::OwnerEpoch;

use crate::features::indexes::reading::QueriedRegion;
use crate::features::live::watches::WatchTarget;
use crate::features::shard_turn::{EntityReadiness, ShardTurn};
use crate::host::guarded_cell::GuardedCell;
use crate::host::region::Region;
use crate::host::ruled_turn::RuledTurn;
use crate::messages::indexes::{COLUMNS_BYTES_MAX, IndexReply};
use crate::messages::live::{ListWatch, LiveAsk};
use crate::persistence::rows::keys::RowSpan;

/// How long the columns of one shard may keep the thread. The caller asks the other entities by messages, which take turns with all others.
const COLUMNS_TIME_MAX: Duration = Duration::from_millis(2);

/// It does nothing once the tenure has ended.
pub(super) struct ListedRegion {
    pub(super) cell: Weak<GuardedCell<Region>>,
    pub(super) tenure: OwnerEpoch,
}

impl ListedRegion {
    fn with(&self, work: &mut dyn FnMut(&mut Region)) -> bool {
        let in_tenure =
            |region: &mut Region| (region.owner.tenure() == Some(self.tenure)).then(|| work(region));
        self.cell.upgrade().and_then(|cell| cell.with(in_tenure)).flatten().is_some()
    }
}

impl QueriedRegion for ListedRegion {
    fn watch_span(&self, watch: ListWatch, span: RowSpan, reply: &mut IndexReply) -> bool {
        self.with(&mut |region| region.watch_for_list(watch, WatchTarget::Rows(span.clone()), reply))
    }

    fn read_columns(&self, kind: &str, ids: Vec<Bytes>, ask: &LiveAsk, reply: &mut IndexReply) {
        self.with(&mut |region| region.read_columns(kind, &ids, ask, reply));
    }
}

impl Region {
    fn watch_for_list(&mut self, watch: ListWatch, target: WatchTarget, reply: &mut IndexReply) {
        match self.add_watch(watch, target) {
            Some(id) => _ = reply.queue.get_or_insert_with(|| self.watch_queue(id)),
            None => reply.is_overloaded = true,
        }
    }

    fn read_columns(&mut self, kind: &str, ids: &[Bytes], ask: &LiveAsk, reply: &mut IndexReply) {
        let (began, mut entity) = (self.work_time(), [kind, "/"].concat());
        let mut bytes: usize =
            reply.found.columns.iter().flat_map(|(_, answer)| answer).map(Bytes::len).sum();
        for id in ids {
            if self.work_time().since(began) > COLUMNS_TIME_MAX {
                return;
            }
            entity.truncate(kind.len() + 1);
            entity.push_str(&String::from_utf8_lossy(id));
            let Some(answer) = self.answer_at_once(&entity, ask) else { continue };
            bytes += answer.as_ref().map_or(0, Bytes::len);
            if bytes > COLUMNS_BYTES_MAX {
                return;
            }
            if let Some(watch) = ask.list_watch().filter(|_| answer.is_some()) {
                self.watch_for_list(watch, WatchTarget::Entity(entity.as_str().into()), reply);
            }
            reply.found.columns.push((id.clone(), answer));
        }
    }

    /// The answer of a committed state, or `None` inside if the entity is not stored. A message has to wait for anything else, and reports each failure.
    fn answer_at_once(&mut self, entity: &str, ask: &LiveAsk) -> Option<Option<Bytes>> {
        matches!(self.prepare_entity(entity), Ok(EntityReadiness::Awake)).then_some(())?;
        let resident = self.tenure.residents.find(entity, self.host.system.env().clock.lately())?;
        self.owner.is_settled(resident.changed).then_some(())?;
        if !resident.saving.is_stored() {
            return Some(None);
        }
        let read = self.read_entity(entity, ask, None);
        self.ruled = RuledTurn::default();
        self.tenure.rows.release(entity.as_bytes());
        read.ok()?.map(Some)
    }
}
