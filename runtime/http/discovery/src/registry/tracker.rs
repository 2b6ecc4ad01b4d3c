//! [`Tracker`]: a monitor's decisions on one registration: expiry, thresholds, flapping and deregistration.
//!
//! It does no I/O, and time is an argument. It compares what it learns with the row, and says what to write until the row shows that.

use std::sync::Arc;
use std::time::Duration;

use synod::protocols::prng::Prng;
use tokio::time::Instant;

use crate::registry::check::{Check, CheckState, Health};
use crate::registry::flapping::FlapDamper;
use crate::registry::list::RegisteredInstance;

/// An instance is deregistered after its process was no member for so long. A restart within this time keeps its maintenance.
const MEMBER_GONE_MAX: Duration = Duration::from_secs(60);
/// Minimum time between two writes that change only the output of a check.
const OUTPUT_INTERVAL: Duration = Duration::from_secs(300);
/// Minimum and maximum time after a break until a run that failed is repeated.
const REPEAT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// What to do with the row.
#[derive(Debug)]
pub(super) enum HealthDecision {
    Update { states: Vec<CheckState>, is_flapping: bool },
    Deregister { reason: &'static str },
}

pub(super) struct Tracker {
    /// The instance as the mirror has it.
    pub(super) instance: Arc<RegisteredInstance>,
    pub(super) damper: FlapDamper,
    /// Whether a decision is being written. A heartbeat may come too late for it, and has to be written too.
    pub(super) is_writing: bool,
    pub(super) has_actor_ended: bool,
    checks: Vec<CheckTracker>,
    /// No time before this counts against the instance.
    since: Instant,
    pub(super) member_gone_since: Instant,
    rng: Prng,
}

struct CheckTracker {
    last_heartbeat: Instant,
    /// `None` for a time to live, and while a run is under way.
    next_run: Option<Instant>,
    /// The health of the last heartbeat or run. The row may not show it yet.
    reported: Option<Health>,
    /// Runs in a row that contradict whether the row says critical.
    streak: u32,
    /// A result that has to be written.
    result: Option<(Health, String)>,
    /// The start of the critical state, or a later sign of life.
    critical_since: Instant,
    /// From when a new output is worth a write.
    next_output: Instant,
}

impl Tracker {
    /// Every time to live starts now. Each active check first runs within its interval, and within `spread`.
    pub(super) fn new(
        now: Instant,
        instance: Arc<RegisteredInstance>,
        damper: FlapDamper,
        spread: Duration,
        mut rng: Prng,
    ) -> Self {
        let track = |(check, _): (&Check, _)| CheckTracker {
            last_heartbeat: now,
            next_run: check
                .is_active()
                .then(|| now + rng.duration(Duration::ZERO, check.interval.min(spread))),
            reported: None,
            streak: 0,
            result: None,
            critical_since: now,
            next_output: now,
        };
        let checks = instance.check_states().map(track).collect();
        let (is_writing, has_actor_ended) = (false, false);
        let mut tracker = Self {
            instance,
            damper,
            is_writing,
            has_actor_ended,
            checks,
            since: now,
            member_gone_since: now,
            rng,
        };
        tracker.observe(now, tracker.instance.clone());
        tracker
    }

    /// Whether it can go on with a later state of the instance. An instance that registers again and again must not starve its checks.
    pub(super) fn fits(&self, later: &RegisteredInstance) -> bool {
        let known = &self.instance;
        (&known.checks, &known.process, &known.actor) == (&later.checks, &later.process, &later.actor)
    }

    /// Takes a later state that [`fits`](Self::fits).
    pub(super) fn observe(&mut self, now: Instant, instance: Arc<RegisteredInstance>) {
        for ((check, old), new) in self.checks.iter_mut().zip(&self.instance.states).zip(&instance.states) {
            if instance.registration != self.instance.registration {
                (check.last_heartbeat, check.critical_since) = (now, now);
            }
            if new.heartbeats != old.heartbeats {
                check.last_heartbeat = now;
            }
            if new.health != old.health {
                (check.streak, check.result, check.critical_since, check.next_output) = (0, None, now, now);
            } else if new.output != old.output {
                check.result.take_if(|(health, _)| *health == new.health);
                check.next_output = now + OUTPUT_INTERVAL;
            }
        }
        if !self.instance.is_member_gone {
            self.member_gone_since = now;
        }
        if instance.checked_health() == Health::Critical {
            self.damper.fail(now)
        } else {
            self.damper.pass(now)
        }
        self.instance = instance;
    }

    /// Forgets the failures from before the end of the monitor's last break, and repeats those runs soon.
    pub(super) fn forgive(&mut self, since: Instant) {
        if since <= self.since {
            return;
        }
        self.since = since;
        for check in self.checks.iter_mut().filter(|check| check.reported == Some(Health::Critical)) {
            (check.reported, check.streak, check.result) = (None, 0, None);
            let soon = since + self.rng.duration(REPEAT.0, REPEAT.1);
            check.next_run = check.next_run.map(|due| due.min(soon));
        }
    }

