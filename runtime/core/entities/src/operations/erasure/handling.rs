//! A shard's part in expiries, and in erasures that a member asks for. It runs no code of the program, so it works for an entity that cannot wake.

use std::io;
use std::ops::ControlFlow;
use std::time::UNIX_EPOCH;

use actix::ResponseFuture;
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::encode_body;
use synod_wire::error::Cause;

use crate::features::feeds::declaration::has_feed;
use crate::features::feeds::records::entry_for;
use crate::features::indexes::upkeep::index_removal;
use crate::features::shard_turn::{
    CallOutcome, ShardContext, ShardTurn, SideMessage, SideTurn, side_body, tombstone_of,
};
use crate::features::unique_upkeep::claim_removal;
use crate::messages::erasure::{AskErasures, EraseEntity, EraseReply, Erasure};
use crate::model::collections::key_log::key_log_removal;
use crate::model::entity::millis;
use crate::model::turn_failure::Unhandled;
use crate::persistence::change::{EntityAction, ShardChange, size_of_all};
use crate::persistence::erasure::{erasure_of, last_erasure};
use crate::persistence::table::view::TableView;
use crate::persistence::tombstones::{ErasureTombstone, stores_tombstones, tombstone_prefix};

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
    let last = tombstone_of(turn, entity)?;
    if last.is_none() && shard.kinds.find(kind_of(entity)).is_none() && turn.record(entity)?.is_none() {
        return Err(Cause::Unsupported.into());
    }
    if last.zip(erased_ms).is_some_and(|(last, erased_ms)| last.erased_ms >= erased_ms) {
        let answer = encode_body(&EraseReply::ErasedBefore);
        return Ok(turn.reply(message, SideTurn { answer, ..SideTurn::default() }));
    }
    let erased_ms = erased_ms.unwrap_or_else(|| millis(shard.system.env().clock.wall()));
    let changes = completed_removal(turn, entity, erasure_of(entity, erased_ms))?;
    Ok(turn.reply(message, SideTurn { answer: encode_body(&EraseReply::Erased), changes, after: 0 }))
}

/// The change of an erasure or an expiry, followed by those for the entity's feed, indexes, unique values and key logs.
pub(crate) fn completed_removal(
    turn: &mut dyn ShardTurn,
    entity: &str,
    removal: ShardChange,
) -> Result<Vec<ShardChange>, Unhandled> {
    let (shard, mut changes) = (turn.shard(), vec![removal]);
    if has_feed(&shard.kinds.settings, entity) {
        changes.extend(entry_for(
            entity,
            UNIX_EPOCH + shard.system.env().clock.wall(),
            0,
            &[EntityAction::Delete],
        ));
    }
    changes.extend(index_removal(turn, entity)?);
    changes.extend(claim_removal(turn, entity)?);
    let key_logs = key_log_removal(entity, &mut |scan| turn.scan_rows(scan));
    changes.extend(key_logs.map_err(|unread| turn.want_rows(entity, unread))?);
    if size_of_all(&changes) + entity.len() + RECEIPT_BYTES > turn.shard().round_bytes_max {
        turn.warn(
            entity,
            "an erasure or expiry fails",
            "its index entries exceed raft.max_uncommitted_bytes",
        );
        return Err(Cause::TooLarge.into());
    }
    Ok(changes)
}

/// Whether the shard has tombstones in memory that it may store.
pub(crate) fn has_tombstones_to_store(shard: ShardContext<'_>) -> bool {
    shard.journal.inspect(|it| last_erasure(it.table()) > 0 && !stores_tombstones(it.table()))
        && shard.system.may_write_level_5()
}

pub(crate) fn list_erasures(turn: &dyn ShardTurn, ask: AskErasures) -> ResponseFuture<Option<Vec<Erasure>>> {
    let (is_current, shard) = (turn.is_current(), turn.shard());
    let (journal, pages) = (shard.journal.clone(), shard.pages.clone());
    // Storing the tombstones changes their order, so a listing waits for that.
    let is_order_final = !has_tombstones_to_store(shard);
    Box::pin(async move {
        (is_order_final && is_current.await).then_some(())?;
        let table = journal.inspect(|journal| journal.table().freeze());
        pages.on_reader(move || read_erasures(&table, ask.after)).await?.ok()
    })
}

/// Blocks.
fn read_erasures(table: &TableView, after: Option<String>) -> io::Result<Vec<Erasure>> {
    let (prefix, mut page) = (tombstone_prefix(table), Vec::new());
    let last = after.map(|entity| [prefix, &entity].concat());
    table.scan(prefix, last.as_deref(), &mut |found| {
        let (entity, tombstone) = (&found.name[prefix.len()..], ErasureTombstone::of(&found.record()?));
        let erased_ms = tombstone.ok_or(io::ErrorKind::InvalidData)?.erased_ms;
        page.push(Erasure { kind: kind_of(entity).to_owned(), id: id_of(entity).to_owned(), erased_ms });
        Ok(if page.len() < PAGE_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(page)
}
