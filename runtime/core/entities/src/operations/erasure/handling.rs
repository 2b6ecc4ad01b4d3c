//! A shard's part in erasures that a member asks for. It runs no code of the program, so it works for an entity that cannot wake.

use std::time::UNIX_EPOCH;

use actix::ResponseFuture;
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::encode_body;
use synod_wire::error::Cause;

use crate::features::feeds::declaration::has_feed;
use crate::features::feeds::records::entry_for;
use crate::features::indexes::upkeep::index_removal;
use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn, side_body};
use crate::features::unique_upkeep::claim_removal;
use crate::messages::erasure::{AskErasures, EraseEntity, EraseReply, Erasure};
use crate::model::collections::key_log::key_log_removal;
use crate::model::entity::millis;
use crate::model::turn_failure::Unhandled;
use crate::persistence::change::{EntityAction, size_of_all};
use crate::persistence::erasure::{ErasureTombstone, TOMBSTONES, erasure_of};

/// Room for the receipt of an erasure, beside the name of its entity.
const RECEIPT_BYTES: usize = 256;

/// Maximum number of erasures in a page.
pub(super) const PAGE_MAX: usize = 500;

pub(crate) fn handle_erase(
    turn: &mut dyn ShardTurn,
    message: SideMessage<'_>,
) -> Result<CallOutcome, Unhandled> {
    let (shard, entity) = (turn.shard(), message.entity);
    if message.call.flags.is_foreign {
        return Err(Cause::Denied.into());
    }
    let EraseEntity { erased_ms } = side_body(message.call)?;
    let last = shard.journal.inspect(|it| ErasureTombstone::find(it.table(), entity));
    if last.is_none() && shard.kinds.find(kind_of(entity)).is_none() && turn.record(entity)?.is_none() {
        return Err(Cause::Unsupported.into());
    }
    let (now, mut changes) = (shard.system.env().clock.wall(), Vec::new());
    let reply = if last.zip(erased_ms).is_some_and(|(last, erased_ms)| last.erased_ms >= erased_ms) {
        EraseReply::ErasedBefore
    } else {
        changes.push(erasure_of(entity, erased_ms.unwrap_or_else(|| millis(now))));
        if has_feed(&shard.kinds.settings, entity) {
            changes.extend(entry_for(entity, UNIX_EPOCH + now, 0, &[EntityAction::Delete]));
        }
        changes.extend(index_removal(turn, entity)?);
        changes.extend(claim_removal(turn, entity)?);
        let key_logs = key_log_removal(entity, &mut |scan| turn.scan_rows(scan));
        changes.extend(key_logs.map_err(|unread| turn.want_rows(entity, unread))?);
        if size_of_all(&changes) + entity.len() + RECEIPT_BYTES > turn.shard().round_bytes_max {
            turn.warn(entity, "an erasure fails", "its index entries exceed raft.max_uncommitted_bytes");
            return Err(Cause::TooLarge.into());
        }
        EraseReply::Erased
    };
    Ok(turn.reply(message, SideTurn { answer: encode_body(&reply), changes, after: 0 }))
}

pub(crate) fn list_erasures(turn: &dyn ShardTurn, ask: AskErasures) -> ResponseFuture<Option<Vec<Erasure>>> {
    let (is_current, journal) = (turn.is_current(), turn.shard().journal.clone());
    let last = ask.after.map(|entity| format!("{TOMBSTONES}{entity}"));
    Box::pin(async move {
        is_current.await.then_some(())?;
        journal.inspect(|journal| {
            let table = &*journal.table();
            let erasure = |name: &str| {
                let entity = &name[TOMBSTONES.len()..];
                let erased_ms = ErasureTombstone::find(table, entity)?.erased_ms;
                Some(Erasure { kind: kind_of(entity).to_owned(), id: id_of(entity).to_owned(), erased_ms })
            };
            table.names_in_memory(TOMBSTONES, last.as_deref()).take(PAGE_MAX).map(erasure).collect()
        })
    })
}
