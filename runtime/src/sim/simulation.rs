//! A cluster of whole nodes on one thread in virtual time, from one seed.
//!
//! The nodes are unmodified: they get an [`Env`] whose clock, disk, network and threads are simulated. What they do, and which
//! faults strike when, is the caller's program.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture};
use synod_actors::env::{Clock, Env};
use synod_actors::idle_time::TimeSkips;
use synod_protocols::NodeId;
use synod_protocols::prng::Prng;
use synod_protocols::sim::{FaultKind, NetworkConfig, Tally};
use synod_protocols::vec_map::VecMap;
use synod_storage::SimDisk;
use synod_transport::PeerName;
use synod_wire::address::{node_id, stable_hash};
use tokio::time::{Instant, sleep};

use crate::sim::clock::{MachineClock, SimClock};
use crate::sim::disk_speed::DiskSpeed;
use crate::sim::network::{Medium, NetworkBackend, SimNetwork};
use crate::sim::network_faults::{Datagrams, NetworkFaults};
use crate::sim::outcome::Outcome;
use crate::sim::process::Process;
use crate::sim::skip::skip_idle_time;
use crate::sim::spawner::{LocalSpawner, SpawnSender};
use crate::sim::trace::Trace;
use crate::sim::wake_delay::WakeDelay;

/// How long a program may take by its own clock, unless it says otherwise.
const LONGEST: Duration = Duration::from_secs(30 * 24 * 3600);
/// The same where its nodes have sent so many packets: such hours take minutes, and quiet ones nothing.
const LONGEST_BUSY: (Duration, u64) = (Duration::from_secs(4 * 3600), 500_000);
/// How often that is looked at.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// A simulated cluster; clones are the same one.
#[derive(Clone)]
pub struct Simulation {
    inner: Rc<SimulationInner>,
}

struct SimulationInner {
    seed: u64,
    names: Vec<PeerName>,
    weather: NetworkFaults,
    hub: NetworkBackend,
    trace: Trace,
    beginning: Instant,
    skips: Arc<TimeSkips>,
    /// How long the program may take, if it says so.
    limit: Cell<Option<Duration>>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    processes: VecMap<PeerName, Process>,
    disks: VecMap<PeerName, SimDisk>,
    speeds: VecMap<PeerName, DiskSpeed>,
    wake_delays: VecMap<PeerName, WakeDelay>,
    clocks: VecMap<PeerName, MachineClock>,
    starts: VecMap<PeerName, u64>,
    faults: Tally,
}

/// Runs a program that starts nodes with these names and does with them as it likes.
///
/// # Panics
/// When the program does not end: after 4 hours of virtual time in which its nodes were busy, after 30 days in any case, or after what
/// [`Simulation::limit`] allows.
/// When the operating system gives no event queue, or `names` holds something that is no node name.
pub fn simulate<T, F>(seed: u64, names: &[&str], program: impl FnOnce(Simulation) -> F) -> Outcome<T>
where
    F: Future<Output = T>,
{
    simulate_on(Medium::Memory, seed, names, program)
}

/// As [`simulate`], with nodes that reach each other by this medium.
///
/// # Panics
/// As [`simulate`].
pub fn simulate_on<T, F>(
    medium: Medium,
    seed: u64,
    names: &[&str],
    program: impl FnOnce(Simulation) -> F,
) -> Outcome<T>
where
    F: Future<Output = T>,
{
    let mut value = None;
    let slot = &mut value;
    let program = |simulation| async move { *slot = Some(program(simulation).await) }.boxed_local();
    let Outcome { value: (), events, packets, simulated } = run_boxed(medium, seed, names, Box::new(program));
    Outcome { value: value.expect("the program has ended"), events, packets, simulated }
}

