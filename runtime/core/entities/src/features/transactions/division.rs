//! Divides an intent whose entities go to several shards, so that each part gets the decision.
//!
//! In a backup, an intent has either its decision or its chain among the undelivered messages. A decision is copied for each part.
//! A chain gets a further holder for each.

use std::collections::BTreeMap;

use synod_wire::decode;

use crate::features::transactions::intent::{Intent, IntentId};
use crate::messages::transactions::{DECIDE, IntentDecision, PREPARE, PREPARE_LAST, TransactionChain};
use crate::persistence::change::{RowUpdate, ShardChange};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::RowSpace;
use crate::persistence::side_records::entity_of;

/// The undelivered prepares and decisions of all pools. Their order has no meaning.
#[derive(Default)]
pub(crate) struct ChainMessages {
    messages: Vec<OutboxMessage>,
    /// Indexes of messages.
    chains: BTreeMap<u64, usize>,
    decisions: BTreeMap<IntentId, usize>,
}

impl ChainMessages {
    /// `None` if it cannot be read.
    pub(crate) fn add(&mut self, posted: OutboxMessage) -> Option<()> {
        if posted.message == DECIDE {
            let decision: IntentDecision = decode(&posted.body, usize::MAX).ok()?;
            self.decisions.insert((decision.id, decision.link), self.messages.len());
        } else if matches!(posted.message, PREPARE | PREPARE_LAST) {
            let chain: TransactionChain = decode(&posted.body, usize::MAX).ok()?;
            self.chains.insert(chain.id, self.messages.len());
        }
        self.messages.push(posted);
        Some(())
    }

    /// The rows that replace that of an intent, each with its shard. `None` if it cannot be read.
    pub(crate) fn divide(
        &mut self,
        (key, value): &SortedRow,
        shard_of: &dyn Fn(&str) -> u32,
    ) -> Option<Vec<(u32, SortedRow)>> {
        let (id, link) = RowSpace::Transactions.strip(key)?.split_first_chunk()?;
        let id = (u64::from_be_bytes(*id), *link.first()?);
        let (whole, mut rows) = (decode::<Intent>(value, usize::MAX).ok()?, Vec::<(u32, SortedRow)>::new());
        for first in &whole.entities {
            let shard = shard_of(first);
            if rows.iter().any(|row| row.0 == shard) {
                continue;
            }
            let mut part: Intent = decode(value, usize::MAX).ok()?;
            part.entities.retain(|entity| shard_of(entity) == shard);
            part.key = part.key.filter(|key| shard_of(entity_of(&key.record)) == shard);
            for mut turn in std::mem::take(&mut part.turns) {
                let entity = whole.entities.get(turn.0)?;
                if let Some(index) = part.entities.iter().position(|it| it == entity) {
                    turn.0 = index;
                    part.turns.push(turn);
                }
            }
            // The decision is addressed to the first entity.
            part.caller = part.caller.filter(|_| rows.is_empty());
            let id =
                if rows.is_empty() { id } else { self.add_holder(id, (first.clone(), part.key.is_some()))? };
            let ShardChange::Row(RowUpdate::Put { key, value }) = part.store(id) else { return None };
            rows.push((shard, (key, value)));
        }
        Some(rows)
    }

    pub(crate) fn into_messages(self) -> Vec<OutboxMessage> {
        self.messages
    }

    /// Gives the id of the new part. Each holder but the first has a call of its own, so a chain stays within its limit.
    fn add_holder(&mut self, mut id: IntentId, holder: (String, bool)) -> Option<IntentId> {
        if let Some(&at) = self.decisions.get(&id) {
            let copy = OutboxMessage { to: holder.0, ..self.messages[at].clone() };
            self.messages.push(copy);
        } else if let Some(&at) = self.chains.get(&id.0) {
            let body = &mut self.messages[at].body;
            let mut chain: TransactionChain = decode(body, usize::MAX).ok()?;
            id.1 = u8::try_from(chain.holders.len()).ok()?;
            chain.holders.push(holder);
            *body = chain.encode();
        }
        Some(id)
    }
}
