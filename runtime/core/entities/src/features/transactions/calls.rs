//! [`Transaction`]: the caller's side. It sends one request to the first shard of the chain, which answers with the decision.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_actors::actor::{
    ActorSystem, CallEffect, CallRules, CallerShare, Core, EntityEnvelope, EntityRouter,
};
use synod_actors::entity_name::kind_of;
use synod_actors::overload::PossibleEffect;
use synod_cluster::node::Node;
use synod_macros::boxed;
use synod_telemetry::TraceContext;
use synod_wire::decode;
use synod_wire::error::{AskError, Cause};
use synod_wire::scope::AnyNode;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use crate::features::transactions::error::TransactionError;
use crate::features::transactions::retries::verified;
use crate::features::transactions::typed::{Transactable, TransactionAnswers, TransactionCalls};
use crate::messages::transactions::{LIMIT_MAX_MS, REQUEST_MARK, TRANSACT, TransactionReply};
use crate::messages::unique_values::{READ_CLAIM, READ_DECLARED, needs_all_claims};
use crate::model::entity::millis;
use crate::model::transaction_call::TransactionCall;
use crate::naming::placement_key::shard_of;
use crate::persistence::side_records::is_label;
use crate::routing::handle::Entities;
use crate::routing::pools::Pools;

/// How long a caller waits before it looks for room in a queue again, and for the list of pools.
const PAUSES: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(50));
/// The first pause before a claim that waits for a backfill is sent again, and the longest.
const CLAIM_PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));

/// Messages to entities that take effect together or not at all. Await it for their answers.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::entities::TransactionError;
///
/// #[entity("account")]
/// trait Account {
///     fn withdraw(account: &mut Live<Self>, cents: u64) -> Result<(), String>;
///     fn deposit(account: &mut Live<Self>, cents: u64);
/// }
///
/// async fn pay(node: &Node, from: AccountRef, to: AccountRef) -> Result<(), TransactionError> {
///     node.transact((from.withdraw(5), to.deposit(5))).idempotent("invoice 17").await.map(drop)
/// }
/// ```
#[must_use = "nothing is sent until you await it"]
pub struct Transaction<T> {
    messages: T,
    options: TransactionOptions,
}

#[derive(Default)]
struct TransactionOptions {
    core: Option<Arc<Core>>,
    deadline: Option<Duration>,
    key: Option<String>,
}

/// Lets up to 64 messages take effect together.
pub(crate) fn transact<T: Transactable>(node: &Node, messages: T) -> Transaction<T> {
    let core = Some(node.system().core.clone());
    Transaction { messages, options: TransactionOptions { core, ..TransactionOptions::default() } }
}

impl<T: Transactable> Transaction<T> {
    /// As [`Node::transact`](crate::NodeEntities::transact), from the node to which the references belong.
    pub fn new(messages: T) -> Self {
        Self { messages, options: TransactionOptions::default() }
    }

    /// Waits at most this long. Maximum 60 s, default as for an ask.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.options.deadline = Some(deadline);
        self
    }

    /// Runs once for this key, and gives each repetition the first answers or refusal.
    ///
    /// The entity of the first message keeps the key. A repetition may order its entities otherwise, and gets the answers in its own order.
    pub fn idempotent(mut self, key: &str) -> Self {
        self.options.key = Some(key.to_owned());
        self
    }
}

impl<T: Transactable + Send + 'static> IntoFuture for Transaction<T> {
    type Output = Result<T::Answers, TransactionError>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { messages, options } = self;
        let running = TransactionCalls::of(&messages).map(|list| options.run(list));
        Box::pin(async move {
            let (answers, node) = running?.await?;
            TransactionAnswers::decode(&messages, answers, node, None)
                .ok_or(AskError::unknown(Cause::Decode).into())
        })
    }
}

