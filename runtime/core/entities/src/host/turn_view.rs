//! The region's side of [`ShardTurn`].

use std::future::ready;

use actix::ResponseFuture;
use bytes::Bytes;
use synod_cluster::replicated::{LeaderRequest, Proof};
use synod_protocols::shard::OwnerEpoch;
use synod_wire::{MessageSource, encode_body};

use crate::features::shard_turn::{
    AnswerWrapper, CallOutcome, Changed, EntityReadiness, ShardContext, ShardTurn, SideMessage, SideTurn,
    WorkCheck, WorkFailure,
};
use crate::host::region::Region;
use crate::host::tenure::confirm_tenure;
use crate::host::write_pacing::WriteShape;
use crate::messages::idempotency::KeyedReply;
use crate::model::kinds::registry::EntityWork;
use crate::model::turn_failure::{TurnRefusal, Unhandled};
use crate::persistence::call_result::CallResult;
use crate::persistence::change::ShardChange;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::scan::{RowScan, ScannedRows};
use crate::persistence::rows::table::UnreadRows;

impl ShardTurn for Region {
    fn shard(&self) -> ShardContext<'_> {
        ShardContext {
            number: self.settings.shard,
            shards: self.host.placements.shards(),
            own_sender: self.own_sender,
            system: &self.host.system,
            kinds: &self.host.kinds,
            journal: &self.journal,
            pages: &self.host.pages,
            quarantine: &self.host.quarantine,
            refusals: &self.host.refusals,
            round_bytes_max: self.settings.round_bytes_max,
        }
    }

    fn tenure(&self) -> Option<OwnerEpoch> {
        self.owner.tenure()
    }

    fn is_current(&self) -> ResponseFuture<bool> {
        match self.owner.tenure() {
            Some(tenure) => confirm_tenure(&self.journal, tenure, LeaderRequest::ReadIndex(Proof::Either)),
            None => Box::pin(ready(false)),
        }
    }

    fn record(&self, name: &str) -> Result<Option<EntityRecord>, Unhandled> {
        self.known_record(name).ok_or(Unhandled::Paged)
    }

    fn scan_rows(&self, scan: &RowScan) -> Result<ScannedRows, UnreadRows> {
        self.tenure.rows.owned.scan_below(&RowLayer::default(), scan)
    }

    fn want_rows(&mut self, entity: &str, unread: UnreadRows) -> Unhandled {
        self.tenure.rows.want(entity, None, unread);
        Unhandled::Paged
    }

    fn is_settled(&self, round: u64) -> bool {
        self.owner.is_settled(round)
    }

    fn last_round(&self) -> u64 {
        self.tenure.backlog.last
    }

    fn has_room(&self) -> bool {
        !self.is_full() && !self.host.gate.holds_writers() && !self.host.gate.lacks_room()
    }

    fn stage(&mut self, changes: Vec<ShardChange>) -> u64 {
        self.gather(changes)
    }

    fn is_locked(&self, entity: &str) -> bool {
        self.tenure.locks.table.is_locked(entity)
    }

    fn prepare_entity(&mut self, entity: &str) -> Result<EntityReadiness, TurnRefusal> {
        if self.is_locked(entity) || self.tenure.rows.converting.contains(entity) {
            return Ok(EntityReadiness::Locked);
        }
        if let Some(parked) = self.tenure.parked.get(entity).filter(|parked| !self.is_settled(parked.round)) {
            return Ok(EntityReadiness::After(parked.round));
        }
        match self.ensure_awake(entity) {
            Ok(()) => Ok(EntityReadiness::Awake),
            Err(Unhandled::Paged) => Ok(EntityReadiness::Paged),
            Err(Unhandled::Refused(refusal)) => Err(refusal),
        }
    }

    fn run_work(
        &mut self,
        entity: &str,
        work: EntityWork<'_>,
        check: WorkCheck<'_>,
    ) -> Result<(Bytes, Changed), WorkFailure> {
        let began = self.work_time();
        let message = if let EntityWork::Message(number, _) = &work { Some(*number) } else { None };
        let ran = self.run_entity(entity, work, MessageSource::Stored).and_then(|(result, changed)| {
            check(&result, &changed)?;
            self.admit(0, &changed.actions)?;
            Ok((result, changed))
        });
        self.profile_turn(entity, message, began, ran.as_ref().err().map(|it| it.why));
        ran.map_err(|mut failed| {
            let reason = failed.reason.take();
            match self.undo(entity, failed) {
                Unhandled::Paged => WorkFailure::Paged,
                Unhandled::Refused(refusal) => {
                    WorkFailure::Failed(reason.unwrap_or_else(|| refusal.cause().to_string()))
                }
            }
        })
    }

    fn stage_work(&mut self, entity: &str, changed: Changed) -> u64 {
        if changed.actions.is_empty() && changed.state.is_empty() {
            // A round without changes is never closed.
            self.tenure.rows.release(entity.as_bytes());
            return self.tenure.residents.find(entity, self.work_time()).map_or(0, |it| it.changed);
        }
        self.gather_turn(entity, changed.actions, changed.state)
    }

    fn run_and_reply(
        &mut self,
        SideMessage { origin, entity, call }: SideMessage<'_>,
        work: EntityWork<'_>,
        wrap: AnswerWrapper<'_>,
    ) -> Result<CallOutcome, Unhandled> {
        let inner = if let EntityWork::Message(number, _) = &work { *number } else { 0 };
        let shape = WriteShape { types: (call.message, inner), bytes: call.body.len() };
        self.admission().admit_turn(origin.id.sender, shape)?;
        self.ensure_awake(entity)?;
        let began = self.work_time();
        let after = self.tenure.residents.find(entity, began).map_or(0, |it| it.changed);
        let ran =
            self.run_entity(entity, work, self.source_of(origin, call)).and_then(|(answer, mut changed)| {
                // Of the messages that come here, only those with a key have rules.
                if self.ruled.is_read(&changed) {
                    let answer = CallResult::Success(encode_body(&KeyedReply::Answer(answer)));
                    return Ok((self.without_changes(answer), changed));
                }
                // A kept answer is no effect that the caller can see.
                let is_unchanged = changed.actions.is_empty();
                let (answer, further) = wrap(answer)?;
                let answer = CallResult::Success(answer);
                changed.actions.extend(further);
                changed.actions.push(self.receipt(origin, &call.entity, &answer));
                self.admit(origin.id.sender, &changed.actions)?;
                self.admission().admit_write(origin.id.sender, shape, &changed.actions)?;
                Ok((if is_unchanged { self.without_changes(answer) } else { answer }, changed))
            });
        let ran = ran.map_err(|failed| self.undo(entity, failed));
        self.count_message(entity, inner, began, ran.as_ref().err().copied());
        let (answer, changed) = ran?;
        Ok(self.hold(origin, &call.entity, answer, changed, after))
    }

    fn reply(&mut self, SideMessage { origin, call, .. }: SideMessage<'_>, turn: SideTurn) -> CallOutcome {
        let (answer, mut actions) = (CallResult::Success(turn.answer), turn.changes);
        if !actions.is_empty() {
            actions.push(self.receipt(origin, &call.entity, &answer));
        }
        self.hold(origin, &call.entity, answer, Changed { actions, ..Changed::default() }, turn.after)
    }

    fn refuse(&mut self, message: SideMessage<'_>, turn: SideTurn) -> CallOutcome {
        if !turn.changes.is_empty() {
            return self.reply(message, turn);
        }
        let answer = self.without_changes(CallResult::Success(turn.answer));
        self.hold(message.origin, &message.call.entity, answer, Changed::default(), turn.after)
    }

    fn draw(&mut self) -> u64 {
        self.names.next_u64()
    }

    fn source(&self, message: SideMessage<'_>) -> MessageSource {
        self.source_of(message.origin, message.call)
    }

    fn warn(&mut self, entity: &str, what: &str, reason: &str) {
        self.complain(entity, what, reason);
    }
}
