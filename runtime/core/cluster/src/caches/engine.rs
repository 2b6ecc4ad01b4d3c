//! The machine of one cache behind a lock. Callers run it on their own threads, and leave its messages for `traffic`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use synod_actors::actor::{ActorSystem, CallRules, Core};
use synod_actors::env::Clock;
use synod_actors::overload::LoaderLimit;
use synod_protocols::coherence::{
    CallFailure, Coherence, Config, ItemStore, Lookup, Message, Output, Request, Response, Route,
};
use synod_protocols::prng::Prng;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Timestamp, Token};
use synod_wire::TraceFn;
use synod_wire::address::{node_id, stable_hash};
use tokio::sync::{Notify, oneshot, watch};

use crate::caches::error::CacheError;
use crate::caches::meters::CacheMeters;
use crate::caches::options::CacheOptions;
use crate::caches::table::ItemTable;
use crate::caches::value_type::ValueType;

/// Maximum size of the messages that wait in one queue. Further ones are dropped.
pub(super) const QUEUE_BYTES_MAX: usize = 128 << 20;

/// One cache on one node.
pub(super) struct CacheEngine {
    pub(super) name: String,
    /// Names the cache in frames.
    pub(super) number: u64,
    pub(super) options: CacheOptions,
    pub(super) meters: CacheMeters,
    pub(super) loaders: LoaderLimit,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) core: Weak<Core>,
    /// Notified when messages wait, or a timer is due earlier.
    pub(super) has_work: Notify,
    pub(super) roster_is_old: Notify,
    /// Frames of other nodes. The links' thread never waits for the machine's lock.
    pub(super) arrivals: Mutex<OutgoingMessages<Bytes>>,
    stopped: watch::Sender<bool>,
    /// By the address of the function that traces each.
    value_types: Mutex<VecMap<usize, ValueType>>,
    state: Mutex<State>,
}

/// What a node reads and writes without asking another one. It holds the cache's lock.
pub struct LocalEntries<'a> {
    machine: &'a mut Coherence<ItemTable>,
    meters: &'a CacheMeters,
    now: Timestamp,
}

/// Messages with their peers, bounded in bytes.
pub(super) struct OutgoingMessages<T> {
    messages: Vec<(NodeId, T)>,
    bytes: usize,
}

struct State {
    machine: Coherence<ItemTable>,
    last: Token,
    callers: BTreeMap<Token, oneshot::Sender<Result<Response, CallFailure>>>,
    departures: OutgoingMessages<Message>,
    /// When `traffic` wakes by itself.
    alarm: Timestamp,
}

impl CacheEngine {
    pub(super) fn new(system: &ActorSystem, name: &str, options: CacheOptions, meters: CacheMeters) -> Self {
        let (id, number) = (node_id(system.name()), stable_hash(name.as_bytes()));
        let mut seeds = Prng::fork(system.env().seed ^ id.0 ^ number, system.incarnation());
        let staleness = if options.near_bytes == 0 { Duration::ZERO } else { options.staleness };
        let [owned, copies] = [options.capacity_bytes, options.near_bytes]
            .map(|bytes| ItemTable::new(options.eviction, bytes, seeds.next_u64()));
        let config = Config { id, staleness, timeout: options.timeout };
        let state = State {
            machine: Coherence::new(config, seeds.next_u64(), owned, copies),
            last: Token::ZERO,
            callers: BTreeMap::new(),
            departures: OutgoingMessages::new(),
            alarm: Timestamp::ZERO,
        };
        Self {
            name: name.to_owned(),
            number,
            options,
            meters,
            loaders: LoaderLimit::default(),
            clock: system.env().clock.clone(),
            core: Arc::downgrade(&system.core),
            has_work: Notify::new(),
            roster_is_old: Notify::new(),
            arrivals: Mutex::new(OutgoingMessages::new()),
            stopped: watch::Sender::new(false),
            value_types: Mutex::default(),
            state: Mutex::new(state),
        }
    }

    /// Runs the machine, and carries out what it wants.
    pub(super) fn step<T>(&self, input: impl FnOnce(&mut Coherence<ItemTable>, Timestamp) -> T) -> T {
        let mut state = self.state.lock();
        let result = input(&mut state.machine, self.clock.now());
        self.carry_out(&mut state);
        result
    }

