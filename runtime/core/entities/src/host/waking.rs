//! Makes entities from their records, and parks those whose record lacks a change that is not committed yet.

use synod_actors::entity_name::{ID_BYTES_MAX, id_of, kind_of};
use synod_wire::error::Cause;

use crate::features::history::declaration::DeclaredHistory;
use crate::features::shard_turn::ShardTurn;
use crate::host::region::Region;
use crate::host::saving::Saving;
use crate::limits::quarantine::work::UserWork;
use crate::model::stored_schema::later_fields::LaterFields;
use crate::model::turn_failure::{TurnRefusal, Unhandled};
use crate::persistence::annotations::{count_in, counter_of};
use crate::persistence::record::EntityRecord;

impl Region {
    pub(super) fn ensure_awake(&mut self, name: &str) -> Result<(), Unhandled> {
        if self.tenure.residents.contains(name) { Ok(()) } else { self.wake(name) }
    }

    /// Makes an entity from what is kept of it.
    pub(super) fn wake(&mut self, name: &str) -> Result<(), Unhandled> {
        if self.host.kinds.find(kind_of(name)).is_none() {
            let reason = "this host has no such kind: check its spelling, or add it to the host's Kinds";
            self.complain(name, "a message to an entity fails", reason);
            if self.journal.inspect(|journal| journal.table().counts().has_kind(kind_of(name))) {
                self.host
                    .refusals
                    .note_entity(kind_of(name), "the kind is stored, and this program lacks it");
            }
            return Err(Cause::Unsupported.into());
        }
        if id_of(name).len() > ID_BYTES_MAX {
            return Err(Cause::TooLarge.into());
        }
        let record = self.record(name)?;
        let has_count = record.as_ref().is_some_and(|record| record.read().0.is_some());
        let counter = if has_count { self.record(&counter_of(name))? } else { None };
        self.wake_from(name, record.as_ref(), counter.as_ref())
    }

    /// Makes an entity from its record and its count, in place of one that is awake.
    pub(super) fn wake_from(
        &mut self,
        name: &str,
        record: Option<&EntityRecord>,
        counter: Option<&EntityRecord>,
    ) -> Result<(), Unhandled> {
        let host = &*self.host;
        let (node, kind) = (host.system.name(), host.kinds.find(kind_of(name)).ok_or(Cause::Unsupported)?);
        let _running = host.quarantine.admit(name, UserWork::WAKE).map_err(|_| TurnRefusal::SetAside)?;
        let entity = kind.wake(record).map_err(|reason| {
            tracing::error!(%node, entity = name, reason, "an entity cannot wake up with this version of the program");
            host.metrics.count_wake_failure(kind_of(name));
            host.refusals.note_entity(kind_of(name), &reason);
            Cause::Decode
        })?;
        let mut saving = Saving::new(&*entity, record, counter.map_or(0, count_in));
        if LaterFields::are_in(&host.kinds.settings, kind_of(name)) {
            saving.keep_events();
        }
        if DeclaredHistory::of(&host.kinds.settings, name).is_some() {
            saving.woken_from = record.cloned().map(Box::new);
        }
        self.tenure.residents.add(name.into(), entity, saving, self.host.system.core.now());
        Ok(())
    }

    /// Forgets an entity in memory that may differ from what is kept of it, once that is complete.
    pub(super) fn renew(&mut self, name: &str) {
        let Some(resident) = self.tenure.residents.find(name, self.host.system.core.now()) else { return };
        let changed = resident.changed;
        self.tenure.residents.remove(name);
        if !self.owner.is_settled(changed) {
            self.park_until(name, changed);
        }
    }

    /// Messages to the entity wait until this round is settled.
    pub(super) fn park_until(&mut self, name: &str, round: u64) {
        self.tenure.parked.entry(name.into()).or_default().round = round;
    }
}