/// Not generic, so that Tokio's runtime is not compiled again for each test.
fn run_boxed<'a>(
    medium: Medium,
    seed: u64,
    names: &[&str],
    program: Box<dyn FnOnce(Simulation) -> LocalBoxFuture<'a, ()> + 'a>,
) -> Outcome<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime without I/O needs nothing of the operating system but memory");
    // The remaining tasks are dropped with the system. Outside this context, their destructors would read the real clock.
    let handle = runtime.handle().clone();
    let _context = handle.enter();
    let system = actix_rt::System::with_tokio_rt(|| runtime);
    system.block_on(async {
        let start = Instant::now();
        let simulation = Simulation::new(medium, seed, names);
        tokio::select! {
            biased;
            () = program(simulation.clone()) => {}
            passed = simulation.out_of_time() => panic!(
                "seed {seed}: the program has not ended after {passed:?} of virtual time: what it waits for does not come. \
                 If it has to take longer, let it begin with `simulation.limit(…)`"
            ),
        }
        simulation.inner.state.borrow_mut().processes.clear();
        let SimulationInner { trace, .. } = &*simulation.inner;
        Outcome { value: (), events: trace.events(), packets: trace.packets(), simulated: start.elapsed() }
    })
}

impl Simulation {
    fn new(medium: Medium, seed: u64, names: &[&str]) -> Self {
        let names: Vec<PeerName> = names
            .iter()
            .map(|name| PeerName::new(name).expect("a simulated node has a proper name"))
            .collect();
        let trace = Trace::new();
        let rng = Prng::fork(seed, 1).next_u64();
        let weather = NetworkFaults::new(rng, &names);
        let hub = NetworkBackend::new(medium, Prng::fork(seed, 2).next_u64(), &weather, &trace, &names);
        let (beginning, limit, state) = (Instant::now(), Cell::default(), RefCell::default());
        let skips = Arc::default();
        let inner = SimulationInner { seed, names, weather, hub, trace, beginning, skips, limit, state };
        Self { inner: Rc::new(inner) }
    }

