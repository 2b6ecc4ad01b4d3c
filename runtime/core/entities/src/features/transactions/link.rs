//! One link of a chain: runs the handlers of its entities, and checks all limits, so that its commit cannot fail.

use std::time::Duration;

use synod_actors::entity_name::kind_of;
use synod_actors::overload::PossibleEffect;
use synod_protocols::Timestamp;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{
    ChainRank, LinkPlace, LinkVote, LockClaim, is_expired, link_length,
};
use synod_wire::encode_body;
use synod_wire::error::Cause;

use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::checks::check_known;
use crate::features::transactions::include::{check_bytes, check_limits};
use crate::features::transactions::kept_reply::earlier_reply;
use crate::features::transactions::link_turn::{LinkTurn, TentativeTurn};
use crate::features::transactions::retries::{all_calls, kept_calls};
use crate::features::unique_upkeep::{is_for_owner, missing_claim};
use crate::limits::caller_shares::{KEPT_ADVICE, KeptShares, OVER_SHARE};
use crate::messages::import::PUT_LINES;
use crate::messages::transactions::{ANSWERS_BYTES_MAX, TransactionChain, TransactionKey, TransactionReply};
use crate::model::entity::millis;
use crate::model::options::limit_factor;
use crate::model::transaction_call::{Inclusion, TransactionCall};
use crate::model::turn_failure::Unhandled;
use crate::model::unique_ids::TurnIds;
use crate::naming::placement_key::shard_of;
use crate::persistence::change::size_of_all;
use crate::persistence::side_records::SideRecord;
use crate::persistence::tombstones::stored_tombstone;

/// Maximum size of the intents of a shard, beside the last one.
const INTENTS_BYTES_MAX: usize = 32 << 20;
/// How often all calls run while one waits for rows. That keeps the blocks of the others in memory.
const FULL_RUN_INTERVAL: Duration = Duration::from_secs(1);

/// The part of a transaction that one shard handles in one commit.
pub(super) struct ChainLink {
    /// What goes on to the next link.
    pub(super) chain: TransactionChain,
    /// By position. There is at least one, unless the link only waits for the decision.
    calls: Vec<TransactionCall>,
    pub(super) claim: LockClaim<String>,
    /// If this link has to keep the reply under it.
    pub(super) key: Option<TransactionKey>,
    /// The names of the records that may have the reply to an earlier attempt.
    records: Vec<String>,
    pub(super) turns: Vec<TentativeTurn>,
    pub(super) cold: Option<ColdCall>,
}

/// The call at which the last run of a whole link needed the disk.
#[derive(Clone, Copy)]
pub(super) struct ColdCall {
    /// A bit for its index, and for each earlier call that changed its entity.
    needed: u64,
    at: Timestamp,
    /// Whether the run before ended there too. Most calls need only one read.
    is_repeated: bool,
}

/// Why a link does not accept its transaction.
pub(super) enum LinkObstacle {
    /// It needs a lock, or something that is being read.
    Wait,
    Vote(LinkVote, TransactionReply),
}

impl ChainLink {
    /// Takes the calls of this shard from a chain that has some.
    pub(super) fn take(turn: &dyn ShardTurn, message: MessageId, mut chain: TransactionChain) -> Self {
        let length =
            link_length(&chain.calls, chain.holders.len(), |call| is_here(turn, call).then(|| call.rank()));
        let later = chain.calls.split_off(length);
        let mut calls = std::mem::replace(&mut chain.calls, later);
        let mut entities: Vec<String> = calls.iter().map(|call| call.entity.clone()).collect();
        entities.dedup();
        let claim =
            LockClaim { message, entities, rank: calls[0].rank(), takes_locks: !chain.calls.is_empty() };
        calls.sort_unstable_by_key(|call| call.position);
        let mut key = chain.key.take_if(|_| calls[0].position == 0);
        let mut records = Vec::from_iter(key.as_ref().map(|key| key.record.clone()));
        if let Some(search) = &mut chain.search {
            let given = &calls[..calls.partition_point(|call| !chain.included.contains(call.position))];
            search.passed.extend_from_slice(given);
            let entities = claim.entities.iter().filter(|it| given.iter().any(|call| call.entity == **it));
            records = entities.map(|it| SideRecord::Answer.name(it, &search.key)).collect();
            key.iter_mut().for_each(|key| key.calls = kept_calls(&all_calls(&chain)));
        }
        Self { chain, calls, claim, key, records, turns: Vec::new(), cold: None }
    }

