//! A shard's part in transactions: begins them, carries out the step of each link, and applies decisions to its intents.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_protocols::Timestamp;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{LOCK_WAIT, LinkStep, LinkVote};
use synod_telemetry::TraceContext;
use synod_wire::encode_body;
use synod_wire::error::Cause;

use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::shard_turn::{CallOrigin, CallOutcome, SideMessage, SideTurn, side_body};
use crate::features::transactions::attempts::OpenRequest;
use crate::features::transactions::checks::{check_pool, is_chain};
use crate::features::transactions::include::request_bytes_max;
use crate::features::transactions::intent::{Intent, IntentId, TransactionCaller, redate};
use crate::features::transactions::kept_reply::stage_with_key;
use crate::features::transactions::link::{ChainLink, ColdCall, LinkObstacle, now_ms};
use crate::features::transactions::link_turn::{LinkTurn, TentativeTurn};
use crate::messages::transactions::{
    ANSWERS_BYTES_MAX, DECIDE, IntentDecision, LIMIT_MAX_MS, MESSAGES_MAX, PREPARE, PREPARE_LAST,
    REQUEST_MARK, TRANSACT, TRANSACT_STEP, TransactionChain, TransactionReply,
};
use crate::messages::workflows::{StepAsk, WorkflowOperation, request_to};
use crate::model::entity::millis;
use crate::model::transaction_call::Inclusion;
use crate::persistence::annotations::trace_of_sends;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::outbox::OutboxMessage;

/// About how much memory an intent and its message take beside their content.
const INTENT_BYTES: usize = 512;

/// The transactions of a shard during one tenure.
#[derive(Default)]
pub(crate) struct Transactions {
    /// Staged or committed.
    intents: BTreeMap<IntentId, HeldIntent>,
    bytes: usize,
    /// Whether the journal has further ones. Their decisions have to wait for an owner that reads them.
    has_unreadable: bool,
    /// The requests that began a chain here, until the journal has their receipts. A further copy must not begin another.
    requests: BTreeMap<MessageId, ChainProgress>,
    /// The links that wait, here or at their senders.
    waits: BTreeMap<MessageId, LinkWait>,
    /// The links that wait here, so that they are not decoded again. A first link has its request.
    decoded: BTreeMap<MessageId, Box<(ChainLink, Option<OpenRequest>)>>,
    /// How many this shard has committed and aborted since the metrics took the numbers.
    pub(crate) decided: (u64, u64),
}

struct HeldIntent {
    stored: Intent,
    turns: Vec<TentativeTurn>,
    /// In a first link that this tenure has stored.
    request: Option<Box<OpenRequest>>,
    bytes: usize,
}

struct LinkWait {
    since: Timestamp,
    /// The call whose rows are being read.
    cold: Option<ColdCall>,
    /// Whether a handler has told or published something in an undone run.
    has_told: bool,
}

enum ChainProgress {
    /// Its caller's queue has waited for the decision since then.
    Awaited(Timestamp),
    /// Its caller asks again from time to time.
    Polled,
    /// The reply, and the round with its receipt.
    Decided(Bytes, u64),
}

/// A message of a transaction, and the shard that handles it.
pub(crate) struct LinkContext<'a> {
    pub(crate) turn: &'a mut dyn LinkTurn,
    pub(crate) keys: &'a mut IdempotencyKeys,
    pub(crate) message: SideMessage<'a>,
}

impl Transactions {
    /// Takes the intents over at the start of a tenure, and locks their entities.
    pub(crate) fn open(turn: &mut dyn LinkTurn) -> Self {
        let mut transactions = Self::default();
        for found in turn.shard().journal.inspect(|journal| Intent::all_in(journal)) {
            match found.and_then(|(id, stored)| Some((id, stored.unpack_turns(turn.shard().kinds)?, stored)))
            {
                Some((id, turns, stored)) => {
                    let bytes = INTENT_BYTES + stored.store(id).size();
                    transactions.hold(turn, id, HeldIntent { stored, turns, request: None, bytes });
                }
                None => {
                    transactions.has_unreadable = true;
                    turn.warn("", "the intent of a transaction cannot be read", "upgrade this node");
                }
            }
        }
        transactions
    }

