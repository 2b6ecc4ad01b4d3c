//! Converts an entity's earlier collections before its next turn.
//!
//! That turn converts the first page. A task converts the others, one in each round, while messages wait as if the entity were locked.

use std::time::{Duration, UNIX_EPOCH};

use synod_actors::entity_name::{EntityName, kind_of};
use synod_protocols::shard::OwnerEpoch;
use tokio::time::sleep;

use crate::host::region::Region;
use crate::limits::quarantine::work::{UserWork, WorkSort};
use crate::model::collections::conversion::{ConversionProgress, conversion_changes, convert_page};
use crate::model::entity::EntityTurn;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::turn_failure::{Failed, Unhandled};
use crate::persistence::change::{RowUpdate, ShardChange};

/// The pause after a page. It doubles up to the maximum while the next page has to wait.
const PAGE_PAUSE: Duration = Duration::from_millis(2);
const PAGE_PAUSE_MAX: Duration = Duration::from_millis(200);

/// The task that converts one entity.
struct ConversionTask {
    entity: EntityName,
    tenure: Option<OwnerEpoch>,
    /// The next page waits until this round is settled.
    round: u64,
    pause: Duration,
}

impl Region {
    /// Fails unless all rows of the entity are in their present collections.
    pub(super) fn ensure_converted(&mut self, name: &str, work: WorkSort) -> Result<(), Failed> {
        if DeclaredKind::conversions_of(&self.host.kinds.settings, kind_of(name)).is_empty() {
            return Ok(());
        }
        if !self.tenure.rows.converting.contains(name) {
            if self.convert_next_page(name, work)? == ConversionProgress::Complete {
                return Ok(());
            }
            self.tenure.rows.converting.insert(name.into());
            let (tenure, round) = (self.tenure.epoch, self.tenure.backlog.last);
            self.convert_later(ConversionTask { entity: name.into(), tenure, round, pause: PAGE_PAUSE });
        }
        Err(Failed { why: Unhandled::Paged, is_torn: false, reason: None })
    }

    fn convert_later(&self, task: ConversionTask) {
        self.spawn(sleep(task.pause), move |region, ()| region.continue_conversion(task));
    }

    fn continue_conversion(&mut self, task: ConversionTask) {
        if self.tenure.epoch != task.tenure {
            return;
        }
        let name: &str = &task.entity;
        let is_ready = self.owner.tenure().is_some() && self.owner.is_settled(task.round);
        if !is_ready || self.delays_pages() || self.tenure.locks.table.is_locked(name) {
            return self
                .convert_later(ConversionTask { pause: (task.pause * 2).min(PAGE_PAUSE_MAX), ..task });
        }
        let progress = match self.host.quarantine.admit(name, UserWork::WAKE) {
            Ok(_running) => self.convert_next_page(name, WorkSort::Wake).map_err(|it| self.undo(name, it)),
            Err(refusal) => Err(refusal.into()),
        };
        match progress {
            Ok(ConversionProgress::Partial) => {
                self.convert_later(ConversionTask {
                    round: self.tenure.backlog.last,
                    pause: PAGE_PAUSE,
                    ..task
                });
                self.work();
            }
            Err(Unhandled::Paged) => self.read_then(Vec::new(), move |it| it.continue_conversion(task)),
            // After a refusal, each waiting message meets the same page and fails with it.
            Ok(ConversionProgress::Complete) | Err(Unhandled::Refused(_)) => {
                self.tenure.rows.converting.remove(name);
                self.with_workflows(|workflows, turn| workflows.queue_unlocked(turn));
                self.go_on(Vec::new());
            }
        }
    }

    /// No answer waits for the page's round: if that is lost, the next owner converts the same rows again.
    fn convert_next_page(&mut self, name: &str, work: WorkSort) -> Result<ConversionProgress, Failed> {
        let mut turn = EntityTurn::new(name.into(), UNIX_EPOCH, self.host.kinds.settings.clone());
        turn.node = Some(self.host.system.core.clone());
        turn.rows = self.tenure.rows.begin_turn();
        let converted = convert_page(&mut turn, self.settings.round_bytes_max / 2);
        let mut gathered = match converted {
            Ok(progress) if turn.rows.changes.is_empty() => return Ok(progress),
            Ok(_) if self.delays_pages() => return Ok(ConversionProgress::Partial),
            Ok(progress) => self.gather_page(conversion_changes(turn.rows)).map(|()| progress),
            Err((why, reason)) => Err(Failed { why, is_torn: false, reason }),
        };
        self.tenure.rows.end_turn(name, work, gathered.as_mut().err());
        match &gathered {
            Ok(_) => self.tenure.rows.release(name.as_bytes()),
            Err(Failed { reason: Some(reason), .. }) => self.host.refusals.note_entity(kind_of(name), reason),
            Err(_) => {}
        }
        gathered.map_err(|failed| Failed { is_torn: false, ..failed })
    }

    fn gather_page(&mut self, changes: Vec<ShardChange>) -> Result<(), Failed> {
        self.admit(0, &changes)?;
        self.admission().check_room(&changes)?;
        let rows = changes.iter().filter(|it| matches!(it, ShardChange::Row(RowUpdate::Put { .. }))).count();
        self.host.metrics.converted_rows.inc_by(rows as u64);
        self.gather(changes);
        Ok(())
    }

    fn delays_pages(&self) -> bool {
        self.is_full() || self.host.gate.holds_writers()
    }
}
