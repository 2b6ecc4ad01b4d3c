//! Gives a write its dot and its stamp, at this node or at a replica to which it forwards the write.
//!
//! A version vector with the dot (a, n) covers all earlier dots of a. So a node continues an actor only from a record that has all of that
//! actor's writes. In every other case it draws a new one, which is always safe and costs an entry in the key's vector.
//! A disk may be an older copy, so an actor of an earlier start goes on only when all replicas confirm that.

use crate::store::context::{Context, NUMBER_MAX};
use crate::store::quorum::command::{KeyPosition, KeyWrite, RequestOptions, StoreRefusal};
use crate::store::quorum::config::{SIBLING_BYTES_MAX, SIBLINGS_MAX};
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::record::{OwnActor, StoredKey};
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{ActorCheck, KeyAction, KeyRequest, RequestOrigin, RequestPhase};
use crate::store::version::{Actor, Conflicts, Dot, Sibling, Stamp, Versions};
use crate::types::WriteId;

/// From this size of a key's vector on, a new actor outlives restarts. Its writes then take two syncs in a row instead of one.
const EARLY_ACTORS_MAX: usize = 8;
/// How far a context may take a write's stamp beyond the wall clock: a day.
const CONTEXT_LEAD_MICROS_MAX: u64 = 86_400_000_000;

impl QuorumStore {
    /// Whether this node is a replica that writes of the key go to.
    pub(super) fn numbers_writes_of(&self, key: &KeyPosition) -> bool {
        let is_target = !self.is_eventual() || self.replica_set(key).new.contains(&self.config.id);
        self.is_replica(key.partition()) && is_target && self.has_space && !self.table.is_backlogged()
    }

    /// Whether this node keeps a record of the key's writes that it numbers, as a replica or as a stand-in.
    pub(super) fn keeps_writes_of(&self, key: &KeyPosition) -> bool {
        let stands_in = self.is_eventual() && self.is_member() && !self.table.is_backlogged();
        self.numbers_writes_of(key) || (stands_in && self.has_room_for(key))
    }

    /// Decides for how many answers a write waits before it gets its dot.
    pub(super) fn plan_write(&mut self, id: u64, request: &mut KeyRequest, out: &mut Effects) {
        if let Some(KeyWrite { context: Some(context), wall, .. }) = &mut request.write {
            // A context is a client's input. Through a tombstone its stamp would reach the floor, and so every key.
            context.stamp = context.stamp.min(Stamp(wall.0.saturating_add(CONTEXT_LEAD_MICROS_MAX)));
        }
        let lacks_context = request.write.as_ref().is_some_and(|write| write.context.is_none());
        let is_by_stamp = self.config.replication.conflicts == Conflicts::LastWriterWins;
        if !lacks_context && (self.is_eventual() || !is_by_stamp) {
            // A node that is no replica looks for one that answers.
            request.r = usize::from(!self.numbers_writes_of(&request.key));
        }
        let usable = self.replica_set(&request.key).new.iter().filter(|node| self.is_usable(request, **node));
        if !self.is_eventual() && usable.count() < request.w {
            // The write will probably fail. If it does so in this phase, it leaves nothing behind.
            request.r = request.r.max(request.w);
        }
        if request.r == 0 {
            self.number_or_forward(id, request, out);
        }
    }

