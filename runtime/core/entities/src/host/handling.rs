//! Handles one message in a region: finds or wakes the entity, runs its handler, and holds the answer back with the changes.

use std::time::UNIX_EPOCH;

use bytes::Bytes;
use synod_actors::actor::CallEffect;
use synod_actors::entity_name::kind_of;
use synod_actors::overload::PossibleEffect;
use synod_protocols::shard::{Arrival, MessageId, Receipts};
use synod_telemetry::{TraceContext, TraceSpan};
use synod_wire::MessageSource;
use synod_wire::error::{AskError, Cause};
use synod_wire::json::untyped::json_of;

use crate::features::indexes::upkeep::TurnIndexes;
use crate::features::shard_turn::{CallOrigin, CallOutcome, Changed, SideMessage, UndoneTurn, check_size};
use crate::host::receipts::{is_keeping, refused};
use crate::host::region::{HeldReply, HostContext, Region};
use crate::host::reminder_delivery::Validity;
use crate::host::reply_batch::Ticket;
use crate::host::side_messages::SideHandler;
use crate::host::turn::run_turn;
use crate::host::write_pacing::WriteShape;
use crate::limits::quarantine::work::{UserWork, WorkSort};
use crate::messages::idempotency::VISIT;
use crate::messages::transactions::{DECIDE, PREPARE, PREPARE_LAST, TRANSACT, TRANSACT_STEP};
use crate::model::entity::EntityTurn;
use crate::model::kinds::registry::{EntityWork, IncomingMessage};
use crate::model::options::{OUTBOX_BYTES_MAX, limit_factor};
use crate::model::turn_failure::{Failed, TurnRefusal, Unhandled};
use crate::model::unique_ids::TurnIds;
use crate::model::workflow_steps::error::shortened;
use crate::persistence::call_result::{CallResult, STILL_OPEN, take_answer};
use crate::persistence::change::{EntityAction, ShardChange, size_of_all};
use crate::persistence::erasure::erases;
use crate::persistence::starting_state::StartingState;
use crate::routing::packing::EntityCall;

/// Where a message goes. The first variant that applies counts.
enum CallDispatch {
    /// The time for its bundle is used up.
    Cut,
    /// It must not overtake an earlier message to its entity that went back to its sender.
    BehindSentBack,
    /// It may need several entities, so the transactions decide whether it waits.
    Transaction,
    /// A transaction holds its entity, or its sender's earlier message waits for that or was moved here by a division.
    Locked,
    /// Its entity waits for a round or for rows.
    BehindParked,
    Feature(SideHandler),
    Entity,
}

impl Region {
    /// Handles a message, unless that has happened before.
    pub(crate) fn receive(&mut self, letter: CallOrigin, ticket: Ticket, call: EntityCall) -> CallOutcome {
        let (replies, journal) = (&mut self.tenure.replies, &self.journal);
        let arrival = if call.flags.is_again {
            journal.inspect(|journal| replies.in_flight.arrive(letter.id, true, ticket, journal.receipts()))
        } else {
            replies.in_flight.arrive(letter.id, false, ticket, &Receipts::default())
        };
        let (ticket, answered) = match arrival {
            Arrival::Waits => return CallOutcome::Duplicate,
            Arrival::Handle(ticket) => match self.tenure.replies.unrecorded.find(letter.id) {
                Some(answered) => (ticket, answered.clone()),
                None if self.tenure.replies.unrecorded.is_past(letter.id) => (ticket, CallResult::Unknown),
                None => return self.handle_call(letter, Some(ticket), call),
            },
            Arrival::Answered(ticket, mut answer) => match take_answer(&mut answer) {
                Some(answered) if is_keeping(letter.id.sender) && answered == STILL_OPEN => {
                    return self.handle_call(letter, Some(ticket), call);
                }
                answered => (ticket, answered.unwrap_or(CallResult::Unknown)),
            },
            // An earlier owner of the sender's shard may have left it out of this queue, because it knew the kind's pool.
            Arrival::Late(ticket) if is_keeping(letter.id.sender) && !self.has_kind_of(&call) => {
                (ticket, refused(Cause::Unsupported))
            }
            // Its sender has had the answer. A copy that was never sent again has none waiting.
            Arrival::Late(ticket) if call.flags.is_again => (ticket, CallResult::Success(Bytes::new())),
            Arrival::Late(ticket) => (ticket, CallResult::Unknown),
        };
        self.tenure.replies.streams.note_answer(letter.id.sender, &answered);
        ticket.answer(answered);
        CallOutcome::Answered
    }

