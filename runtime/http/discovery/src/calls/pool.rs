//! [`InstancePool`]: the instances that one client may call, and the balancer that chooses among them.
//!
//! It has no task. Each choice first takes the registry's newest list, so a removed instance gets no further call.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use synod::internal::wire::address::stable_hash;
use synod::protocols::Timestamp;
use synod::protocols::balance::{
    Backend, Balancer, EjectionCause, EjectionEvent, Pick, PickOutcome, Reason, Strategy,
};
use synod::services::members::View;
use synod::transport::PeerName;
use tokio::sync::watch;

use crate::calls::error::CallCause;
use crate::calls::explanation::{InstanceExplanation, Standing};
use crate::calls::policy::CallOptions;
use crate::calls::pool_sources::PoolSources;
use crate::calls::protection::Protection;
use crate::registry::{InstanceList, RegisteredInstance, Registry, ServiceFollower};

/// The instances that a kind of client can call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Address,
    Interface(&'static str),
    AnyActor,
}

pub(super) struct InstancePool {
    pub(super) registry: Option<Registry>,
    protection: Arc<Protection>,
    reach: Reach,
    state: Mutex<State>,
}

/// An instance that is in a balancer's list.
pub(super) struct Callable {
    pub(super) instance: Arc<RegisteredInstance>,
    /// Its typed `ActorRef`, which is costly to make.
    pub(super) actor: OnceLock<Box<dyn Any + Send + Sync>>,
}

/// The balancer's choice for an attempt in progress. Dropping it reports the attempt as cancelled.
pub(super) struct Chosen<'a> {
    pub(super) callable: Arc<Callable>,
    pub(super) pick: Pick,
    pub(super) is_last_resort: bool,
    pool: Option<&'a InstancePool>,
}

struct State {
    follower: ServiceFollower,
    /// With the name of this member.
    views: Option<(watch::Receiver<Arc<View>>, PeerName)>,
    zone: String,
    list: Arc<InstanceList>,
    balancer: Balancer,
    /// In the order of the balancer's list.
    entries: Vec<PoolEntry>,
    /// The registered instances that were available at some time, by [`place_of`].
    seen_healthy: BTreeSet<(u64, u64, u16)>,
    /// Set while no instance is available: until when those that were still get calls.
    last_resort_until: Option<Timestamp>,
    /// The error while `entries` is empty.
    why_empty: CallCause,
    /// This pool's part of the gauge.
    ejected: usize,
}

#[derive(Clone)]
struct PoolEntry {
    backend: Backend,
    callable: Arc<Callable>,
    last_reason: Option<Reason>,
    last_ejection: Option<EjectionCause>,
}

impl InstancePool {
    pub(super) fn new(sources: PoolSources, protection: Arc<Protection>, reach: Reach, seed: u64) -> Self {
        let (registry, follower, zone, views) = match sources {
            PoolSources::Detached { follower, zone } => (None, follower, zone, None),
            PoolSources::Member { registry, mut views, node } => {
                let follower = if protection.policy.addresses.is_empty() {
                    registry.follow(&protection.callee)
                } else {
                    ServiceFollower::fixed(&protection.callee, &protection.policy.addresses)
                };
                (Some(registry), follower, zone_of(&mut views, &node), Some((views, node)))
            }
        };
        let state = Mutex::new(State {
            list: follower.present(),
            follower,
            zone,
            views,
            balancer: Balancer::new(protection.policy.balancer.clone(), seed),
            entries: Vec::new(),
            seen_healthy: BTreeSet::new(),
            last_resort_until: None,
            why_empty: CallCause::NoInstance,
            ejected: 0,
        });
        let pool = Self { registry, protection, reach, state };
        pool.rebuild(&mut pool.state.lock(), pool.protection.clock.now());
        pool
    }

