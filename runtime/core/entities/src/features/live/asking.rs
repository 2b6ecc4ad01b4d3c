//! The task of one question: asks its entity or its list, one ask at a time, whenever the answer may have changed.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::select_all;
use synod_actors::entity_name::kind_of;
use synod_actors::retry::Backoff;
use synod_wire::error::Cause;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::features::live::answer::LiveAnswer;
use crate::features::live::attempt::AskAttempt;
use crate::features::live::error::LiveReadError;
use crate::features::live::list_asks::ask_list;
use crate::features::live::polling::polled_queue;
use crate::features::live::questions::{FinishedAsk, LiveQuestion, LiveQuestions, PolledQueue, QuestionKey};
use crate::features::live::update::ReadFreshness;
use crate::messages::live::{ListWatch, LiveAsk, LiveReply, WatchId, WatchQueue};
use crate::naming::placement_key::shard_of;
use crate::routing::pools::Pools;

/// It is long, because an ask that starts again goes to the end of its queue. Under overload, none would then get its answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);
/// After this time without an answer a question counts as retrying, and its readers as stale.
const SLOW_AFTER: Duration = Duration::from_secs(5);
/// Only for a shard without a host. A slow one would get more load from readers that connect again.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(20);
/// An ask holds its permit at most so long, because its entity may be locked or its host silent.
const PERMIT_TIMEOUT: Duration = Duration::from_millis(500);
/// The same for the turn of a list in its queue.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));
/// How often a list is asked that leaves entities out. No watch fires when the last gap closes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the question is closed.
pub(super) async fn keep_current(pools: Arc<Pools>, all: Arc<LiveQuestions>, question: Arc<LiveQuestion>) {
    let (mut queues, mut pauses) = (Vec::<Arc<PolledQueue>>::new(), pools.system.pauses(BACKOFF));
    let (mut is_retrying, mut unanswered_since, mut heavy_number) = (false, None, None);
    let mut set_retrying = |is: bool| {
        all.retrying.inc_by(i64::from(is) - i64::from(std::mem::replace(&mut is_retrying, is)));
    };
    while let Some(began) = question.begin_ask(&all) {
        if question.is_unwanted() {
            question.outdated.notified().await;
            continue;
        }
        let asked = Instant::now();
        let since = *unanswered_since.get_or_insert(asked);
        let id = WatchId { process: all.process, question: question.watch_number() };
        heavy_number = heavy_number.or(id.is_heavy().then_some(id.question));
        // In a box, because most questions only wait.
        let attempt = Box::pin(async {
            let degrading = async {
                sleep_until(since + SLOW_AFTER).await;
                set_retrying(true);
                question.degrade(ReadFreshness::Stale);
                sleep_until(since + UNREACHABLE_AFTER).await;
                ownerless(&pools, &all, &question.key, id).await;
                question.degrade(ReadFreshness::Unreachable);
                pending().await
            };
            tokio::select! {
                biased;
                never = degrading => never,
                attempt = ask(&pools, &all, &question, ListWatch { id, ask: began }, since) => attempt,
            }
        });
        let AskAttempt { result, queues: named, interval, needs_refresh } = attempt.await;
        // A failed ask may leave earlier watches, which the question has to drop at its end.
        let is_answered = matches!(result, Some(Ok(_)));
        queues.retain(|old| {
            !is_answered && !old.lost.initialized() && !named.iter().any(|it| Arc::ptr_eq(it, old))
        });
        queues.extend(named);
        let Some(result) = result else {
            set_retrying(true);
            sleep(pauses.take()).await;
            continue;
        };
        set_retrying(false);
        unanswered_since = None;
        pauses.reset();
        question.publish(FinishedAsk { began, ended: all.tick(), result });
        tokio::select! {
            biased;
            () = question.outdated.notified() => {}
            () = lost(&queues), if is_answered && !queues.is_empty() => {}
            () = async { Box::pin(sleep(REFRESH_INTERVAL)).await }, if needs_refresh => {}
        }
        if Instant::now() < asked + interval {
            sleep_until(asked + interval).await;
        }
    }
    set_retrying(false);
    for queue in queues {
        queue.dropped.lock().extend(heavy_number.into_iter().chain([question.id]));
    }
}

