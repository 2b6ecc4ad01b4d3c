//! The region's side of [`LinkTurn`]: runs the turns of a transaction, and then stages or undoes them.

use bytes::Bytes;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{LockClaim, LockWaiter, OutboxTraffic};
use synod_wire::MessageSource;
use synod_wire::error::Cause;

use crate::features::shard_turn::{CallOrigin, Changed, ShardTurn, SideMessage};
use crate::features::transactions::include::OUTSIDE_TRANSACTION;
use crate::features::transactions::link_turn::{EntityLocks, LinkTurn, TentativeTurn};
use crate::features::unique_upkeep::{is_for_owner, missing_claim, owner_work};
use crate::features::unique_values::backfill::awaits_backfill;
use crate::host::region::{HeldReply, Region};
use crate::messages::import::PUT_LINES;
use crate::model::kinds::registry::EntityWork;
use crate::model::transaction_call::{Inclusion, TransactionCall};
use crate::model::turn_failure::{Failed, Unhandled};
use crate::model::unique_ids::TurnIds;
use crate::persistence::annotations::counter_of;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::{EntityAction, ShardChange, size_of_all};
use crate::persistence::erasure::erases;
use crate::persistence::journal::Journal;
use crate::persistence::record::EntityRecord;
use crate::persistence::table::lookup::RecordLookup;
use crate::routing::shard_queue::ShardQueue;

impl LinkTurn for Region {
    fn pool(&self) -> &str {
        self.host.placements.pool.as_str()
    }

    fn locks(&mut self) -> &mut EntityLocks {
        &mut self.tenure.locks.table
    }

    fn wait(&mut self, message: SideMessage<'_>, claim: LockClaim<String>) {
        let since = self.tenure.locks.resumed_since.unwrap_or_else(|| self.host.system.core.now());
        self.tenure.locks.table.wait(LockWaiter {
            claim,
            since,
            content: (message.origin, message.call.clone()),
        });
        self.tenure.locks.has_changed = true;
    }

    fn fetch(&mut self, entities: &[String], records: &[String]) -> bool {
        if entities.iter().any(|entity| self.tenure.parked.contains_key(entity.as_str())) {
            return false;
        }
        if !self.journal.inspect(|journal| journal.table().has_unread()) {
            return true;
        }
        let names = || records.iter().chain(entities).map(String::as_str);
        let unread = self.unread(names());
        if unread.iter().any(|(name, _)| self.known_record(name).is_none()) {
            self.tenure.locks.wanted.extend(names().map(str::to_owned));
        }
        // If the records are too large for one read, each attempt wakes some of the entities.
        !self.needs_read(&unread)
    }

    fn run_call(
        &mut self,
        call: &TransactionCall,
        ids: TurnIds,
        earlier: &mut Vec<TentativeTurn>,
    ) -> Result<(Bytes, Inclusion), Unhandled> {
        let (name, began) = (call.entity.as_str(), self.work_time());
        self.ensure_awake(name)?;
        let own = earlier.iter().filter(|turn| turn.entity == name);
        self.tenure.rows.assume(&Vec::from_iter(own.flat_map(|turn| turn.changed.actions.iter().cloned())));
        let event_number = self.tenure.residents.find(name, began).map_or(0, |it| it.saving.event_number());
        let work = if is_for_owner(&self.host.kinds.settings, call) {
            EntityWork::Change(owner_work(call.clone()))
        } else if call.message == PUT_LINES {
            self.import_work(name, &call.body)?
        } else {
            EntityWork::Message(call.message, &call.body)
        };
        let (answer, changed) = match self.run_unchecked(name, work, MessageSource::Node, ids) {
            // Its caller takes the answer for no `Result`, and would commit the other turns.
            Ok((_, changed)) if changed.undone.is_some() && !call.is_fallible => {
                (Err(Cause::Decode.into()), None)
            }
            Ok((answer, mut changed)) => {
                let inclusion = Inclusion { by: call.position, ..std::mem::take(&mut changed.inclusion) };
                (Ok((answer, inclusion)), Some(changed).filter(|it| !it.actions.is_empty()))
            }
            Err(failed) => {
                let torn = failed.is_torn.then(Changed::default);
                (Err(self.undo(name, Failed { is_torn: false, ..failed })), torn)
            }
        };
        if let Some(changed) = changed {
            let event_number = event_number + changed.skipped_numbers;
            let mut turn = TentativeTurn { entity: name.to_owned(), event_number, changed };
            if let Some(before) = earlier.iter_mut().rfind(|it| it.entity == name) {
                carry_state(
                    std::mem::take(&mut before.changed.state),
                    &mut turn,
                    self.settings.round_bytes_max,
                );
            }
            earlier.push(turn);
        }
        if !matches!(answer, Err(Unhandled::Paged)) {
            self.count_message(name, call.message, began, answer.as_ref().err().copied());
        }
        answer
    }

    fn is_unreachable(&self, call: &TransactionCall) -> bool {
        let queue = self.tenure.outbox.sender.queue_to(&call.entity, OutboxTraffic::Prepare(call.rank()));
        queue.is_some_and(ShardQueue::is_unreachable) || self.tenure.outbox.sender.is_down(&call.entity)
    }

    fn discard(&mut self, mut turns: Vec<TentativeTurn>) {
        turns.dedup_by(|one, other| one.entity == other.entity);
        turns.iter().for_each(|turn| self.roll_back(&turn.entity));
    }

    fn awaits_backfill(&self, call: &TransactionCall) -> bool {
        awaits_backfill(self.shard(), call)
    }