    /// Handles a message, unless it has to wait for a round. `ticket` is for its answer, unless that is held already.
    pub(crate) fn handle_call(
        &mut self,
        letter: CallOrigin,
        ticket: Option<Ticket>,
        call: EntityCall,
    ) -> CallOutcome {
        let Ok(name) = std::str::from_utf8(&call.entity) else {
            self.answer(letter.id, ticket, &refused(Cause::Decode));
            return CallOutcome::Answered;
        };
        if call.flags.is_foreign && !self.host.kinds.is_open(kind_of(name)) {
            self.answer(letter.id, ticket, &refused(Cause::Denied));
            return CallOutcome::Answered;
        }
        ticket.into_iter().for_each(|ticket| self.tenure.replies.in_flight.hold(letter.id, ticket));
        let sender = call.trace.map(TraceSpan::passing);
        let _entered = sender.as_ref().map(TraceSpan::enter);
        self.bundle.writes_before = call.flags.asks_for_effect.then(PossibleEffect::begun_on_thread);
        let message = SideMessage { origin: letter, entity: name, call: &call };
        match self.dispatch(message) {
            CallDispatch::Cut => self.cut(letter.id, name),
            CallDispatch::BehindSentBack => self.send_back(letter.id, name),
            CallDispatch::Transaction if self.delays_transaction(message) => {
                self.delay_write(letter.id, name, &call)
            }
            CallDispatch::Transaction => self.handle_transaction(message),
            CallDispatch::Locked => self.wait_for_lock(message),
            CallDispatch::BehindParked => self.park(message),
            CallDispatch::Feature(handler) => self.handle_side_message(message, handler),
            CallDispatch::Entity => self.handle_in_entity(message),
        }
    }

    fn dispatch(&self, SideMessage { origin, entity, call }: SideMessage<'_>) -> CallDispatch {
        match call.message {
            _ if self.bundle.is_cut => CallDispatch::Cut,
            _ if self.bundle.sent_back.contains(entity) => CallDispatch::BehindSentBack,
            number if self.is_behind_inherited(origin.id.sender, entity, number) => CallDispatch::Locked,
            TRANSACT | TRANSACT_STEP | PREPARE | PREPARE_LAST | DECIDE => CallDispatch::Transaction,
            _ if self.tenure.locks.table.blocks_message(origin.id, entity) => CallDispatch::Locked,
            _ if self.tenure.parked.contains_key(entity) => CallDispatch::BehindParked,
            number => Self::side_handler(number).map_or(CallDispatch::Entity, CallDispatch::Feature),
        }
    }

    /// Puts a message behind those of a parked entity.
    pub(super) fn park(&mut self, SideMessage { origin, entity, call }: SideMessage<'_>) -> CallOutcome {
        self.tenure.parked.get_mut(entity).expect("the entity is parked").calls.push((origin, call.clone()));
        CallOutcome::Waiting
    }

    fn handle_in_entity(&mut self, message: SideMessage<'_>) -> CallOutcome {
        let SideMessage { origin: letter, entity: name, call } = message;
        let began = self.work_time();
        let changed = self.tenure.residents.find(name, began).map(|it| it.changed);
        let after = changed.unwrap_or_default();
        let handled = match self.validity(letter.id, after) {
            Validity::After(round) => {
                self.park_until(name, round);
                return self.park(message);
            }
            Validity::Cancelled => Ok((CallResult::Success(Bytes::new()), Changed::default())),
            Validity::Valid => match changed.map_or_else(|| self.wake(name), |_| Ok(())) {
                Ok(()) => self.run(letter, name, call),
                Err(Unhandled::Paged) => return self.send_back(letter.id, name),
                Err(refusal @ Unhandled::Refused(_)) => Err(refusal),
            },
        };
        self.count_message(name, call.message, began, handled.as_ref().err().copied());
        let (answer, changed) = match handled {
            Ok(handled) => handled,
            Err(Unhandled::Refused(refusal)) => {
                (self.without_changes(refused(refusal.cause())), Changed::default())
            }
            Err(Unhandled::Paged) => return self.defer(letter, name, call),
        };
        self.hold(letter, &call.entity, answer, changed, after)
    }

