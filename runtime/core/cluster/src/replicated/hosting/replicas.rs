//! The replicas of a node as one service: their health, gauges, handover and parts in backups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join, ready};
use parking_lot::Mutex;
use synod_actors::actor::{ActorSystem, SpawnError};
use synod_actors::boxed_join::join_all;
use synod_protocols::raft::{Config, Restoration, Role, Status};
use synod_protocols::small_code::SortCold;
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};
use tokio::time::timeout;

use crate::node::{BackupError, BackupPart, CopySet, DataCheck, Drain, KV, Problem, Service};
use crate::replicated::audience::Audience;
use crate::replicated::client_state::ClientStates;
use crate::replicated::error::ReplicaError;
use crate::replicated::hosting::backup_parts::{VARIANT, part_of_service, service_of_part};
use crate::replicated::hosting::catch_up::CatchUp;
use crate::replicated::hosting::facts::of_replica;
use crate::replicated::hosting::founding_records::FoundingRecords;
use crate::replicated::hosting::gauges::ReplicaGauges;
use crate::replicated::hosting::problems;
use crate::replicated::hosting::progress_server::{PROGRESS_SERVER, ProgressServer};
use crate::replicated::hosting::server::{
    ErasedReplica, HEAD_BYTES, OpenReplica, OpenReplicas, ReplicaServer,
};
use crate::replicated::interner::Interner;
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::local::log_pins::LogPins;
use crate::replicated::local::replica::Replica;
use crate::replicated::membership::names::{Names, SHARD_GROUPS, VOTER_MACHINES, readds_members};
use crate::replicated::program_checks::Suspension;
use crate::replicated::request::LeaderRequest;
use crate::replicated::routing::actor_forwarder::{ServerRefs, server_name};
use crate::replicated::routing::leader_probe::finds_leader;
use crate::state_machine::StateMachine;

/// Maximum number of services that hand leadership over at the same time.
const HANDOVERS_MAX: usize = 256;
/// Maximum number of services with gauges besides shards, the first by name. A scrape of all would take long where there are thousands.
const MEASURED_MAX: usize = 100;
/// Maximum number of services without a leader that a node reports.
const LEADERLESS_MAX: usize = 8;
/// How long the replicas of a node may take to answer a scrape.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(1);

/// The replicas of one node, and what it has once for all of them.
pub struct Replicas {
    pub(crate) system: ActorSystem,
    services: Arc<OpenReplicas>,
    pub catch_up: Arc<CatchUp>,
    pub(crate) pins: Arc<LogPins>,
    /// Whether the last probe of the disk failed, or the present one is late.
    pub(crate) is_disk_slow: Arc<AtomicBool>,
    /// The actors that were brought to life, one after another.
    servers: tokio::sync::Mutex<BTreeSet<String>>,
    /// What is known of other nodes, once for all services.
    pub(crate) refs: ServerRefs,
    pub(crate) rosters: Interner<BTreeMap<NodeId, PeerName>>,
    pub(crate) settings: Interner<Config>,
    pub(crate) clients: ClientStates,
    /// How many states of clients were created. Each draws other sessions.
    pub(crate) remotes: AtomicU64,
    /// The services that are open to clients.
    open: BTreeSet<String>,
    pub(crate) own_name: Arc<str>,
    /// Set when the node enters a cluster.
    pub(crate) records: OnceLock<Arc<dyn FoundingRecords>>,
    /// The services that the program has started since, each with whether this node is a founder, and the number of its records.
    pub(crate) own: Mutex<BTreeMap<Arc<str>, (bool, MachineId)>>,
}

impl Replicas {
    pub fn start(system: &ActorSystem, open: BTreeSet<String>) -> Arc<Self> {
        let (replicas, gauges) = (Arc::new(Self::new(system, open)), Arc::new(ReplicaGauges::new(system)));
        let measured = Arc::downgrade(&replicas);
        system.metrics().source(move || {
            let (measured, gauges) = (measured.upgrade(), gauges.clone());
            Box::pin(async move {
                if let Some(replicas) = measured {
                    replicas.measure(&gauges).await;
                }
            })
        });
        replicas
    }

