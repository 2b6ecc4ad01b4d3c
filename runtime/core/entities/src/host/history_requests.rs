//! Gives a request about an entity's history the record and the rows that it needs, and stages its changes.

use bytes::Bytes;
use synod_actors::entity_name::kind_of;
use synod_wire::encode_body;
use synod_wire::error::Cause;

use crate::features::history::layout::HistoryRows;
use crate::features::history::requests::HistoryTurn;
use crate::features::shard_turn::{CallOutcome, Changed, SideMessage, side_body};
use crate::host::region::Region;
use crate::host::write_pacing::WriteShape;
use crate::limits::quarantine::work::UserWork;
use crate::messages::history::{HISTORY_EXPIRY, HistoryRequest};
use crate::model::turn_failure::{Failed, Unhandled};
use crate::persistence::annotations::{count_in, counter_of};
use crate::persistence::call_result::CallResult;
use crate::persistence::record::EntityRecord;

impl Region {
    pub(super) fn handle_history(&mut self, message: SideMessage<'_>) -> Result<CallOutcome, Unhandled> {
        let (SideMessage { origin, entity, call }, host) = (message, self.host.clone());
        if call.flags.is_foreign {
            return Err(Cause::Denied.into());
        }
        let is_expiry = call.message == HISTORY_EXPIRY;
        let request = if is_expiry { None } else { Some(side_body::<HistoryRequest>(call)?) };
        let shape = WriteShape { types: (call.message, call.message), bytes: call.body.len() };
        self.admission().admit_turn(origin.id.sender, shape)?;
        let Some((record, number)) = self.numbered_record(entity) else {
            // The record of an entity that is awake is never read.
            self.renew(entity);
            return Ok(self.park_for_read(origin, entity, call));
        };
        let work = UserWork::message(call.message, &call.body);
        let (sort, source) = (work.sort, self.tenure.rows.begin_turn());
        let _running = host.quarantine.admit(entity, work)?;
        let mut turn = HistoryTurn {
            kinds: &host.kinds,
            indexes: if self.tenure.indexes.is_some() { host.kinds.indexes(kind_of(entity)) } else { &[] },
            rows: HistoryRows { entity, source: &source, round_bytes_max: self.settings.round_bytes_max },
            tenure: self.tenure.token(),
            now_ms: host.system.env().clock.wall().as_millis() as u64,
            record,
            number,
            changes: Vec::new(),
        };
        let mut ran = match request {
            Some(request) => turn.answer(request).map(|reply| encode_body(&reply)),
            None => turn.expire().map(|()| Bytes::new()),
        };
        self.tenure.rows.end_turn(entity, sort, ran.as_mut().err());
        let mut actions = turn.changes;
        let admitted = ran.map(CallResult::Success).and_then(|answer| {
            if actions.is_empty() {
                return Ok(self.without_changes(answer));
            }
            actions.push(self.receipt(origin, &call.entity, &answer));
            self.admit(origin.id.sender, &actions)?;
            self.admission().admit_write(origin.id.sender, shape, &actions)?;
            Ok(answer)
        });
        let answer = admitted.map_err(|failed| self.undo(entity, Failed { is_torn: false, ..failed }))?;
        let (is_rebuilt, after) = (!is_expiry && !actions.is_empty(), self.tenure.backlog.last);
        let outcome =
            self.hold(origin, &call.entity, answer, Changed { actions, ..Changed::default() }, after);
        if is_rebuilt {
            tracing::info!(node = %host.system.name(), entity, number, "a state is rebuilt from its history");
            host.metrics.rebuilds.inc();
            self.tenure.residents.remove(entity);
            self.park_until(entity, self.tenure.backlog.last);
        }
        Ok(outcome)
    }

    /// An entity's record after all rounds so far, and the number of its last event. `None` if that needs the disk.
    fn numbered_record(&self, entity: &str) -> Option<(EntityRecord, u64)> {
        self.journal.inspect(|journal| {
            let record = self.staged_record(journal, entity)?.unwrap_or_default();
            let has_count = record.read().0.is_some();
            let counter = if has_count { self.staged_record(journal, &counter_of(entity))? } else { None };
            let number = counter.as_ref().map_or(0, count_in) + u64::from(record.unsaved().0);
            Some((record, number))
        })
    }
}
