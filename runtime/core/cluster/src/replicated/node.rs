//! The replicated state machines of a node, as its programs start, reach and remove them.
//!
//! At any time: services come and go while the node lives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_macros::boxed;
use synod_protocols::prng::Prng;
use synod_protocols::raft::{Config, Raft};
use synod_protocols::session::SessionLimits;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{LogIndex, NodeId, Protocol, StoreId};
use synod_storage::RecoverError;
use synod_transport::PeerName;
use synod_wire::address::{MachineId, stable_hash};
use synod_wire::{ExaminedType, Form};
use tokio::sync::oneshot;

use crate::driver::CreateError;
use crate::hosting::members_by_id;
use crate::node::{KV, Node};
use crate::replicated::audience::Audience;
use crate::replicated::caller::Caller;
use crate::replicated::client_state::ClientState;
use crate::replicated::digests::Digests;
use crate::replicated::handle::{Replicated, Start};
use crate::replicated::hosting::backup_parts::part_of_service;
use crate::replicated::hosting::compared_replica::ComparedService;
use crate::replicated::hosting::comparison::start_comparison;
use crate::replicated::hosting::founding::Founder;
use crate::replicated::hosting::replicas::Replicas;
use crate::replicated::local::log_pins::ReplicaPin;
use crate::replicated::membership::group::Group;
use crate::replicated::membership::names::{Names, SHARD_GROUPS, VOTER_MACHINES};
use crate::replicated::program_checks::ProgramChecks;
use crate::replicated::routing::actor_forwarder::ActorForwarder;
use crate::replicated::state_encoding::StateEncoding;
use crate::service_error::ServiceError;
use crate::state_machine::StateMachine;

/// Bytes of entries that each replica keeps in memory for members that are a little behind; they read older ones from the log, whose newest
/// part the system has in memory too. Memory that comes back soon is still in the processor's cache.
const CACHE_BYTES: usize = 8 << 20;

/// Bytes by which an entry's record exceeds the size that Raft counts, at most.
const RECORD_HEAD_BYTES: usize = 128;

/// How long members that this node was not told of may take to connect before it warns of them.
const CONNECT_GRACE: Duration = Duration::from_secs(5);

impl Node {
    /// Starts this node's replica of a service whose founding the cluster records.
    pub(crate) async fn start_recorded_replica<S: StateMachine + Sync>(
        &self,
        name: &str,
        group: &Group,
        initial: S,
        checks: ProgramChecks,
    ) -> Result<Replicated<S>, ServiceError> {
        let (replicas, machine) = (self.replicas(), MachineId::of(Raft::NAME, name));
        if self.has_restored_part(&part_of_service(name)) {
            self.restore_replica(name, group).await?;
        }
        let Some(records) = replicas.records.get().cloned() else {
            return self.replicated_with(name, group, initial, checks, |_| ()).await;
        };
        let is_empty = self.drivers().is_some_and(|drivers| !drivers.store().knows(machine));
        let (mut is_founder, mut withheld) = (false, None);
        let adjust = |config: &mut Config| {
            is_founder = config.voters.contains(&config.id) && !config.witness;
            if is_founder && is_empty && config.validate().is_ok() {
                withheld = Some(replicas.settings.of(config.clone()));
                (config.voters, config.witnesses) = Default::default();
            }
        };
        let replicated = self.replicated_with(name, group, initial, checks, adjust).await?;
        let founding = founding_of(name, &group.voters)?;
        replicas.own.lock().insert(name.into(), (is_founder, founding));
        let (driver, replica) = (self.driver()?, Arc::new(replicated.replica().clone()));
        let part = part_of_service(name);
        let founder = Founder {
            records,
            driver,
            machine,
            founding,
            part,
            // A declared state machine may have one member although the cluster outlives that disk.
            may_found_again: is_founder && !name.starts_with(VOTER_MACHINES),
            replica,
            withheld,
            is_noted: false,
        };
        self.system().core.run(0, founder.run(self.env().seed));
        Ok(replicated)
    }

