//! Asks all shards of the default pool whether they store entities of some kinds.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod_actors::actor::ActorSystem;
use synod_protocols::shard::Placement;

use crate::messages::placement::AskStoredKinds;
use crate::naming::pool::PoolName;
use crate::routing::locator::RegionRef;

/// How many shards are asked at a time.
const CONCURRENT_MAX: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(5);

/// One of the kinds that has an entity. The error is a shard whose owner did not answer.
pub(crate) async fn stored_kind(
    system: &ActorSystem,
    placement: &Placement,
    kinds: &[String],
) -> Result<Option<String>, u32> {
    let ask = |shard| ask_owner(system, shard, placement.names(shard), kinds);
    let answers: Vec<_> =
        stream::iter(0..placement.shards.len() as u32).map(ask).buffered(CONCURRENT_MAX).collect().await;
    if let Some(kind) = answers.iter().flatten().flatten().next() {
        return Ok(Some(kind.clone()));
    }
    answers.iter().position(Option::is_none).map_or(Ok(None), |shard| Err(shard as u32))
}

async fn ask_owner(
    system: &ActorSystem,
    shard: u32,
    nodes: Vec<String>,
    kinds: &[String],
) -> Option<Vec<String>> {
    let pool = PoolName::default();
    for node in nodes {
        let Some(RegionRef::Member(region)) = RegionRef::on(system, &pool, &node, shard).await else {
            continue;
        };
        if let Ok(Some(stored)) = region.ask(AskStoredKinds { kinds: kinds.to_vec() }).deadline(TIMEOUT).await
        {
            return Some(stored);
        }
    }
    None
}