    /// The sender of a prepare repeats it after an error, so all that can fail for good is a vote.
    pub(crate) fn handle(&mut self, context: LinkContext<'_>) -> Result<CallOutcome, Cause> {
        let SideMessage { origin, entity, call } = context.message;
        if let Some((link, request)) = self.decoded.remove(&origin.id).map(|it| *it) {
            return self.run_link(context, link, request);
        }
        if call.message == TRANSACT {
            let request = call.body.slice_ref(call.body.strip_prefix(REQUEST_MARK).ok_or(Cause::Denied)?);
            let answer = match self.requests.get(&origin.id) {
                None => {
                    return self.begin(context, request, TransactionCaller::Ask(origin.id, origin.first));
                }
                Some(ChainProgress::Awaited(_)) => return Ok(CallOutcome::Duplicate),
                Some(ChainProgress::Polled) => CallResult::Undecided,
                Some(ChainProgress::Decided(reply, _)) => CallResult::Success(reply.clone()),
            };
            context.turn.answer_now(origin.id, &answer);
            return Ok(CallOutcome::Answered);
        }
        if call.flags.is_foreign {
            return Err(Cause::Denied);
        }
        if call.message == DECIDE {
            return self.apply_decision(context, side_body(call)?);
        }
        check_pool(context.turn, entity)?;
        if call.message == TRANSACT_STEP {
            let asked: StepAsk = side_body(call)?;
            if let Some(reply) = asked.reply_if_withdrawn() {
                let failure = SideTurn { changes: vec![send(entity, reply)], ..SideTurn::default() };
                return Ok(context.turn.reply(context.message, failure));
            }
            let StepAsk { body, entity, id, nonce, step, .. } = asked;
            return self.begin(context, body, TransactionCaller::Step { entity, id, nonce, step });
        }
        self.run_chain(context, side_body(call)?, None)
    }

    /// Whether an earlier copy of this request began a chain here.
    pub(crate) fn has_begun(&self, request: MessageId) -> bool {
        self.requests.contains_key(&request)
    }

    /// Whether [`Transactions::tick`] has something to do.
    pub(crate) fn needs_tick(&self) -> bool {
        !self.decoded.is_empty()
            || self.requests.values().any(|progress| !matches!(progress, ChainProgress::Polled))
    }

    /// Lets the queues of callers go on whose decision is late, and forgets the replies that the journal has.
    pub(crate) fn tick(&mut self, turn: &mut dyn LinkTurn) {
        let now = turn.shard().system.core.now();
        self.waits.retain(|_, wait| millis(now.since(wait.since)) < 2 * LIMIT_MAX_MS);
        let mut decoded = std::mem::take(&mut self.decoded);
        self.decoded.extend(turn.locks().waiting_messages().filter_map(|it| decoded.remove_entry(&it)));
        self.requests.retain(|message, progress| {
            if matches!(progress, ChainProgress::Awaited(since) if now.since(*since) >= LOCK_WAIT) {
                *progress = ChainProgress::Polled;
                turn.answer_now(*message, &CallResult::Undecided);
            }
            !matches!(progress, ChainProgress::Decided(_, round) if turn.is_settled(*round))
        });
    }

    fn begin(
        &mut self,
        context: LinkContext<'_>,
        request: Bytes,
        caller: TransactionCaller,
    ) -> Result<CallOutcome, Cause> {
        let shard = context.turn.shard();
        let (most, now) = (request_bytes_max(shard.round_bytes_max), shard.system.core.now());
        if request.len() > most {
            let reason = format!("its messages take {} bytes, and the maximum is {most}", request.len());
            context.turn.warn(context.message.entity, "a transaction fails", &reason);
            return Ok(context.reject(&caller, &TransactionReply::Failed(0, Cause::TooLarge.code())));
        }
        let request = OpenRequest::new(caller, request, context.message.call.flags.is_foreign, now);
        let chain = request.first_chain(context.turn)?;
        self.run_chain(context, chain, Some(request))
    }

    fn run_chain(
        &mut self,
        context: LinkContext<'_>,
        chain: TransactionChain,
        request: Option<OpenRequest>,
    ) -> Result<CallOutcome, Cause> {
        if !is_chain(&chain.calls, context.message.entity) || chain.holders.len() > MESSAGES_MAX {
            return Err(Cause::Decode);
        }
        let link = ChainLink::take(context.turn, context.message.origin.id, chain);
        self.run_link(context, link, request)
    }