    /// The seed.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.inner.seed
    }

    /// Lets the program take this much virtual time from its beginning before it fails, however busy its nodes are.
    pub fn limit(&self, limit: Duration) {
        self.inner.limit.set(Some(limit));
    }

    /// Completes when the program has taken longer than it may.
    async fn out_of_time(&self) -> Duration {
        loop {
            let passed = self.inner.beginning.elapsed();
            let is_busy = passed >= LONGEST_BUSY.0 && self.inner.trace.packets().count >= LONGEST_BUSY.1;
            let limit = self.inner.limit.get().unwrap_or(if is_busy { LONGEST_BUSY.0 } else { LONGEST });
            let Some(left) = limit.checked_sub(passed).filter(|left| !left.is_zero()) else { return passed };
            sleep(left.min(POLL_INTERVAL)).await;
        }
    }

    /// The nodes' names.
    #[must_use]
    pub fn names(&self) -> &[PeerName] {
        &self.inner.names
    }

    /// The address at which a node is reached when it listens on `port`.
    #[must_use]
    pub fn endpoint(&self, name: &PeerName, port: u16) -> String {
        format!("{}:{port}", self.inner.hub.host(name))
    }

    /// The hash of everything that happens; a program may add to it.
    #[must_use]
    pub fn trace(&self) -> &Trace {
        &self.inner.trace
    }

    /// Starts a process of this name, which must not be running. `main` gets the environment and what it starts lives until it
    /// is killed. The disk is what the last process of that name left.
    ///
    /// # Panics
    /// When the process is running.
    pub fn start<F>(&self, name: &PeerName, main: impl FnOnce(Env) -> F)
    where
        F: Future<Output = ()> + 'static,
    {
        self.start_boxed(name, Box::new(|env| main(env).boxed_local()));
    }

    fn start_boxed(&self, name: &PeerName, main: Box<dyn FnOnce(Env) -> LocalBoxFuture<'static, ()> + '_>) {
        let mut state = self.inner.state.borrow_mut();
        assert!(!state.processes.contains_key(name), "{name} is running");
        let starts = state.starts.entry(name.clone(), Default::default);
        *starts += 1;
        let label = stable_hash(name.as_str().as_bytes()) ^ *starts;
        let seed = Prng::fork(self.inner.seed, label).next_u64();
        self.inner.trace.record("start", &format!("{name} {starts}"));
        let disk = state.disks.entry(name.clone(), Default::default).clone();
        let wake_delay = state.wake_delays.entry(name.clone(), Default::default).clone();
        let speed = state.speeds.entry(name.clone(), Default::default).clone();
        let (entrance, door) = SpawnSender::new();
        let clock =
            Arc::new(SimClock::new(state.clock(name, self.inner.beginning), self.inner.skips.clone()));
        let watch = clock.clone();
        let env = Env {
            clock,
            spawner: Arc::new(LocalSpawner::new(
                entrance.clone(),
                seed,
                disk.clone(),
                speed,
                wake_delay.clone(),
            )),
            seed,
            network: Arc::new(SimNetwork::new(
                self.inner.hub.clone(),
                entrance,
                Arc::new(move || watch.wall()),
            )),
            disk: Some(Arc::new(disk)),
        };
        let program = main(env);
        let process = Process::start(wake_delay, async move {
            tokio::task::spawn_local(door);
            program.await;
        });
        state.processes.insert(name.clone(), process);
    }

    /// Starts a process that does nothing by itself and gives its environment: a node that is started with it, from anywhere in
    /// the simulation, lives in that process and dies with it.
    ///
    /// # Panics
    /// When the process is running.
    #[must_use]
    pub fn boot(&self, name: &PeerName) -> Env {
        let mut booted = None;
        self.start(name, |env| {
            booted = Some(env);
            std::future::ready(())
        });
        booted.expect("a process is given its environment as it starts")
    }

    /// Kills a process, as `kill -9` and a power failure at once do: what its disk had not synced may be gone. Gives whether it
    /// was running.
    pub fn kill(&self, name: &PeerName) -> bool {
        let mut state = self.inner.state.borrow_mut();
        state.faults.request(FaultKind::Crash);
        let Some(process) = state.processes.remove(name) else { return false };
        state.faults.inject(FaultKind::Crash);
        self.inner.trace.record("kill", name.as_str());
        // The network and the disk go first, so that nothing a destructor does gets out.
        self.inner.hub.kill(name);
        let starts = state.starts.get(name).copied().unwrap_or_default();
        let seed = Prng::fork(self.inner.seed, node_id(name).0 ^ starts).next_u64();
        if let Some(disk) = state.disks.get_mut(name) {
            *disk = disk.crash(seed);
        }
        drop(process);
        true
    }

    /// Gives the next process of this name an empty disk. Gives whether there was one with something on it, of a process that does
    /// not run.
    pub fn replace_disk(&self, name: &PeerName) -> bool {
        let mut state = self.inner.state.borrow_mut();
        state.faults.request(FaultKind::LostDisk);
        if state.processes.contains_key(name) || state.disks.remove(name).is_none() {
            return false;
        }
        state.faults.inject(FaultKind::LostDisk);
        self.inner.trace.record("empty disk", name.as_str());
        true
    }

    /// Whether a process of this name runs, paused or not.
    #[must_use]
    pub fn is_running(&self, name: &PeerName) -> bool {
        self.inner.state.borrow().processes.contains_key(name)
    }

    /// Stops a process for a while, as `SIGSTOP` does.
    pub fn pause(&self, name: &PeerName) {
        let mut state = self.inner.state.borrow_mut();
        state.faults.request(FaultKind::Pause);
        let paused = state.processes.get(name).is_some_and(|process| {
            let running = !process.is_paused();
            process.pause();
            running
        });
        if paused {
            state.faults.inject(FaultKind::Pause);
            self.inner.trace.record("pause", name.as_str());
        }
    }

    /// Lets a paused process go on.
    pub fn resume(&self, name: &PeerName) {
        if let Some(process) = self.inner.state.borrow().processes.get(name) {
            self.inner.trace.record("resume", name.as_str());
            process.resume();
        }
    }

    /// Lets a machine's clock run fast or slow by so many parts per million, from now on and across restarts. Zero ends the drift.
    ///
    /// It changes [`Env::clock`] and the timers of protocols, so it reaches elections, all leases, log time and schedules.
    /// Plain tokio timers keep exact time: deadlines of asks, pauses between retries, and the transport.
    ///
    /// # Panics
    /// If `ppm` is -1,000,000 or less.
    pub fn drift(&self, name: &PeerName, ppm: i32) {
        let mut state = self.inner.state.borrow_mut();
        state.clock(name, self.inner.beginning).drift(ppm);
        if ppm != 0 {
            state.faults.request(FaultKind::ClockDrift);
            state.faults.inject(FaultKind::ClockDrift);
        }
        self.inner.trace.record("drift", &format!("{name} {ppm}"));
    }

    /// Sets a machine's wall clock forward, or back with a negative number. The step outlasts restarts, and changes no timer or lease.
    pub fn step_clock(&self, name: &PeerName, seconds: i64) {
        self.inner.state.borrow_mut().clock(name, self.inner.beginning).step(seconds);
        self.inner.trace.record("clock step", &format!("{name} {seconds}"));
    }

    /// Lets time pass quickly, as [`SimCluster::skip`](crate::sim::SimCluster::skip) does.
    pub async fn skip(&self, time: Duration) {
        self.inner.trace.record("skip", &format!("{time:?}"));
        skip_idle_time(&self.inner.skips, time).await;
    }

    /// The speed of a machine's disk. On a slow one, snapshots of megabytes take as long as those of gigabytes.
    #[must_use]
    pub fn disk_speed(&self, name: &PeerName) -> DiskSpeed {
        self.inner.state.borrow_mut().speeds.entry(name.clone(), Default::default).clone()
    }

    /// Gives a machine a slow processor: all its threads wake so much too late, from now on and across restarts. Zero ends that.
    pub fn delay_wakes(&self, name: &PeerName, delay: Duration) {
        self.inner.trace.record("wake delay", &format!("{name} {delay:?}"));
        self.inner.state.borrow_mut().wake_delays.entry(name.clone(), Default::default).set(delay);
    }

    /// Cuts the paths between `group` and all other nodes, in both directions.
    pub fn partition(&self, group: &[PeerName]) {
        let paths: Vec<_> = self.paths(group).flat_map(|(a, b)| [(a, b), (b, a)]).collect();
        self.inner.trace.record("partition", &format!("{group:?}"));
        self.inner.weather.cut(FaultKind::Partition, &paths);
    }

    /// Cuts the paths from `group` to all other nodes; what they send still arrives.
    pub fn partition_one_way(&self, group: &[PeerName]) {
        let paths: Vec<_> = self.paths(group).collect();
        self.inner.trace.record("one-way", &format!("{group:?}"));
        self.inner.weather.cut(FaultKind::OneWayCut, &paths);
    }

    /// Cuts the path from one node to another. The opposite direction and all other paths stay.
    pub fn cut_path(&self, from: &PeerName, to: &PeerName) {
        self.inner.trace.record("cut", &format!("{from} {to}"));
        self.inner.weather.cut(FaultKind::OneWayCut, &[(node_id(from), node_id(to))]);
    }

    /// Lets each message between two nodes take so much longer, in both directions, until this is called again for them.
    pub fn distance(&self, one: &PeerName, other: &PeerName, delay: Duration) {
        self.inner.trace.record("distance", &format!("{one} {other} {delay:?}"));
        self.inner.weather.distance(node_id(one), node_id(other), delay);
    }

    /// Lets this happen to datagrams until the weather changes. Nothing where nodes do not reach each other by datagrams.
    pub fn datagrams(&self, datagrams: Datagrams) {
        if self.medium() == Medium::Quic {
            self.inner.trace.record("datagrams", "");
            self.inner.weather.strike_datagrams(datagrams);
        }
    }

    /// By what nodes reach each other.
    #[must_use]
    pub fn medium(&self) -> Medium {
        self.inner.hub.medium()
    }

    /// Makes the network bad, or good again, and ends every cut.
    pub fn weather(&self, config: NetworkConfig) {
        self.inner.trace.record("weather", "");
        self.inner.weather.heal(config);
    }

    /// The faults asked for and injected.
    #[must_use]
    pub fn faults(&self) -> Tally {
        let mut all = self.inner.weather.tally();
        all.merge(&self.inner.state.borrow().faults);
        all
    }

    fn paths(&self, group: &[PeerName]) -> impl Iterator<Item = (NodeId, NodeId)> {
        let others: Vec<_> =
            self.inner.names.iter().filter(|name| !group.contains(name)).map(node_id).collect();
        group.iter().map(node_id).flat_map(move |from| {
            let others = others.clone();
            others.into_iter().map(move |to| (from, to))
        })
    }
}