    /// Starts a replica, with settings of consensus that differ from those of the node.
    #[doc(hidden)]
    pub async fn replicated_with<S: StateMachine + Sync>(
        &self,
        name: &str,
        group: &Group,
        initial: S,
        checks: ProgramChecks,
        adjust: impl FnOnce(&mut Config) + Send,
    ) -> Result<Replicated<S>, ServiceError> {
        let replicas = self.replicas();
        let members = replicas.rosters.of(self.members(group.everybody())?);
        let raft = self.raft();
        let witnesses: BTreeSet<NodeId> = members_by_id(&group.witnesses)?.into_keys().collect();
        let mut voters: BTreeSet<NodeId> = members_by_id(&group.voters)?.into_keys().collect();
        voters.extend(&witnesses);
        let mut config = Config::lan(self.id(), voters);
        config.witness = witnesses.contains(&config.id);
        config.witnesses = witnesses;
        config.election_timeout = raft.election_timeout;
        config.heartbeat_interval = raft.heartbeat;
        config.snapshot_entries = raft.snapshot_entries;
        config.snapshot_bytes = raft.snapshot_bytes;
        config.cache_bytes = CACHE_BYTES;
        config.snapshot_interval = raft.snapshot_interval;
        (config.keep_entries, config.keep_bytes) = (raft.keep_entries, raft.keep_bytes);
        let log = self.log()?;
        config.store = log.store_id();
        // An entry that no segment holds would stop every replica that it reaches.
        let fitting = log.record_bytes_max().saturating_sub(RECORD_HEAD_BYTES);
        config.max_entry_bytes = config.max_entry_bytes.min(fitting);
        config.rejoin = log.replaces().is_some() && !group.is_younger_than_log;
        if config.rejoin && config.voters.len() == 1 {
            tracing::error!(
                node = %self.name(), service = name,
                "the log of the only member was damaged: nobody can take it in again, and it serves nothing; restore a backup"
            );
        }
        config.hibernate_after = raft.hibernate_after;
        (config.lease_reads, config.clock_drift_ppm) = (raft.lease_reads, raft.clock_drift_ppm);
        (config.priority, config.catch_up) = (raft.priority, raft.catch_up);
        config.max_inflight_appends = raft.max_inflight_appends;
        config.max_inflight_bytes = raft.max_inflight_bytes;
        config.max_uncommitted_bytes = raft.max_uncommitted_bytes;
        adjust(&mut config);
        config.validate().map_err(|error| ServiceError::Settings(error.to_string()))?;
        let (system, service) = (self.system(), Arc::<str>::from(name));
        let forwarder = ActorForwarder::new(system.clone(), service.clone(), members.clone());
        // Only a `SerdeStateMachine` answers in this form, with its state. The constant keeps the code out of other services.
        let mut digests = None;
        if const { matches!(S::ANSWER_FORM, Form::Named) }
            && name.starts_with(VOTER_MACHINES)
            && !config.witness
        {
            let encoding = StateEncoding::of(ExaminedType::of::<S::Answer>(), S::REMOVED)
                .after_updates(checks.accepted_updates);
            let clock = self.env().clock.clone();
            digests = Some(Arc::new(Digests::new(service.clone(), encoding, clock, config.election_timeout)));
        }
        let pin = if config.witness { None } else { self.replica_pin(&service).await };
        let start = Start {
            name: service.clone(),
            driver: self.driver()?,
            config: replicas.settings.of(config),
            seed: system.env().seed,
            names: Names {
                service: service.clone(),
                node: replicas.own_name.clone(),
                members,
                links: system.core.links.clone(),
            },
            forward: Arc::new(forwarder.sharing(replicas.refs.clone())),
            initial,
            sessions: SessionLimits::default(),
        };
        let replicated = Replicated::start_with(start, digests.clone(), pin, checks.admission)
            .await
            .map_err(|error| match error {
                CreateError::Recover(RecoverError::Removed { .. }) => ServiceError::Removed(name.into()),
                other => ServiceError::Create(other),
            })?;
        replicated.replica().shared.greetings.get_or_init(|| system.core.greetings.clone());
        self.watch_for_strangers(&service, &replicated.names().members);
        let audience = if replicas.is_open_to_clients(name) { Audience::Clients } else { Audience::Members };
        replicas.open(&service, replicated.replica().clone(), audience).await?;
        if const { matches!(S::ANSWER_FORM, Form::Named) }
            && let Some(digests) = digests
        {
            let replica = Arc::new(replicated.replica().clone());
            start_comparison(ComparedService { system: system.clone(), name: service, replica, digests })
                .await?;
        }
        Ok(replicated)
    }

    /// `None` unless continuous backups cover the service.
    #[boxed]
    async fn replica_pin(&self, service: &Arc<str>) -> Option<Box<ReplicaPin>> {
        if **service != *KV && !service.starts_with(SHARD_GROUPS) && !service.starts_with(VOTER_MACHINES) {
            return None;
        }
        let (pins, mut compacted) = (self.replicas().pins.clone(), LogIndex::ZERO);
        if !pins.is_empty() {
            let (done, extent) = oneshot::channel();
            self.log().ok()?.extent(MachineId::of(Raft::NAME, service), move |found| drop(done.send(found)));
            compacted = extent.await.ok()?.compacted;
        }
        Some(Box::new(ReplicaPin::new(pins, service.clone(), compacted)))
    }