    /// Returns a message that needs a record on the disk, which is read when it comes again. Later ones to its entity must not overtake it.
    pub(crate) fn send_back(&mut self, letter: MessageId, entity: &str) -> CallOutcome {
        self.bundle.sent_back.insert(entity.into());
        self.answer(letter, None, &CallResult::Elsewhere);
        CallOutcome::SentBack
    }

    /// The same for a message for which the thread has no time now.
    pub(super) fn cut(&mut self, letter: MessageId, entity: &str) -> CallOutcome {
        self.bundle.sent_back.insert(entity.into());
        self.answer(letter, None, &CallResult::Cut);
        CallOutcome::SentBack
    }

    pub(crate) fn has_kind_of(&self, call: &EntityCall) -> bool {
        std::str::from_utf8(&call.entity).is_ok_and(|name| self.host.kinds.find(kind_of(name)).is_some())
    }

    /// Lets an entity that is awake handle a message.
    pub(super) fn run(
        &mut self,
        letter: CallOrigin,
        name: &str,
        call: &EntityCall,
    ) -> Result<(CallResult, Changed), Unhandled> {
        let shape = WriteShape { types: (call.message, call.message), bytes: call.body.len() };
        self.admission().admit_turn(letter.id.sender, shape)?;
        let ran = self.run_entity(
            name,
            EntityWork::Message(call.message, &call.body),
            self.source_of(letter, call),
        );
        if matches!(ran, Err(Failed { why: Unhandled::Refused(TurnRefusal::Skipped), .. }))
            && is_keeping(letter.id.sender)
        {
            self.complain(name, "a send or reminder is dropped", "an operator has skipped it");
            return Ok((CallResult::Success(Bytes::new()), Changed::default()));
        }
        let ran = ran.and_then(|(answer, mut changed)| {
            if changed.is_refused && is_keeping(letter.id.sender) {
                self.report_unread_error(name, call.message, &answer);
            } else if changed.is_refused && call.flags.is_silent {
                let answer = shortened(json_of(&answer).unwrap_or_default());
                self.complain(name, "a tell has returned an error", &answer);
            }
            let is_unread = call.flags.is_silent && changed.actions.is_empty();
            let answer = CallResult::Success(if is_unread { Bytes::new() } else { answer });
            if changed.actions.is_empty() {
                return Ok((self.without_changes(answer), changed));
            }
            changed.actions.push(self.receipt(letter, &call.entity, &answer));
            self.admit(letter.id.sender, &changed.actions)?;
            self.admission().admit_write(letter.id.sender, shape, &changed.actions)?;
            Ok((answer, changed))
        });
        ran.map_err(|failed| self.undo(name, failed))
    }

    /// Who has written the message in a call. A job stores the message of its visits.
    pub(super) fn source_of(&self, origin: CallOrigin, call: &EntityCall) -> MessageSource {
        if is_keeping(origin.id.sender) || call.message == VISIT {
            MessageSource::Stored
        } else {
            self.ruled.rules.source()
        }
    }

    /// The answer to a call that has changed no entity. A tell or a publication of its handler still counts as an effect.
    pub(super) fn without_changes(&self, answer: CallResult) -> CallResult {
        let Some(writes_before) = self.bundle.writes_before else { return answer };
        let has_written = PossibleEffect::begun_on_thread() != writes_before;
        match answer {
            CallResult::Success(value) if !has_written => CallResult::Unchanged(value),
            CallResult::Failure(error) if has_written => CallResult::Failure(AskError::unknown(error.cause)),
            answer => answer,
        }
    }

