//! A shard's part in transactions: begins them, carries out the step of each link, and applies decisions to its intents.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_protocols::Timestamp;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{LOCK_WAIT, LinkStep, LinkVote};
use synod_telemetry::TraceContext;
use synod_wire::error::Cause;
use synod_wire::{decode, encode_body};

use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::shard_turn::{CallOrigin, CallOutcome, SideMessage, SideTurn, side_body};
use crate::features::transactions::checks::{check_pool, is_chain};
use crate::features::transactions::intent::{Intent, IntentId, TransactionCaller, redate};
use crate::features::transactions::kept_reply::stage_with_key;
use crate::features::transactions::link::{ChainLink, ColdCall, LinkObstacle, now_ms};
use crate::features::transactions::link_turn::{LinkTurn, TentativeTurn};
use crate::messages::transactions::{
    ANSWERS_BYTES_MAX, DECIDE, IntentDecision, KeySearch, LIMIT_MAX_MS, MESSAGES_MAX, PREPARE, PREPARE_LAST,
    REQUEST_BYTES_MAX, REQUEST_MARK, TRANSACT, TRANSACT_STEP, TransactionChain, TransactionKey,
    TransactionReply, TransactionRequest,
};
use crate::messages::workflows::{StepAsk, WorkflowOperation, request_to};
use crate::model::entity::millis;
use crate::persistence::annotations::trace_of_sends;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::side_records::is_label;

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
    /// How many this shard has committed and aborted since the metrics took the numbers.
    pub(crate) decided: (u64, u64),
}

