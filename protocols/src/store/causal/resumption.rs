//! Decides after a restart whether a replica goes on with the actor on its disk.
//!
//! The disk may be an older copy, and its next counter may have been used. So each start has a new actor, and returns to the saved one only
//! when no other replica has a later write of it. A new actor is always safe, and its first write adds an entry to every token.

use std::collections::BTreeSet;

use crate::protocol::Outbox;
use crate::store::causal::message::Message;
use crate::store::causal::state::{Causal, Resumption};
use crate::store::version::{Actor, Dot};
use crate::types::NodeId;

/// For so many intervals after a start, writes wait for the answers of the other replicas.
const WAIT_TICKS: u64 = 10;

impl Causal {
    /// Call it when all writes on the disk are admitted.
    pub(super) fn begin_resumption(&mut self) {
        let saved = std::mem::replace(&mut self.actor, Actor(self.rng.next_u64()));
        let last = Dot { actor: saved, counter: self.admitted.counter(saved) };
        let resumption = Resumption { last, round: self.round, agreed: BTreeSet::new() };
        // An actor without a write is in no token.
        self.resumption = (last.counter > 0).then_some(resumption);
    }

    pub(super) fn waits_for_actor(&self) -> bool {
        self.resumption.is_some() && self.tick < WAIT_TICKS
    }

    pub(super) fn ask_for_counters(&self, out: &mut Outbox<Self>) {
        let Some(Resumption { last, round, agreed }) = &self.resumption else { return };
        for node in self.peers.keys().filter(|node| !agreed.contains(node)) {
            // It promises nothing.
            out.send_early(*node, Message::AskCounter { actor: last.actor, round: *round });
        }
    }

    /// Counts also the writes that are not applied yet.
    pub(super) fn on_ask_counter(&self, from: NodeId, actor: Actor, round: u64, out: &mut Outbox<Self>) {
        let early = self.early.get(&actor).and_then(|pushes| pushes.keys().next_back().copied());
        let imported = self.import.as_ref().and_then(|import| import.clock.as_ref());
        let copied = imported.into_iter().chain(self.merge.as_ref().map(|merge| &merge.clock));
        let counters = copied.map(|clock| clock.counter(actor)).chain(early);
        let counter = counters.fold(self.admitted.counter(actor), u64::max);
        // A counter that is too high only costs an actor.
        out.send_early(from, Message::Counter { round, counter });
    }

    pub(super) fn on_counter(&mut self, from: NodeId, round: u64, counter: u64) {
        let Some(resumption) = self.resumption.as_mut().filter(|it| it.round == round) else { return };
        if counter > resumption.last.counter {
            (self.resumption, self.has_news) = (None, true);
        } else if self.peers.contains_key(&from) {
            resumption.agreed.insert(from);
        }
    }

    pub(super) fn continue_resumption(&mut self) {
        let peers = &self.peers;
        if let Some(it) = self.resumption.take_if(|it| peers.keys().all(|node| it.agreed.contains(node))) {
            (self.actor, self.has_news) = (it.last.actor, true);
        }
    }
}