    /// Ends the reading phase of a write.
    pub(super) fn number_or_forward(&mut self, id: u64, request: &mut KeyRequest, out: &mut Effects) {
        if let Some(write) = &mut request.write {
            let context = write.context.get_or_insert_with(|| Context::from(&request.versions));
            context.stamp = context.stamp.max(request.versions.stamp());
        }
        if request.actor_check == ActorCheck::Reading {
            let set = self.replica_set(&request.key);
            let has_all = set.new.iter().chain(&set.old).all(|node| request.has_answer_of(*node));
            request.actor_check = if has_all { ActorCheck::Complete } else { ActorCheck::Incomplete };
        }
        let mut offers = request.answers.iter().filter_map(|answer| Some((answer.from, answer.ticket?)));
        let replicas = &self.replica_set(&request.key).new;
        let of_replica = offers.clone().find(|(node, _)| !self.is_eventual() || replicas.contains(node));
        // Without a record, this node would draw an actor for each write.
        let offer = of_replica.or_else(|| offers.next().filter(|_| !self.keeps_writes_of(&request.key)));
        match offer.filter(|_| matches!(request.origin, RequestOrigin::Client(_))) {
            Some((to, ticket)) => {
                request.enter(RequestPhase::Forwarded { to, ticket });
                self.forward(id, request, out);
            }
            None => {
                request.enter(RequestPhase::Numbering);
                self.access(request.key.clone(), KeyAction::Number(id), out);
            }
        }
    }

    /// Sends a forwarded write to its replica. The replica's deadline is earlier, so that its refusal arrives in time.
    pub(super) fn forward(&mut self, id: u64, request: &KeyRequest, out: &mut Effects) {
        if let (&RequestPhase::Forwarded { to, ticket }, Some(write)) = (&request.phase, &request.write) {
            let options =
                RequestOptions::new(Some(request.w as u8), None, request.deadline.since(self.now) / 8 * 7);
            let (key, write) = (request.key.key(), write.clone());
            self.send_early(to, MessageBody::Forward { id, ticket, key, write, options }, out);
        }
    }

    /// Numbers a write whose record is in memory, and begins its writing phase.
    pub(super) fn number_write(&mut self, id: u64, out: &mut Effects) {
        let Some(mut request) = self.take(id) else { return };
        let Some(write) = request.write.clone() else { return };
        let (mut stored, _) = self.table.get(&request.key, self.meta.valid_since());
        if let Some(own) = stored.own.filter(|own| own.start != self.start) {
            let may_go_on = own.outlives_restarts && self.numbers_writes_of(&request.key);
            if may_go_on && request.actor_check == ActorCheck::NotBegun {
                (request.actor_check, request.r) = (ActorCheck::Reading, self.config.replication.n.into());
                return self.read_again(request, out);
            }
            let last = Dot { actor: own.actor, counter: stored.versions.clock.counter(own.actor) };
            stored.own =
                (may_go_on && is_last_write(last, &request)).then_some(OwnActor { start: self.start, ..own });
        }
        let numbered = match self.config.replication.conflicts {
            Conflicts::Siblings => self.write_sibling(&request.key, stored, write, out),
            Conflicts::LastWriterWins => Ok(self.write_last(&stored, write)),
        };
        match numbered {
            Ok((versions, context, after)) => {
                request.versions = versions;
                request.enter(RequestPhase::Writing { context, after });
                self.advance(id, request, out);
            }
            Err(refusal) => self.answer(request.origin, Err(refusal), out),
        }
    }

    /// Last-writer-wins needs no vector. The dot only decides between equal stamps.
    fn write_last(&mut self, stored: &StoredKey, write: KeyWrite) -> (Versions, Context, WriteId) {
        let floor = if self.is_eventual() { Stamp::default() } else { self.meta.floor };
        let seen = write.context.unwrap_or_default().stamp.max(stored.versions.stamp()).max(floor);
        let dot = Dot { actor: Actor(self.rng.next_u64()), counter: 1 };
        let sibling = Sibling { dot, stamp: seen.next(write.wall), value: write.value };
        let versions = Versions { siblings: vec![sibling], ..Versions::default() };
        let context = Context::from(&versions);
        (versions, context, WriteId::ZERO)
    }