    fn run_link(
        &mut self,
        context: LinkContext<'_>,
        mut link: ChainLink,
        mut request: Option<OpenRequest>,
    ) -> Result<CallOutcome, Cause> {
        let (now, message) = (context.turn.shard().system.core.now(), link.claim.message);
        let mut since = now;
        if let Some(wait) = self.waits.remove(&message) {
            since = wait.since;
            link.cold = wait.cold;
            link.chain.has_told |= wait.has_told;
        }
        let left_ms = link.chain.left_ms;
        link.chain.left_ms = left_ms.map(|left| left.saturating_sub(millis(now.since(since))));
        let vote = match link.run(context.turn, context.keys, self.bytes) {
            Ok(()) => LinkVote::Accepted,
            Err(LinkObstacle::Vote(vote, reply)) => {
                if let Some(inclusion) = reply.inclusion()
                    && let Some(request) = request.take()
                {
                    return self.repeat(context, link.chain, request, inclusion);
                }
                link.refuse(reply);
                vote
            }
            Err(LinkObstacle::Wait) => {
                assert!(link.turns.is_empty(), "a link that waits runs again, so its turns are undone");
                if request.is_none() || link.cold.is_some() {
                    self.waits
                        .insert(message, LinkWait { since, cold: link.cold, has_told: link.chain.has_told });
                }
                link.chain.left_ms = left_ms;
                context.turn.wait(context.message, link.claim.clone());
                self.decoded.insert(message, Box::new((link, request)));
                return Ok(CallOutcome::Waiting);
            }
        };
        Ok(match link.place().step(vote) {
            LinkStep::Prepare => self.prepare(context, link, request),
            LinkStep::PassRefusal => {
                link.chain.calls.retain(|call| link.chain.search.is_some() || call.position == 0);
                self.prepare(context, link, request)
            }
            LinkStep::Commit => {
                self.decided.0 += 1;
                context.decide(link, LinkStep::Commit, request.map(|it| it.caller))
            }
            LinkStep::Abort => {
                self.decided.1 += 1;
                context.decide(link, LinkStep::Abort, request.map(|it| it.caller))
            }
        })
    }

    /// The first link has found that its chain lacks an inclusion, and has stored nothing. Begins the next attempt.
    fn repeat(
        &mut self,
        context: LinkContext<'_>,
        aborted: TransactionChain,
        mut request: OpenRequest,
        inclusion: Inclusion,
    ) -> Result<CallOutcome, Cause> {
        let SideMessage { origin, entity, .. } = context.message;
        request.included = aborted.included;
        let mut chain = request.next_chain(context.turn, inclusion, self.bytes);
        chain.has_told = aborted.has_told;
        if chain.calls[0].entity == entity {
            return self.run_chain(context, chain, Some(request));
        }
        Ok(self.prepare(context, ChainLink::without_calls(origin.id, entity, chain), Some(request)))
    }

    /// Stores the intent and passes the transaction on, in one round.
    fn prepare(
        &mut self,
        context: LinkContext<'_>,
        link: ChainLink,
        request: Option<OpenRequest>,
    ) -> CallOutcome {
        let LinkContext { turn, message: SideMessage { origin, entity, .. }, .. } = context;
        let is_acknowledged =
            !matches!(request, Some(OpenRequest { caller: TransactionCaller::Ask(..), .. }));
        let receipt = is_acknowledged.then(|| turn.receipt_for(origin, entity, Bytes::new()));
        turn.record_reads(origin, &link.claim.entities);
        let round = self.stage_intent(turn, link, request, receipt);
        if is_acknowledged {
            turn.answer_after(origin.id, Bytes::new(), round);
            return CallOutcome::ACKNOWLEDGED;
        }
        CallOutcome::Held { answer_bytes: ANSWERS_BYTES_MAX }
    }