    /// One turn of an entity that is awake. Its changes are either gathered or undone. The caller checks its claims and included calls.
    pub(super) fn run_unchecked(
        &mut self,
        name: &str,
        work: EntityWork<'_>,
        source: MessageSource,
        ids: TurnIds,
    ) -> Result<(Bytes, Changed), Failed> {
        let rows = self.tenure.rows.begin_turn();
        let (sort, admitted) = match work {
            EntityWork::Message(number, body) => {
                let work = UserWork::message(number, body);
                (work.sort, self.host.quarantine.admit(name, work))
            }
            // Its workflow is noted.
            EntityWork::Change(_) => (WorkSort::Workflow, Ok(None)),
        };
        let running = admitted.map_err(|it| Failed { why: it.into(), is_torn: false, reason: None })?;
        self.ensure_converted(name, sort)?;
        let span = TraceContext::current().and_then(|parent| self.span_of(parent, name, &work));
        let _entered = span.as_ref().map(TraceSpan::enter);
        let HostContext { system, kinds, .. } = &*self.host;
        let token = self.tenure.token();
        let resident = self.tenure.residents.find(name, system.env().clock.lately()).expect("it is awake");
        let now = UNIX_EPOCH + system.env().clock.wall();
        let turn = EntityTurn {
            token,
            node: Some(system.core.clone()),
            start: StartingState::Unneeded,
            rows,
            json_answer: self.ruled.json_answer.take(),
            source,
            ids: ids.into(),
            ..EntityTurn::new(resident.name.clone(), now, kinds.settings.clone())
        };
        let limit = system.core.settings.limits.message_bytes_max;
        let received = IncomingMessage { work, decoder: &mut self.decoder, limit };
        let owned = self.tenure.indexes.as_ref();
        let definitions = if owned.is_some() { kinds.indexes(kind_of(name)) } else { &[] };
        let indexes = TurnIndexes { definitions, hasher: owned.map(|it| &it.hasher) };
        // A publication or a tell cannot be undone with the turn.
        let restricted = self.ruled.rules.restriction().map(CallEffect::enter);
        let caller = self.ruled.rules.caller.take();
        let mut ran = run_turn(resident, received, caller, turn, indexes, self.settings.round_bytes_max);
        drop(restricted);
        if let Some(warning) = resident.saving.warning() {
            self.host.refusals.note_unsaved(kind_of(name), &warning);
        }
        self.tenure.rows.end_turn(name, sort, ran.as_mut().err());
        if matches!(ran, Err(Failed { why: Unhandled::Paged, .. })) {
            self.host.metrics.reruns.inc();
            return ran;
        }
        self.metrics.handled += 1;
        if let Err(Failed {
            why: Unhandled::Refused(TurnRefusal::Unreadable), reason: Some(reason), ..
        }) = &ran
        {
            self.host.refusals.note_entity(kind_of(name), reason);
        }
        let (answer, changed) = ran.inspect_err(|_| span.iter().for_each(TraceSpan::record_failure))?;
        drop(running);
        if changed.undone == Some(UndoneTurn::Torn) {
            self.roll_back(name);
        }
        self.ruled.check(&changed)?;
        if changed.lacks_start {
            self.host.refusals.note_lost_start(kind_of(name));
        }
        if let Some(reason) = &changed.unsaved {
            self.complain(name, "an entity's state is not saved, and its events grow", reason);
        }
        Ok((answer, changed))
    }

    /// Logs and lists the `Err` of a send or reminder.
    #[cold]
    fn report_unread_error(&mut self, entity: &str, message: u32, answer: &[u8]) {
        let node = self.host.system.name();
        let method = self.message_id(entity, message).unwrap_or_default();
        let answer = shortened(json_of(answer).unwrap_or_default());
        tracing::warn!(%node, entity, method, answer, "a send or reminder has returned an error, and is not repeated");
        self.unread_errors.add(self.settings.shard, entity);
    }

    /// The span of an entity's handler. A step of a workflow has one already.
    #[cold]
    fn span_of(&self, parent: TraceContext, name: &str, work: &EntityWork<'_>) -> Option<TraceSpan> {
        let EntityWork::Message(number, _) = work else { return None };
        TraceSpan::handler(parent, self.message_id(name, *number).unwrap_or("unknown message"), name)
    }