    fn admit_sends(&mut self, sender: u64, changes: &[ShardChange]) -> Result<(), Unhandled> {
        self.admit(sender, changes)
            .and_then(|()| self.admission().check_room(changes))
            .map_err(|failed| failed.why)
    }

    fn stage_turns(&mut self, mut turns: Vec<TentativeTurn>, further: Vec<ShardChange>) -> u64 {
        let erased = turns.iter().filter(|turn| erases(&turn.changed.actions));
        let erased: Vec<String> = erased.map(|turn| turn.entity.clone()).collect();
        let actions = turns.iter_mut().flat_map(|turn| std::mem::take(&mut turn.changed.actions));
        let mut round = self.gather(actions.chain(further).collect::<Vec<_>>());
        for TentativeTurn { entity, changed, .. } in turns {
            if !changed.state.is_empty() {
                round = self.gather(changed.state);
            }
            self.watches.mark(&entity, round);
            self.tenure.rows.release(entity.as_bytes());
            self.tenure.residents.note_change(&entity, round, self.host.system.env().clock.lately());
            // It has slept since its turn, and must not wake from a record that lacks it.
            if !self.tenure.residents.contains(&entity) {
                self.park_until(&entity, round);
            }
        }
        erased.iter().for_each(|entity| self.note_erasure(entity, round));
        self.gather_arrived();
        round
    }

    fn record_reads(&mut self, origin: CallOrigin, entities: &[String]) {
        entities.iter().for_each(|entity| self.record_earlier(origin, entity.as_bytes()));
    }

    fn receipt_for(&self, origin: CallOrigin, entity: &str, answer: Bytes) -> ShardChange {
        self.receipt(origin, entity.as_bytes(), &CallResult::Success(answer))
    }

    fn answer_after(&mut self, letter: MessageId, answer: Bytes, round: u64) {
        self.tenure.backlog.is_urgent = true;
        self.owner.handled(HeldReply { letter, answer: CallResult::Success(answer) }, None, round);
    }

    fn answer_now(&mut self, message: MessageId, answer: &CallResult) {
        self.answer(message, None, answer);
    }
}

impl Region {
    /// A turn outside a transaction, which can neither claim a unique value nor include calls.
    pub(crate) fn run_entity(
        &mut self,
        name: &str,
        work: EntityWork<'_>,
        source: MessageSource,
    ) -> Result<(Bytes, Changed), Failed> {
        let (answer, changed) = self.run_unchecked(name, work, source, TurnIds::default())?;
        if !changed.inclusion.calls.is_empty() {
            return Err(Failed::at_limit(Cause::Denied, OUTSIDE_TRANSACTION.to_owned()));
        }
        match missing_claim(name, &changed, &[]) {
            Some(reason) => Err(Failed::at_limit(Cause::Denied, reason)),
            None => Ok((answer, changed)),
        }
    }

    /// Makes an entity anew from its record and its staged changes, so that the next message need not wait for their round.
    pub(super) fn roll_back(&mut self, name: &str) {
        let now = self.host.system.core.now();
        let Some(changed) = self.tenure.residents.find(name, now).map(|it| it.changed) else { return };
        let records = self.journal.inspect(|journal| {
            let record = self.staged_record(journal, name)?;
            let has_count = record.as_ref().is_some_and(|it| it.read().0.is_some());
            Some((record, if has_count { self.staged_record(journal, &counter_of(name))? } else { None }))
        });
        match records.map(|(record, counter)| self.wake_from(name, record.as_ref(), counter.as_ref())) {
            Some(Ok(())) => self.tenure.residents.note_change(name, changed, now),
            Some(Err(_)) | None => self.renew(name),
        }
    }

    /// A record after all rounds so far. `None` if that needs the disk.
    pub(super) fn staged_record(&self, journal: &Journal, name: &str) -> Option<Option<EntityRecord>> {
        let mut record = match journal.records().lookup(name) {
            RecordLookup::Known(record) => Some(record),
            // The table caches no record whose later events it has, so the region may have read this one before.
            RecordLookup::Unread(unread) => {
                let fetched = self.bundle.fetched.get(name).filter(|read| read.answers(&unread));
                fetched.map(|read| read.record.clone()).or_else(|| Some(unread.read_cached(name)?.record))
            }
        };
        for change in self.owner.unapplied(journal.succession()) {
            match change {
                ShardChange::Entity { name: changed, .. } if changed != name => {}
                ShardChange::Entity { deed: EntityAction::Event(event), .. } => {
                    record.iter_mut().for_each(|record| record.get_or_insert_default().push(event));
                }
                ShardChange::Entity { deed: EntityAction::State(state), .. } => {
                    record = Some(Some(EntityRecord::of_state(state)));
                }
                ShardChange::Entity { deed: EntityAction::Delete, .. } => record = Some(None),
                // No other change touches the record of an entity that is awake.
                _ => {}
            }
        }
        record
    }
}

/// Passes the saved state of an entity's turn on to its next one. It is staged after both and replaces all events, so the later events follow it again.
fn carry_state(mut state: Vec<ShardChange>, next: &mut TentativeTurn, round_bytes_max: usize) {
    if state.is_empty() || !next.changed.state.is_empty() || erases(&next.changed.actions) {
        return;
    }
    for change in &next.changed.actions {
        match change {
            ShardChange::Entity { name, .. } if *name != next.entity => {}
            ShardChange::Entity { deed: EntityAction::Event(_), .. } => state.push(change.clone()),
            ShardChange::Entity { deed: EntityAction::Delete, .. } => return,
            _ => {}
        }
    }
    if size_of_all(&state) <= round_bytes_max {
        next.changed.state = state;
    }
}