    /// The same without metrics.
    fn new(system: &ActorSystem, open: BTreeSet<String>) -> Self {
        let services = Arc::<OpenReplicas>::default();
        Self {
            system: system.clone(),
            catch_up: Arc::new(CatchUp::new(system.clone(), services.clone())),
            pins: Arc::default(),
            is_disk_slow: Arc::default(),
            services,
            servers: tokio::sync::Mutex::default(),
            refs: ServerRefs::default(),
            rosters: Interner::default(),
            settings: Interner::default(),
            clients: ClientStates::default(),
            remotes: AtomicU64::new(0),
            open,
            own_name: system.name().as_str().into(),
            records: OnceLock::new(),
            own: Mutex::default(),
        }
    }

    /// Asks the replicas how they stand.
    async fn measure(&self, gauges: &ReplicaGauges) {
        let services = self.services();
        gauges.count(services.len());
        let (shards, others): (Vec<_>, _) = services.into_iter().partition(|it| it.starts_with(SHARD_GROUPS));
        let services: Vec<String> = others.into_iter().take(MEASURED_MAX).chain(shards).collect();
        let asked = services.iter().map(|service| self.status(service));
        if let Ok(told) = timeout(SCRAPE_TIMEOUT, join_all(asked)).await {
            let has_mismatch =
                |service: &str| self.replica(service).and_then(|it| it.digests()?.mismatch()).is_some();
            gauges.tell(services.iter().zip(&told), &has_mismatch);
        }
    }

    /// Lets others reach this node's replica of a service.
    ///
    /// # Errors
    /// [`SpawnError::NameTaken`] when the service is open already.
    pub(crate) async fn open<S: StateMachine>(
        &self,
        service: &Arc<str>,
        replica: Replica<S>,
        audience: Audience,
    ) -> Result<(), SpawnError> {
        self.start_server::<false>(service).await?;
        if audience == Audience::Clients {
            self.start_server::<true>(service).await?;
        }
        let mut services = self.services.0.lock();
        if services.contains_key(service) {
            return Err(SpawnError::NameTaken(service.to_string()));
        }
        services.insert(Arc::clone(service), OpenReplica { audience, replica: Arc::new(replica) });
        self.catch_up.add(service.clone());
        Ok(())
    }

    /// Whether a service of this name is open to clients.
    pub(crate) fn is_open_to_clients(&self, service: &str) -> bool {
        self.open.contains(service)
    }

    /// Lets nobody reach a service any more. Says whether it was open.
    pub(crate) fn close(&self, service: &str) -> bool {
        self.catch_up.remove(service);
        self.services.0.lock().remove(service).is_some()
    }

    /// The services that are open, in order.
    pub(crate) fn services(&self) -> Vec<String> {
        self.services.0.lock().keys().map(ToString::to_string).collect()
    }

    /// The role, term and leader of each open replica, in order.
    pub(crate) fn standings(&self) -> Vec<(Arc<str>, LeaderStatus)> {
        self.services.0.lock().iter().map(|(name, open)| (name.clone(), open.replica.standing())).collect()
    }

    /// The replicas that continuous backups cover, each with the last entry that has to be saved, and the last applied one.
    pub(crate) fn written(&self) -> Vec<(String, LogIndex, LogIndex)> {
        let mut found = Vec::new();
        for (name, open) in self.services.0.lock().iter() {
            found.extend(
                open.replica.written().map(|(written, applied)| (name.to_string(), written, applied)),
            );
        }
        found
    }

    /// Lets those replicas learn that the pins have changed.
    pub(crate) fn move_pins(&self) {
        for open in self.services.0.lock().values().filter(|open| open.replica.written().is_some()) {
            open.replica.move_pin();
        }
    }

    /// How this node's replica of a service stands; `None` if it is not open.
    async fn status(&self, service: &str) -> Option<Result<Status, ReplicaError>> {
        let found = self.services.0.lock().get(service).cloned()?;
        Some(found.replica.status().await)
    }

    /// This node's replica of a service, if it is open.
    pub(crate) fn replica(&self, service: &str) -> Option<Arc<dyn ErasedReplica>> {
        self.services.0.lock().get(service).map(|found| found.replica.clone())
    }

    /// Hands leadership of a service over, if this node has it and somebody takes it.
    pub(crate) async fn yield_leadership(&self, service: &str) {
        let found = self.services.0.lock().get(service).cloned();
        if let Some(found) = found {
            // A node that does not lead has nothing to hand over, and one that nobody can follow keeps it.
            drop(found.replica.answer(Audience::Members, LeaderRequest::Transfer(None)).await);
        }
    }