    /// Stages a link's intent, the send to the next link and a further change. Gives their round.
    fn stage_intent(
        &mut self,
        turn: &mut dyn LinkTurn,
        link: ChainLink,
        request: Option<OpenRequest>,
        further: Option<ShardChange>,
    ) -> u64 {
        let is_unlocked = !link.has_calls();
        let ChainLink { mut chain, claim, key, turns, .. } = link;
        assert!(claim.takes_locks || is_unlocked, "a link that takes locks has waited for its rivals");
        assert!(chain.refusal.is_none() || turns.is_empty(), "a refusal travels without changes");
        assert!(
            chain.holders.len() <= MESSAGES_MAX,
            "a longer chain was refused, so its links fit into a byte"
        );
        let (id, entity) = ((chain.id, chain.holders.len() as u8), claim.entities[0].clone());
        chain.holders.push((entity.clone(), request.is_some() || key.is_some()));
        let passed_on = chain.included.for_links_of(&chain.calls);
        let included = std::mem::replace(&mut chain.included, passed_on);
        let (next, later) = chain.calls.split_first().expect("the last link decides");
        let stored = Intent {
            turns: Intent::pack_turns(&claim.entities, &turns),
            entities: claim.entities,
            caller: request.as_ref().map(|it| it.caller.clone()),
            key,
            later: (next.entity.clone(), later.last().map(|last| last.entity.clone())),
            prepared_ms: now_ms(turn),
            is_refused: chain.refusal.is_some() || chain.open_refusal.is_some(),
            is_unlocked,
        };
        let message = if next.ranks_last { PREPARE_LAST } else { PREPARE };
        let passed = send(&entity, OutboxMessage { to: next.entity.clone(), message, body: chain.encode() });
        let mut changes = vec![stored.store(id), passed];
        let states = turns.iter().flat_map(|it| &it.changed.state);
        let mut bytes = INTENT_BYTES + changes.iter().chain(states).map(ShardChange::size).sum::<usize>();
        let request = request.map(|mut request| {
            bytes += request.encoded.len() + included.size();
            // The request must not keep its whole bundle in memory.
            request.encoded = Bytes::copy_from_slice(&request.encoded);
            request.included = included;
            Box::new(request)
        });
        changes.extend(TraceContext::current().and_then(|parent| trace_of_sends(1, parent)));
        changes.extend(further);
        let round = turn.stage_turns(Vec::new(), changes);
        self.hold(turn, id, HeldIntent { stored, turns, request, bytes });
        round
    }

    fn hold(&mut self, turn: &mut dyn LinkTurn, id: IntentId, intent: HeldIntent) {
        let now = turn.shard().system.core.now();
        turn.locks().lock(intent.stored.locked(), now);
        if let Some(TransactionCaller::Ask(message, _)) = intent.stored.caller {
            self.requests.insert(message, ChainProgress::Awaited(now));
        }
        self.bytes += intent.bytes;
        self.intents.insert(id, intent);
    }

    /// It runs no handler and reads no disk, so it neither fails nor waits. A copy finds no intent, so it needs no receipt.
    fn apply_decision(
        &mut self,
        context: LinkContext<'_>,
        decision: IntentDecision,
    ) -> Result<CallOutcome, Cause> {
        let (LinkContext { turn, keys, message }, id) = (context, (decision.id, decision.link));
        let Some(HeldIntent { mut stored, mut turns, request, bytes }) = self.intents.remove(&id) else {
            if self.has_unreadable {
                return Err(Cause::Decode);
            }
            check_pool(turn, message.entity)?;
            turn.answer_after(message.origin.id, encode_body(&false), turn.last_round());
            return Ok(CallOutcome::ACKNOWLEDGED);
        };
        debug_assert!(stored.locked().iter().all(|it| turn.is_locked(it)), "an intent keeps its locks");
        self.bytes -= bytes;
        if !decision.is_commit {
            turn.discard(std::mem::take(&mut turns));
        }
        turns.iter_mut().for_each(|it| redate(&mut it.changed.actions, now_ms(turn)));
        let mut reply = decision.reply.unwrap_or(TransactionReply::Resolved);
        if let Some(inclusion) = reply.inclusion() {
            let has_told = matches!(reply, TransactionReply::AfterTell(_));
            if let Some(mut request) = request {
                let chain = TransactionChain { has_told, ..request.next_chain(turn, inclusion, self.bytes) };
                let link = ChainLink::without_calls(message.origin.id, message.entity, chain);
                let round = self.stage_intent(turn, link, Some(*request), Some(Intent::remove(id)));
                turn.locks().unlock(stored.locked());
                turn.answer_after(message.origin.id, encode_body(&true), round);
                return Ok(CallOutcome::ACKNOWLEDGED);
            }
            reply = TransactionReply::Failed(0, Cause::Timeout.code()).noting_tell(has_told);
        }
        let (answer, mut changes) = reply_to(stored.caller.as_ref(), message.entity, &reply);
        changes.push(Intent::remove(id));
        if let Some(TransactionCaller::Ask(id, first)) = stored.caller {
            changes.push(turn.receipt_for(CallOrigin { id, first }, message.entity, answer.clone()));
        }
        let kept = stored.key.take().and_then(|key| key.keep(&reply));
        let round = stage_with_key(turn, keys, (turns, changes), kept);
        turn.locks().unlock(stored.locked());
        turn.answer_after(message.origin.id, encode_body(&true), round);
        if let Some(TransactionCaller::Ask(request, _)) = stored.caller {
            // The deciding shard has committed this, and each other entity stays locked until it has the decision.
            turn.answer_now(request, &CallResult::Success(answer.clone()));
            self.requests.insert(request, ChainProgress::Decided(answer, round));
        }
        Ok(CallOutcome::ACKNOWLEDGED)
    }
}