    /// Returns the versions to send, the client's new context, and the write that has to be durable before they leave.
    fn write_sibling(
        &mut self,
        key: &KeyPosition,
        mut stored: StoredKey,
        write: KeyWrite,
        out: &mut Effects,
    ) -> Result<(Versions, Context, WriteId), StoreRefusal> {
        let seen = write.context.unwrap_or_default();
        let is_seen = |sibling: &Sibling| seen.clock.covers(sibling.dot) || seen.dot == Some(sibling.dot);
        let is_replica = self.numbers_writes_of(key);
        let is_kept = self.keeps_writes_of(key);
        // To build on its hint, a stand-in has to pass the values on that the write leaves. That delays tombstones, so it draws a few actors first.
        let has_unseen = !is_replica && !stored.versions.siblings.iter().all(is_seen);
        let relays = is_kept && has_unseen && stored.versions.clock.dots().len() >= EARLY_ACTORS_MAX;
        let builds_on_record = is_kept && (!has_unseen || relays);
        if relays {
            out.reached("store: a stand-in passed values of its hint on");
            self.note_relay(self.meta.generation, out);
        }
        let mut versions = if builds_on_record { stored.versions.clone() } else { Versions::default() };
        let own = stored.own.filter(|_| builds_on_record);
        let last_counter = |actor| versions.clock.counter(actor).max(seen.clock.counter(actor));
        // Only a made-up context uses an actor up.
        let own = own.filter(|own| last_counter(own.actor) < NUMBER_MAX).unwrap_or_else(|| OwnActor {
            actor: Actor(self.rng.next_u64()),
            start: self.start,
            outlives_restarts: versions.clock.dots().len() >= EARLY_ACTORS_MAX,
        });
        let dot = Dot { actor: own.actor, counter: last_counter(own.actor) + 1 };
        debug_assert_eq!(own.start, self.start, "an actor of an earlier start needs the replicas' check");
        debug_assert!(!stored.versions.clock.covers(dot), "a dot names one write");
        let stamp = seen.stamp.max(versions.stamp()).next(write.wall);
        versions.replace(seen.replaced.iter().copied().chain(seen.dot));
        versions.write(&seen.clock, Sibling { dot, stamp, value: write.value });

        let before = stored.versions.clone();
        stored.versions.merge(&versions, Conflicts::Siblings);
        check_growth(&before, &stored.versions)?;
        stored.own = Some(own);
        let written = if is_kept { self.store(key, stored, out) } else { WriteId::ZERO };

        let is_alone = versions.siblings.iter().all(|it| it.dot == dot || it.value.is_none());
        let context = if is_alone {
            Context::from(&versions)
        } else {
            Context { dot: Some(dot), ..Context::new(seen.clock, stamp) }
        };
        Ok((versions, context, if own.outlives_restarts || relays { written } else { WriteId::ZERO }))
    }
}

/// Whether all replicas have answered, and neither they nor the client know a later write of this dot's actor.
fn is_last_write(last: Dot, request: &KeyRequest) -> bool {
    let seen = request.write.iter().filter_map(|write| write.context.as_ref());
    let seen = seen.flat_map(|it| it.clock.dots().iter().chain(&it.replaced).chain(&it.dot));
    let mut known = request.versions.clock.dots().iter().chain(&request.versions.replaced).chain(seen);
    request.actor_check == ActorCheck::Complete
        && known.all(|dot| dot.actor != last.actor || dot.counter <= last.counter)
}

/// Refuses a write that takes a key further beyond a limit. Nothing is ever pruned.
fn check_growth(before: &Versions, after: &Versions) -> Result<(), StoreRefusal> {
    let exceeds = |size: fn(&Versions) -> usize, max: usize| size(after) > max.max(size(before));
    if exceeds(|it| it.siblings.len(), SIBLINGS_MAX) || exceeds(Versions::bytes, SIBLING_BYTES_MAX) {
        Err(StoreRefusal::Siblings)
    } else if exceeds(|it| it.clock.dots().len() + it.replaced.len(), Context::ACTORS_MAX / 2)
        && !after.is_tombstone()
    {
        Err(StoreRefusal::Actors)
    } else {
        Ok(())
    }
}
