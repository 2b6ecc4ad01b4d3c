//! Spreads writes in causal order: reports of vectors, pushes of new writes, and pulls from the log.

use crate::protocol::Outbox;
use crate::store::causal::message::Message;
use crate::store::causal::peer::{IDLE_TICKS, OtherReplica, OutgoingBatch, RETRY_TICKS};
use crate::store::causal::record::Update;
use crate::store::causal::state::{Causal, KeyTask, QUEUE_BYTES_MAX, ReadPurpose, ReplicaPhase};
use crate::store::version::VersionVector;
use crate::types::NodeId;

/// Maximum number of replicas beyond which nodes that are not members are ignored.
const PEERS_MAX: usize = 1_024;
/// Maximum number of writes in a batch.
const BATCH_UPDATES: usize = 1_024;

impl Causal {
    pub(super) fn compare_with_peers(&mut self, out: &mut Outbox<Self>) {
        let (tick, members) = (self.tick, &self.config.members);
        self.peers.retain(|node, peer| members.contains(node) || peer.is_alive(tick) || peer.batch.is_some());
        for peer in self.peers.values_mut() {
            peer.due = std::mem::replace(&mut peer.earlier, peer.clock.clone());
        }
        let asks_all = tick % IDLE_TICKS == 0 || !self.waiting.is_empty();
        self.ask_for_reports(|peer, mine| asks_all || !peer.is_alive(tick) || peer.clock != *mine, out);
    }

    /// Begins a round. `asks` gets each replica and this node's durable writes.
    pub(super) fn ask_for_reports(
        &mut self,
        asks: impl Fn(&OtherReplica, &VersionVector) -> bool,
        out: &mut Outbox<Self>,
    ) {
        self.round += 1;
        if self.phase == ReplicaPhase::Running {
            for (node, peer) in self.peers.iter().filter(|(_, peer)| asks(peer, &self.durable)) {
                self.report(*node, peer, Some(self.round), out);
            }
        }
    }

    pub(super) fn on_link_up(&mut self, node: NodeId, out: &mut Outbox<Self>) {
        self.peers.entry(node).and_modify(|peer| peer.is_link_down = false);
        if let Some(peer) = self.peers.get(&node).filter(|_| self.phase == ReplicaPhase::Running) {
            self.report(node, peer, Some(self.round), out);
        }
    }

    pub(super) fn send_owed_reports(&mut self, out: &mut Outbox<Self>) {
        for (node, peer) in self.peers.iter().filter(|(_, peer)| peer.is_owed_report) {
            self.report(*node, peer, None, out);
        }
        self.peers.values_mut().for_each(|peer| peer.is_owed_report = false);
    }