impl LinkContext<'_> {
    /// Ends the chain.
    fn decide(self, link: ChainLink, step: LinkStep, caller: Option<TransactionCaller>) -> CallOutcome {
        let (Self { turn, keys, message }, ChainLink { chain, claim, key, turns, .. }) = (self, link);
        let is_commit = step == LinkStep::Commit;
        assert_eq!(is_commit, chain.refusal.is_none(), "the caller and the links get the same decision");
        assert!(!is_commit || chain.calls.is_empty(), "only the last link commits");
        assert!(is_commit || turns.is_empty(), "an abort stages no turn");
        let reply = chain.refusal.unwrap_or_else(|| TransactionReply::done(chain.answers));
        let reply = reply.noting_tell(chain.has_told);
        let (answer, mut changes) = reply_to(caller.as_ref(), message.entity, &reply);
        for (link, (to, needs_reply)) in (0..).zip(chain.holders) {
            let reply = needs_reply.then(|| reply.clone());
            let body = encode_body(&IntentDecision { id: chain.id, link, is_commit, reply });
            changes.push(send(message.entity, OutboxMessage { to, message: DECIDE, body }));
        }
        let (kept, answer_bytes) = (key.and_then(|key| key.keep(&reply)), answer.len());
        if turns.is_empty() && changes.is_empty() && kept.is_none() {
            return turn.reply(message, SideTurn { answer, changes, after: turn.last_round() });
        }
        changes.push(turn.receipt_for(message.origin, message.entity, answer.clone()));
        turn.record_reads(message.origin, &claim.entities);
        let round = stage_with_key(turn, keys, (turns, changes), kept);
        turn.answer_after(message.origin.id, answer, round);
        CallOutcome::Held { answer_bytes }
    }

    /// Answers a request that begins no chain.
    fn reject(self, caller: &TransactionCaller, reply: &TransactionReply) -> CallOutcome {
        let (answer, changes) = reply_to(Some(caller), self.message.entity, reply);
        self.turn.reply(self.message, SideTurn { answer, changes, after: 0 })
    }
}

/// The answer to a request, or the send to a workflow.
fn reply_to(
    caller: Option<&TransactionCaller>,
    from: &str,
    reply: &TransactionReply,
) -> (Bytes, Vec<ShardChange>) {
    match caller {
        None => (Bytes::new(), Vec::new()),
        Some(TransactionCaller::Ask(..)) => (encode_body(reply), Vec::new()),
        Some(TransactionCaller::Step { entity, id, nonce, step }) => {
            let answer = reply.clone().plain().for_step();
            let operation = WorkflowOperation::Reply { nonce: *nonce, step: step.clone(), answer };
            (Bytes::new(), vec![send(from, request_to(entity, id, operation))])
        }
    }
}

fn send(from: &str, message: OutboxMessage) -> ShardChange {
    ShardChange::Entity { name: from.to_owned(), deed: EntityAction::Send(message) }
}