    /// Warns, after a while, of members that this node was not told of and that have not connected to it: most of the time a wrong name.
    fn watch_for_strangers(&self, service: &Arc<str>, members: &Arc<BTreeMap<NodeId, PeerName>>) {
        let core = &self.system().core;
        let (me, links, members) = (self.id(), core.links.clone(), members.clone());
        let strangers = move || -> BTreeMap<NodeId, String> {
            let unknown = members.iter().filter(|(id, _)| **id != me && links.name_of(**id).is_none());
            unknown.map(|(id, name)| (*id, name.to_string())).collect_map()
        };
        if strangers().is_empty() {
            return;
        }
        let (node, service) = (self.name().clone(), service.clone());
        let replicas = Arc::downgrade(&self.replicas());
        core.run(0, async move {
            tokio::time::sleep(CONNECT_GRACE).await;
            let Some(replicas) = replicas.upgrade() else { return };
            let strangers = replicas.without_former_members(&service, strangers()).await;
            if !strangers.is_empty() {
                tracing::warn!(
                    %node, service = &*service, strangers = strangers.join(", "),
                    "the service has members that are no peers of this node and have not connected to it: check their names"
                );
            }
        });
    }

    /// Ends this node's replica of a state machine, or of a map, for good: log, state and snapshots go, and the name cannot be used
    /// on this node again, for whoever still speaks to the group that bore it must not find another one. Leadership is handed
    /// over before, where somebody takes it. Every member that is to forget the service calls this; those that do not go on
    /// without this one. Says whether there was anything to remove.
    ///
    /// # Errors
    /// [`ServiceError::NotRemoved`]: the replica has ended, and may be there again when the node starts anew.
    #[boxed]
    pub async fn remove_replicated(&self, name: &str) -> Result<bool, ServiceError> {
        let driver = self.driver::<Raft>()?;
        // No longer than an election takes: the others can do without this node's blessing.
        let (replicas, time_limit) = (self.replicas(), self.raft().election_timeout * 2);
        let _late = tokio::time::timeout(time_limit, replicas.yield_leadership(name)).await;
        replicas.close(name);
        let own = replicas.own.lock().remove(name);
        if let Some((records, (_, founding))) = replicas.records.get().cloned().zip(own) {
            // A record that stays only keeps the same founders from using the name again.
            self.system().core.run(0, async move { records.forget(founding).await.unwrap_or_default() });
        }
        driver
            .remove_for_good(name)
            .await
            .map_err(|source| ServiceError::NotRemoved { name: name.into(), source })
    }

    /// Ends this node's replica and deletes its data. It may start again, empty: the caller then gives it another `Config::store`.
    #[doc(hidden)]
    pub async fn erase_replicated(&self, name: &str) -> Result<(), ServiceError> {
        let erased = self.driver::<Raft>()?.erase(name).await;
        self.replicas().close(name);
        erased.map_err(|source| ServiceError::NotRemoved { name: name.into(), source })
    }

    /// Ends this node's replica and keeps its data. Before it starts again, the caller has to put a state in its place.
    #[doc(hidden)]
    pub async fn stop_replicated(&self, name: &str) -> Result<(), ServiceError> {
        self.driver::<Raft>()?.release(name).await;
        self.replicas().close(name);
        Ok(())
    }

    /// A replicated state machine that other nodes run: for clients, and for nodes that are no members of it. The members have to
    /// be peers of this node, and have opened the service if this is a client.
    ///
    /// All handles of this node with the same name and members share their sessions and the known leader.
    ///
    /// # Errors
    /// [`ServiceError`]. Whether the members can be reached shows at the first request.
    pub fn remote<S: StateMachine>(
        &self,
        name: &str,
        members: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Caller<S>, ServiceError> {
        let members = members_by_id(members)?;
        let ids: Vec<NodeId> = members.keys().copied().collect();
        if ids.is_empty() {
            return Err(ServiceError::Settings("no members".into()));
        }
        let (system, replicas) = (self.system(), self.replicas());
        let state = replicas.clients.of(name, &ids, || {
            let number = replicas.remotes.fetch_add(1, Ordering::Relaxed);
            let label = stable_hash(name.as_bytes()) ^ self.id().0.rotate_left(32) ^ number;
            let seed = Prng::fork(system.env().seed, label).next_u64();
            let forwarder = ActorForwarder::new(system.clone(), name, members).sharing(replicas.refs.clone());
            ClientState::new(ids.clone(), Arc::new(forwarder), seed)
        });
        Ok(Caller::client(state))
    }

    /// The name of this node's log, if it replaces one that was damaged or lost.
    pub(crate) fn log_in_place_of_another(&self) -> Option<StoreId> {
        let log = self.log().ok()?;
        log.replaces().map(|_| log.store_id())
    }

    #[doc(hidden)]
    pub fn replicas(&self) -> Arc<Replicas> {
        self.service().expect("every node starts with this service")
    }
}

/// The number of a service in the cluster's records. Other founders may have another service of this name.
pub(crate) fn founding_of<'a>(
    service: &str,
    voters: impl IntoIterator<Item = &'a String>,
) -> Result<MachineId, ServiceError> {
    let founders: Vec<String> = members_by_id(voters)?.values().map(ToString::to_string).collect();
    Ok(MachineId::of(service, &founders.join(" ")))
}