    pub(super) fn on_have(
        &mut self,
        from: NodeId,
        (clock, floor): (VersionVector, VersionVector),
        round: Option<u64>,
        echo: u64,
    ) {
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&from) {
            return;
        }
        let peer = self.peers.entry(from).or_default();
        peer.first.take_if(|first| !clock.includes(first));
        if peer.first.is_none() && (!clock.dots().is_empty() || self.tick >= IDLE_TICKS) {
            // An empty replica may be as new as this one, so the others get time to report.
            peer.first = Some(clock.clone());
        }
        // Not joined with its earlier reports: it may have lost its disk.
        (peer.clock, peer.floor, peer.heard, peer.is_link_down) = (clock, floor, Some(self.tick), false);
        if echo <= self.round {
            peer.answered = peer.answered.max(echo);
        }
        if let Some(round) = round {
            (peer.asked, peer.is_owed_report) = (round, true);
        }
        self.has_news = true;
    }

    pub(super) fn on_push(&mut self, from: NodeId, after: VersionVector, update: Update) {
        self.peers.entry(from).and_modify(|peer| peer.actor = Some(update.dot.actor));
        if self.early_bytes >= QUEUE_BYTES_MAX {
            // Pulls bring them again, unless their dependencies were lost.
            (self.early, self.early_bytes) = Default::default();
        }
        let pushes = self.early.entry(update.dot.actor).or_default();
        if update.is_valid() && !pushes.contains_key(&update.dot.counter) {
            self.early_bytes += update.bytes() + size_of_val(after.dots());
            pushes.insert(update.dot.counter, (after, update));
        }
    }

    /// Queues the pushed writes whose dependencies have come.
    pub(super) fn admit_early(&mut self) {
        while self.has_room() {
            let ready = self.early.values_mut().find_map(|pushes| {
                let first = pushes.first_entry()?;
                let (after, update) = first.get();
                (self.admitted.includes(after) || self.admitted.covers(update.dot)).then(|| first.remove())
            });
            let Some((after, update)) = ready else { break };
            self.early_bytes -= update.bytes() + size_of_val(after.dots());
            if !self.is_late(&update) && !self.awaits_removal(&update) {
                self.admit(update);
            }
        }
        self.early.retain(|_, pushes| !pushes.is_empty());
    }

    /// Asks one replica for the writes that pushes did not bring: from its log if possible, or else for a snapshot.
    pub(super) fn repair(&mut self, out: &mut Outbox<Self>) {
        if !self.has_room() || self.pulling.is_some_and(|since| self.tick < since + RETRY_TICKS) {
            return;
        }
        let lacks = |clock: &VersionVector| !self.admitted.includes(clock);
        let is_ahead = |peer: &OtherReplica| lacks(&peer.due) && lacks(&peer.clock);
        let (with_log, mut without): (Vec<NodeId>, Vec<NodeId>) = (self.peers.iter())
            .filter(|(_, peer)| peer.is_alive(self.tick) && !peer.is_link_down && is_ahead(peer))
            .map(|(node, _)| *node)
            .partition(|node| !lacks(&self.peers[node].floor) && !self.has_late_write(&self.peers[node]));
        without.retain(|node| self.may_copy_from(&self.peers[node]));
        if let Some(source) = self.rng.pick(&with_log) {
            self.pulling = Some(self.tick);
            // It promises nothing: the answer repeats the clock, and is checked against it.
            out.send_early(*source, Message::Pull { clock: self.admitted.clone() });
        } else if let Some(source) = self.rng.pick(&without) {
            self.begin_import(*source, out);
        }
    }

    pub(super) fn on_pull(&mut self, from: NodeId, clock: VersionVector, out: &mut Outbox<Self>) {
        if self.peers.get(&from).is_none_or(|peer| peer.batch.is_some()) || !clock.includes(&self.log.floor) {
            return;
        }
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for entry in self.log.entries.iter().filter(|entry| !clock.covers(entry.dot)).take(BATCH_UPDATES) {
            if bytes >= self.config.page_bytes || !self.durable.covers(entry.dot) {
                break;
            }
            bytes += entry.bytes;
            keys.push(entry.key());
        }
        let batch = OutgoingBatch { after: clock, updates: vec![None; keys.len()], unread: keys.len() };
        self.peers.entry(from).or_default().batch = Some(batch).filter(|batch| batch.unread > 0);
        for (position, key) in keys.into_iter().enumerate() {
            out.get(self.read_for(ReadPurpose::Batch(from, position)), key);
        }
    }

    pub(super) fn fill_batch(
        &mut self,
        to: NodeId,
        at: usize,
        update: Option<Update>,
        out: &mut Outbox<Self>,
    ) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        let Some(batch) = &mut peer.batch else { return };
        batch.updates[at] = update;
        batch.unread -= 1;
        if let Some(OutgoingBatch { after, updates, .. }) = peer.batch.take_if(|batch| batch.unread == 0) {
            // An entry may have been trimmed meanwhile, and those after it may depend on it.
            let updates = updates.into_iter().map_while(|update| update).collect();
            // All of them are durable.
            out.send_early(to, Message::Batch { after, updates });
        }
    }

    pub(super) fn on_batch(
        &mut self,
        from: NodeId,
        after: &VersionVector,
        updates: Vec<Update>,
        out: &mut Outbox<Self>,
    ) {
        if updates.is_empty() || !self.has_room() || !self.admitted.includes(after) {
            return;
        }
        out.reached("causal: writes are pulled from a log");
        for update in updates.into_iter().take_while(Update::is_valid) {
            if self.is_late(&update) {
                out.reached("causal: a late write is refused");
                self.note_late_write(from, update.dot);
                break;
            }
            if self.awaits_removal(&update) {
                break;
            }
            self.status.pulled += u64::from(!self.admitted.covers(update.dot));
            self.admit(update);
        }
        self.admit_early();
        self.pulling = None;
        self.repair(out);
    }

    /// Queues a write whose dependencies are admitted, unless it is known.
    fn admit(&mut self, update: Update) {
        if update.dot.counter.checked_sub(1) == Some(self.admitted.counter(update.dot.actor)) {
            self.admitted.add(update.dot);
            self.queue(KeyTask::Apply(update));
            self.has_news = true;
        }
    }

    fn report(&self, to: NodeId, peer: &OtherReplica, round: Option<u64>, out: &mut Outbox<Self>) {
        let (clock, floor) = (self.durable.clone(), self.log.floor.clone());
        // It names only durable writes.
        out.send_early(to, Message::Have { clock, floor, round, echo: peer.asked });
    }
}
