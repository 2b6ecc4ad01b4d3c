//! Runs the checks of the instances that this node monitors, and writes what their trackers decide.

use std::collections::BTreeSet;
use std::future::pending;
use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use parking_lot::Mutex;
use synod::actor::Reason;
use synod::internal::wire::address::stable_hash;
use synod::protocols::prng::Prng;
use synod::services::members::MemberState;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::registry::actor_check::HealthCheck;
use crate::registry::check::Health;
use crate::registry::flapping::FlapDamper;
use crate::registry::grace::{Grace, TICK};
use crate::registry::instance::MemberProcess;
use crate::registry::list::RegisteredInstance;
use crate::registry::local::{LocalRegistry, SharedTracker};
use crate::registry::probes;
use crate::registry::row::InstanceRow;
use crate::registry::tracker::{HealthDecision, Tracker};

/// Maximum number of active checks that run at once on a node. Further ones wait.
const RUNS_MAX: usize = 128;
/// Maximum number of rows that a monitor writes at once.
const WRITES_MAX: usize = 32;
/// A monitor whose read takes longer was cut off, and its decisions may rest on that.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a read or write that failed.
const PAUSE: Duration = Duration::from_millis(250);
/// The first runs of a new registration are within this time.
const REGISTRATION_SPREAD: Duration = Duration::from_millis(100);
/// The first runs after a change of the monitors are within this time, because many begin at once.
const TAKEOVER_SPREAD: Duration = Duration::from_secs(10);

struct Monitor {
    local: Arc<LocalRegistry>,
    grace: Mutex<Grace>,
    runs: Semaphore,
    writes: Semaphore,
}

/// The end of something that was begun for an instance.
enum MonitorEvent {
    Ran(usize, Health, String),
    ActorEnded,
}

/// Runs until the node ends.
pub(super) async fn run(local: Arc<LocalRegistry>) {
    let (mut changes, grace) = (local.changes.subscribe(), Mutex::new(Grace::new(Instant::now())));
    let monitor =
        Monitor { local, grace, runs: Semaphore::new(RUNS_MAX), writes: Semaphore::new(WRITES_MAX) };
    let (mut instances, mut tick) = (FuturesUnordered::new(), Instant::now());
    let mut reconnect = pin!(monitor.reconnect());
    changes.mark_changed();
    loop {
        tokio::select! {
            biased;
            () = sleep_until(tick), if !instances.is_empty() => {
                monitor.tick();
                tick = Instant::now() + TICK;
            }
            _ = changes.changed() => {
                if instances.is_empty() {
                    monitor.grace.lock().resume(Instant::now());
                }
                instances.extend(monitor.assign().into_iter().map(|tracker| monitor.track(tracker)));
            }
            _ = instances.next(), if !instances.is_empty() => {}
            () = &mut reconnect, if !instances.is_empty() => unreachable!("it never ends"),
        }
    }
}

impl Monitor {
    /// Brings the trackers up to date with the mirror, and returns the new ones.
    fn assign(&self) -> Vec<watch::Receiver<SharedTracker>> {
        let (local, now) = (&self.local, Instant::now());
        let (mut mirror, mut monitored) = (local.mirror.lock(), local.monitored.lock());
        let (own, mut changed) = (MemberProcess::of(&local.system), take(&mut mirror.unmonitored));
        let all: BTreeSet<String> =
            if changed.is_all { mirror.ids().cloned().collect() } else { BTreeSet::new() };
        let (spread, mut new) =
            (if changed.is_all { TAKEOVER_SPREAD } else { REGISTRATION_SPREAD }, Vec::new());
        changed.ids.extend(all);
        for id in changed.ids {
            let is_own =
                |it: &&Arc<RegisteredInstance>| mirror.monitor_of(it).is_some_and(|it| it.process == own);
            let Some(instance) = mirror.instance(&id).filter(is_own) else {
                monitored.remove(&id);
                continue;
            };
            let mut damper = FlapDamper::default();
            if let Some(known) = monitored.get(&id) {
                let tracker = known.borrow().clone();
                let mut tracker = tracker.lock();
                if tracker.instance.health != instance.health {
                    tracing::info!(instance = ?id, health = %instance.health, "the health of an instance changed");
                }
                if tracker.fits(instance) {
                    tracker.observe(now, instance.clone());
                    known.send_modify(|_| {});
                    continue;
                }
                damper = tracker.damper.clone();
            }
            let rng = Prng::fork(local.system.env().seed, stable_hash(id.as_bytes()));
            let tracker = Tracker::new(now, instance.clone(), damper, spread, rng);
            let (sender, receiver) = watch::channel(Arc::new(Mutex::new(tracker)));
            monitored.insert(id, sender);
            new.push(receiver);
        }
        local.metrics.monitored.set(monitored.len() as i64);
        new
    }

