//! [`Mirror`]: a node's copy of the registry, made from its rows, the names of actors and the members.
//!
//! A change costs a few lookups. The list of a service is built once for each batch of changes if it has followers, and otherwise when it is read.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

use synod::actor::ActorSystem;
use synod::internal::cluster::names::NameChange;
use synod::internal::wire::address::stable_hash;
use synod::protocols::prng::Prng;
use synod::services::members::View;
use synod::services::rows::RowChange;
use tokio::sync::watch;

use crate::registry::check::Health;
use crate::registry::instance::{ActorId, Instance, MemberProcess};
use crate::registry::list::{CatalogFollower, InstanceList, RegisteredInstance, ServiceFollower};
use crate::registry::metrics::RegistryMetrics;
use crate::registry::mirrored_service::MirroredService;
use crate::registry::row::{INSTANCES, InstanceRow, MONITORS, MonitorRow, RegistryRow};
use crate::registry::validation::is_service_name;

/// The streams of rows, names and groups.
const STREAMS: usize = 3;
/// Maximum number of services with gauges of their own. Further ones share those with an empty name.
const LABELLED_MAX: usize = 500;

/// One input of the mirror.
pub(super) enum MirrorInput {
    Rows(Vec<RowChange<RegistryRow>>),
    /// The changes of names (0) or groups (1).
    Names(usize, Vec<NameChange>),
    View(Arc<View>),
    /// A log index that was read after the first lists.
    Floor(u64),
}

/// The instances whose monitor has to look at them again.
#[derive(Default)]
pub(super) struct Unmonitored {
    pub(super) ids: BTreeSet<String>,
    /// Whether the monitors changed, so that any instance may have moved.
    pub(super) is_all: bool,
}

pub(super) struct Mirror {
    system: ActorSystem,
    metrics: RegistryMetrics,
    pub(super) view: Arc<View>,
    /// Which streams have given their first list.
    listed: [bool; STREAMS],
    is_synced: bool,
    instances: BTreeMap<String, Arc<RegisteredInstance>>,
    /// The ids of checks and of their instances. Concurrent registrations may share a check's id, and then the first instance has it.
    checks: BTreeSet<(String, String)>,
    pub(super) services: BTreeMap<String, MirroredService>,
    followers: BTreeMap<String, watch::Sender<Arc<InstanceList>>>,
    catalog: watch::Sender<u64>,
    /// Keeps the lists from the disk in `followers`, until the mirror is synced.
    pub(super) restored: Option<Vec<ServiceFollower>>,
    /// The index of every service without an instance: the highest that one had when it lost its last.
    empty_index: u64,
    /// The services that the present input changed, each with the highest log index.
    changed: BTreeMap<String, u64>,
    /// The number of instances that have a row of their own.
    pub(super) registered: usize,
    /// The number of all instances, in the order of [`Health`].
    pub(super) by_health: [usize; 3],
    /// The highest log index of a deleted instance.
    deleted_index: u64,
    pub(super) monitor_rows: BTreeMap<String, MonitorRow>,
    /// Those of present processes, each with the hash of its name.
    pub(super) monitors: Vec<(u64, MonitorRow)>,
    pub(super) unmonitored: Unmonitored,
    /// The keys of rows that this version cannot read.
    pub(super) unreadable: BTreeSet<String>,
}

impl Mirror {
    pub(super) fn new(system: ActorSystem, metrics: RegistryMetrics) -> Self {
        Self {
            system,
            metrics,
            view: Arc::default(),
            listed: [false; STREAMS],
            is_synced: false,
            instances: BTreeMap::new(),
            checks: BTreeSet::new(),
            services: BTreeMap::new(),
            followers: BTreeMap::new(),
            catalog: watch::Sender::new(1),
            empty_index: 1,
            restored: None,
            changed: BTreeMap::new(),
            registered: 0,
            by_health: [0; 3],
            deleted_index: 0,
            monitor_rows: BTreeMap::new(),
            monitors: Vec::new(),
            unmonitored: Unmonitored::default(),
            unreadable: BTreeSet::new(),
        }
    }

    pub(super) const fn is_synced(&self) -> bool {
        self.is_synced
    }

    pub(super) fn has_first_lists(&self) -> bool {
        self.listed == [true; STREAMS] && !self.view.members.is_empty()
    }

    /// Whether it has the write of an instance's row at `index`, or a later one. With 0, whether it lacks the instance.
    pub(super) fn reflects(&self, id: &str, index: u64) -> bool {
        match self.instances.get(id) {
            Some(instance) => index > 0 && instance.index >= index,
            None => self.deleted_index >= index,
        }
    }

    pub(super) fn index(&self) -> u64 {
        *self.catalog.borrow()
    }

