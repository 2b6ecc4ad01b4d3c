//! Finds the sends of a backup that have not taken effect, and the shards of their receivers.

use std::collections::BTreeMap;

use synod_actors::entity_name::kind_of;
use synod_protocols::shard::{MessageId, Receipts};

use crate::messages::transactions::traffic_of;
use crate::naming::placement_key::shard_of;
use crate::operations::division::layout::PoolDivision;
use crate::persistence::call_result::{STILL_OPEN, take_answer};
use crate::persistence::outbox::{MovedSend, Outbox};
use crate::routing::outbox_sender::{sender_across, sender_of};

/// The index of a pool, and a shard in it.
type PoolShard = (usize, u32);

pub(super) struct PendingSends<'a> {
    pools: &'a [PoolDivision],
    /// The name of each kind's pool.
    kinds: BTreeMap<String, String>,
    receipts: BTreeMap<PoolShard, Receipts>,
    /// With sender and number: those that an earlier division has moved, and the later ones.
    sends: [Vec<(PoolShard, u64, MovedSend)>; 2],
}

impl<'a> PendingSends<'a> {
    pub(super) fn new(pools: &'a [PoolDivision], kinds: BTreeMap<String, String>) -> Self {
        Self { pools, kinds, receipts: BTreeMap::new(), sends: Default::default() }
    }

    pub(super) fn add(&mut self, parent: PoolShard, receipts: Receipts, outbox: &Outbox) {
        self.receipts.insert(parent, receipts);
        for (number, send) in outbox.moved_sends() {
            let is_later = outbox.last_inherited(&send.posted.to).is_none_or(|last| number > last);
            self.sends[usize::from(is_later)].push((parent, number, send));
        }
    }

    /// Those without effect, each with the pool of its sender. Call it after all shards were added.
    pub(super) fn take_undelivered(&mut self) -> Vec<(usize, MovedSend)> {
        let sends = std::mem::take(&mut self.sends).into_iter().flatten();
        let open = sends.filter(|(from, number, send)| !self.is_delivered(*from, *number, send));
        open.map(|(from, _, send)| (from.0, send)).collect()
    }

    /// The new shard of a receiver. A kind without a pool counts as one of the sender's pool.
    pub(super) fn child_of(&self, own: usize, entity: &str) -> PoolShard {
        let name = self.kinds.get(kind_of(entity)).map(String::as_str);
        let pool = self.pools.iter().position(|it| Some(it.name.as_str()) == name).unwrap_or(own);
        (pool, self.pools[pool].child_of(entity))
    }

    fn is_delivered(
        &self,
        (own, from): PoolShard,
        number: u64,
        MovedSend { posted, .. }: &MovedSend,
    ) -> bool {
        let pool = self.child_of(own, &posted.to).0;
        let to = shard_of(posted.to.as_bytes(), self.pools[pool].before);
        let sender = if pool == own {
            sender_of(from, to)
        } else {
            sender_across((&self.pools[own].name, from), (&self.pools[pool].name, to), kind_of(&posted.to))
        };
        let id = MessageId { sender: sender ^ u64::from(traffic_of(posted.message).lane()), number };
        let receipts = &self.receipts[&(pool, to)];
        match receipts.find(id) {
            Some(answer) => take_answer(&mut answer.clone()) != Some(STILL_OPEN),
            None => receipts.is_past(id),
        }
    }
}