    /// The first link of a chain that begins at another entity than `addressed`, which has the request. It runs and locks nothing.
    pub(super) fn without_calls(message: MessageId, addressed: &str, chain: TransactionChain) -> Self {
        let entities = vec![addressed.to_owned()];
        let claim = LockClaim { message, entities, rank: ChainRank::Usual, takes_locks: false };
        Self {
            chain,
            calls: Vec::new(),
            claim,
            key: None,
            records: Vec::new(),
            turns: Vec::new(),
            cold: None,
        }
    }

    pub(super) const fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }

    pub(super) fn place(&self) -> LinkPlace {
        match &self.chain.calls[..] {
            [] => LinkPlace::Last,
            _ if self.chain.search.is_some() => LinkPlace::BeforeKey,
            later if self.chain.key.is_some() && later.iter().any(|it| it.position == 0) => {
                LinkPlace::BeforeKey
            }
            _ => LinkPlace::Inner,
        }
    }

    /// Runs the handlers. After an obstacle all entities are as before. `intents_bytes` is the size of the shard's intents.
    pub(super) fn run(
        &mut self,
        turn: &mut dyn LinkTurn,
        keys: &IdempotencyKeys,
        intents_bytes: usize,
    ) -> Result<(), LinkObstacle> {
        self.admit(turn, intents_bytes)?;
        let earlier = earlier_reply(turn, keys, &mut self.chain, self.key.as_ref(), &self.records);
        if let Some(reply) = earlier.map_err(|it| obstacle(LinkVote::Stopped, &self.calls[0], it))? {
            self.key = None;
            return Err(LinkObstacle::Vote(LinkVote::Stopped, reply));
        }
        self.check_share(turn);
        if let Some(refusal) = self.chain.refusal.take() {
            return Err(LinkObstacle::Vote(LinkVote::Refused, refusal));
        }
        self.prefetch(turn)?;
        let answered = self.chain.answers.len();
        let ran = self.run_calls(turn, None);
        if ran.is_err() || self.chain.open_refusal.is_some() {
            turn.discard(std::mem::take(&mut self.turns));
            self.chain.answers.truncate(answered);
        }
        let is_included =
            |reply: &TransactionReply| reply.position().is_some_and(|it| self.chain.included.contains(it));
        let refusal = match ran {
            Ok(()) => self.chain.open_refusal.take(),
            Err(LinkObstacle::Vote(LinkVote::Refused, reply)) if is_included(&reply) => Some(reply),
            Err(obstacle) => return Err(obstacle),
        };
        refusal.map_or(Ok(()), |refusal| self.confirm(refusal))
    }

    /// Turns the chain into one that carries this reply to its end. Only the caller's calls may still find a key.
    pub(super) fn refuse(&mut self, reply: TransactionReply) {
        let included = std::mem::take(&mut self.chain.included);
        self.chain.calls.retain(|call| !included.contains(call.position));
        self.chain.open_refusal = None;
        self.chain.refusal = Some(reply.for_caller(&included));
    }

    /// An included call has refused. The chain keeps its locks until all earlier handlers have run, because they may no longer include it.
    fn confirm(&mut self, refusal: TransactionReply) -> Result<(), LinkObstacle> {
        self.chain.calls.retain(|call| Some(call.position) < refusal.position());
        if self.chain.calls.is_empty() {
            return Err(LinkObstacle::Vote(LinkVote::Refused, refusal));
        }
        self.chain.open_refusal = Some(refusal);
        Ok(())
    }

    /// Runs and undoes the cold call until memory has its rows, so that each missing block does not run all earlier calls again.
    fn prefetch(&mut self, turn: &mut dyn LinkTurn) -> Result<(), LinkObstacle> {
        let now = turn.shard().system.core.now();
        let Some(cold) = self.cold.filter(|it| it.is_repeated && now.since(it.at) < FULL_RUN_INTERVAL) else {
            return Ok(());
        };
        let answered = self.chain.answers.len();
        let is_cold = matches!(self.run_calls(turn, Some(cold.needed)), Err(LinkObstacle::Wait));
        turn.discard(std::mem::take(&mut self.turns));
        self.chain.answers.truncate(answered);
        self.cold = is_cold.then_some(cold);
        // An entity whose turn is undone may have to wait for a round or for its record.
        if is_cold || !self.fetch(turn) { Err(LinkObstacle::Wait) } else { Ok(()) }
    }

    fn admit(&self, turn: &mut dyn LinkTurn, intents_bytes: usize) -> Result<(), LinkObstacle> {
        let Self { chain, calls, claim, .. } = self;
        let stop =
            |call: &TransactionCall, cause| Err(LinkObstacle::Vote(LinkVote::Stopped, call.failure(cause)));
        // An included call has the rights of its handler.
        let is_closed = |call: &&TransactionCall| {
            chain.is_foreign
                && !chain.included.contains(call.position)
                && !turn.shard().kinds.is_open(kind_of(&call.entity))
        };
        if let Some(call) = calls.iter().find(is_closed) {
            return stop(call, Cause::Denied);
        }
        // A client could leave out the message that takes the value.
        let is_claim = |call: &&TransactionCall| is_for_owner(&turn.shard().kinds.settings, call);
        if chain.is_foreign
            && let Some(call) = calls.iter().find(is_claim)
        {
            return stop(call, Cause::Denied);
        }
        if let Some(call) = calls.iter().find(|call| chain.is_foreign && call.message == PUT_LINES) {
            return stop(call, Cause::Denied);
        }
        // Its kind may be in another pool, to which the decision about an intent would go.
        if turn.shard().kinds.find(kind_of(&calls[0].entity)).is_none() {
            return stop(&calls[0], Cause::Unsupported);
        }
        if let Some(later) = chain.calls.iter().find(|later| turn.is_unreachable(later)) {
            return stop(later, Cause::Unreachable);
        }
        for call in chain.calls.iter().filter(|_| chain.holders.is_empty()) {
            check_known(turn, &call.entity).map_err(|it| obstacle(LinkVote::Stopped, call, it))?;
        }
        // Its caller repeats it. Here it would hold locks that the backfill needs.
        if let Some(call) = calls.iter().find(|call| turn.awaits_backfill(call)) {
            return stop(call, Cause::Timeout);
        }
        let is_blocked = turn.locks().blocks(claim);
        let is_late = (is_blocked && chain.left_ms == Some(0))
            || is_expired(chain.deadline_ms, now_ms(turn), || is_blocked && chain.left_ms.is_none());
        if !chain.holders.is_empty() && is_late {
            let locked = calls.iter().find(|call| turn.locks().is_locked(&call.entity));
            return stop(locked.unwrap_or(&calls[0]), Cause::Timeout);
        }
        if claim.takes_locks && !has_room_for_intent(turn, intents_bytes) {
            return stop(&calls[0], Cause::MailboxFull);
        }
        let is_ready = !is_blocked && self.fetch(turn);
        if is_ready { Ok(()) } else { Err(LinkObstacle::Wait) }
    }

    /// Says whether memory has the records that its calls need. An import reads the tombstone of its entity.
    fn fetch(&self, turn: &mut dyn LinkTurn) -> bool {
        let imports = self.calls.iter().filter(|call| call.message == PUT_LINES);
        let tombstones = Vec::from_iter(imports.map(|call| stored_tombstone(&call.entity)));
        turn.fetch(&self.claim.entities, &self.records)
            && (tombstones.is_empty() || turn.fetch(&[], &tombstones))
    }

    /// The chain goes on with the refusal, so a retry in another order still finds its answers.
    fn check_share(&mut self, turn: &mut dyn LinkTurn) {
        let (Some(key), entity) = (&self.key, &self.calls[0].entity) else { return };
        if key.share.is_some_and(|it| KeptShares::of(&turn.shard().kinds.settings).is_exceeded(it)) {
            turn.warn(entity, OVER_SHARE, KEPT_ADVICE);
            self.chain.refusal = Some(TransactionReply::OverShare);
        }
    }

    /// Runs the calls by position, and claims last. A prefetch runs `only` the indexes that have a bit, and ignores included calls.
    fn run_calls(&mut self, turn: &mut dyn LinkTurn, only: Option<u64>) -> Result<(), LinkObstacle> {
        let (settings, mut writers) = (turn.shard().kinds.settings.clone(), 0);
        for runs_claims in [false, true] {
            let mut index = 0;
            // The handlers may add to the list.
            while let Some(call) = self.calls.get(index) {
                if only.is_none_or(|bits| bits >> index & 1 == 1)
                    && is_for_owner(&settings, call) == runs_claims
                {
                    let inclusion = self.run_call(turn, index, &mut writers)?;
                    if only.is_none() && !self.chain.included.agrees_with(&inclusion) {
                        self.include(turn, inclusion)?;
                    }
                }
                index += 1;
            }
        }
        Ok(())
    }

    /// `writers` has a bit for the index of each call that has changed its entity.
    ///
    /// A round has room for twice the changes, since a feed may repeat them, and for the request and four copies of the answers.
    fn run_call(
        &mut self,
        turn: &mut dyn LinkTurn,
        index: usize,
        writers: &mut u64,
    ) -> Result<Inclusion, LinkObstacle> {
        let (call, round_bytes) = (&self.calls[index], turn.shard().round_bytes_max);
        debug_assert!(!turn.is_locked(&call.entity), "no handler sees the changes of an intent");
        let refused = |reply| LinkObstacle::Vote(LinkVote::Refused, reply);
        let turns_before = self.turns.len();
        let writes_before = PossibleEffect::begun_on_thread();
        let ids = TurnIds::repeating(self.chain.included.ids_of(call.position));
        let ran = turn.run_call(call, ids, &mut self.turns);
        self.chain.has_told |=
            PossibleEffect::begun_on_thread() != writes_before && turn.shard().system.may_write_level_5();
        if matches!(ran, Err(Unhandled::Paged)) {
            let own = self.calls.iter().enumerate().filter(|(_, it)| it.entity == call.entity);
            let needed = 1 << index | (own.map(|(at, _)| 1 << at).sum::<u64>() & *writers);
            let is_repeated = self.cold.is_some_and(|it| it.needed == needed);
            self.cold = Some(ColdCall { needed, at: turn.shard().system.core.now(), is_repeated });
        } else if self.turns.len() > turns_before {
            *writers |= 1 << index;
        }
        let (answer, inclusion) = ran.map_err(|it| obstacle(LinkVote::Refused, call, it))?;
        let most = ANSWERS_BYTES_MAX.min(round_bytes / 16);
        let accepted = if self.chain.included.contains(call.position) {
            call.accept_unread(answer, most)
        } else {
            call.accept(answer, &mut self.chain.answers, most)
        };
        if matches!(accepted, Err(TransactionReply::Failed(..))) {
            let reason = format!("its answers take more than {most} bytes: read large values outside it");
            turn.warn(&call.entity, "a transaction fails", &reason);
        }
        accepted.map_err(refused)?;
        let bytes: usize = self.turns.iter().map(|it| size_of_all(&it.changed.actions)).sum();
        if bytes > round_bytes / 4 {
            let reason =
                format!("it changes {bytes} bytes in one shard, and the maximum is {}", round_bytes / 4);
            turn.warn(&call.entity, "a transaction fails", &reason);
            return Err(refused(call.failure(Cause::TooLarge)));
        }
        if let Some(last) = self.turns.last() {
            if let Some(reason) = missing_claim(&last.entity, &last.changed, &self.calls) {
                turn.warn(&call.entity, "a transaction fails", &reason);
                return Err(refused(call.failure(Cause::Denied)));
            }
            let admitted = turn.admit_sends(self.claim.message.sender, &last.changed.actions);
            admitted.map_err(|it| obstacle(LinkVote::Refused, call, it))?;
        }
        Ok(inclusion)
    }

    /// A handler has included other calls than the chain has. The only link of a chain takes them if they are for this shard.
    fn include(&mut self, turn: &mut dyn LinkTurn, inclusion: Inclusion) -> Result<(), LinkObstacle> {
        if !turn.shard().system.may_write_level_5() {
            return Err(LinkObstacle::Vote(LinkVote::Refused, TransactionReply::Unavailable));
        }
        let (position, round_bytes) = (inclusion.by, turn.shard().round_bytes_max);
        let too_large = |turn: &mut dyn LinkTurn, addressed: &str, reason: String| {
            turn.warn(addressed, "a transaction fails", &reason);
            LinkObstacle::Vote(LinkVote::Refused, TransactionReply::Failed(position, Cause::TooLarge.code()))
        };
        let is_only_link = self.chain.holders.is_empty() && self.chain.calls.is_empty();
        if !is_only_link || !inclusion.calls.iter().all(|call| is_here(turn, call)) {
            check_bytes(inclusion.size(), round_bytes)
                .map_err(|it| too_large(turn, &self.claim.entities[0], it))?;
            return Err(LinkObstacle::Vote(
                LinkVote::Stopped,
                TransactionReply::Included(encode_body(&inclusion)),
            ));
        }
        let Self { chain: TransactionChain { included, .. }, calls, claim, .. } = self;
        calls.retain(|call| !included.contains(call.position));
        included.replace(calls.len(), inclusion);
        check_limits(calls, included, round_bytes).map_err(|it| too_large(turn, &claim.entities[0], it))?;
        calls.extend(included.calls().cloned());
        let known = claim.entities.len();
        for call in included.calls() {
            // A chain that holds an entity of the usual rank must not wait behind this link at one of the last.
            claim.rank = claim.rank.min(call.rank());
            if !claim.entities.contains(&call.entity) {
                claim.entities.push(call.entity.clone());
            }
        }
        let is_ready = !turn.locks().blocks(claim) && turn.fetch(&claim.entities[known..], &[]);
        if is_ready { Ok(()) } else { Err(LinkObstacle::Wait) }
    }
}

/// `intents_bytes` is the size of the shard's intents.
pub(super) fn has_room_for_intent(turn: &dyn ShardTurn, intents_bytes: usize) -> bool {
    intents_bytes <= INTENTS_BYTES_MAX * limit_factor(turn.shard().shards)
}

fn is_here(turn: &dyn ShardTurn, call: &TransactionCall) -> bool {
    let shard = turn.shard();
    shard.kinds.find(kind_of(&call.entity)).is_some()
        && shard_of(call.entity.as_bytes(), shard.shards) == shard.number
}

pub(super) fn now_ms(turn: &dyn ShardTurn) -> u64 {
    millis(turn.shard().system.env().clock.wall())
}

fn obstacle(vote: LinkVote, call: &TransactionCall, unhandled: Unhandled) -> LinkObstacle {
    match unhandled {
        Unhandled::Paged => LinkObstacle::Wait,
        Unhandled::Refused(refusal) => LinkObstacle::Vote(vote, call.failure(refusal.cause())),
    }
}