impl State {
    fn clock(&mut self, name: &PeerName, beginning: Instant) -> MachineClock {
        self.clocks.entry(name.clone(), || MachineClock::new(beginning)).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;

    #[test]
    fn a_program_that_waits_for_what_never_comes_fails_with_its_seed() {
        let failed = catch_unwind(|| simulate(77, &["a"], |_| pending::<()>())).expect_err("it never ends");
        let words = failed.downcast_ref::<String>().expect("a sentence");
        assert!(words.starts_with("seed 77: ") && words.contains("simulation.limit("), "{words}");
    }

    #[test]
    fn destructors_read_virtual_time_after_the_program_has_ended_or_failed() {
        struct ReadsClock(Arc<dyn Clock>, Rc<Cell<Option<Duration>>>);
        impl Drop for ReadsClock {
            fn drop(&mut self) {
                self.1.set(Some(Duration::from_nanos(self.0.now().0)));
            }
        }
        for fails in [false, true] {
            let reading = Rc::new(Cell::new(None));
            let slot = reading.clone();
            let program = |simulation: Simulation| async move {
                sleep(Duration::from_secs(3600)).await;
                simulation.start(&simulation.names()[0], |env| async move {
                    let _reader = ReadsClock(env.clock, slot);
                    pending::<()>().await;
                });
                sleep(Duration::from_secs(5)).await;
                assert!(!fails, "the program fails");
            };
            assert_eq!(catch_unwind(AssertUnwindSafe(|| simulate(1, &["a"], program))).is_err(), fails);
            assert_eq!(reading.get(), Some(Duration::from_secs(5)), "fails: {fails}");
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_program_may_take_long_where_its_nodes_are_quiet_or_where_it_says_so() {
        let ends = |limit: Option<u64>, packets, hours| {
            let program = |simulation: Simulation| async move {
                let long = |hours| Duration::from_secs(3600 * hours);
                limit.into_iter().for_each(|limit| simulation.limit(long(limit)));
                (0..packets).for_each(|number| simulation.trace().packet([number; 5]));
                sleep(long(hours)).await;
            };
            catch_unwind(AssertUnwindSafe(|| simulate(1, &["a"], program))).is_ok()
        };
        let busy = LONGEST_BUSY.1;
        assert_eq!([ends(None, busy - 1, 700), ends(None, 0, 721)], [true, false], "quiet");
        assert_eq!([ends(None, busy, 3), ends(None, busy, 5)], [true, false], "busy");
        assert_eq!([ends(Some(1000), busy, 999), ends(Some(2), 0, 3)], [true, false], "as it says");
    }
}
