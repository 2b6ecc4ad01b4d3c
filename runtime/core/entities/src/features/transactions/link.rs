//! One link of a chain: runs the handlers of its entities, and checks all limits, so that its commit cannot fail.

use std::time::Duration;

use synod_actors::entity_name::kind_of;
use synod_actors::overload::PossibleEffect;
use synod_protocols::Timestamp;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{LinkPlace, LinkVote, LockClaim, is_expired, link_length};
use synod_wire::error::Cause;

use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::checks::check_known;
use crate::features::transactions::kept_reply::earlier_reply;
use crate::features::transactions::link_turn::{LinkTurn, TentativeTurn};
use crate::features::transactions::retries::{all_calls, kept_calls};
use crate::features::unique_upkeep::{is_for_owner, missing_claim};
use crate::limits::caller_shares::{KEPT_ADVICE, KeptShares, OVER_SHARE};
use crate::messages::import::PUT_LINES;
use crate::messages::transactions::{
    ANSWERS_BYTES_MAX, TransactionCall, TransactionChain, TransactionKey, TransactionReply,
};
use crate::model::entity::millis;
use crate::model::options::limit_factor;
use crate::model::turn_failure::Unhandled;
use crate::naming::placement_key::shard_of;
use crate::persistence::change::size_of_all;
use crate::persistence::side_records::SideRecord;

/// Maximum size of the intents of a shard, beside the last one.
const INTENTS_BYTES_MAX: usize = 32 << 20;
/// How often all calls run while one waits for rows. That keeps the blocks of the others in memory.
const FULL_RUN_INTERVAL: Duration = Duration::from_secs(1);

/// The part of a transaction that one shard handles in one commit.
pub(super) struct ChainLink {
    /// What goes on to the next link.
    pub(super) chain: TransactionChain,
    /// By position. There is at least one.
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
        let shard = turn.shard();
        let length = link_length(&chain.calls, chain.holders.len(), |call| {
            let is_here = shard.kinds.find(kind_of(&call.entity)).is_some()
                && shard_of(call.entity.as_bytes(), shard.shards) == shard.number;
            is_here.then(|| call.rank())
        });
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
            search.passed.extend_from_slice(&calls);
            records = claim.entities.iter().map(|it| SideRecord::Answer.name(it, &search.key)).collect();
            key.iter_mut().for_each(|key| key.calls = kept_calls(&all_calls(&chain)));
        }
        Self { chain, calls, claim, key, records, turns: Vec::new(), cold: None }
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
        self.run_calls(turn, u64::MAX).inspect_err(|_| turn.discard(std::mem::take(&mut self.turns)))
    }

    /// Runs and undoes the cold call until memory has its rows, so that each missing block does not run all earlier calls again.
    fn prefetch(&mut self, turn: &mut dyn LinkTurn) -> Result<(), LinkObstacle> {
        let now = turn.shard().system.core.now();
        let Some(cold) = self.cold.filter(|it| it.is_repeated && now.since(it.at) < FULL_RUN_INTERVAL) else {
            return Ok(());
        };
        let answered = self.chain.answers.len();
        let is_cold = matches!(self.run_calls(turn, cold.needed), Err(LinkObstacle::Wait));
        turn.discard(std::mem::take(&mut self.turns));
        self.chain.answers.truncate(answered);
        self.cold = is_cold.then_some(cold);
        // An entity whose turn is undone may have to wait for a round or for its record.
        if is_cold || !turn.fetch(&self.claim.entities, &self.records) {
            Err(LinkObstacle::Wait)
        } else {
            Ok(())
        }
    }

    fn admit(&self, turn: &mut dyn LinkTurn, intents_bytes: usize) -> Result<(), LinkObstacle> {
        let Self { chain, calls, claim, .. } = self;
        let stop =
            |call: &TransactionCall, cause| Err(LinkObstacle::Vote(LinkVote::Stopped, call.failure(cause)));
        let is_closed =
            |call: &&TransactionCall| chain.is_foreign && !turn.shard().kinds.is_open(kind_of(&call.entity));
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
        if claim.takes_locks && intents_bytes > INTENTS_BYTES_MAX * limit_factor(turn.shard().shards) {
            return stop(&calls[0], Cause::MailboxFull);
        }
        let is_ready = !is_blocked && turn.fetch(&claim.entities, &self.records);
        if is_ready { Ok(()) } else { Err(LinkObstacle::Wait) }
    }

    /// The chain goes on with the refusal, so a retry in another order still finds its answers.
    fn check_share(&mut self, turn: &mut dyn LinkTurn) {
        let (Some(key), entity) = (&self.key, &self.calls[0].entity) else { return };
        if key.share.is_some_and(|it| KeptShares::of(&turn.shard().kinds.settings).is_exceeded(it)) {
            turn.warn(entity, OVER_SHARE, KEPT_ADVICE);
            self.chain.refusal = Some(TransactionReply::OverShare);
        }
    }

    /// A round has room for twice the changes, since a feed may repeat them, and for the request and four copies of the answers.
    /// `wanted` has a bit for the index of each call to run.
    fn run_calls(&mut self, turn: &mut dyn LinkTurn, wanted: u64) -> Result<(), LinkObstacle> {
        let round_bytes = turn.shard().round_bytes_max;
        let settings = turn.shard().kinds.settings.clone();
        let calls = self
            .calls
            .iter()
            .enumerate()
            .map(|(at, call)| (1_u64 << at, call))
            .filter(|it| it.0 & wanted != 0);
        let claims = calls.clone().filter(|it| is_for_owner(&settings, it.1));
        let mut writers = 0_u64;
        for (bit, call) in calls.clone().filter(|it| !is_for_owner(&settings, it.1)).chain(claims) {
            debug_assert!(!turn.is_locked(&call.entity), "no handler sees the changes of an intent");
            let refused = |reply| LinkObstacle::Vote(LinkVote::Refused, reply);
            let turns_before = self.turns.len();
            let writes_before = PossibleEffect::begun_on_thread();
            let answer = turn.run_call(call, &mut self.turns);
            self.chain.has_told |=
                PossibleEffect::begun_on_thread() != writes_before && turn.shard().system.may_write_level_5();
            if answer == Err(Unhandled::Paged) {
                let own: u64 = calls.clone().filter(|it| it.1.entity == call.entity).map(|it| it.0).sum();
                let needed = bit | (own & writers);
                let is_repeated = self.cold.is_some_and(|it| it.needed == needed);
                self.cold = Some(ColdCall { needed, at: turn.shard().system.core.now(), is_repeated });
            } else if self.turns.len() > turns_before {
                writers |= bit;
            }
            let answer = answer.map_err(|it| obstacle(LinkVote::Refused, call, it))?;
            let most = ANSWERS_BYTES_MAX.min(round_bytes / 16);
            let accepted = call.accept(answer, &mut self.chain.answers, most);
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
        }
        Ok(())
    }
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