    /// The instance for an attempt. `avoid` is the key of the one at which the last attempt failed.
    pub(super) fn choose(&self, hash_key: Option<u64>, avoid: Option<u64>) -> Result<Chosen<'_>, CallCause> {
        let (now, mut state) = self.up_to_date();
        let pick = state.balancer.choose(now, hash_key, avoid).ok_or(state.why_empty)?;
        if self.counts_streams() {
            state.balancer.hold(pick);
        }
        self.record_events(&mut state);
        let is_last_resort = state.last_resort_until.is_some();
        let entry = &mut state.entries[pick.position];
        entry.last_reason = Some(pick.reason);
        Ok(Chosen { callable: entry.callable.clone(), pick, is_last_resort, pool: Some(self) })
    }

    /// The instance with this key, if it gets calls. If `hash_key` has moved to another one, the balancer does not count the call.
    pub(super) fn choose_pinned(&self, hash_key: Option<u64>, key: u64) -> Option<Chosen<'_>> {
        let (now, state) = self.up_to_date();
        let (callable, is_last_resort) = (usable(&state, key)?, state.last_resort_until.is_some());
        // With any key to avoid, the call is not spent on the trial of an ejected instance.
        let mut pick = state.balancer.clone().choose(now, hash_key, Some(!key))?;
        drop(state);
        if std::mem::replace(&mut pick.key, key) == key {
            return self.choose(hash_key, Some(!key)).ok();
        }
        Some(Chosen { callable, pick, is_last_resort, pool: None })
    }

    /// Ends the load of an attempt that succeeded, after its body.
    pub(super) fn release(&self, pick: Pick) {
        if self.counts_streams() {
            self.state.lock().balancer.release(pick);
        }
    }

    pub(super) fn report_useless(&self, pick: Pick) {
        self.state.lock().balancer.report_useless(pick);
    }

    fn counts_streams(&self) -> bool {
        self.protection.policy.balancer.strategy == Strategy::LeastConnections
    }

    /// The choice that the next call would get. It changes nothing.
    pub(super) fn preview(
        &self,
        options: CallOptions,
    ) -> Result<(Arc<RegisteredInstance>, Reason), CallCause> {
        let (now, state) = self.up_to_date();
        if let Some(callable) = options.pinned.and_then(|key| usable(&state, key)) {
            return Ok((callable.instance.clone(), Reason::HashOwner));
        }
        let pick = state.balancer.clone().choose(now, options.hash_key, None).ok_or(state.why_empty)?;
        Ok((state.entries[pick.position].callable.instance.clone(), pick.reason))
    }

    pub(super) fn explain(&self) -> Vec<InstanceExplanation> {
        let (now, state) = self.up_to_date();
        let statuses: Vec<_> = state.balancer.backends().collect();
        let has_local = state.entries.iter().any(|entry| entry.backend.is_local_zone);
        let explain = |instance: &Arc<RegisteredInstance>| {
            let position = state.balancer.position_of(key_of(instance));
            let (entry, status) = position.map(|at| (&state.entries[at], statuses[at])).unzip();
            let ejection = entry.and_then(|it| it.last_ejection).zip(status.and_then(|it| it.ejected_until));
            let standing = match (entry, ejection) {
                (_, Some((cause, until))) => Standing::Ejected { cause, trial_in: until.since(now) },
                (Some(_), _) if !instance.is_available() => Standing::LastResort,
                (Some(entry), _) if has_local && !entry.backend.is_local_zone => Standing::OtherZone,
                (Some(_), _) => Standing::InUse,
                (None, _) if !self.matches(instance) => Standing::NoMatch,
                (None, _) if instance.maintenance.is_some() => Standing::Maintenance,
                (None, _) => Standing::Unhealthy,
            };
            InstanceExplanation {
                id: instance.id.clone(),
                standing,
                calls: status.map_or(0, |it| it.calls),
                failures: status.map_or(0, |it| it.failures),
                latency: status.and_then(|it| it.latency),
                last_reason: entry.and_then(|it| it.last_reason),
            }
        };
        state.list.instances.iter().map(explain).collect()
    }

    /// Why no instance is available, if that is so.
    pub(super) fn outage(&self) -> Option<CallCause> {
        let (_, state) = self.up_to_date();
        (state.entries.is_empty() || state.last_resort_until.is_some()).then_some(state.why_empty)
    }

    /// The number of ejected instances.
    pub(super) fn ejected(&self) -> usize {
        self.up_to_date().1.ejected
    }

    fn up_to_date(&self) -> (Timestamp, MutexGuard<'_, State>) {
        let mut state = self.state.lock();
        let now = self.protection.clock.now();
        let mut is_stale = state.last_resort_until.is_some_and(|end| end <= now) && !state.entries.is_empty();
        if let Some(list) = state.follower.take_change() {
            (state.list, is_stale) = (list, true);
        }
        if let Some((views, node)) = &mut state.views
            && views.has_changed().unwrap_or(false)
        {
            let zone = zone_of(views, node);
            is_stale |= zone != state.zone;
            state.zone = zone;
        }
        if is_stale {
            self.rebuild(&mut state, now);
        }
        (now, state)
    }

    fn rebuild(&self, state: &mut State, now: Timestamp) {
        let (mut replaced, mut entries) = (BTreeSet::new(), Vec::new());
        let prefers_zone = self.prefers_zone(state);
        for (key, instance) in self.select(state, now) {
            let is_local = prefers_zone && instance.zone == state.zone;
            let backend = Backend::new(key, instance.weight, is_local);
            let old = state.balancer.position_of(key).map(|position| &state.entries[position]);
            replaced.extend(old.filter(|old| is_replaced(&old.callable.instance, &instance)).map(|_| key));
            let old = old.filter(|_| !replaced.contains(&key));
            let callable = match old {
                Some(old) if Arc::ptr_eq(&old.callable.instance, &instance) => old.callable.clone(),
                _ => Arc::new(Callable { instance, actor: OnceLock::new() }),
            };
            let (last_reason, last_ejection) =
                old.map_or((None, None), |it| (it.last_reason, it.last_ejection));
            entries.push(PoolEntry { backend, callable, last_reason, last_ejection });
        }
        if !replaced.is_empty() {
            // A new process under an old id must not inherit an ejection, so the balancer first sees another key in its place.
            // A shorter list would end the ejections of others.
            let renamed = |Backend { key, weight, is_local_zone, .. }| {
                Backend::new(if replaced.contains(&key) { !key } else { key }, weight, is_local_zone)
            };
            state.balancer.set_backends(now, entries.iter().map(|entry| renamed(entry.backend)));
        }
        state.balancer.set_backends(now, entries.iter().map(|entry| entry.backend));
        state.entries = entries;
        self.record_events(state);
    }

    /// The instances that get calls, with their keys.
    fn select(&self, state: &mut State, now: Timestamp) -> Vec<(u64, Arc<RegisteredInstance>)> {
        let matching = state.list.instances.iter().filter(|instance| self.matches(instance));
        let mut selected: Vec<_> = matching.map(|instance| (key_of(instance), instance.clone())).collect();
        state.why_empty = if state.list.instances.is_empty() {
            CallCause::NoInstance
        } else if selected.is_empty() {
            CallCause::NoMatch
        } else if selected.iter().all(|(_, instance)| instance.maintenance.is_some()) {
            CallCause::Maintenance
        } else {
            CallCause::AllUnhealthy
        };
        selected.retain(|(_, it)| it.is_available() || state.seen_healthy.contains(&place_of(it)));
        state.seen_healthy = selected.iter().map(|(_, instance)| place_of(instance)).collect();

        if selected.iter().any(|(_, instance)| instance.is_available()) {
            if state.last_resort_until.take().is_some() {
                tracing::info!(callee = %self.protection.callee, "a service has healthy instances again");
            }
            selected.retain(|(_, instance)| instance.is_available());
            return selected;
        }
        // The fault may lie with the checks, or with the path of the heartbeats.
        selected.retain(|(_, instance)| instance.maintenance.is_none() && !instance.is_member_gone);
        if !selected.is_empty() && state.last_resort_until.is_none() {
            let (callee, calls_go_on_for) = (&self.protection.callee, self.protection.policy.keep_last_list);
            tracing::warn!(%callee, ?calls_go_on_for, "all instances of a service are unhealthy");
            state.last_resort_until = Some(now.after(calls_go_on_for));
        }
        selected.retain(|_| state.last_resort_until.is_some_and(|end| now < end));
        selected
    }

    /// The balancer never sees unhealthy instances, so it would send all calls to the last healthy one of the zone.
    fn prefers_zone(&self, state: &State) -> bool {
        let local = state.list.instances.iter().filter(|it| it.zone == state.zone && self.matches(it));
        let available = local.clone().filter(|instance| instance.is_available()).count();
        let minimum = self.protection.policy.balancer.min_local_percent.min(100) as usize;
        !state.zone.is_empty() && available * 100 >= local.count() * minimum
    }

    fn matches(&self, instance: &RegisteredInstance) -> bool {
        let is_in_reach = match self.reach {
            Reach::Address => !instance.address.is_empty(),
            Reach::Interface(name) => instance.interface() == Some(name),
            Reach::AnyActor => instance.interface().is_some(),
        };
        is_in_reach && self.protection.policy.tags.iter().all(|tag| instance.tags.contains(tag))
    }

    fn record_events(&self, state: &mut State) {
        let Protection { callee, metrics, .. } = &*self.protection;
        while let Some(event) = state.balancer.take_event() {
            let (EjectionEvent::Ejected { key, .. } | EjectionEvent::Returned { key }) = event else {
                continue;
            };
            let Some(position) = state.balancer.position_of(key) else { continue };
            let entry = &mut state.entries[position];
            let instance = entry.callable.instance.id.as_str();
            if let EjectionEvent::Ejected { cause, duration, .. } = event {
                if cause == EjectionCause::FailedTrial {
                    tracing::debug!(%callee, instance, ?duration, "a trial call has failed");
                } else {
                    tracing::warn!(%callee, instance, %cause, ?duration, "an instance is ejected");
                }
                metrics.ejections.inc();
                entry.last_ejection = Some(cause);
            } else {
                tracing::info!(%callee, instance, "an ejected instance gets calls again");
            }
        }
        let ejected = state.balancer.ejected();
        if ejected != state.ejected {
            metrics.ejected.inc_by(ejected as i64 - state.ejected as i64);
            state.ejected = ejected;
        }
    }
}

