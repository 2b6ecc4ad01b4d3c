//! An intent: the changes of a link that wait for the decision. It is a row that stays in memory, and it locks the link's entities.

use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::shard::MessageId;
use synod_wire::{decode, encode_body};

use crate::features::feeds::declaration::has_feed;
use crate::features::feeds::records::entry_for;
use crate::features::shard_turn::Changed;
use crate::features::transactions::link_turn::TentativeTurn;
use crate::messages::transactions::{TransactionKey, encode_keyed};
use crate::model::kinds::registry::Kinds;
use crate::persistence::annotations::{date_in, set_count};
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::feed_segments::kind_of_segment;
use crate::persistence::journal::Journal;
use crate::persistence::packed_changes::{pack_changes, unpack_changes};
use crate::persistence::rows::keys::{RowSpace, RowSpan};

/// A transaction, and the number of a link.
pub(super) type IntentId = (u64, u8);

/// It is stored by position, or by names with a key or a refusal. So add fields only at the end, and rename none, also in its parts.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Intent {
    pub(super) entities: Vec<String>,
    /// For each turn: the index of its entity, the event number before it, and its packed changes.
    pub(super) turns: Vec<(usize, u64, Bytes)>,
    /// Only in the first link.
    pub(super) caller: Option<TransactionCaller>,
    pub(super) key: Option<TransactionKey>,
    /// The next entity of the chain, and the last if that is another.
    pub(super) later: (String, Option<String>),
    /// Milliseconds since 1970.
    pub(super) prepared_ms: u64,
    /// Whether the chain goes on only to look for an earlier attempt, or to confirm a refusal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_refused: bool,
    /// Whether it only waits for the decision on behalf of the caller. It needs format level 5.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_unlocked: bool,
}

/// Where the reply goes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum TransactionCaller {
    /// A message, and its sender's first unanswered one.
    Ask(MessageId, u64),
    Step {
        entity: String,
        id: String,
        nonce: u64,
        step: String,
    },
}

impl Intent {
    pub(super) fn locked(&self) -> &[String] {
        if self.is_unlocked { &[] } else { &self.entities }
    }

    /// Leaves out the entries of feeds, because the owner that commits may have other feeds. Saved states are optional, and stay in memory.
    pub(super) fn pack_turns(entities: &[String], turns: &[TentativeTurn]) -> Vec<(usize, u64, Bytes)> {
        let is_stored = |it: &&ShardChange| !matches!(it, ShardChange::Entity { name, .. } if kind_of_segment(name).is_some());
        let pack = |turn: &TentativeTurn| {
            let index =
                entities.iter().position(|it| *it == turn.entity).expect("a link locks what it changes");
            let actions = &turn.changed.actions;
            let packed = if actions.iter().all(|it| is_stored(&it)) {
                pack_changes(actions)
            } else {
                pack_changes(&actions.iter().filter(is_stored).cloned().collect::<Vec<_>>())
            };
            (index, turn.event_number, packed)
        };
        turns.iter().map(pack).collect()
    }

    pub(super) fn unpack_turns(&self, kinds: &Kinds) -> Option<Vec<TentativeTurn>> {
        let time = UNIX_EPOCH + Duration::from_millis(self.prepared_ms);
        let unpack = |(index, event_number, packed): &(usize, u64, Bytes)| {
            let (entity, mut actions) = (self.entities.get(*index)?.clone(), unpack_changes(packed)?);
            if has_feed(&kinds.settings, &entity) {
                // Only an imported state comes with a count. A starting state, or the one that a first row saves, makes no entry.
                let is_import = actions.contains(&set_count(&entity, event_number + 1));
                let own = actions.iter().filter_map(|change| match change {
                    ShardChange::Entity { deed: EntityAction::State(_), .. } if !is_import => None,
                    ShardChange::Entity { name, deed } if *name == entity => Some(deed.clone()),
                    _ => None,
                });
                let own: Vec<EntityAction> = own.collect();
                actions.extend(entry_for(&entity, time, *event_number, &own));
            }
            Some(TentativeTurn {
                entity,
                event_number: *event_number,
                changed: Changed { actions, ..Changed::default() },
            })
        };
        self.turns.iter().map(unpack).collect()
    }

    pub(super) fn store(&self, id: IntentId) -> ShardChange {
        let value = match self {
            Self { key: Some(_), .. } | Self { is_refused: true, .. } => encode_keyed(self),
            Self { is_unlocked: false, .. } => encode_body(self),
            // The tuple has the absent flag too. The names would be most of such an intent.
            Self { entities, turns, caller, key, later, prepared_ms, is_refused, is_unlocked } => {
                encode_body(&(entities, turns, caller, key, later, prepared_ms, is_refused, is_unlocked))
            }
        };
        RowUpdate::Put { key: key_of(id), value }.into()
    }

    pub(super) fn remove(id: IntentId) -> ShardChange {
        RowUpdate::Remove(key_of(id)).into()
    }

    /// The committed ones. `None` stands for one that cannot be read.
    pub(super) fn all_in(journal: &Journal) -> impl Iterator<Item = Option<(IntentId, Self)>> + use<> {
        let rows = journal.row_view().pinned(&RowSpan::of_prefix(&RowSpace::Transactions.key(&[])));
        rows.into_iter().map(|(key, value)| {
            let (id, link) = RowSpace::Transactions.strip(&key)?.split_first_chunk()?;
            Some(((u64::from_be_bytes(*id), *link.first()?), decode(&value, usize::MAX).ok()?))
        })
    }
}

/// The keys of the committed intents that hold such a change. Their transactions may have been acknowledged.
pub(crate) fn intents_where(journal: &Journal, is_wanted: &dyn Fn(&ShardChange) -> bool) -> Vec<Bytes> {
    let has_wanted = |intent: &Intent| {
        intent
            .turns
            .iter()
            .filter_map(|(.., packed)| unpack_changes(packed))
            .flatten()
            .any(|it| is_wanted(&it))
    };
    Intent::all_in(journal)
        .flatten()
        .filter(|(_, intent)| has_wanted(intent))
        .map(|(id, _)| key_of(id))
        .collect()
}

/// Whether an intent of [`intents_where`] is still undecided.
pub(crate) fn has_intent(journal: &Journal, key: &[u8]) -> bool {
    !journal.row_view().pinned(&RowSpan::of_key(key)).is_empty()
}

/// Keeps the dates of reminders whose turn has waited for its decision.
pub(super) fn redate(changes: &mut [ShardChange], now_ms: u64) {
    let mut date_ms = None::<u64>;
    for change in changes.iter_mut().rev() {
        let ShardChange::Entity { name, deed } = change else { continue };
        match (deed, date_ms.take()) {
            (EntityAction::Forget(note), _) => date_ms = date_in(name, note).map(|(.., date_ms)| date_ms),
            (EntityAction::Remind { after_ms, .. }, Some(date_ms)) => {
                *after_ms = date_ms.saturating_sub(now_ms)
            }
            _ => {}
        }
    }
}

fn key_of((id, link): IntentId) -> Bytes {
    RowSpace::Transactions.key(&[&id.to_be_bytes(), &[link]])
}