    pub(super) fn instance(&self, id: &str) -> Option<&Arc<RegisteredInstance>> {
        self.instances.get(id)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &String> {
        self.instances.keys()
    }

    pub(super) fn instance_by_check(&self, check_id: &str) -> Option<&Arc<RegisteredInstance>> {
        let (check, instance) = self.checks.range((check_id.to_owned(), String::new())..).next()?;
        self.instances.get(instance).filter(|_| check == check_id)
    }

    pub(super) fn service_count(&self) -> usize {
        self.services.len()
    }

    pub(super) fn list(&mut self, service: &str) -> Arc<InstanceList> {
        if let Some(known) = self.services.get_mut(service) {
            return known.list(service);
        }
        let empty =
            || InstanceList { service: service.to_owned(), index: self.empty_index, instances: Vec::new() };
        // Followers and readers of one service see the same index.
        self.followers.get(service).map_or_else(|| Arc::new(empty()), |followed| followed.borrow().clone())
    }

    pub(super) fn lists(&mut self) -> Vec<Arc<InstanceList>> {
        self.services.iter_mut().map(|(name, service)| service.list(name)).collect()
    }

    pub(super) fn follow(&mut self, service: &str) -> ServiceFollower {
        if let Some(followed) = self.followers.get(service) {
            return ServiceFollower(followed.subscribe());
        }
        // Now and then, so that names which were followed once do not add up.
        if self.followers.len().is_power_of_two() {
            self.followers.retain(|_, followed| !followed.is_closed());
        }
        let (followed, follower) = watch::channel(self.list(service));
        self.followers.insert(service.to_owned(), followed);
        ServiceFollower(follower)
    }

    /// Serves saved instances until the mirror is synced. `rows` were available, and are in the order of their services.
    pub(super) fn restore(&mut self, rows: &[InstanceRow]) {
        let mut restored = Vec::new();
        for rows in rows.chunk_by(|a, b| a.instance.service == b.instance.service) {
            let passing = |row: &InstanceRow| {
                Arc::new(RegisteredInstance { health: Health::Passing, ..self.instance_of(row.clone(), 0) })
            };
            let (service, instances) = (&rows[0].instance.service, rows.iter().map(passing).collect());
            let list = InstanceList { service: service.clone(), index: self.empty_index, instances };
            restored.push(self.follow(service));
            if !self.services.contains_key(service) {
                self.followers[service].send_replace(Arc::new(list));
            }
        }
        self.restored = Some(restored);
    }

    pub(super) fn follow_catalog(&self) -> CatalogFollower {
        CatalogFollower(self.catalog.subscribe())
    }

    /// The monitor of an instance: its own node for an actor, and otherwise by rendezvous hashing. `None` if there is nothing to monitor.
    pub(super) fn monitor_of(&self, instance: &RegisteredInstance) -> Option<&MonitorRow> {
        let has_work = !instance.checks.is_empty() || instance.is_member_gone || instance.actor.is_some();
        if !has_work || is_name(&instance.id) {
            return None;
        }
        let home = instance.process.as_ref().filter(|_| instance.actor.is_some());
        let id = stable_hash(instance.id.as_bytes());
        let rank =
            |(name, row): &&(u64, MonitorRow)| (Some(&row.process) == home, Prng::fork(id, *name).next_u64());
        self.monitors.iter().max_by_key(rank).map(|(_, row)| row)
    }

    pub(super) fn apply(&mut self, input: MirrorInput) {
        match input {
            MirrorInput::Rows(changes) => {
                changes.into_iter().for_each(|change| self.apply_row(change));
                self.listed[0] = true;
            }
            MirrorInput::Names(stream, changes) => {
                changes.into_iter().for_each(|change| self.apply_name(change));
                self.listed[1 + stream] = true;
            }
            MirrorInput::View(view) => self.apply_view(view),
            MirrorInput::Floor(index) => self.apply_floor(index),
        }
        self.publish();
    }

    fn apply_row(&mut self, RowChange { key, value, index, .. }: RowChange<RegistryRow>) {
        if let Err(error) = &value {
            tracing::warn!(%error, "the registry leaves out a row");
            self.unreadable.insert(key.clone());
        } else {
            self.unreadable.remove(&key);
        }
        let row = value.ok().flatten();
        if let Some(id) = key.strip_prefix(INSTANCES) {
            self.remove(id, index);
            match row.and_then(RegistryRow::into_instance).filter(|row| row.instance.id == id) {
                Some(row) => self.insert(self.instance_of(row, index), index),
                None => self.deleted_index = self.deleted_index.max(index),
            }
        } else if let Some(node) = key.strip_prefix(MONITORS) {
            match row {
                Some(RegistryRow::Monitor(row)) => self.monitor_rows.insert(node.to_owned(), row),
                Some(RegistryRow::Instance(_)) | None => self.monitor_rows.remove(node),
            };
            self.select_monitors();
        }
    }

    fn apply_name(&mut self, NameChange { id, name, holder, index, .. }: NameChange) {
        self.remove(&id, index);
        let Some(holder) = holder.filter(|_| is_service_name(&name)) else { return };
        let row = InstanceRow {
            instance: Instance::new(name, id),
            registration: 0,
            states: Vec::new(),
            maintenance: None,
            is_flapping: false,
            process: Some(MemberProcess { node: holder.node, incarnation: holder.incarnation }),
            actor: Some(ActorId { number: holder.actor, interface: holder.interface }),
        };
        self.insert(self.instance_of(row, index), index);
    }

    fn apply_view(&mut self, view: Arc<View>) {
        let is_stale = |instance: &&Arc<RegisteredInstance>| {
            instance
                .process
                .as_ref()
                .is_some_and(|process| process.is_present(&view) == instance.is_member_gone)
        };
        let stale: Vec<_> = self.instances.values().filter(is_stale).cloned().collect();
        self.view = view;
        for instance in stale {
            self.remove(&instance.id, self.view.number);
            self.insert(Arc::unwrap_or_clone(instance), self.view.number);
        }
        self.select_monitors();
    }

    /// The first lists do not show deletions. Without a floor, a shorter list could have the index that a client holds from before.
    fn apply_floor(&mut self, floor: u64) {
        (self.is_synced, self.empty_index) = (true, self.empty_index.max(floor));
        self.restored = None;
        for service in self.services.values_mut().filter(|service| service.index < floor) {
            (service.index, service.list) = (floor, None);
        }
        for (name, followed) in take(&mut self.followers) {
            if followed.borrow().index < floor {
                followed.send_replace(self.list(&name));
            }
            self.followers.insert(name, followed);
        }
        self.catalog.send_modify(|index| *index = floor.max(*index + 1));
    }

    fn select_monitors(&mut self) {
        let present = self.monitor_rows.values().filter(|row| row.process.is_present(&self.view));
        let monitors: Vec<_> =
            present.map(|row| (stable_hash(row.process.node.as_bytes()), row.clone())).collect();
        self.unmonitored.is_all |= monitors != self.monitors;
        self.monitors = monitors;
    }

    /// The instance of a row. [`Mirror::insert`] gives it its health.
    fn instance_of(&self, row: InstanceRow, index: u64) -> RegisteredInstance {
        let InstanceRow { instance, registration, states, maintenance, is_flapping, process, actor } = row;
        RegisteredInstance {
            instance,
            health: Health::Critical,
            states,
            maintenance,
            is_flapping,
            is_member_gone: false,
            index,
            registration,
            process,
            actor,
            system: Some(self.system.clone()),
        }
    }

    fn insert(&mut self, mut new: RegisteredInstance, index: u64) {
        if let Some(process) = &new.process {
            new.is_member_gone = !process.is_present(&self.view);
            if let Some(member) = process.member(&self.view).filter(|_| new.instance.zone.is_empty()) {
                new.instance.zone.clone_from(&member.zone);
            }
        }
        let is_held = new.maintenance.is_some() || new.is_flapping || new.is_member_gone;
        new.health = if is_held { Health::Critical } else { new.checked_health() };
        let new = Arc::new(new);
        self.note_change(&new, index);
        self.by_health[new.health as usize] += 1;
        self.registered += usize::from(!is_name(&new.id));
        self.checks.extend(new.checks.iter().map(|check| (check.id.clone(), new.id.clone())));
        let label = if self.services.len() < LABELLED_MAX { new.service.as_str() } else { "" };
        let first = || MirroredService::new(self.empty_index, self.metrics.instances(label));
        let service = self.services.entry(new.service.clone()).or_insert_with(first);
        service.gauges[new.health as usize].inc();
        service.instances.insert(new.id.clone(), new.clone());
        self.instances.insert(new.id.clone(), new);
    }

    fn remove(&mut self, id: &str, index: u64) {
        let Some(old) = self.instances.remove(id) else { return };
        self.note_change(&old, index);
        self.by_health[old.health as usize] -= 1;
        self.registered -= usize::from(!is_name(id));
        for check in &old.checks {
            self.checks.remove(&(check.id.clone(), old.id.clone()));
        }
        if let Some(service) = self.services.get_mut(&old.service) {
            service.gauges[old.health as usize].dec();
            service.instances.remove(id);
        }
    }

    fn note_change(&mut self, instance: &RegisteredInstance, index: u64) {
        let highest = self.changed.entry(instance.service.clone()).or_default();
        *highest = index.max(*highest);
        if !is_name(&instance.id) {
            self.unmonitored.ids.insert(instance.id.clone());
        }
    }

    /// Gives each changed service its index, and its followers the new list. The streams are not in step, so a log index alone may not grow.
    fn publish(&mut self) {
        let mut highest = 0;
        for (name, index) in take(&mut self.changed) {
            let Some(service) = self.services.get_mut(&name) else { continue };
            service.advance(index);
            highest = highest.max(service.index);
            match self.followers.get(&name) {
                Some(followed) if !followed.is_closed() => drop(followed.send_replace(service.list(&name))),
                Some(_) => drop(self.followers.remove(&name)),
                None => {}
            }
            if service.instances.is_empty() {
                self.empty_index = self.empty_index.max(service.index);
                self.services.remove(&name);
                self.metrics.remove_instances(&name);
            }
        }
        if highest > 0 {
            self.catalog.send_modify(|index| *index = highest.max(*index + 1));
        }
    }
}

/// Whether the id is that of a name or of a group's member. No registered id contains a slash.
fn is_name(id: &str) -> bool {
    id.contains('/')
}