impl Drop for InstancePool {
    fn drop(&mut self) {
        self.protection.metrics.ejected.dec_by(self.state.get_mut().ejected as i64);
    }
}

impl Chosen<'_> {
    /// Ends the attempt. Returns whether it failed at an instance that gets no further calls.
    ///
    /// After a success, call [`InstancePool::release`].
    pub(super) fn report(&mut self, outcome: PickOutcome) -> bool {
        let Some(pool) = self.pool.take() else { return false };
        let mut state = pool.state.lock();
        state.balancer.report(pool.protection.clock.now(), self.pick, outcome);
        if outcome != PickOutcome::Success && pool.counts_streams() {
            state.balancer.release(self.pick);
        }
        pool.record_events(&mut state);
        matches!(outcome, PickOutcome::Failure | PickOutcome::ErrorAnswer)
            && state.balancer.status(self.pick.key).is_none_or(|status| status.ejected_until.is_some())
    }
}

impl Drop for Chosen<'_> {
    fn drop(&mut self) {
        self.report(PickOutcome::Cancelled);
    }
}

fn usable(state: &State, key: u64) -> Option<Arc<Callable>> {
    state.balancer.status(key).filter(|status| status.ejected_until.is_none())?;
    Some(state.entries[state.balancer.position_of(key)?].callable.clone())
}

fn key_of(instance: &RegisteredInstance) -> u64 {
    stable_hash(instance.id.as_bytes())
}

/// Id, address and port.
fn place_of(instance: &RegisteredInstance) -> (u64, u64, u16) {
    (key_of(instance), stable_hash(instance.address.as_bytes()), instance.port)
}

/// Whether the id stands for another process now. An actor's row is written again when it is registered again.
fn is_replaced(old: &RegisteredInstance, new: &RegisteredInstance) -> bool {
    let is_new_actor = new.interface().is_some() && new.checks.is_empty() && old.index != new.index;
    is_new_actor || (&old.address, old.port) != (&new.address, new.port)
}

fn zone_of(views: &mut watch::Receiver<Arc<View>>, node: &PeerName) -> String {
    views.borrow_and_update().members.get(node).map(|member| member.zone.clone()).unwrap_or_default()
}