    /// Drives one tracker, until its registration ends or moves to another monitor.
    async fn track(&self, mut changes: watch::Receiver<SharedTracker>) {
        let shared = changes.borrow().clone();
        let mut pending: FuturesUnordered<BoxFuture<'_, MonitorEvent>> = FuturesUnordered::new();
        let (instance, mut write) = (shared.lock().instance.clone(), FuturesUnordered::new());
        if instance.actor.is_some() {
            pending.push(self.actor_end(instance).boxed());
        }
        loop {
            let wake = {
                let (since, now, mut tracker) = (self.tick(), Instant::now(), shared.lock());
                tracker.forgive(since);
                while let Some(position) = tracker.take_run(now) {
                    pending.push(self.run_check(tracker.instance.clone(), position).boxed());
                }
                if write.is_empty() && tracker.decide(now).is_some() {
                    write.push(self.write(shared.clone()));
                }
                tracker
                    .next_decision()
                    .filter(|_| write.is_empty())
                    .into_iter()
                    .chain(tracker.next_run())
                    .min()
            };
            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() {
                    break;
                },
                Some(()) = write.next() => shared.lock().is_writing = false,
                Some(event) = pending.next() => match event {
                    MonitorEvent::Ran(position, health, output) => {
                        shared.lock().report(Instant::now(), position, health, output);
                    }
                    MonitorEvent::ActorEnded => shared.lock().has_actor_ended = true,
                },
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
            }
        }
        drop(pending);
        // Its own deletion ends a registration before that write has returned.
        if shared.lock().is_writing {
            write.next().await;
        }
    }

    /// Notes that the monitor runs, and returns the end of its last break.
    fn tick(&self) -> Instant {
        let mut grace = self.grace.lock();
        if grace.tick(Instant::now()) {
            self.count_grace("this node has stalled");
        }
        grace.since()
    }

    fn count_grace(&self, cause: &str) {
        tracing::info!(cause, "the registry starts the times to live of this node again");
        self.local.metrics.grace_periods.inc();
    }

    async fn run_check(&self, instance: Arc<RegisteredInstance>, position: usize) -> MonitorEvent {
        let _permit = self.runs.acquire().await;
        let (health, output) = probes::run(Some(&instance), &instance.checks[position]).await;
        self.local.metrics.runs(health).inc();
        MonitorEvent::Ran(position, health, output)
    }

    /// Completes when the instance's actor has ended, if it is one of this process.
    async fn actor_end(&self, instance: Arc<RegisteredInstance>) -> MonitorEvent {
        let system = &self.local.system;
        let own = instance.process.as_ref().filter(|process| **process == MemberProcess::of(system));
        let actor = own
            .zip(instance.actor.as_ref())
            .and_then(|(own, it)| own.actor::<HealthCheck>(system, it.number));
        match actor {
            // A process that has just joined again keeps its actors, and registers them again.
            Some(actor) if system.watch(&actor).await.reason != Reason::NodeDown => MonitorEvent::ActorEnded,
            Some(_) | None => pending().await,
        }
    }

    /// Writes what the tracker decides once a majority has confirmed this monitor. A row that has changed meanwhile stays as it is.
    async fn write(&self, shared: SharedTracker) {
        let _permit = self.writes.acquire().await;
        let instance = shared.lock().instance.clone();
        self.confirm(&instance).await;
        let (since, now) = (self.tick(), Instant::now());
        let is_kept = self.shows_dead_service(&instance);
        let (instance, decision) = {
            let mut tracker = shared.lock();
            if is_kept {
                tracker.member_gone_since = now;
            }
            tracker.forgive(since);
            let Some(decision) = tracker.decide(now) else { return };
            tracker.is_writing = true;
            (tracker.instance.clone(), decision)
        };
        let mut applies = false;
        let written = self.local.update(&instance.id, |row, index| {
            applies = false;
            if now.elapsed() > READ_TIMEOUT {
                self.grace.lock().cut_off();
                return Ok(row);
            }
            applies = index == instance.index;
            Ok(if applies { row.and_then(|row| carry_out(row, &decision)) } else { row })
        });
        match (written.await, &decision) {
            (Ok(()), HealthDecision::Deregister { reason }) if applies => {
                self.note_removal(&instance, reason)
            }
            (Ok(()), HealthDecision::Deregister { .. } | HealthDecision::Update { .. }) => {}
            (Err(error), _) => {
                tracing::debug!(instance = ?instance.id, %error, "cannot write the health of an instance");
                self.grace.lock().cut_off();
                sleep(PAUSE).await;
            }
        }
    }

    /// Whether its member is down and its service has no running process. It stays then, or the service would vanish with its problem.
    fn shows_dead_service(&self, instance: &RegisteredInstance) -> bool {
        let mirror = self.local.mirror.lock();
        let member = instance.process.as_ref().and_then(|process| process.member(&mirror.view));
        instance.actor.is_none()
            && member.is_some_and(|member| member.state == MemberState::Down)
            && mirror
                .services
                .get(&instance.service)
                .is_some_and(|it| it.instances.values().all(|it| it.is_member_gone))
    }

    /// Completes when a linearizable read shows the members by which this node is the instance's monitor.
    async fn confirm(&self, instance: &RegisteredInstance) {
        loop {
            if let Ok(Ok(view)) = timeout(READ_TIMEOUT, self.local.cluster.read_view()).await {
                let (mirror, own) = (self.local.mirror.lock(), MemberProcess::of(&self.local.system));
                if view.members == mirror.view.members
                    && mirror.monitor_of(instance).is_some_and(|it| it.process == own)
                {
                    break;
                }
            }
            self.grace.lock().cut_off();
            sleep(PAUSE).await;
        }
        self.reached();
    }

    /// Ends a break once a majority answers, also if no write waits for that any more. Otherwise the next expiry would end it, and be late.
    async fn reconnect(&self) {
        loop {
            sleep(TICK).await;
            let is_cut_off = self.grace.lock().is_cut_off();
            if is_cut_off && matches!(timeout(READ_TIMEOUT, self.local.cluster.read_view()).await, Ok(Ok(_)))
            {
                self.reached();
            }
        }
    }

    fn reached(&self) {
        if self.grace.lock().reached(Instant::now()) {
            self.count_grace("this node did not reach a majority");
        }
    }

    fn note_removal(&self, instance: &RegisteredInstance, reason: &str) {
        tracing::info!(instance = ?instance.id, reason, "deregistered an instance");
        self.local.metrics.removals.inc();
        let is_own = instance.process == Some(MemberProcess::of(&self.local.system));
        if is_own && self.local.mirror.lock().instance(&instance.id).is_none() {
            self.local.owned.lock().remove(&instance.id);
        }
    }
}

fn carry_out(row: InstanceRow, decision: &HealthDecision) -> Option<InstanceRow> {
    match decision {
        HealthDecision::Update { states, is_flapping } => {
            Some(InstanceRow { states: states.clone(), is_flapping: *is_flapping, ..row })
        }
        HealthDecision::Deregister { .. } => None,
    }
}
