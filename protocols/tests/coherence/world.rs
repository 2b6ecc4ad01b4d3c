//! Hosts, their clients, a network, and the register that holds the roster. Views remove nodes whether they run or not.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::coherence::{
    CallFailure, Coherence, Config, Life, Lookup, Message, Mutation, Output, OwnerOfKey, Precondition,
    Request, Response, Roster, RosterEpoch, Route, Stamp,
};
use synod_protocols::prng::Prng;
use synod_protocols::{Incarnation, NodeId, Timestamp, Token};

use super::history::{History, Operation, Source};
use super::store::Small;

const MS: u64 = 1_000_000;
const FAULTS_END: u64 = 40_000 * MS;
const KEYS: u8 = 8;
/// The register, as an end of a path.
const REGISTER: usize = usize::MAX;

pub(crate) struct World {
    rng: Prng,
    now: u64,
    /// By time and number: the node, the process if the event is for that one only, and the event.
    events: BTreeMap<(u64, u64), (usize, Option<u64>, Event)>,
    numbers: u64,
    hosts: Vec<Host>,
    register: Roster,
    view: u64,
    members: BTreeMap<NodeId, Incarnation>,
    /// Until when each path is cut.
    cuts: BTreeMap<(usize, usize), u64>,
    /// The share of messages that are lost, of those that are repeated, and of those that are late.
    fault_rate: f64,
    /// The share of operations that only read.
    reads: f64,
    history: History,
    /// The results of the requests after the faults.
    probes: Vec<Result<Response, CallFailure>>,
}

struct Host {
    machine: Coherence<Small>,
    process: u64,
    incarnation: Incarnation,
    /// Its clock is fast by so many percent.
    drift: u64,
    staleness: u64,
    paused_until: u64,
    timer: u64,
    /// Until when it waits for its load of each key. Then it may begin another one.
    loading: [u64; KEYS as usize],
    open: BTreeMap<Token, (Operation, Purpose)>,
}

#[derive(Clone)]
enum Event {
    Client,
    Fault,
    Timer,
    Poll,
    Restart,
    Rejoin,
    Message(usize, Message),
    RosterRead(Timestamp, Roster),
    RosterWrite(Roster, Roster),
    Loaded(Operation, Stamp),
}

