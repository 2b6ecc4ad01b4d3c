//! One node's part of a cache: it routes requests to owners, answers those of others, and pings all hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::calls::{CallFailure, OpenCall, OpenCalls, Route, Transmission};
use super::message::{KEY_BYTES_MAX, Message, Request, Response, Stamp, VALUE_BYTES_MAX};
use super::near::Near;
use super::owned_entries::OwnedEntries;
use super::ownership_lease::{OwnerOfKey, OwnershipLease};
use super::roster::{Roster, RosterEpoch};
use super::store::{Item, ItemStore};
use crate::prng::Prng;
use crate::types::{Incarnation, NodeId, RequestId, Timestamp, Token};

/// Bounds of the pause before a refused request is sent again.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// Bounds of the time between two pings.
const PING_MIN: Duration = Duration::from_millis(10);
const PING_MAX: Duration = Duration::from_millis(250);

/// The settings of one node. Hosts may have different ones.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// Maximum time for which a copy is read after its key was written. Zero for no copies.
    pub staleness: Duration,
    /// Maximum time for a request.
    pub timeout: Duration,
}

/// What the machine wants done.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message.
    Send(NodeId, Message),
    /// The one answer to a call.
    Reply(Token, Result<Response, CallFailure>),
    /// Read the roster soon. Another node has a later one.
    ReadRoster,
}