    /// Takes a heartbeat. Returns whether the row can stay as it is.
    pub(super) fn heartbeat(&mut self, now: Instant, id: &str, health: Health, output: &str) -> bool {
        let mut checks = self.instance.check_states().zip(&mut self.checks);
        let Some(((_, state), check)) = checks.find(|((it, _), _)| it.id == id && !it.is_active()) else {
            return false;
        };
        check.last_heartbeat = now;
        if health != Health::Critical {
            check.critical_since = now;
        }
        // The sender writes a change itself, so the row may be ahead of this mirror.
        let is_repeated = check.reported.replace(health).is_none_or(|last| last == health);
        is_repeated && !self.is_writing && !check.is_news(now, state, health, output)
    }

    /// The position of an active check that is due. It is not due again before its result.
    pub(super) fn take_run(&mut self, now: Instant) -> Option<usize> {
        self.checks.iter_mut().position(|check| check.next_run.take_if(|due| *due <= now).is_some())
    }

    /// Takes the result of a run.
    pub(super) fn report(&mut self, now: Instant, position: usize, health: Health, output: String) {
        let (definition, state) = (&self.instance.checks[position], &self.instance.states[position]);
        let (check, interval) = (&mut self.checks[position], definition.interval);
        check.next_run = Some(now + self.rng.duration(interval * 9 / 10, interval * 11 / 10));
        check.reported = Some(health);
        let (has_failed, is_critical) = (health == Health::Critical, state.health == Health::Critical);
        let threshold = if has_failed { definition.failures } else { definition.successes };
        check.streak = if has_failed == is_critical { 0 } else { check.streak.saturating_add(1) };
        let counts = has_failed == is_critical || check.streak >= threshold;
        check.result = (counts && check.is_news(now, state, health, &output)).then_some((health, output));
    }

    /// What has to be written now.
    pub(super) fn decide(&self, now: Instant) -> Option<HealthDecision> {
        if self.has_actor_ended {
            return Some(HealthDecision::Deregister { reason: "its actor has ended" });
        }
        if let Some((_, reason)) = self.removal().filter(|(due, _)| *due <= now) {
            return Some(HealthDecision::Deregister { reason });
        }
        let is_flapping = match self.instance.is_flapping {
            true => self.damper.release().is_none_or(|release| now < release),
            false => self.damper.should_hold(now),
        };
        let mut states = None;
        for (position, (definition, state, check)) in self.each_check().enumerate() {
            let is_expired = self.expiry(definition, state, check).is_some_and(|expiry| expiry <= now);
            let expired =
                is_expired.then(|| (Health::Critical, format!("no heartbeat for {:?}", definition.interval)));
            if let Some(result) = expired.or_else(|| check.result.clone()) {
                let state = &mut states.get_or_insert_with(|| self.instance.states.clone())[position];
                (state.health, state.output) = result;
            }
        }
        (states.is_some() || is_flapping != self.instance.is_flapping).then(|| HealthDecision::Update {
            states: states.unwrap_or_else(|| self.instance.states.clone()),
            is_flapping,
        })
    }

    /// When the next run is due.
    pub(super) fn next_run(&self) -> Option<Instant> {
        self.checks.iter().filter_map(|check| check.next_run).min()
    }

    /// When time alone leads to the next decision.
    pub(super) fn next_decision(&self) -> Option<Instant> {
        let expiries =
            self.each_check().filter_map(|(definition, state, it)| self.expiry(definition, state, it));
        let release = self.damper.release().filter(|_| self.instance.is_flapping);
        expiries.chain(release).chain(self.removal().map(|(due, _)| due)).min()
    }

    fn expiry(&self, definition: &Check, state: &CheckState, check: &CheckTracker) -> Option<Instant> {
        let can_expire = !definition.is_active() && state.health != Health::Critical;
        can_expire.then(|| check.last_heartbeat.max(self.since) + definition.interval)
    }

    /// When and why the instance is deregistered, unless it recovers.
    fn removal(&self) -> Option<(Instant, &'static str)> {
        let critical = self.each_check().filter_map(|(definition, state, check)| {
            // An active check has to fail on this monitor, and not only wait for its run.
            let has_failed = !definition.is_active() || check.reported == Some(Health::Critical);
            let is_dead = state.health == Health::Critical && has_failed;
            let due =
                check.critical_since.max(self.since) + definition.deregister_after.filter(|_| is_dead)?;
            Some((due, "a check was critical for too long"))
        });
        let gone = (self.member_gone_since.max(self.since) + MEMBER_GONE_MAX, "its process is no member");
        critical.chain(self.instance.is_member_gone.then_some(gone)).min()
    }

    fn each_check(&self) -> impl Iterator<Item = (&Check, &CheckState, &CheckTracker)> {
        self.instance
            .check_states()
            .zip(&self.checks)
            .map(|((definition, state), it)| (definition, state, it))
    }
}

impl CheckTracker {
    /// Whether a result is worth a write.
    fn is_news(&self, now: Instant, state: &CheckState, health: Health, output: &str) -> bool {
        health != state.health || (output != state.output && now >= self.next_output)
    }
}