impl TransactionOptions {
    fn run(
        self,
        mut list: TransactionCalls,
    ) -> BoxFuture<'static, Result<(Vec<Bytes>, AnyNode), TransactionError>> {
        Box::pin(async move {
            if self.key.as_ref().is_some_and(|key| !is_label(key)) {
                return Err(TransactionError::Key);
            }
            if list.calls.is_empty() {
                return Ok((Vec::new(), Arc::new(()) as AnyNode));
            }
            let core =
                self.core.or_else(|| list.core.clone()).ok_or(AskError::not_executed(Cause::Unbound))?;
            let limit = self.deadline.unwrap_or(core.settings.limits.ask_timeout);
            let system = ActorSystem::around(core);
            list.check_claims(&system)?;
            let is_keyed = self.key.is_some();
            list.share = CallerShare::current().filter(|_| is_keyed);
            let sent = std::mem::take(&mut list.sent);
            let conversions = std::mem::take(&mut list.conversions);
            let mut limit = limit.min(Duration::from_millis(LIMIT_MAX_MS));
            if !list.waits.is_empty() {
                let began = Instant::now();
                for wait in std::mem::take(&mut list.waits) {
                    _ = timeout_at(began + limit / 2, wait(system.clone())).await;
                }
                limit = limit.saturating_sub(began.elapsed());
            }
            let may_write = list.reads < list.calls.len();
            let effect = if may_write { PossibleEffect::begin() } else { PossibleEffect::NONE };
            let reply = send_after_backfill(&system, list, self.key, limit).await;
            reply.iter().for_each(count_tell);
            let answers = reply.and_then(|reply| verified(reply.plain(), &sent).into_answers());
            system.core.outcomes.transactions.count_call(match &answers {
                Err(
                    TransactionError::Failed { cause, .. } | TransactionError::Ask(AskError { cause, .. }),
                ) => Some(*cause),
                Ok(_) | Err(_) => None,
            });
            let result = match answers {
                Ok(answers) => Ok((answers, system.core as AnyNode)),
                // The key may not have been read. An earlier attempt may have committed, or hold the lock in the way.
                Err(
                    TransactionError::Failed { cause, .. } | TransactionError::Ask(AskError { cause, .. }),
                ) if is_keyed
                    && matches!(
                        cause,
                        Cause::Timeout | Cause::MailboxFull | Cause::Unreachable | Cause::Unsupported
                    ) =>
                {
                    Err(AskError::unknown(cause).into())
                }
                Err(error) => Err(error.with_conversion(&system, &conversions)),
            };
            result.inspect_err(|error| effect.fail(error.outcome()))
        })
    }
}

/// A handler's tell or publication is an effect of the current request, also if the transaction is aborted or only reads.
fn count_tell(reply: &TransactionReply) {
    if matches!(reply, TransactionReply::AfterTell(_)) {
        drop(PossibleEffect::begin());
    }
}

/// Repeats a transaction whose claim is stopped by the backfill of a unique value. The last fifth of the time is for the last answer.
async fn send_after_backfill(
    system: &ActorSystem,
    list: TransactionCalls,
    key: Option<String>,
    limit: Duration,
) -> Result<TransactionReply, TransactionError> {
    let claims = list.calls.iter().filter(|call| needs_all_claims(call.message, &call.body));
    let claims = Vec::from_iter(claims.map(|call| call.position));
    if claims.is_empty() {
        return send(system, list, key, limit).await;
    }
    let (began, mut pause) = (Instant::now(), CLAIM_PAUSES.0);
    loop {
        let TransactionCalls { is_foreign, share, .. } = list;
        let copy = TransactionCalls { calls: list.calls.clone(), is_foreign, share, ..Default::default() };
        let reply = send(system, copy, key.clone(), limit.saturating_sub(began.elapsed())).await?;
        let is_stopped = matches!(
            reply.clone().plain(),
            TransactionReply::Failed(position, code) if claims.contains(&position) && code == Cause::Timeout.code()
        );
        if !is_stopped || began.elapsed() + pause >= limit / 5 * 4 {
            return Ok(reply);
        }
        count_tell(&reply);
        sleep(pause).await;
        pause = CLAIM_PAUSES.1.min(2 * pause);
    }
}