    pub(super) fn locally<T>(&self, work: impl FnOnce(&mut LocalEntries<'_>) -> T) -> T {
        self.step(|machine, now| work(&mut LocalEntries { machine, meters: &self.meters, now }))
    }

    /// Begins a request now. It goes on if the future is dropped.
    pub(super) fn call(
        &self,
        route: Route,
        request: Request,
    ) -> impl Future<Output = Result<Response, CacheError>> + use<> {
        let (caller, reply) = oneshot::channel();
        let mut state = self.state.lock();
        let token = state.last.next();
        state.last = token;
        state.callers.insert(token, caller);
        state.machine.call(self.clock.now(), token, route, request);
        self.carry_out(&mut state);
        async { Ok(reply.await.unwrap_or(Err(CallFailure::Unknown))?) }
    }

    /// Runs the timers. Returns the messages to send, and the time until the next timer.
    pub(super) fn tick(&self) -> (Vec<(NodeId, Message)>, Duration) {
        let mut state = self.state.lock();
        let now = self.clock.now();
        state.machine.tick(now);
        state.alarm = state.machine.next_deadline();
        self.carry_out(&mut state);
        (state.departures.take(), state.alarm.since(now))
    }

    /// Brings the metrics up to date that are not counted as they happen.
    pub(super) fn measure(&self) {
        let (meters, machine) = (&self.meters, &self.state.lock().machine);
        let (owned, copies) = machine.stores();
        for ((entries, bytes), table) in meters.sizes.iter().zip([owned, copies]) {
            entries.set(table.count() as i64);
            bytes.set(table.bytes() as i64);
        }
        meters.hosts.set(machine.roster().hosts.len() as i64);
        meters.evictions.inc_by(owned.evictions - meters.evictions.get());
        meters.gaps.inc_by(machine.gaps() - meters.gaps.get());
    }

    /// The type that `trace` reads. Programs open a cache for each request, so it is traced only once.
    pub(super) fn value_type(&self, trace: TraceFn) -> ValueType {
        let mut known = self.value_types.lock();
        *known.entry(trace as usize, || ValueType::of(trace))
    }

    /// Whether values are stored with the hash of their type, which release 0.4.0 takes for a miss.
    pub(super) fn hashes_value_types(&self) -> bool {
        self.core.upgrade().is_some_and(|core| ActorSystem::around(core).may_write_level_5())
    }

    /// Counts a read that found a value of another type, and logs the first.
    #[cold]
    pub(super) fn count_unreadable(&self) {
        if self.meters.unreadable.inc() == 0 {
            tracing::info!(
                cache = self.name,
                "values of another type, or of another type of key, count as misses"
            );
        }
    }

    /// Ends the machine and its tasks.
    pub(super) fn end(&self) {
        self.step(|machine, _| machine.stop());
        self.stopped.send_replace(true);
    }

    /// Does some work, unless the node ends first.
    pub(super) async fn until_end<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut stopped = self.stopped.subscribe();
        tokio::select! {
            biased;
            _ = stopped.wait_for(|stopped| *stopped) => None,
            result = work => Some(result),
        }
    }

    fn carry_out(&self, state: &mut State) {
        let mut has_work = state.machine.next_deadline() < state.alarm;
        for output in state.machine.outputs() {
            match output {
                Output::Send(to, message) => has_work |= state.departures.push(to, message.bytes(), message),
                Output::Reply(token, result) => {
                    self.meters.failures.inc_by(result.is_err().into());
                    // The caller may have been cancelled.
                    let _ = state.callers.remove(&token).map(|caller| caller.send(result));
                }
                Output::ReadRoster => self.roster_is_old.notify_one(),
            }
        }
        if has_work {
            self.has_work.notify_one();
        }
    }
}

impl LocalEntries<'_> {
    /// Speeds up the next accesses to a few keys. In this short loop the processor waits for the memory of several at once.
    pub fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let (owned, _) = self.machine.stores();
        keys.for_each(|key| owned.prefetch(key));
    }

    /// Reads a key that this node owns or has a fresh copy of.
    pub fn lookup(&mut self, key: &[u8]) -> Lookup<'_> {
        let found = self.machine.lookup(self.now, key);
        match found {
            Lookup::Owned(Some(_)) => self.meters.owned_hits.inc(),
            Lookup::Owned(None) => self.meters.misses.inc(),
            Lookup::Copied(_) => self.meters.near_hits.inc(),
            Lookup::Elsewhere => return found,
        };
        found
    }

    /// Writes a key that this node owns. After `false` nothing has changed, and the write needs a request.
    pub fn try_set(&mut self, key: &[u8], value: &[u8], time_to_live: Option<Duration>) -> bool {
        CallRules::of_reader().is_none() && self.machine.try_set(self.now, key, value, time_to_live)
    }

    pub(super) const fn now(&self) -> Timestamp {
        self.now
    }
}

impl<T> OutgoingMessages<T> {
    const fn new() -> Self {
        Self { messages: Vec::new(), bytes: 0 }
    }

    /// Adds a message if there is room. Returns whether it is the first one.
    pub(super) fn push(&mut self, peer: NodeId, bytes: usize, message: T) -> bool {
        if self.bytes < QUEUE_BYTES_MAX {
            self.bytes += bytes + size_of::<(NodeId, T)>();
            self.messages.push((peer, message));
        }
        self.messages.len() == 1
    }

    pub(super) fn take(&mut self) -> Vec<(NodeId, T)> {
        std::mem::replace(self, Self::new()).messages
    }
}