    /// A replica that has not passed the checks of its program yet. A deploy must not go on before their result.
    fn unchecked(&self) -> Option<Problem> {
        self.services.0.lock().iter().find_map(|(service, OpenReplica { replica, .. })| {
            let suspension = replica.suspension()?;
            let is_awaited = match suspension {
                Suspension::AwaitsAdmission => true,
                // Without a leader the replay cannot end, and the deploy may be what repairs the group.
                Suspension::AwaitsReplay => replica.standing().leader.is_some(),
                Suspension::Refused(_) | Suspension::ReplayDiffers => false,
            };
            is_awaited.then(|| problems::unchecked(service, &suspension))
        })
    }

    /// Whether this node's replica has another state than its leader had, and is still a member.
    pub(crate) async fn differs(&self, service: &str) -> bool {
        let has_mismatch =
            |it: &Arc<dyn ErasedReplica>| it.digests().is_some_and(|it| it.mismatch().is_some());
        let Some(replica) = self.replica(service).filter(has_mismatch) else { return false };
        comparison_problem(service, &self.own_name, &*replica).await.is_some()
    }

    /// The program's own services that have no leader. Nodes that never were their members leave that to the others.
    async fn leaderless(&self) -> Vec<Problem> {
        let (own, mut suspects) = (self.own.lock().clone(), Vec::new());
        for (service, (is_founder, _)) in own {
            let lacks_leader = |it: &Arc<dyn ErasedReplica>| it.standing().leader.is_none();
            let Some(replica) = self.replica(&service).filter(lacks_leader) else { continue };
            let Ok(status) = replica.status().await else { continue };
            let is_member = status.membership.member(status.id).is_some();
            // The controller of a declared state machine reports for it.
            if (is_founder || is_member) && !service.starts_with(VOTER_MACHINES) {
                suspects.push((!is_member, service));
            }
        }
        // Members first: a former one knows no leader of a service that works.
        suspects.sort_cold_by_key(|(is_outside, ..)| *is_outside);
        suspects.truncate(LEADERLESS_MAX);
        let report = |(_, service): (bool, Arc<str>)| async move {
            (!self.has_leader(&service).await).then(|| problems::leaderless(&service))
        };
        join_all(suspects.into_iter().map(report)).await.into_iter().flatten().collect()
    }

    /// Whether this node knows or finds a leader of the service, within the time of an election.
    pub(crate) async fn has_leader(&self, service: &str) -> bool {
        let replica = self.replica(service);
        let knows_leader = || replica.as_ref().is_some_and(|it| it.standing().leader.is_some());
        finds_leader(&self.system, &self.refs, service, knows_leader).await
    }

    /// Sees to it that there is an actor for the service.
    async fn start_server<const CLIENTS: bool>(&self, service: &str) -> Result<(), SpawnError> {
        let name = server_name(service, self.system.name(), CLIENTS);
        let mut servers = self.servers.lock().await;
        if servers.is_empty() {
            let (system, services) = (self.system.clone(), self.services.clone());
            let server = ProgressServer { system, services, is_disk_slow: self.is_disk_slow.clone() };
            // The name is taken if an earlier call failed after this line.
            let _taken = self.system.spawn_by_links(PROGRESS_SERVER.to_owned(), move || server.clone()).await;
        }
        if !servers.contains(&name) {
            let services = self.services.clone();
            let answer_bytes_max =
                self.system.core.settings.limits.message_bytes_max.saturating_sub(HEAD_BYTES);
            let server_name =
                move || ReplicaServer::<CLIENTS> { services: services.clone(), answer_bytes_max };
            self.system.spawn_by_links(name.clone(), server_name).await?;
            servers.insert(name);
        }
        Ok(())
    }
}

/// A replica that has left its group gets no adopted state, and its own no longer counts.
async fn comparison_problem(service: &str, node: &str, replica: &dyn ErasedReplica) -> Option<Problem> {
    let problem = problems::of_comparison(service, node, replica.digests()?)?;
    let status = replica.status().await.ok()?;
    status.membership.member(status.id).map(|_| problem)
}

