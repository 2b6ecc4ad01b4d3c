//! The task of one question: asks the entity, one ask at a time, whenever the answer may have changed.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::actor::EntityEnvelope;
use crate::error::Cause;
use crate::retry::Backoff;
use crate::services::entities::live::answer::LiveAnswer;
use crate::services::entities::live::error::LiveReadError;
use crate::services::entities::live::polling::polled_queue;
use crate::services::entities::live::questions::{
    FinishedAsk, LiveQuestion, LiveQuestions, PolledQueue, QuestionKey,
};
use crate::services::entities::live::update::ReadFreshness;
use crate::services::entities::messages::live::{LIVE_ASK, LiveAsk, LiveReply, WatchId};
use crate::services::entities::name::kind_of;
use crate::services::entities::routing::handle::Entities;
use crate::services::entities::routing::pools::Pools;
use crate::wire::{decode, encode_body, encode_named};

/// Minimum time between two asks, so that a busy entity or many new readers cause few.
pub(super) const ASK_INTERVAL: Duration = Duration::from_millis(10);
/// It is long, because an ask that starts again goes to the end of its queue. Under overload, none would then get its answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);
/// After this time without an answer a question counts as retrying, and its readers as stale.
const SLOW_AFTER: Duration = Duration::from_secs(5);
const UNREACHABLE_AFTER: Duration = Duration::from_secs(20);
/// A first ask holds its permit at most so long, because its shard may have no host.
const PERMIT_TIMEOUT: Duration = Duration::from_millis(500);
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// Runs until the question is closed.
pub(super) async fn keep_current(
    pools: Arc<Pools>,
    all: Arc<LiveQuestions>,
    question: Arc<LiveQuestion>,
    first_asks: Option<Arc<Semaphore>>,
) {
    let mut permit = Box::pin(permit_of(first_asks, &question)).await;
    let (mut queue, mut pauses) = (None::<Arc<PolledQueue>>, pools.system.pauses(BACKOFF));
    let (mut is_retrying, mut unanswered_since, mut heavy_number) = (false, None, None);
    let mut set_retrying = |is: bool| {
        all.retrying.inc_by(i64::from(is) - i64::from(std::mem::replace(&mut is_retrying, is)));
    };
    while let Some(began) = question.begin_ask(&all) {
        let next = Instant::now() + ASK_INTERVAL;
        let since = *unanswered_since.get_or_insert_with(Instant::now);
        let watch = WatchId { process: all.process, question: question.watch_number() };
        heavy_number = heavy_number.or(watch.is_heavy().then_some(watch.question));
        // In a box, because most questions only wait.
        let reply = Box::pin(async {
            let degrading = async {
                if let Some(_held) = permit.take() {
                    sleep(PERMIT_TIMEOUT).await;
                }
                sleep_until(since + SLOW_AFTER).await;
                set_retrying(true);
                question.degrade(ReadFreshness::Stale);
                sleep_until(since + UNREACHABLE_AFTER).await;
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
            Ok((pool, LiveReply::Answer { encoded, pages, queue: name, era })) => {
                queue = Some(polled_queue(&all, pool, &question.key.entity, name));
                LiveAnswer::new((encoded, question.key.is_fallible), pages, era, &all.budget).map(Arc::new)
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

async fn permit_of(
    first_asks: Option<Arc<Semaphore>>,
    question: &LiveQuestion,
) -> Option<OwnedSemaphorePermit> {
    let first_asks = first_asks?;
    tokio::select! {
        biased;
        permit = first_asks.acquire_owned() => permit.ok(),
        () = question.closed() => None,
    }
}

async fn ask(
    pools: &Pools,
    all: &LiveQuestions,
    question: &LiveQuestion,
    watch: WatchId,
) -> Result<(Arc<Entities>, LiveReply), Cause> {
    let QuestionKey { entity, message, body, is_foreign, follows, after, .. } = question.key.clone();
    let Some(pool) = pools.route(kind_of(&entity)).await else {
        let is_unknown = pools.is_listed(kind_of(&entity)) == Some(false);
        return Err(if is_unknown { Cause::Unsupported } else { Cause::Unreachable });
    };
    let ask = LiveAsk {
        watch,
        message,
        body,
        follows,
        after,
        json: question.key.json,
        is_shown: question.key.is_shown,
    };
    let body = if ask.json.is_some() || ask.is_shown {
        encode_named(&ask, None).ok_or(Cause::Encode)?
    } else {
        encode_body(&ask)
    };
    let (until, (sender, reply)) = (Instant::now() + ASK_TIMEOUT, oneshot::channel());
    let envelope = EntityEnvelope {
        entity,
        message: LIVE_ASK,
        id: "",
        body,
        until,
        is_foreign,
        answer: Some(sender),
        trace: None,
    };
    pool.enqueue_live(envelope, watch).map_err(|_| Cause::MailboxFull)?;
    all.asks.inc();
    let reply = timeout_at(until, reply).await.map_err(|_| Cause::Timeout)?.map_err(|_| Cause::Cancelled)?;
    Ok((pool, decode(&reply.map_err(|error| error.cause)?, usize::MAX).map_err(|_| Cause::Decode)?))
}

async fn lost(queue: Option<&Arc<PolledQueue>>) {
    match queue {
        Some(queue) => *queue.lost.wait().await,
        None => pending().await,
    }
}
