//! Gets the answer of each entity of a page.
//!
//! A host asks the entities that can answer at once, all in one request. This node sends the others a message, which waits for their
//! commits, locks and disk as any other does.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use synod_actors::boxed_join::join_all;
use synod_wire::error::Cause;

use crate::features::indexes::fan_out::FanOut;
use crate::features::indexes::result::QueryResult;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{COLUMNS_BYTES_MAX, ColumnMessage};
use crate::messages::live::{LiveReply, WatchQueue};
use crate::naming::keys::parts::split_key;
use crate::naming::placement_key::shard_of;

/// So many messages are under way at a time.
const ASKS_MAX: usize = 64;

enum ColumnAnswer {
    Value(Bytes),
    /// The entity was deleted after the page was read.
    Gone,
    Failed,
}

/// `answered` has the columns that came with the page. Entries without an answer leave the page.
///
/// If the answers are too large for one page, it ends early, and this gives the last entry that it covers.
pub(super) async fn add_columns(
    fan_out: &FanOut<'_>,
    message: &ColumnMessage,
    mut answered: Vec<(Bytes, Option<Bytes>)>,
    page: &mut QueryResult,
) -> Result<Option<Bytes>, IndexError> {
    let entries = std::mem::take(&mut page.entries);
    let id_of = |entry| str::from_utf8(split_key(entry)?.1).ok();
    let ids: Vec<&str> =
        entries.iter().map(|it| id_of(it)).collect::<Option<_>>().ok_or(IndexError::MixedVersions)?;
    if fan_out.columns.is_none() && !ids.is_empty() {
        let listed = Vec::from_iter(ids.iter().map(|id| (shard_of_id(fan_out, id), (*id).to_owned())));
        let shards = Vec::from_iter(BTreeSet::from_iter(listed.iter().map(|(shard, _)| *shard)));
        answered = FanOut { columns: Some(message), listed: &listed, ..*fan_out }.run(&shards).await?.columns;
    }
    let known =
        answered.iter().map(|(id, it)| (&id[..], it.clone().map_or(ColumnAnswer::Gone, ColumnAnswer::Value)));
    let mut answers = HashMap::<&[u8], ColumnAnswer>::from_iter(known);
    let (mut bytes, mut last) = (0, None);
    for (at, id) in ids.iter().enumerate() {
        if !answers.contains_key(id.as_bytes()) {
            let missing = ids[at..].iter().copied().filter(|id| !answers.contains_key(id.as_bytes()));
            let batch = BTreeSet::from_iter(missing.take(ASKS_MAX));
            let asked = join_all(batch.iter().map(|id| ask_entity(fan_out, message, id))).await;
            for (id, answer) in batch.iter().zip(asked) {
                answers.insert(id.as_bytes(), answer?);
            }
        }
        match &answers[id.as_bytes()] {
            ColumnAnswer::Value(answer) if bytes > 0 && bytes + answer.len() > COLUMNS_BYTES_MAX => {
                last = Some(entries[at - 1].clone());
                break;
            }
            ColumnAnswer::Value(answer) => {
                bytes += answer.len();
                page.entries.push(entries[at].clone());
                page.answers.push(answer.clone());
            }
            ColumnAnswer::Gone => {}
            ColumnAnswer::Failed => page.failed.push((*id).to_owned()),
        }
    }
    page.is_partial |= !page.failed.is_empty();
    Ok(last)
}

/// Whether the other entities of a page may still answer.
pub(super) const fn is_of_one_entity(cause: Cause) -> bool {
    matches!(cause, Cause::Decode | Cause::Encode | Cause::Panicked | Cause::Quarantined | Cause::TooLarge)
}

async fn ask_entity(
    fan_out: &FanOut<'_>,
    message: &ColumnMessage,
    id: &str,
) -> Result<ColumnAnswer, IndexError> {
    let (ask, kind) = (message.live_ask(fan_out.watching.map(|it| it.watch)), &fan_out.selection.kind);
    let entity = [kind, "/", id].concat().into();
    match fan_out.pool.ask_live(entity, &ask, fan_out.is_foreign, fan_out.until).await {
        Ok(LiveReply::Answer { encoded, queue: (host, queue), .. }) => {
            let queue = WatchQueue { host, id: queue, shard: shard_of_id(fan_out, id) };
            fan_out.watching.iter().for_each(|it| it.add_queue(queue.clone()));
            Ok(ColumnAnswer::Value(encoded))
        }
        Ok(LiveReply::Gone) => Ok(ColumnAnswer::Gone),
        Ok(LiveReply::NotReadOnly) => {
            Err(IndexError::invalid("the method of the columns would change its entity"))
        }
        Ok(LiveReply::Overloaded) => Err(fan_out.refuse_as_overloaded()),
        Err(Cause::Unsupported) => {
            Err(IndexError::NoIndex(format!("a host lacks the method of the columns of {kind:?}")))
        }
        Err(cause) if is_of_one_entity(cause) => Ok(ColumnAnswer::Failed),
        Err(cause) => Err(IndexError::Unavailable(format!("the call of an entity failed: {cause}"))),
    }
}

fn shard_of_id(fan_out: &FanOut<'_>, id: &str) -> u32 {
    shard_of([&fan_out.selection.kind, "/", id].concat().as_bytes(), fan_out.pool.placements().shards())
}