async fn send(
    system: &ActorSystem,
    list: TransactionCalls,
    mut key: Option<String>,
    limit: Duration,
) -> Result<TransactionReply, TransactionError> {
    let (until, is_foreign) = (Instant::now() + limit, list.is_foreign);
    let pools = timeout_at(until, pools_of(system, &list.calls)).await;
    let pools = pools.map_err(|_late| AskError::not_executed(Cause::Timeout))??;
    if CallRules::of_reader().is_some() {
        check_reads(system, &list.calls, until).await?;
        // A read stores no answer.
        key = None;
    }
    let pool_of = |call: &TransactionCall| &pools[usize::from(call.position)];
    let place = |call: &TransactionCall| {
        (pool_of(call).name(), shard_of(call.entity.as_bytes(), pool_of(call).placements().shards()))
    };
    let is_chain = list.calls.iter().any(|call| place(call) != place(&list.calls[0]));
    let first = list.calls.iter().min_by_key(|call| (call.rank(), pool_of(call).name()));
    let pool = pool_of(first.expect("an empty transaction is not sent"));
    // The rest of the time lets an abort reach the caller.
    let (entity, body) =
        list.into_request(&|call| Some(pool_of(call).name().to_owned()), key, millis(limit) / 5 * 4)?;
    let ((answered, answer), trace) = (oneshot::channel(), TraceContext::current().map(Box::new));
    let (entity, message, body) = (entity.into(), TRANSACT, [REQUEST_MARK, &body[..]].concat().into());
    // Only the reply says whether the transaction has committed, so the caller counts its effect.
    let effect = Some(PossibleEffect::NONE);
    let mut envelope = EntityEnvelope {
        entity,
        message,
        id: "",
        body,
        until,
        is_foreign,
        answer: Some(answered),
        tell: None,
        trace,
        effect,
    };
    while let Err(refused) = if is_chain { pool.enqueue_chain(envelope) } else { pool.enqueue(envelope) } {
        if Instant::now() >= until {
            return Err(AskError::not_executed(Cause::MailboxFull).into());
        }
        envelope = refused;
        sleep(PAUSES.0).await;
    }
    let answer = timeout_at(until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
    match answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled))) {
        Ok(reply) => Ok(decode(&reply, usize::MAX).map_err(|_| AskError::unknown(Cause::Decode))?),
        // The host runs an earlier release.
        Err(error) if error == AskError::not_executed(Cause::Unsupported) => {
            Err(TransactionError::Unavailable)
        }
        Err(error) => Err(error.into()),
    }
}

/// Fails unless each method is declared so that it cannot write. Only its host knows that, so each runs once alone.
#[boxed]
async fn check_reads(
    system: &ActorSystem,
    calls: &[TransactionCall],
    until: Instant,
) -> Result<(), AskError> {
    let rules = CallRules { effect: CallEffect::DeclaredRead, ..CallRules::default() };
    for call in calls.iter().filter(|call| !matches!(call.message, READ_CLAIM | READ_DECLARED)) {
        let (entity, message, body) = (call.entity.as_str().into(), call.message, call.body.clone());
        let call = EntityEnvelope {
            entity,
            message,
            id: "",
            body,
            until,
            is_foreign: false,
            answer: None,
            tell: None,
            trace: None,
            effect: Some(PossibleEffect::NONE),
        };
        let asking = Pools::of(system).and_then(|pools| pools.ask_by(rules, &call));
        asking.ok_or(AskError::not_executed(Cause::Unreachable))?.await?;
    }
    Ok(())
}

/// The pool of each call.
async fn pools_of(
    system: &ActorSystem,
    calls: &[TransactionCall],
) -> Result<Vec<Arc<Entities>>, TransactionError> {
    let pools = Pools::of(system).ok_or(AskError::not_executed(Cause::Unreachable))?;
    let mut found = Vec::with_capacity(calls.len());
    while let Some(call) = calls.get(found.len()) {
        let kind = kind_of(&call.entity);
        match pools.route(kind).await {
            _ if !pools.has_listing() && pools.known_of_kind(kind).is_none() => sleep(PAUSES.1).await,
            Some(pool) if !pools.is_ready(&pool) => sleep(PAUSES.1).await,
            Some(pool) => found.push(pool),
            // Its pool has no placement yet, as just after a restore.
            None if pools.is_listed(kind) == Some(true) => sleep(PAUSES.1).await,
            None => {
                return Err(TransactionError::Failed { position: found.len(), cause: Cause::Unsupported });
            }
        }
    }
    Ok(found)
}
