//! Reads an open feed from any member, as JSON, for clients outside the cluster.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use synod_actors::actor::ActorRef;
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_wire::json::untyped::json_of;
use tokio::time::Instant;

use crate::features::feeds::offset::FeedOffset;
use crate::messages::feeds::{AskFeed, EncodedChange, EncodedEntry, FeedReply, ResetReason};
use crate::messages::interfaces::ShardApi;
use crate::model::state_version::untagged;
use crate::operations::admin::reports::InspectError;
use crate::routing::handle::Entities;

/// How long a host waits for news in one request.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A [batch](crate::features::feeds::batch::FeedBatch) without types.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FeedPage {
    /// The number of shards. Each has its own feed and offset.
    pub shards: u32,
    /// If it is set, the reader drops all that it has of the shard before it applies the items.
    pub reset: Option<ResetReason>,
    /// Where the next page begins.
    pub offset: FeedOffset,
    /// Whether further states follow.
    pub copying: bool,
    /// Objects with `id`, `number`, `time_ms`, and one of `event`, `state` and `deleted`.
    pub items: Vec<Value>,
}

impl Entities {
    /// The page after an offset in one shard of an [open feed](crate::model::kinds::registry::Kinds::with_open_feed). Call it on the kind's pool.
    ///
    /// It waits up to `wait` for a change, and `limit` longer for the shard's host. Without a change, the page has the same offset.
    ///
    /// # Errors
    /// [`InspectError`].
    #[boxed]
    pub async fn read_feed(
        &self,
        kind: &str,
        shard: u32,
        after: Option<&FeedOffset>,
        wait: Duration,
        limit: Duration,
    ) -> Result<FeedPage, InspectError> {
        let (until, shards) =
            (self.await_shard_count(wait.saturating_add(limit)).await?, self.placements().shards());
        checked_name(kind, "").map_err(InspectError::Invalid)?;
        if shard >= shards {
            return Err(InspectError::Invalid(format!("the shards of this feed are 0 to {}", shards - 1)));
        }
        let (begun, unreadable) = (Instant::now(), |reason| InspectError::UnreadableFeed { shard, reason });
        let mut host = None;
        loop {
            let wait_ms = wait.saturating_sub(begun.elapsed()).min(WAIT_MAX).as_millis() as u64;
            let ask = AskFeed { kind: kind.to_owned(), after: after.map(FeedOffset::to_string), wait_ms };
            let (reset, offset, entries) = match self.ask_feed(shard, ask, &mut host, until).await? {
                FeedReply::Batch { reset, offset, entries } => (reset, offset, entries),
                FeedReply::Closed => return Err(InspectError::NoFeed(kind.to_owned())),
                FeedReply::Unreadable(reason) => return Err(unreadable(reason)),
            };
            let offset = offset.parse::<FeedOffset>().map_err(|error| unreadable(error.to_string()))?;
            if Some(&offset) != after || wait.saturating_sub(begun.elapsed()).as_millis() == 0 {
                let items = json_items(entries).map_err(unreadable)?;
                return Ok(FeedPage { shards, reset, copying: offset.is_copying(), offset, items });
            }
        }
    }

    /// Asks the last `host` first: a search is slow while one of the shard's nodes is down.
    async fn ask_feed(
        &self,
        shard: u32,
        ask: AskFeed,
        host: &mut Option<ActorRef<ShardApi>>,
        until: Instant,
    ) -> Result<FeedReply, InspectError> {
        if let Some(region) = host
            && let Ok(Some(reply)) = region.ask(ask.clone()).deadline(2 * WAIT_MAX).await
        {
            return Ok(reply);
        }
        let (reply, region) = self.find_host(shard, AskFeed { wait_ms: 0, ..ask }, until).await?;
        *host = Some(region);
        Ok(reply)
    }
}

fn json_items(entries: Vec<EncodedEntry>) -> Result<Vec<Value>, String> {
    let mut items = Vec::new();
    for EncodedEntry { id, time_ms, changes } in entries {
        for (number, change) in changes {
            let (field, value) = match change {
                EncodedChange::State(state) => ("state", json_of(&state)),
                EncodedChange::Event(event) => ("event", json_of(untagged(&event).1)),
                EncodedChange::Deleted => ("deleted", Ok(Value::Bool(true))),
            };
            let value =
                value.map_err(|error| format!("number {number} of {id:?} cannot be shown: {error}"))?;
            items.push(json!({ "id": id, "number": number, "time_ms": time_ms, field: value }));
        }
    }
    Ok(items)
}