impl Service for Replicas {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        // Pools and groups report their own replicas, because those that come later must not take the node out of service.
        let is_selected = |service: &str| {
            !service.starts_with(SHARD_GROUPS)
                && !service.strip_prefix(KV).is_some_and(|it| it.starts_with('/'))
        };
        Box::pin(async move {
            self.catch_up.readiness(&is_selected).await?;
            self.unchecked().map_or(Ok(()), Err)
        })
    }

    fn data_check(&self) -> DataCheck {
        let is_pending = |it: &OpenReplica| it.replica.suspension() == Some(Suspension::AwaitsAdmission);
        if self.services.0.lock().values().any(is_pending) { DataCheck::Pending } else { DataCheck::Passed }
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let opened = self.services.0.lock().clone();
        let report = move |(service, OpenReplica { replica, .. }): (Arc<str>, OpenReplica)| async move {
            if let Some(stop) = replica.stop() {
                return vec![problems::stopped(&service, stop)];
            }
            let mut found = Vec::from_iter(comparison_problem(&service, &self.own_name, &*replica).await);
            found.extend(replica.snapshot_refusal().map(|it| problems::without_snapshots(&service, &it)));
            if !found.is_empty() {
                return found;
            }
            // `/status` has the flaws of the first map, and others mend their own.
            if replica.standing().role != Role::Leader || *service == *KV || readds_members(&service) {
                return Vec::new();
            }
            let flaws = replica.status().await.map(|status| status.flaws).unwrap_or_default();
            problems::of_flaws(&service, &flaws, &self.system.core.links)
        };
        Box::pin(async move {
            let (flawed, leaderless) =
                join(join_all(opened.into_iter().map(report)), self.leaderless()).await;
            [flawed.concat(), leaderless].concat()
        })
    }

    fn facts(&self) -> BoxFuture<'_, Vec<CopySet>> {
        let opened = self.services.0.lock().clone();
        let reports = join_all(opened.into_iter().map(|(service, open)| {
            let founding = self.own.lock().get(&service).map_or(0, |(_, founding)| founding.0);
            of_replica(&self.system, &self.catch_up, service, founding, open.replica)
        }));
        Box::pin(async move { reports.await.into_iter().flatten().collect() })
    }

    fn drain<'a>(&'a self, drain: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(async move { self.own_places(&drain.leaving).await == 0 })
    }

    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        let own = self.own.lock().clone();
        // Other founders may have another service of the same name.
        let part = |service: String| match own.get(&*service) {
            Some((_, founding)) => format!("{}{VARIANT}{}", part_of_service(&service), founding.0),
            None => part_of_service(&service),
        };
        let services = self.services().into_iter().filter(|service| !service.starts_with(SHARD_GROUPS));
        Box::pin(ready(Ok(services.map(part).collect())))
    }

    fn backup<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        Box::pin(async move {
            let service = service_of_part(part).ok_or(BackupError::Elsewhere)?;
            let (replica, core) = (self.replica(service).ok_or(BackupError::Elsewhere)?, &self.system.core);
            let members = Arc::new([(node_id(self.system.name()), self.system.name().clone())].into());
            let names = Names {
                service: service.into(),
                node: self.own_name.clone(),
                members,
                links: core.links.clone(),
            };
            Ok(vec![replica.backup(core.settings.cluster.clone(), names).await?])
        })
    }

    fn has_restored<'a>(&'a self, part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some((service, replica)) = service_of_part(part).and_then(|it| Some((it, self.replica(it)?)))
            else {
                return false;
            };
            let Ok(status) = replica.status().await else { return false };
            // A majority has the snapshot once it has committed an entry after it.
            if !Restoration::parts(LogIndex::ZERO, status.snapshot_index)
                || status.commit <= status.snapshot_index
            {
                return false;
            }
            let founding = self.own.lock().get(service).map(|(_, founding)| *founding);
            match self.records.get().zip(founding).filter(|_| status.membership.members().len() > 1) {
                Some((records, founding)) => records.holders(founding).await.is_some_and(|it| !it.is_empty()),
                None => true,
            }
        })
    }

    fn outlasts_actors(&self) -> bool {
        true
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        let hand_over = move |service: String| async move { self.yield_leadership(&service).await };
        Box::pin(futures_util::stream::iter(self.services()).for_each_concurrent(HANDOVERS_MAX, hand_over))
    }
}
