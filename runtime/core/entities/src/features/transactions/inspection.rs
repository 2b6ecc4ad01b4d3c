//! Lists the undecided transactions of one shard.

use std::collections::BTreeSet;

use actix::ResponseFuture;
use synod_protocols::shard::transaction::OutboxTraffic;
use synod_wire::decode;
use synod_wire::json::untyped::json_of;

use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::intent::Intent;
use crate::features::transactions::link::now_ms;
use crate::messages::transactions::{
    AskIntents, IntentDecision, OpenTransaction, ShardIntents, TransactionChain, traffic_of,
};
use crate::model::state_version::untagged;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::journal::Journal;
use crate::persistence::packed_changes::unpack_changes;

/// Maximum number of intents that one shard lists.
const LISTED_MAX: usize = 100;
/// Maximum number of changes that it lists for each, and the size of an event that it shows.
const CHANGES_MAX: usize = 8;
const SHOWN_BYTES_MAX: usize = 4 << 10;

pub(crate) fn list_intents(
    turn: &dyn ShardTurn,
    AskIntents(only): AskIntents,
) -> ResponseFuture<Option<ShardIntents>> {
    let (is_current, journal, now_ms) = (turn.is_current(), turn.shard().journal.clone(), now_ms(turn));
    Box::pin(async move {
        is_current.await.then_some(())?;
        Some(journal.inspect(|journal| ShardIntents {
            open: listed(journal, now_ms, only),
            is_sending: only.is_some_and(|id| sent_by(journal).contains(&id)),
            is_refused:
                Intent::all_in(journal).flatten().any(|((id, _), it)| only == Some(id) && it.is_refused),
        }))
    })
}

/// The oldest intents of a shard, the oldest first.
pub(crate) fn open_in(journal: &Journal, now_ms: u64) -> Vec<OpenTransaction> {
    listed(journal, now_ms, None)
}

/// The id of the transaction that locks an entity.
pub(crate) fn holder_of(journal: &Journal, entity: &str) -> Option<String> {
    let mut intents = Intent::all_in(journal).flatten();
    let ((id, _), _) = intents.find(|(_, intent)| intent.locked().iter().any(|it| it == entity))?;
    Some(format!("{id:016x}"))
}

fn listed(journal: &Journal, now_ms: u64, only: Option<u64>) -> Vec<OpenTransaction> {
    let mut intents: Vec<_> =
        Intent::all_in(journal).flatten().filter(|((id, _), _)| only.is_none_or(|it| it == *id)).collect();
    if intents.is_empty() {
        return Vec::new();
    }
    intents.sort_unstable_by_key(|(id, intent)| (intent.prepared_ms, *id));
    let sent = sent_by(journal);
    let oldest = intents.into_iter().take(LISTED_MAX).map(|((id, link), intent)| OpenTransaction {
        id: format!("{id:016x}"),
        link,
        changes: described_changes(&intent),
        locked: intent.entities,
        decided_by: intent.later.1.unwrap_or_else(|| intent.later.0.clone()),
        waits_for: intent.later.0,
        age_ms: now_ms.saturating_sub(intent.prepared_ms),
        is_passed_on: !sent.contains(&id),
    });
    oldest.collect()
}

fn described_changes(intent: &Intent) -> Vec<String> {
    let mut texts = Vec::new();
    for (index, _, packed) in &intent.turns {
        let Some(entity) = intent.entities.get(*index) else { continue };
        for change in unpack_changes(packed).unwrap_or_default() {
            if texts.len() == CHANGES_MAX {
                return texts;
            }
            let text = match change {
                ShardChange::Entity { name, deed } if name == *entity => described_action(&deed),
                ShardChange::Row(_) => Some("a row".to_owned()),
                ShardChange::Entity { .. } | ShardChange::Answered { .. } | ShardChange::Arrived(_) => None,
            };
            texts.extend(text.map(|text| format!("{entity}: {text:.100}")));
        }
    }
    texts
}

fn described_action(action: &EntityAction) -> Option<String> {
    Some(match action {
        EntityAction::Event(event) => {
            match (event.len() <= SHOWN_BYTES_MAX).then(|| json_of(untagged(event).1)) {
                Some(Ok(json)) => format!("event {json}"),
                Some(Err(_)) | None => format!("an event of {} bytes", event.len()),
            }
        }
        EntityAction::Delete => "delete".to_owned(),
        EntityAction::Send(sent) => format!("send to {}", sent.to),
        EntityAction::Remind { name, .. } => format!("reminder {name}"),
        EntityAction::State(_) | EntityAction::Keep { .. } | EntityAction::Forget(_) => return None,
    })
}

/// The transactions with a message in the outbox.
fn sent_by(journal: &Journal) -> BTreeSet<u64> {
    let ids = journal.outbox().after(0).filter_map(|(_, sent)| match traffic_of(sent.message) {
        OutboxTraffic::Send => None,
        OutboxTraffic::Prepare(_) => Some(decode::<TransactionChain>(&sent.body, usize::MAX).ok()?.id),
        OutboxTraffic::Decision => Some(decode::<IntentDecision>(&sent.body, usize::MAX).ok()?.id),
    });
    ids.collect()
}