/// What a node has of a key without asking another one.
#[derive(Clone, Copy, Debug)]
pub enum Lookup<'a> {
    /// It is the owner.
    Owned(Option<&'a Item>),
    /// It has a copy that is fresh enough.
    Copied(&'a Item),
    /// The read needs a call.
    Elsewhere,
}

/// One node's part of a cache.
pub struct Coherence<S> {
    config: Config,
    ownership: OwnershipLease,
    owned: OwnedEntries<S>,
    near: Near<S>,
    calls: OpenCalls,
    /// The last request of each node.
    seen: BTreeMap<NodeId, (RosterEpoch, RequestId)>,
    /// Hosts with an open ping.
    pinged: BTreeSet<NodeId>,
    /// Hosts whose last ping failed. Requests for them fail at once.
    silent: BTreeSet<NodeId>,
    next_ping: Timestamp,
    is_stopped: bool,
    outputs: Vec<Output>,
}

impl<S: ItemStore> Coherence<S> {
    /// A node without a roster, with empty stores for its own entries and for copies. Each process needs another seed.
    pub fn new(config: Config, seed: u64, owned: S, copies: S) -> Self {
        Self {
            config,
            ownership: OwnershipLease::new(config.id),
            owned: OwnedEntries::new(owned, Stamp(Prng::new(seed).next_u64() >> 1)),
            near: Near::new(copies, config.staleness),
            calls: OpenCalls::default(),
            seen: BTreeMap::new(),
            pinged: BTreeSet::new(),
            silent: BTreeSet::new(),
            next_ping: Timestamp::ZERO,
            is_stopped: false,
            outputs: Vec::new(),
        }
    }

    /// Takes the result of a linearizable read of the roster, which this process began at `asked`.
    pub fn confirm(
        &mut self,
        now: Timestamp,
        asked: Timestamp,
        incarnation: Incarnation,
        roster: &Roster,
        place: impl FnOnce(&Roster) -> OwnerOfKey,
    ) {
        if self.is_stopped || roster.epoch < self.ownership.roster.epoch {
            return;
        }
        self.ownership.incarnation = incarnation;
        if roster.epoch > self.ownership.roster.epoch {
            let (own, before) = (self.config.id, self.ownership.roster.epoch);
            let is_unbroken = self.ownership.adopt(now, roster.clone(), place);
            self.owned.adopt(own, roster, |key| is_unbroken && self.ownership.owner(key) == Some(own));
            self.near.reset();
            self.seen.retain(|node, (epoch, _)| *epoch > roster.epoch || roster.hosts.contains_key(node));
            self.silent.retain(|node| roster.has_since(*node, before) && is_unbroken);
            self.next_ping = now;
        }
        self.ownership.roster.has_expelled &= roster.has_expelled;
        self.ownership.renew(asked);
    }

    /// What this node writes in place of a roster that it has read, given a view of the cluster's members.
    pub fn proposal(
        &self,
        now: Timestamp,
        incarnation: Incarnation,
        roster: &Roster,
        view: u64,
        members: &BTreeMap<NodeId, Incarnation>,
    ) -> Roster {
        let own = (self.config.id, incarnation);
        if self.is_stopped {
            return roster.without(own);
        }
        let is_settled = roster.epoch == self.ownership.roster.epoch && self.ownership.is_settled(now);
        Roster { has_expelled: roster.has_expelled && !is_settled, ..roster.clone() }
            .revised(view, members, own)
    }

    /// Reads a key if that needs no other node.
    pub fn lookup(&mut self, now: Timestamp, key: &[u8]) -> Lookup<'_> {
        if self.ownership.serves(now, key) {
            return Lookup::Owned(self.owned.find(now, key).map(|item| &*item));
        }
        let copy = self.ownership.owner(key).and_then(|owner| self.near.find(now, owner, key));
        copy.map_or(Lookup::Elsewhere, Lookup::Copied)
    }

    /// Writes a key if that needs no other node and no waiting. Returns whether it did.
    pub fn try_set(&mut self, now: Timestamp, key: &[u8], value: &[u8], life: Option<Duration>) -> bool {
        let is_possible = key.len() <= KEY_BYTES_MAX
            && value.len() <= VALUE_BYTES_MAX
            && self.ownership.serves(now, key)
            && !self.owned.is_reserved(now, self.config.id, key);
        if is_possible {
            self.owned.set(now, key, Some(value), life.into());
        }
        is_possible
    }

    /// Begins a request. Exactly one [`Output::Reply`] follows within the timeout.
    pub fn call(&mut self, now: Timestamp, token: Token, route: Route, request: Request) {
        let call = OpenCall::new(Some(token), route, request, now.after(self.config.timeout));
        if call.request.is_too_large() {
            self.finish(&call, Err(CallFailure::TooLarge));
        } else if self.is_stopped {
            self.finish(&call, Err(CallFailure::Unavailable));
        } else if self.calls.is_full() {
            self.finish(&call, Err(CallFailure::Busy));
        } else {
            self.attempt(now, call);
        }
    }

    /// Takes a message of another node.
    pub fn receive(&mut self, now: Timestamp, from: NodeId, message: Message) {
        let present = self.ownership.roster.epoch;
        match message {
            Message::Ask { epoch, id, to, request } => {
                if epoch > present {
                    self.outputs.push(Output::ReadRoster);
                }
                // Even a refusal could make the sender repeat a write that took effect.
                if to != self.ownership.incarnation || !self.admit(from, epoch, id) {
                    return;
                }
                let is_valid = epoch == present && !request.is_too_large();
                let response = if is_valid { self.serve(now, from, &request) } else { None };
                let sequence = self.owned.readers.sequence(from);
                self.outputs.push(Output::Send(from, Message::Answer { epoch, id, sequence, response }));
            }
            Message::Answer { epoch, id, sequence, response } => {
                let Some((call, sent)) = self.calls.answered(from, epoch, id) else { return };
                let Some(response) = response else { return self.postpone(now, call) };
                if epoch == present {
                    self.ownership.acknowledge(from);
                    let copy = match (&call.request, &response) {
                        (Request::Get(key) | Request::Acquire(key, _), Response::Found(hit)) => {
                            Some((&key[..], hit))
                        }
                        _ => None,
                    };
                    self.near.answered(from, sequence, sent, copy);
                } else if call.token.is_none() {
                    return self.postpone(now, call);
                }
                self.finish(&call, Ok(response));
            }
            Message::Invalidate { epoch, sequence, key } => {
                if epoch == present && self.ownership.roster.hosts.contains_key(&from) {
                    self.near.invalidate(from, sequence, key.as_deref());
                }
            }
        }
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Timestamp) {
        while let Some(call) = self.calls.take_due(now) {
            if now >= call.ends {
                self.finish(&call, Err(call.failure()));
            } else {
                self.attempt(now, call);
            }
        }
        if now < self.next_ping {
            return;
        }
        let Config { staleness, timeout, .. } = self.config;
        let interval = if staleness.is_zero() { PING_MAX } else { (staleness / 4).clamp(PING_MIN, PING_MAX) };
        self.next_ping = now.after(interval);
        self.owned.expire(now);
        self.near.store.expire(now, |_, _| {});
        for host in self.ownership.roster.hosts.keys().copied().collect::<Vec<_>>() {
            if self.ownership.is_host() && self.pinged.insert(host) {
                self.attempt(now, OpenCall::new(None, Route::Host(host), Request::Ping, now.after(timeout)));
            }
        }
    }

    /// Stops serving for good, drops all entries and fails open calls. From now on it proposes to leave the roster.
    pub fn stop(&mut self) {
        self.is_stopped = true;
        self.ownership.resign();
        self.owned.store.retain(|_| false);
        self.near.reset();
        while let Some(call) = self.calls.take_due(Timestamp::NEVER) {
            self.finish(&call, Err(call.failure()));
        }
    }

    /// When [`Coherence::tick`] is due.
    pub fn next_deadline(&self) -> Timestamp {
        self.calls.next_deadline().min(self.next_ping)
    }

    /// Returns the pending effects. Call it after each input, so that messages leave in the order of their numbers.
    pub fn outputs(&mut self) -> impl Iterator<Item = Output> {
        let invalidations = self.owned.readers.unsent.drain(..);
        invalidations.map(|(to, message)| Output::Send(to, message)).chain(self.outputs.drain(..))
    }

    /// The last roster that this node has read.
    pub const fn roster(&self) -> &Roster {
        &self.ownership.roster
    }

    /// Whether this node serves all keys that the roster gives it.
    pub fn is_ready(&self, now: Timestamp) -> bool {
        self.ownership.has_lease(now) && self.ownership.is_settled(now)
    }

    /// The stores of owned entries and of copies.
    pub const fn stores(&self) -> (&S, &S) {
        (&self.owned.store, &self.near.store)
    }

    /// How often this node has dropped an owner's copies because it missed an invalidation.
    pub const fn gaps(&self) -> u64 {
        self.near.gaps
    }

    fn attempt(&mut self, now: Timestamp, mut call: OpenCall) {
        if !self.ownership.is_host() {
            return self.postpone(now, call);
        }
        let (host, to) = match self.destination(&call) {
            Ok(destination) => destination,
            Err(failure) => return self.finish(&call, Err(failure)),
        };
        let is_own = host == self.config.id;
        if is_own && let Some(response) = self.serve(now, host, &call.request) {
            return self.finish(&call, Ok(response));
        }
        if call.token.is_some() && self.silent.contains(&host) {
            return self.finish(&call, Err(CallFailure::Unavailable));
        }
        if is_own {
            return self.postpone(now, call);
        }
        let (epoch, request) = (self.ownership.roster.epoch, call.request.clone());
        let again = now.after((self.config.timeout / 2).max(PAUSE_MIN));
        let due = if request.is_repeatable() { again } else { call.ends };
        call.sent = Some(Transmission { to: host, epoch, at: now });
        let id = self.calls.keep(call, due);
        self.outputs.push(Output::Send(host, Message::Ask { epoch, id, to, request }));
    }

    fn destination(&self, call: &OpenCall) -> Result<(NodeId, Incarnation), CallFailure> {
        let mut owners = call.request.keys().filter_map(|key| self.ownership.owner(key));
        let node = match call.route {
            Route::Owner => owners.next().unwrap_or(self.config.id),
            Route::Host(host) => host,
        };
        if owners.any(|other| other != node) {
            return Err(CallFailure::SeveralOwners);
        }
        let host = self.ownership.roster.hosts.get(&node).ok_or(CallFailure::Unavailable)?;
        Ok((node, host.incarnation))
    }

    /// Notes a request, unless it is repeated, overtaken, or from a host that has left.
    fn admit(&mut self, from: NodeId, epoch: RosterEpoch, id: RequestId) -> bool {
        let roster = &self.ownership.roster;
        let has_left = epoch <= roster.epoch && !roster.has_since(from, epoch);
        if has_left || self.seen.get(&from).is_some_and(|last| (epoch, id) <= *last) {
            return false;
        }
        self.seen.insert(from, (epoch, id));
        true
    }

    fn serve(&mut self, now: Timestamp, from: NodeId, request: &Request) -> Option<Response> {
        let may = self.ownership.has_lease(now)
            && request.keys().all(|key| self.ownership.serves(now, key))
            && (*request != Request::Clear || self.ownership.is_settled(now));
        if may { self.owned.execute(now, from, request) } else { None }
    }

    fn postpone(&mut self, now: Timestamp, call: OpenCall) {
        let pause = (call.pause * 5 / 4).clamp(PAUSE_MIN, PAUSE_MAX);
        self.calls.keep(OpenCall { pause, sent: None, ..call }, now.after(pause));
    }

    fn finish(&mut self, call: &OpenCall, result: Result<Response, CallFailure>) {
        if let Some(token) = call.token {
            self.outputs.push(Output::Reply(token, result));
        } else if let Route::Host(host) = call.route {
            self.pinged.remove(&host);
            if result.is_ok() {
                self.silent.remove(&host);
            } else {
                self.silent.insert(host);
            }
        }
    }
}