struct HeldIntent {
    stored: Intent,
    turns: Vec<TentativeTurn>,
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
                    transactions.hold(turn, id, HeldIntent { stored, turns, bytes });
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
        if call.message == TRANSACT {
            let request = call.body.strip_prefix(REQUEST_MARK).ok_or(Cause::Denied)?;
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
            return self.begin(context, &body, TransactionCaller::Step { entity, id, nonce, step });
        }
        self.run_link(context, side_body(call)?, None)
    }

    /// Whether an earlier copy of this request began a chain here.
    pub(crate) fn has_begun(&self, request: MessageId) -> bool {
        self.requests.contains_key(&request)
    }

    /// Whether [`Transactions::tick`] has something to do.
    pub(crate) fn needs_tick(&self) -> bool {
        self.requests.values().any(|progress| !matches!(progress, ChainProgress::Polled))
    }

    /// Lets the queues of callers go on whose decision is late, and forgets the replies that the journal has.
    pub(crate) fn tick(&mut self, turn: &mut dyn LinkTurn) {
        let now = turn.shard().system.core.now();
        self.waits.retain(|_, wait| millis(now.since(wait.since)) < 2 * LIMIT_MAX_MS);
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
        request: &[u8],
        caller: TransactionCaller,
    ) -> Result<CallOutcome, Cause> {
        let shard = context.turn.shard();
        let most = REQUEST_BYTES_MAX.min(shard.round_bytes_max / 8);
        if request.len() > most {
            let reason = format!("its messages take {} bytes, and the maximum is {most}", request.len());
            context.turn.warn(context.message.entity, "a transaction fails", &reason);
            return Ok(context.reject(&caller, &TransactionReply::Failed(0, Cause::TooLarge.code())));
        }
        let TransactionRequest { calls, key, limit_ms, share } =
            decode(request, usize::MAX).map_err(|_| Cause::Decode)?;
        let mut chain = TransactionChain {
            // A restored cluster may repeat its random numbers, but not a tenure.
            id: context.turn.draw() ^ context.turn.tenure().map_or(0, |tenure| tenure.0),
            calls,
            deadline_ms: now_ms(context.turn).saturating_add(limit_ms.min(LIMIT_MAX_MS)),
            is_foreign: context.message.call.flags.is_foreign,
            left_ms: Some(limit_ms.min(LIMIT_MAX_MS)),
            ..TransactionChain::default()
        };
        if let Some(key) = key {
            chain.key = Some(
                TransactionKey::new(&key, &chain, share).filter(|_| is_label(&key)).ok_or(Cause::Decode)?,
            );
            chain.search = Some(KeySearch { key, passed: Vec::new() });
        }
        self.run_link(context, chain, Some(caller))
    }

    fn run_link(
        &mut self,
        context: LinkContext<'_>,
        chain: TransactionChain,
        caller: Option<TransactionCaller>,
    ) -> Result<CallOutcome, Cause> {
        if !is_chain(&chain.calls, context.message.entity) || chain.holders.len() >= MESSAGES_MAX {
            return Err(Cause::Decode);
        }
        let mut link = ChainLink::take(context.turn, context.message.origin.id, chain);
        let now = context.turn.shard().system.core.now();
        let mut since = now;
        if let Some(wait) = self.waits.remove(&link.claim.message) {
            since = wait.since;
            link.cold = wait.cold;
            link.chain.has_told |= wait.has_told;
        }
        link.chain.left_ms = link.chain.left_ms.map(|left| left.saturating_sub(millis(now.since(since))));
        let vote = match link.run(context.turn, context.keys, self.bytes) {
            Ok(()) => LinkVote::Accepted,
            Err(LinkObstacle::Vote(vote, reply)) => {
                link.chain.refusal = Some(reply);
                vote
            }
            Err(LinkObstacle::Wait) => {
                assert!(link.turns.is_empty(), "a link that waits runs again, so its turns are undone");
                if caller.is_none() || link.cold.is_some() {
                    let wait = LinkWait { since, cold: link.cold, has_told: link.chain.has_told };
                    self.waits.insert(link.claim.message, wait);
                }
                context.turn.wait(context.message, link.claim);
                return Ok(CallOutcome::Waiting);
            }
        };
        Ok(match link.place().step(vote) {
            LinkStep::Prepare => self.prepare(context, link, caller),
            LinkStep::PassRefusal => {
                link.chain.calls.retain(|call| link.chain.search.is_some() || call.position == 0);
                self.prepare(context, link, caller)
            }
            LinkStep::Commit => {
                self.decided.0 += 1;
                context.decide(link, LinkStep::Commit, caller)
            }
            LinkStep::Abort => {
                self.decided.1 += 1;
                context.decide(link, LinkStep::Abort, caller)
            }
        })
    }

    /// Stores the intent and passes the transaction on, in one round.
    fn prepare(
        &mut self,
        context: LinkContext<'_>,
        link: ChainLink,
        caller: Option<TransactionCaller>,
    ) -> CallOutcome {
        let LinkContext { turn, message: SideMessage { origin, entity, .. }, .. } = context;
        let ChainLink { mut chain, claim, key, turns, .. } = link;
        assert!(claim.takes_locks, "a link that stores an intent has waited for its rivals");
        assert!(chain.refusal.is_none() || turns.is_empty(), "a refusal travels without changes");
        assert!(
            chain.holders.len() < MESSAGES_MAX,
            "a longer chain was refused, so its links fit into a byte"
        );
        let id = (chain.id, chain.holders.len() as u8);
        chain.holders.push((entity.to_owned(), caller.is_some() || key.is_some()));
        let (next, later) = chain.calls.split_first().expect("the last link decides");
        let is_acknowledged = !matches!(caller, Some(TransactionCaller::Ask(..)));
        let stored = Intent {
            turns: Intent::pack_turns(&claim.entities, &turns),
            entities: claim.entities,
            caller,
            key,
            later: (next.entity.clone(), later.last().map(|last| last.entity.clone())),
            prepared_ms: now_ms(turn),
            is_refused: chain.refusal.is_some(),
        };
        let message = if next.ranks_last { PREPARE_LAST } else { PREPARE };
        let passed = send(entity, OutboxMessage { to: next.entity.clone(), message, body: chain.encode() });
        let mut changes = vec![stored.store(id), passed];
        let states = turns.iter().flat_map(|it| &it.changed.state);
        let bytes = INTENT_BYTES + changes.iter().chain(states).map(ShardChange::size).sum::<usize>();
        changes.extend(TraceContext::current().and_then(|parent| trace_of_sends(1, parent)));
        changes.extend(is_acknowledged.then(|| turn.receipt_for(origin, entity, Bytes::new())));
        turn.record_reads(origin, &stored.entities);
        let round = turn.stage_turns(Vec::new(), changes);
        self.hold(turn, id, HeldIntent { stored, turns, bytes });
        if is_acknowledged {
            turn.answer_after(origin.id, Bytes::new(), round);
            return CallOutcome::ACKNOWLEDGED;
        }
        CallOutcome::Held { answer_bytes: ANSWERS_BYTES_MAX }
    }

    fn hold(&mut self, turn: &mut dyn LinkTurn, id: IntentId, intent: HeldIntent) {
        let now = turn.shard().system.core.now();
        turn.locks().lock(&intent.stored.entities, now);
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
        let Some(HeldIntent { stored, mut turns, bytes }) = self.intents.remove(&id) else {
            if self.has_unreadable {
                return Err(Cause::Decode);
            }
            check_pool(turn, message.entity)?;
            turn.answer_after(message.origin.id, encode_body(&false), turn.last_round());
            return Ok(CallOutcome::ACKNOWLEDGED);
        };
        debug_assert!(stored.entities.iter().all(|it| turn.is_locked(it)), "an intent keeps its locks");
        self.bytes -= bytes;
        if !decision.is_commit {
            turn.discard(std::mem::take(&mut turns));
        }
        turns.iter_mut().for_each(|it| redate(&mut it.changed.actions, now_ms(turn)));
        let reply = decision.reply.unwrap_or(TransactionReply::Resolved);
        let (answer, mut changes) = reply_to(stored.caller.as_ref(), message.entity, &reply);
        changes.push(Intent::remove(id));
        if let Some(TransactionCaller::Ask(id, first)) = stored.caller {
            changes.push(turn.receipt_for(CallOrigin { id, first }, message.entity, answer.clone()));
        }
        let round = stage_with_key(turn, keys, (turns, changes), stored.key.and_then(|key| key.keep(&reply)));
        turn.locks().unlock(&stored.entities);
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
        let reply = if chain.has_told { TransactionReply::AfterTell(encode_body(&reply)) } else { reply };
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