enum Purpose {
    Read,
    ReadToSwap,
    Write(Option<usize>, Option<Stamp>),
    Fill,
    /// With the hosts that are still to be cleared.
    Clear(RosterEpoch, Vec<NodeId>),
    Probe,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Prng::new(seed);
        let mut world = Self {
            fault_rate: *rng.pick(&[0.0, 0.01, 0.05, 0.15]).unwrap(),
            reads: *rng.pick(&[0.5, 0.9, 0.97]).unwrap(),
            rng,
            now: 0,
            events: BTreeMap::new(),
            numbers: 0,
            hosts: Vec::new(),
            register: Roster::default(),
            view: 0,
            members: BTreeMap::new(),
            cuts: BTreeMap::new(),
            history: History::default(),
            probes: Vec::new(),
        };
        world.history.seed = seed;
        for node in 0..world.rng.between(2, 5) as usize {
            let host = world.boot(node);
            world.hosts.push(host);
            for event in [Event::Rejoin, Event::Poll, Event::Client] {
                world.schedule(0, node, event);
            }
            let first = world.rng.below(15_000 * MS);
            world.schedule(first, node, Event::Fault);
        }
        world
    }

    /// Runs the faults, then checks that the cache works again. Returns how often rare paths were taken.
    pub(crate) fn run(mut self) -> BTreeMap<&'static str, u64> {
        self.advance(FAULTS_END);
        self.fault_rate = 0.0;
        self.advance(20_000 * MS);
        self.history.check(self.hosts.iter().all(|host| host.open.is_empty()), "each call ends", self.now);
        for key in (0..KEYS).map(|key| Bytes::from(vec![key])) {
            let write = |value| {
                Request::Write(vec![], vec![Mutation { key: key.clone(), value, life: Life::Unlimited }])
            };
            self.probe(&write(None));
            let loads = self.probe(&Request::Acquire(key.clone(), Duration::from_secs(1)));
            let granted = loads.iter().filter(|load| matches!(load, Response::Granted(_)));
            self.history.check(granted.count() == 1, "one load for all nodes", self.now);
            self.probe(&write(Some(key.clone())));
            self.probe(&Request::Get(key.clone()));
            for node in 0..self.hosts.len() {
                let now = self.clock(node);
                let found = self.hosts[node].machine.lookup(now, &key);
                let is_near =
                    matches!(found, Lookup::Owned(Some(item)) | Lookup::Copied(item) if item.value == key);
                self.history.check(is_near, "a value that was read is near", self.now);
            }
        }
        self.history.reached.insert("gap", self.hosts.iter().map(|host| host.machine.gaps()).sum());
        self.history.reached
    }

    /// Makes a request on all nodes at once.
    fn probe(&mut self, request: &Request) -> Vec<Response> {
        for node in 0..self.hosts.len() {
            self.call(node, self.operation(node, 0), Purpose::Probe, Route::Owner, request.clone());
        }
        self.advance(50 * MS);
        let responses: Vec<Response> = self.probes.drain(..).flatten().collect();
        self.history.check(responses.len() == self.hosts.len(), "service after the faults", self.now);
        responses
    }

    fn boot(&mut self, node: usize) -> Host {
        let rng = &mut self.rng;
        let staleness = rng.between(100, 1_500) * MS;
        let timeout = Duration::from_millis(rng.between(200, 2_000));
        let config = Config { id: id(node), staleness: Duration::from_nanos(staleness), timeout };
        Host {
            machine: Coherence::new(config, rng.next_u64(), Small::new(rng), Small::new(rng)),
            process: rng.next_u64(),
            incarnation: Incarnation(self.now + 1),
            drift: rng.below(10),
            staleness,
            paused_until: 0,
            timer: 0,
            loading: [0; KEYS as usize],
            open: BTreeMap::new(),
        }
    }

    fn advance(&mut self, time: u64) {
        let end = self.now + time;
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= end) {
            let ((at, _), (node, process, event)) = next.remove_entry();
            self.now = at.max(self.now + 1);
            let host = &self.hosts[node];
            if process.is_some_and(|process| process != host.process) {
                continue;
            }
            if self.now < host.paused_until {
                let wait = host.paused_until - self.now + self.rng.below(MS);
                self.schedule(wait, node, event);
            } else {
                self.handle(node, event);
                self.carry_out(node);
            }
        }
        self.now = self.now.max(end);
    }

    fn handle(&mut self, node: usize, event: Event) {
        let now = self.clock(node);
        let host = &mut self.hosts[node];
        match event {
            Event::Client | Event::Fault if self.now > FAULTS_END => {}
            Event::Client => self.client(node),
            Event::Fault => self.fault(node),
            Event::Timer => host.machine.tick(now),
            Event::Poll => {
                self.read_roster(node);
                self.schedule(500 * MS, node, Event::Poll);
            }
            Event::Restart => {
                self.hosts[node] = self.boot(node);
                self.schedule(0, node, Event::Rejoin);
            }
            Event::Rejoin => {
                host.incarnation.0 += self.rng.below(2);
                self.members.insert(id(node), host.incarnation);
                self.view += 1;
            }
            Event::Message(from, message) => host.machine.receive(now, id(from), message),
            Event::RosterRead(asked, roster) => {
                host.machine.confirm(now, asked, host.incarnation, &roster, placement);
                let next = host.machine.proposal(now, host.incarnation, &roster, self.view, &self.members);
                if next != roster {
                    self.transmit(REGISTER, node, Event::RosterWrite(roster, next));
                }
            }
            Event::RosterWrite(expected, next) if self.register == expected => {
                self.register = next;
                self.read_roster(node);
            }
            Event::RosterWrite(..) => {}
            Event::Loaded(load, ticket) => {
                let (_, mutation) = self.value(load, Source::Loaded(load.begun));
                self.call(node, load, Purpose::Fill, Route::Owner, Request::Fill(ticket, mutation));
            }
        }
    }

    fn fault(&mut self, node: usize) {
        let longest = *self.rng.pick(&[1_000, 8_000]).unwrap();
        let lasts = self.rng.below(longest * MS);
        let (until, count) = (self.now + lasts, self.hosts.len());
        match self.rng.below(6) {
            0 => self.schedule(0, node, Event::Restart),
            1 => self.hosts[node].paused_until = until,
            2 => {
                self.hosts[node].machine.stop();
                self.schedule(lasts, node, Event::Restart);
            }
            3 => drop(self.cuts.insert((node, self.rng.below(count as u64) as usize), until)),
            _ => {
                let side: Vec<usize> =
                    (0..count).filter(|other| *other == node || self.rng.chance(0.3)).collect();
                for outer in (0..count).chain([REGISTER]).filter(|other| !side.contains(other)) {
                    self.cuts.extend(
                        side.iter().flat_map(|inner| [((*inner, outer), until), ((outer, *inner), until)]),
                    );
                }
            }
        }
        if self.rng.chance(0.4) {
            self.members.remove(&id(node));
            self.view += 1;
            self.schedule(lasts, node, Event::Rejoin);
        }
        let next = self.rng.below(4 * longest * MS);
        self.schedule(next, node, Event::Fault);
    }

    fn client(&mut self, node: usize) {
        let (next, key) = (self.rng.below(40 * MS), self.rng.below(KEYS.into()) as u8);
        self.schedule(next, node, Event::Client);
        let (operation, key, now) = (self.operation(node, key), Bytes::from(vec![key]), self.clock(node));
        let owners = (0..self.hosts.len()).filter(|other| {
            let now = self.clock(*other);
            matches!(self.hosts[*other].machine.lookup(now, &key), Lookup::Owned(_))
        });
        let owners = owners.count();
        self.history.check(owners <= 1, "one owner for each key", self.now);
        let host = &mut self.hosts[node];
        let (purpose, request) = if self.rng.chance(self.reads) {
            match host.machine.lookup(now, &key) {
                Lookup::Owned(Some(item)) => return self.history.read(operation, &item.hit(now), 0),
                Lookup::Copied(item) => {
                    self.history.reach("copy");
                    return self.history.read(operation, &item.hit(now), host.staleness);
                }
                _ if self.now < host.loading[usize::from(operation.key)] || self.rng.chance(0.5) => {
                    (Purpose::Read, Request::Get(key))
                }
                _ => (Purpose::Read, Request::Acquire(key, Duration::from_secs(5))),
            }
        } else {
            match self.rng.below(30) {
                0 if !host.machine.roster().hosts.is_empty() => {
                    let Roster { epoch, hosts, .. } = host.machine.roster().clone();
                    return self.clear(node, operation, epoch, hosts.into_keys().collect());
                }
                0..8 => (Purpose::ReadToSwap, Request::Peek(key)),
                8..18 => {
                    let removal = Mutation { key, value: None, life: Life::Unlimited };
                    (Purpose::Write(None, None), Request::Write(vec![], vec![removal]))
                }
                _ => {
                    let (number, mutation) = self.value(operation, Source::Open);
                    let (purpose, value) = (Purpose::Write(Some(number), None), number.to_le_bytes());
                    if self.hosts[node].machine.try_set(
                        now,
                        &key,
                        &value,
                        self.history.values[number].2.map(Duration::from_nanos),
                    ) {
                        return self.replied(node, operation, purpose, Ok(Response::Done));
                    }
                    (purpose, Request::Write(vec![], vec![mutation]))
                }
            }
        };
        self.call(node, operation, purpose, Route::Owner, request);
    }

    fn clear(&mut self, node: usize, operation: Operation, epoch: RosterEpoch, mut hosts: Vec<NodeId>) {
        if let Some(host) = hosts.pop() {
            self.call(node, operation, Purpose::Clear(epoch, hosts), Route::Host(host), Request::Clear);
        } else if self.hosts[node].machine.roster().epoch == epoch {
            self.history.reach("cleared");
            (0..KEYS).for_each(|key| self.history.wrote(Operation { key, ..operation }, self.now));
        }
    }

    fn replied(
        &mut self,
        node: usize,
        operation: Operation,
        purpose: Purpose,
        result: Result<Response, CallFailure>,
    ) {
        match (purpose, result) {
            (Purpose::Probe, result) => self.probes.push(result),
            (Purpose::Read, Ok(Response::Found(hit))) => self.history.read(operation, &hit, 0),
            (Purpose::Read, Ok(Response::Granted(ticket))) => {
                let longest = *self.rng.pick(&[20, 300, 5_000]).unwrap();
                let takes = self.rng.below(longest * MS);
                self.hosts[node].loading[usize::from(operation.key)] = self.now + self.rng.below(3 * takes);
                self.schedule(takes, node, Event::Loaded(self.operation(node, operation.key), ticket));
            }
            (Purpose::ReadToSwap, Ok(Response::Found(hit))) => {
                self.history.read(operation, &hit, 0);
                let (operation, stamp) = (self.operation(node, operation.key), Some(hit.stamp));
                let (number, mutation) = self.value(operation, Source::Open);
                let request =
                    Request::Write(vec![Precondition { key: mutation.key.clone(), stamp }], vec![mutation]);
                self.call(node, operation, Purpose::Write(Some(number), stamp), Route::Owner, request);
            }
            (Purpose::Write(value, condition), result) => {
                let source = match result {
                    Ok(Response::Done) => {
                        self.history.wrote(operation, self.now);
                        condition.into_iter().for_each(|stamp| self.history.swapped(stamp, self.now));
                        Source::Written(self.now)
                    }
                    Err(CallFailure::Unknown) => {
                        self.history.reach("unknown");
                        Source::GivenUp(self.now)
                    }
                    _ => Source::NotExecuted,
                };
                value.into_iter().for_each(|value| self.history.values[value].1 = source);
            }
            (Purpose::Fill, Ok(Response::Done)) => self.history.reach("filled"),
            (Purpose::Fill, Ok(_)) => self.history.reach("fill refused"),
            (Purpose::Clear(epoch, hosts), Ok(_)) => self.clear(node, operation, epoch, hosts),
            _ => {}
        }
    }

    /// A value that no other write has.
    fn value(&mut self, operation: Operation, source: Source) -> (usize, Mutation) {
        let life = self.rng.chance(0.2).then(|| self.rng.between(MS, 1_000 * MS));
        let number = self.history.values.len();
        self.history.values.push((operation, source, life));
        let value = Some(Bytes::copy_from_slice(&number.to_le_bytes()));
        (
            number,
            Mutation { key: vec![operation.key].into(), value, life: life.map(Duration::from_nanos).into() },
        )
    }

    fn call(&mut self, node: usize, operation: Operation, purpose: Purpose, route: Route, request: Request) {
        self.numbers += 1;
        let (now, token) = (self.clock(node), Token(self.numbers));
        self.hosts[node].open.insert(token, (operation, purpose));
        self.hosts[node].machine.call(now, token, route, request);
        self.carry_out(node);
    }

    fn carry_out(&mut self, node: usize) {
        for output in self.hosts[node].machine.outputs().collect::<Vec<_>>() {
            match output {
                Output::Send(to, message) => {
                    self.transmit(node, to.0 as usize, Event::Message(node, message))
                }
                Output::ReadRoster => self.read_roster(node),
                Output::Reply(token, result) => {
                    let (operation, purpose) =
                        self.hosts[node].open.remove(&token).expect("one reply to a call");
                    self.replied(node, operation, purpose, result);
                }
            }
        }
        let host = &mut self.hosts[node];
        let due = (host.machine.next_deadline().0 * 100).div_ceil(100 + host.drift).max(self.now + 1);
        if host.timer <= self.now || due < host.timer {
            host.timer = due;
            self.schedule(due - self.now, node, Event::Timer);
        }
    }

    fn read_roster(&mut self, node: usize) {
        self.transmit(REGISTER, node, Event::RosterRead(self.clock(node), self.register.clone()));
    }

    fn transmit(&mut self, from: usize, to: usize, event: Event) {
        if self.cuts.get(&(from, to)).is_some_and(|until| self.now < *until)
            || self.rng.chance(self.fault_rate)
        {
            return;
        }
        for _ in 0..=u8::from(self.rng.chance(self.fault_rate)) {
            let longest = *self.rng.pick(&[50, 500, 4_000]).unwrap();
            let late = if self.rng.chance(self.fault_rate) { self.rng.below(longest * MS) } else { 0 };
            self.schedule(2 * MS + late, to, event.clone());
        }
    }

    fn schedule(&mut self, after: u64, node: usize, event: Event) {
        self.numbers += 1;
        let process =
            matches!(event, Event::RosterRead(..) | Event::Loaded(..)).then(|| self.hosts[node].process);
        self.events.insert((self.now + after, self.numbers), (node, process, event));
    }

    fn operation(&self, node: usize, key: u8) -> Operation {
        Operation { process: self.hosts[node].process, key, begun: self.now }
    }

    fn clock(&self, node: usize) -> Timestamp {
        Timestamp(self.now * (100 + self.hosts[node].drift) / 100)
    }
}

const fn id(node: usize) -> NodeId {
    NodeId(node as u64)
}

/// Rendezvous hashing.
fn placement(roster: &Roster) -> OwnerOfKey {
    let hosts: Vec<NodeId> = roster.hosts.keys().copied().collect();
    Arc::new(move |key| {
        *hosts.iter().max_by_key(|host| Prng::fork(key[0].into(), host.0).next_u64()).unwrap()
    })
}