    /// Undoes a turn that failed.
    pub(crate) fn undo(&mut self, name: &str, Failed { why, is_torn, reason }: Failed) -> Unhandled {
        if let Some(reason) = reason {
            self.complain(name, "a message to an entity fails", &reason);
            if why == Cause::TooLarge.into() {
                self.ruled.note_limit(&reason);
            }
        }
        if is_torn {
            self.renew(name);
        }
        why
    }

    /// Whether the log and the outbox have room for what a message has changed.
    pub(crate) fn admit(&self, sender: u64, changes: &[ShardChange]) -> Result<(), Failed> {
        check_size(size_of_all(changes), self.settings.round_bytes_max)?;
        if !changes
            .iter()
            .any(|change| matches!(change, ShardChange::Entity { deed: EntityAction::Send(_), .. }))
        {
            return Ok(());
        }
        let factor = limit_factor(self.host.placements.shards());
        let most = OUTBOX_BYTES_MAX * if is_keeping(sender) { factor + 3 } else { factor };
        let bytes = self.journal.inspect(|journal| journal.outbox().bytes());
        if bytes <= most {
            return Ok(());
        }
        let reason = format!(
            "its shard has {bytes} bytes of undelivered sends, and the maximum is {most}: see why their receivers fail"
        );
        Err(Failed::at_limit(Cause::MailboxFull, reason))
    }

    /// Writes what a message changed, and holds its answer back until it is true.
    ///
    /// An answer that changes nothing waits for the round `after` and a proof of the tenure, even a failure or one that nobody reads: a replaced
    /// owner may have handled the message on an old state.
    pub(crate) fn hold(
        &mut self,
        letter: CallOrigin,
        entity: &Bytes,
        answer: CallResult,
        changed: Changed,
        mut after: u64,
    ) -> CallOutcome {
        self.tenure.rows.release(entity);
        let Changed { actions, state, .. } = changed;
        let stored = answer.stored();
        let answer_bytes = if let CallResult::Success(answer) = &*stored { answer.len() } else { 0 };
        if !actions.is_empty() {
            self.record_earlier(letter, entity);
            after =
                self.gather_turn(std::str::from_utf8(entity).expect("it names an entity"), actions, state);
        } else if !is_keeping(letter.id.sender) {
            self.tenure.replies.unrecorded.add(letter.id, entity, &stored);
        } else if matches!(*stored, CallResult::Success(_)) {
            // The next owner of the sender's shard may send it again long after it was answered.
            after = self.gather([self.receipt(letter, entity, &stored)]);
        }
        self.tenure.backlog.is_urgent = true;
        self.owner.handled(HeldReply { letter: letter.id, answer }, None, after);
        CallOutcome::Held { answer_bytes }
    }

    /// Gathers the changes of a turn, and the state that replaces its events. Gives the last round that has some.
    pub(crate) fn gather_turn(
        &mut self,
        name: &str,
        actions: Vec<ShardChange>,
        state: Vec<ShardChange>,
    ) -> u64 {
        self.tenure.rows.release(name.as_bytes());
        let is_erasure = erases(&actions);
        let mut round = self.gather(actions);
        if !state.is_empty() {
            round = self.gather(state);
        }
        self.tenure.residents.note_change(name, round, self.host.system.env().clock.lately());
        self.watches.mark(name, round);
        if is_erasure {
            self.note_erasure(name, round);
        }
        self.gather_arrived();
        round
    }

    /// Logs the first complaints, and few of the later ones.
    pub(crate) fn complain(&mut self, entity: &str, what: &str, reason: &str) {
        self.metrics.complaints += 1;
        if self.metrics.complaints <= 16 || self.metrics.complaints.is_multiple_of(256) {
            let (node, count) = (self.host.system.name(), self.metrics.complaints);
            tracing::warn!(%node, entity, reason, count, "{what}");
        }
    }

    /// Answers everyone that waits for the answer to a message.
    pub(crate) fn answer(&mut self, letter: MessageId, ticket: Option<Ticket>, answered: &CallResult) {
        self.tenure.replies.streams.note_answer(letter.sender, answered);
        for ticket in ticket.into_iter().chain(self.tenure.replies.in_flight.leave_each(letter)) {
            ticket.answer(answered.clone());
        }
    }
}
