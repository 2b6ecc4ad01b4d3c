//! The task of one question: asks the entity, one ask at a time, whenever the answer may have changed.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::EntityEnvelope;
use synod_actors::entity_name::kind_of;
use synod_actors::overload::PossibleEffect;
use synod_actors::retry::Backoff;
use synod_wire::error::Cause;
use synod_wire::{decode, encode_body, encode_named};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::features::live::answer::LiveAnswer;
use crate::features::live::error::LiveReadError;
use crate::features::live::polling::polled_queue;
use crate::features::live::questions::{FinishedAsk, LiveQuestion, LiveQuestions, PolledQueue, QuestionKey};
use crate::features::live::update::ReadFreshness;
use crate::messages::live::{LIVE_ASK, LiveAsk, LiveReply, WatchId};
use crate::routing::handle::Entities;
use crate::routing::pools::Pools;

/// Minimum time between two asks, so that a busy entity or many new readers cause few.
pub(super) const ASK_INTERVAL: Duration = Duration::from_millis(10);
/// It is long, because an ask that starts again goes to the end of its queue. Under overload, none would then get its answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);
/// After this time without an answer a question counts as retrying, and its readers as stale.
const SLOW_AFTER: Duration = Duration::from_secs(5);
/// Only for a shard without a host. A slow one would get more load from readers that connect again.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(20);
/// An ask holds its permit at most so long, because its entity may be locked or its host silent.
const PERMIT_TIMEOUT: Duration = Duration::from_millis(500);
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// Runs until the question is closed.
pub(super) async fn keep_current(pools: Arc<Pools>, all: Arc<LiveQuestions>, question: Arc<LiveQuestion>) {
    let (mut queue, mut pauses) = (None::<Arc<PolledQueue>>, pools.system.pauses(BACKOFF));
    let (mut is_retrying, mut unanswered_since, mut heavy_number) = (false, None, None);
    let mut set_retrying = |is: bool| {
        all.retrying.inc_by(i64::from(is) - i64::from(std::mem::replace(&mut is_retrying, is)));
    };
    while let Some(began) = question.begin_ask(&all) {
        if question.is_unwanted() {
            question.outdated.notified().await;
            continue;
        }
        let next = Instant::now() + ASK_INTERVAL;
        let since = *unanswered_since.get_or_insert_with(Instant::now);
        let watch = WatchId { process: all.process, question: question.watch_number() };
        heavy_number = heavy_number.or(watch.is_heavy().then_some(watch.question));
        // In a box, because most questions only wait.
        let reply = Box::pin(async {
            let degrading = async {
                sleep_until(since + SLOW_AFTER).await;
                set_retrying(true);
                question.degrade(ReadFreshness::Stale);
                sleep_until(since + UNREACHABLE_AFTER).await;
                ownerless(&pools, &question.key.entity, watch).await;
                question.degrade(ReadFreshness::Unreachable);
                pending().await
            };
            tokio::select! {
                biased;
                never = degrading => never,
                reply = ask(&pools, &all, &question, watch) => reply,
            }
        });
        let result = match reply.await {
            Ok((pool, LiveReply::Answer { encoded, pages, queue: name, era, revisions })) => {
                queue = Some(polled_queue(&all, pool, &question.key.entity, name));
                LiveAnswer::new((encoded, question.key.is_fallible), pages, era, revisions, &all.budget)
                    .map(Arc::new)
            }
            Ok((_, LiveReply::NotReadOnly)) => Err(LiveReadError::NotReadOnly),
            Ok((_, LiveReply::Overloaded)) => Err(LiveReadError::Overloaded),
            Err(cause) if cause.is_passing() => {
                set_retrying(true);
                sleep(pauses.take()).await;
                continue;
            }
            Err(cause) => Err(LiveReadError::of(cause)),
        };
        set_retrying(false);
        unanswered_since = None;
        pauses.reset();
        let watched = queue.as_ref().filter(|_| result.is_ok());
        question.publish(FinishedAsk { began, ended: all.tick(), result });
        tokio::select! {
            biased;
            () = question.outdated.notified() => {}
            () = lost(watched) => {}
        }
        if Instant::now() < next {
            sleep_until(next).await;
        }
    }
    set_retrying(false);
    queue.iter().for_each(|queue| queue.dropped.lock().extend(heavy_number.into_iter().chain([question.id])));
}

async fn ownerless(pools: &Pools, entity: &str, watch: WatchId) {
    while pools.route(kind_of(entity)).await.is_some_and(|it| !it.live_sender(watch).is_ownerless(entity)) {
        sleep(SLOW_AFTER).await;
    }
}

/// Stops waiting when another caller joins the question, or its readers leave.
async fn permit_of(question: &LiveQuestion) -> Option<OwnedSemaphorePermit> {
    let (mut acquiring, mut is_outdated) = (pin!(question.ask_permits()?.acquire_owned()), false);
    let permit = loop {
        tokio::select! {
            biased;
            permit = &mut acquiring => break permit.ok(),
            () = question.outdated.notified() => is_outdated = true,
        }
        if question.is_unwanted() || question.ask_permits().is_none() {
            break None;
        }
    };
    if is_outdated {
        question.outdated.notify_one();
    }
    permit
}

async fn ask(
    pools: &Pools,
    all: &LiveQuestions,
    question: &LiveQuestion,
    watch: WatchId,
) -> Result<(Arc<Entities>, LiveReply), Cause> {
    let QuestionKey { entity, message, body, is_foreign, follows, after, tail, json, is_shown, .. } =
        question.key.clone();
    let Some(pool) = pools.route(kind_of(&entity)).await.filter(|it| pools.is_ready(it)) else {
        let is_unknown = pools.is_listed(kind_of(&entity)) == Some(false);
        return Err(if is_unknown { Cause::Unsupported } else { Cause::Unreachable });
    };
    let queues = pool.live_sender(watch);
    let permit = permit_of(question).await.filter(|_| !queues.is_ownerless(&entity));
    if question.is_unwanted() {
        return Err(Cause::Stopped);
    }
    let ask =
        LiveAsk { watch, message, body, follows, after, json, is_shown, tail, wants_revisions: follows };
    let body = if ask.json.is_some() || ask.is_shown || ask.follows {
        encode_named(&ask, None).ok_or(Cause::Encode)?
    } else {
        encode_body(&ask)
    };
    let (until, (sender, mut reply)) = (Instant::now() + ASK_TIMEOUT, oneshot::channel());
    let envelope = EntityEnvelope {
        entity,
        message: LIVE_ASK,
        id: "",
        body,
        until,
        is_foreign,
        answer: Some(sender),
        tell: None,
        trace: None,
        effect: Some(PossibleEffect::NONE),
    };
    queues.enqueue(envelope).map_err(|_| Cause::MailboxFull)?;
    all.asks.inc();
    let early = timeout(PERMIT_TIMEOUT, &mut reply).await;
    drop(permit);
    let reply = if early.is_ok() { early } else { timeout_at(until, reply).await };
    let reply = reply.map_err(|_| Cause::Timeout)?.map_err(|_| Cause::Cancelled)?;
    Ok((pool, decode(&reply.map_err(|error| error.cause)?, usize::MAX).map_err(|_| Cause::Decode)?))
}

async fn lost(queue: Option<&Arc<PolledQueue>>) {
    match queue {
        Some(queue) => *queue.lost.wait().await,
        None => pending().await,
    }
}