/// A list learns that from the end of an ask in its queue.
async fn ownerless(pools: &Pools, all: &LiveQuestions, key: &QuestionKey, watch: WatchId) {
    if let Some(spec) = &key.list {
        let Some(pool) = pools.route(&spec.selection.kind).await else { return };
        let queue = all.list_queues.of(&pool, &spec.selection);
        while !queue.is_unavailable.load(Ordering::Relaxed) {
            sleep(SLOW_AFTER).await;
        }
        return;
    }
    let entity = &key.entity;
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

/// The question has had no answer since `since`.
async fn ask(
    pools: &Pools,
    all: &Arc<LiveQuestions>,
    question: &LiveQuestion,
    watch: ListWatch,
    since: Instant,
) -> AskAttempt {
    let Some(spec) = &question.key.list else {
        return ask_entity(pools, all, question, watch.id).await.unwrap_or_else(|cause| {
            AskAttempt::new((!cause.is_passing()).then(|| Err(LiveReadError::of(cause))))
        });
    };
    let queue = pools.route(&spec.selection.kind).await.map(|it| all.list_queues.of(&it, &spec.selection));
    // With the caller's permit first, one caller cannot fill the queue.
    let (permit, mut turn) = (permit_of(question).await, None);
    if let Some(queue) = &queue {
        turn = queue.permits.clone().acquire_owned().await.ok();
    }
    if question.is_unwanted() {
        return AskAttempt::new(None);
    }
    all.asks.inc();
    let asking = holding(permit, PERMIT_TIMEOUT, Box::pin(ask_list(pools, all, &question.key, spec, watch)));
    let (attempt, is_unavailable) = holding(turn, TURN_TIMEOUT, asking).await;
    queue.iter().for_each(|it| it.is_unavailable.store(is_unavailable, Ordering::Relaxed));
    if is_unavailable && since.elapsed() >= UNREACHABLE_AFTER {
        question.degrade(ReadFreshness::Unreachable);
    }
    attempt
}

async fn ask_entity(
    pools: &Pools,
    all: &Arc<LiveQuestions>,
    question: &LiveQuestion,
    watch: WatchId,
) -> Result<AskAttempt, Cause> {
    let QuestionKey { entity, message, body, is_foreign, follows, after, tail, json, is_shown, .. } =
        question.key.clone();
    let Some(pool) = pools.route(kind_of(&entity)).await.filter(|it| pools.is_ready(it)) else {
        let is_unknown = pools.is_listed(kind_of(&entity)) == Some(false);
        return Err(if is_unknown { Cause::Unsupported } else { Cause::Unreachable });
    };
    let permit = permit_of(question).await.filter(|_| !pool.live_sender(watch).is_ownerless(&entity));
    if question.is_unwanted() {
        return Err(Cause::Stopped);
    }
    let ask = LiveAsk {
        watch,
        message,
        body,
        follows,
        after,
        json,
        is_shown,
        tail,
        wants_revisions: follows,
        list_ask: None,
    };
    all.asks.inc();
    let reply = pool.ask_live(entity.clone(), &ask, is_foreign, Instant::now() + ASK_TIMEOUT);
    let error = match holding(permit, PERMIT_TIMEOUT, reply).await? {
        LiveReply::Answer { encoded, pages, queue: (host, id), era, revisions } => {
            let shard = shard_of(entity.as_bytes(), pool.placements().shards());
            let answer =
                LiveAnswer::new((encoded, question.key.is_fallible), pages, era, revisions, &all.budget);
            let queues = vec![polled_queue(all, pool, WatchQueue { host, id, shard })];
            return Ok(AskAttempt { queues, ..AskAttempt::new(Some(answer.map(Arc::new))) });
        }
        LiveReply::NotReadOnly => LiveReadError::NotReadOnly,
        LiveReply::Overloaded => LiveReadError::Overloaded,
        LiveReply::Gone => LiveReadError::of(Cause::Decode),
    };
    Ok(AskAttempt::new(Some(Err(error))))
}

/// Keeps the permit during the beginning of an ask.
async fn holding<T>(
    permit: Option<OwnedSemaphorePermit>,
    at_most: Duration,
    ask: impl Future<Output = T>,
) -> T {
    let mut ask = pin!(ask);
    if let Ok(early) = timeout(at_most, &mut ask).await {
        return early;
    }
    drop(permit);
    ask.await
}

/// Completes when the watches in one of the queues may never fire.
async fn lost(queues: &[Arc<PolledQueue>]) {
    select_all(queues.iter().map(|queue| Box::pin(queue.lost.wait()))).await;
}
