//! One ask of a live list: runs its query, with a watch in each shard.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_wire::{JsonForm, encode_body};

use crate::features::indexes::fan_out::ListWatching;
use crate::features::indexes::result::{JsonShape, QueryResult};
use crate::features::indexes::spec::QuerySpec;
use crate::features::live::answer::LiveAnswer;
use crate::features::live::attempt::{ASK_INTERVAL, AskAttempt};
use crate::features::live::error::LiveReadError;
use crate::features::live::polling::polled_queue;
use crate::features::live::questions::{LiveQuestions, QuestionKey};
use crate::features::live::watches::WATCH_BYTES;
use crate::messages::index_error::IndexError;
use crate::messages::live::ListWatch;
use crate::routing::pools::Pools;

/// Minimum deadline of an ask. A shorter one would make a list under overload start again and again.
const DEADLINE_MIN: Duration = Duration::from_secs(15);
/// The pause after totals, for each entry that they have read. That is about ten times the host's work.
const PAUSE_PER_ENTRY: Duration = Duration::from_micros(1);

/// Also says whether a shard has not answered in time.
pub(super) async fn ask_list(
    pools: &Pools,
    all: &Arc<LiveQuestions>,
    key: &QuestionKey,
    spec: &QuerySpec,
    watch: ListWatch,
) -> (AskAttempt, bool) {
    let mut spec = spec.clone();
    spec.deadline = spec.deadline.max(DEADLINE_MIN);
    spec.columns.iter_mut().for_each(|it| (it.json, it.is_shown) = (key.json, key.is_shown));
    let watching = ListWatching { watch, queues: Default::default(), is_overloaded: false.into() };
    let mut attempt = AskAttempt::new(None);
    let encoded = async {
        let result = spec.run(&pools.system, Some(&watching)).await?;
        let entries = u32::try_from(result.count).unwrap_or(u32::MAX);
        (attempt.interval, attempt.needs_refresh) =
            (ASK_INTERVAL.max(PAUSE_PER_ENTRY * entries), result.is_partial);
        Ok((result.answer_count(), encoded(pools, key, &spec, result).await?))
    };
    let encoded = encoded.await;
    let is_unavailable = matches!(encoded, Err(IndexError::Unavailable(_)));
    let Some(pool) = pools.known_of_kind(&spec.selection.kind) else {
        let is_unknown = pools.is_listed(&spec.selection.kind) == Some(false);
        return (AskAttempt::new(is_unknown.then_some(Err(LiveReadError::Unsupported))), is_unavailable);
    };
    let shards = if spec.selection.within.is_some() { 1 } else { pool.placements().shards() as usize };
    attempt
        .queues
        .extend(watching.queues.into_inner().into_iter().map(|it| polled_queue(all, pool.clone(), it)));
    attempt.result = match encoded {
        _ if watching.is_overloaded.into_inner() => Some(Err(LiveReadError::Overloaded)),
        Ok((entities, encoded)) => {
            Some(LiveAnswer::of_list(encoded, (shards + entities) * WATCH_BYTES, &all.budget).map(Arc::new))
        }
        Err(
            IndexError::Building { .. }
            | IndexError::Stuck
            | IndexError::MixedVersions
            | IndexError::UpgradeUnfinished
            | IndexError::Unavailable(_),
        ) => None,
        Err(
            error @ (IndexError::NoIndex(_)
            | IndexError::Denied
            | IndexError::Invalid(_)
            | IndexError::Incomplete { .. }),
        ) => Some(Err(LiveReadError::Query(error))),
    };
    (attempt, is_unavailable)
}

/// JSON for the readers of a route or a page.
async fn encoded(
    pools: &Pools,
    key: &QuestionKey,
    spec: &QuerySpec,
    result: QueryResult,
) -> Result<Bytes, IndexError> {
    let Some(form) = key.json.or(key.is_shown.then_some(JsonForm::Strict)) else {
        return Ok(encode_body(&result));
    };
    let shape = JsonShape { form, has_results: key.is_fallible };
    Ok(result.into_json(&pools.system, &spec.selection, shape).await?.to_string().into())
}
