//! Lets entities expire, and keeps removed ones from filling memory and disk.

use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;

use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn, side_body};
use crate::host::region::Region;
use crate::host::reminder_delivery::Validity;
use crate::model::entity::millis;
use crate::model::expiry::expiry_reminder;
use crate::model::row_access::deleted_by;
use crate::model::turn_failure::Unhandled;
use crate::operations::erasure::handling::{completed_removal, has_tombstones_to_store};
use crate::persistence::annotations::changes_of;
use crate::persistence::change::ShardChange;
use crate::persistence::erasure::{erases, expired_by, expiry_of};
use crate::persistence::id_epochs::{IdEpoch, note_of_removals};
use crate::persistence::tombstones::tombstone_mark;

/// Maximum time until an expiry that has to wait for its date, or for the end of an upgrade, is tried again.
const POSTPONED_MS_MAX: u64 = 3_600_000;

impl Region {
    /// The log time of an expiry has passed. It runs no code of the program.
    pub(super) fn handle_expiry(&mut self, message: SideMessage<'_>) -> Result<CallOutcome, Unhandled> {
        let SideMessage { origin, entity, call } = message;
        if origin.id.sender != self.own_sender {
            return Err(Cause::Denied.into());
        }
        let after = self.tenure.residents.find(entity, self.work_time()).map_or(0, |it| it.changed);
        let changes = match self.validity(origin.id, after) {
            Validity::After(round) => {
                self.park_until(entity, round);
                return Ok(self.park(message));
            }
            Validity::Cancelled => Vec::new(),
            Validity::Valid => {
                let date_ms: u64 = side_body(call)?;
                let left_ms = date_ms.saturating_sub(self.reminder_timing().wall_ms());
                let delay_ms = if self.host.system.may_write_level_5() { left_ms } else { u64::MAX };
                match delay_ms.min(POSTPONED_MS_MAX) {
                    0 => completed_removal(self, entity, expiry_of(entity))?,
                    delay_ms => changes_of(entity, expiry_reminder(entity, delay_ms, date_ms)).collect(),
                }
            }
        };
        Ok(self.reply(message, SideTurn { changes, after, ..SideTurn::default() }))
    }

    /// Moves tombstones to the disk, and lets the journal drop the used ids of kinds whose entities are being removed. Call it once a tick.
    pub(super) fn tick_removals(&mut self) {
        if self.owner.tenure().is_none() || self.is_full() || !self.host.system.may_write_level_5() {
            return;
        }
        let mut changes = Vec::from_iter(has_tombstones_to_store(self.shard()).then(tombstone_mark));
        for kind in std::mem::take(&mut self.tenure.removed_kinds) {
            let workflows = self.host.kinds.workflows(&kind);
            let kept_ms = millis(workflows.options.results_kept);
            let is_due =
                self.journal.inspect(|it| IdEpoch::next(it.records(), &kind, it.time(), kept_ms)).is_some();
            if is_due && !workflows.definitions.is_empty() {
                changes.push(note_of_removals(&kind, kept_ms));
            }
        }
        if !changes.is_empty() {
            self.gather(changes);
            self.work();
        }
    }

    /// Call it with each change that the owner gathers.
    pub(super) fn count_removal(&mut self, change: &ShardChange) {
        let Some(entity) = deleted_by(change) else { return };
        if expired_by(change).is_some() {
            self.host.metrics.expiries.inc();
        } else if erases(std::slice::from_ref(change)) {
            self.host.metrics.erasures.inc();
            return;
        }
        if !self.tenure.removed_kinds.iter().any(|kind| kind == kind_of(entity)) {
            self.tenure.removed_kinds.push(kind_of(entity).to_owned());
        }
    }
}
