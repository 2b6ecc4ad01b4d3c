//! Enters the cluster and starts the program's services.
//!
//! Opens no listener or file and catches no signal, so it also runs on a simulated node.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::{BoxFuture, LocalBoxFuture};
use synod::internal::ProgramMachines;
use synod::internal::wire::schema_changes::accepted_changes::WaivedChanges;
use synod::node::{
    BackupError, Drain, Groups, HttpConfig, Node, NodeConfig, Problem, ProblemKind, Profile, Service,
    TrialCopy,
};
use synod::protocols::small_code::CollectMap;
use synod::services::ServiceError;
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::kv::KvLimits;
use synod::services::members::{Cluster, Entry};
use synod::services::registers::Registers;
use synod::transport::PeerName;
use synod_commands::failure::Failure;
use synod_commands::recover::STORE;

use crate::documents::FollowedDocument;
use crate::pool::ProgramPool;
use crate::settings::Settings;

/// What a program runs on each node.
#[derive(Default)]
pub(crate) struct Program {
    pub(crate) kinds: Option<Kinds>,
    /// Their types. Each also has a step.
    pub(crate) machines: ProgramMachines,
    /// The entries of `App::accept_changes`. The kinds and the machines have them too.
    pub(crate) accepted: Vec<&'static str>,
    pub(crate) waived: Option<WaivedChanges>,
    /// Changes of the kinds that depend on the settings.
    pub(crate) late_kinds: Vec<KindsChange>,
    pub(crate) options: EntityOptions,
    /// `None` for the pool `default`.
    pub(crate) pool: Option<ProgramPool>,
    /// The starts of the built-in features and the documents, which entities may use.
    pub(crate) first_steps: Vec<Step>,
    pub(crate) documents: Vec<FollowedDocument>,
    pub(crate) steps: Vec<Step>,
}

type KindsChange = Box<dyn FnOnce(&Node, Kinds) -> Kinds>;

/// One thing that the program starts.
pub(crate) struct Step {
    /// Completes the sentence "cannot …".
    pub(crate) action: String,
    pub(crate) run: Box<dyn FnOnce(Node) -> StepFuture>,
}

pub(crate) type StepFuture = LocalBoxFuture<'static, Result<(), Box<dyn Error>>>;

/// The services that every member has.
pub(crate) struct Services {
    pub(crate) cluster: Cluster,
    pub(crate) registers: BTreeMap<String, Registers>,
    pub(crate) groups: Groups,
}

/// Keeps a leaving node in its cluster until the program has started. A service that starts later may have data to move, or to back up.
#[derive(Default)]
struct StartupGuard {
    has_started: AtomicBool,
}

impl Service for StartupGuard {
    /// The node serves no HTTP yet, so only other nodes show it. Services that have not started report no facts.
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let text = "the program has not finished its start: if this lasts, see the node's log";
        let problem = (!self.has_started.load(Ordering::Acquire))
            .then(|| Problem::new("node", text).of_kind(ProblemKind::NoFacts));
        Box::pin(async { problem.into_iter().collect() })
    }

    fn drain<'a>(&'a self, _: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(async { self.has_started.load(Ordering::Acquire) })
    }

    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        let has_started = self.has_started.load(Ordering::Acquire);
        Box::pin(async move {
            has_started.then(Vec::new).ok_or_else(|| BackupError::of("the node is still starting"))
        })
    }
}

impl Services {
    /// Enters the cluster. A node that joins waits until a member answers.
    pub(crate) async fn enter(node: &Node, entry: Entry) -> Result<Self, Failure> {
        let (others, limits) = (entry.others.clone(), entry.limits);
        node.add_service(Arc::<StartupGuard>::default());
        let cluster = Cluster::enter(node, entry).await.map_err(Failure::of)?;
        let registers = registers(node, &cluster).await?;
        let groups = Groups::start(node, cluster.map().clone(), others, limits);
        Ok(Self { cluster, registers, groups })
    }
}

impl Step {
    pub(crate) fn new(
        action: impl Into<String>,
        run: impl AsyncFnOnce(Node) -> Result<(), Box<dyn Error>> + 'static,
    ) -> Self {
        Self { action: action.into(), run: Box::new(|node| Box::pin(run(node))) }
    }

    async fn perform(self, node: &Node) -> Result<(), Failure> {
        let Self { action, run } = self;
        run(node.clone()).await.map_err(|error| Failure::new(format!("cannot {action}: {error}")))
    }
}

impl Program {
    /// Starts the built-in features and the entities, then everything else in the order in which the program added it.
    pub(crate) async fn start(
        self,
        node: &Node,
        cluster: &Cluster,
        settings: &dyn Settings,
    ) -> Result<(), Failure> {
        settings.add_to_node(node);
        node.accept_changes(&self.accepted);
        if let Some(waived) = self.waived {
            node.waive_changes(waived);
        }
        node.reach_pools();
        for step in self.first_steps {
            step.perform(node).await?;
        }
        if let Some(kinds) = self.kinds {
            // Of two documents with one type, the first counts.
            let kinds = self.documents.iter().rfold(kinds, |kinds, it| it.add_to_kinds(node, kinds));
            let kinds = self.late_kinds.into_iter().fold(kinds, |kinds, change| change(node, kinds));
            let kinds = node.service::<TrialCopy>().into_iter().fold(kinds, Kinds::with_settings);
            let founders = cluster.founders();
            let voters = founders.voters.iter().map(PeerName::as_str);
            let started = if let Some(pool) = self.pool {
                pool.host(node, cluster, settings.add_to_kinds(kinds), self.options).await
            } else if founders.witnesses.contains(node.name()) {
                node.reach_entities(voters, &self.options)
            } else {
                node.host_entities(voters, settings.add_to_kinds(kinds), self.options).await
            };
            started.map_err(|error| Failure::new(format!("cannot host the entities: {error}")))?;
        }
        for step in self.steps {
            step.perform(node).await?;
        }
        node.guard_undeclared_machines();
        if let Some(guard) = node.service::<StartupGuard>() {
            guard.has_started.store(true, Ordering::Release);
        }
        Ok(())
    }
}

/// Whether the node runs an `App` whose start has not finished.
#[must_use]
pub fn is_starting(node: &Node) -> bool {
    node.service::<StartupGuard>().is_some_and(|guard| !guard.has_started.load(Ordering::Acquire))
}

/// How the node comes into its cluster. Without `join`, all nodes in the file found the first map unless it names the founders.
pub(crate) fn entry(config: &NodeConfig) -> Entry {
    let mut limits = KvLimits::default();
    if let Some(http) = &config.http {
        limits.value_bytes = http.max_body;
    }
    let others: Vec<PeerName> = config.peers.keys().cloned().collect();
    let mut founders = config.founders.clone();
    if founders.voters.is_empty() && config.join.is_empty() {
        founders.voters = others.iter().chain([&config.node]).cloned().collect();
    }
    let http = config.http.as_ref().map_or_else(String::new, |http| advertised(http, config.quic));
    Entry { founders, others, limits, profile: Profile { http, ..config.profile.clone() } }
}

/// Where clients reach the node's HTTP. Nothing, if only its own machine can and its peers are elsewhere.
fn advertised(http: &HttpConfig, quic: SocketAddr) -> String {
    let is_private = http.address.ip().is_loopback() && !quic.ip().is_loopback();
    let scheme = if http.tls.is_some() { "https://" } else { "" };
    if is_private { String::new() } else { format!("{scheme}{}", http.address) }
}

/// The store of registers that every cluster has. The voters of the first map keep it. Nodes without a directory ask the others.
async fn registers(node: &Node, cluster: &Cluster) -> Result<BTreeMap<String, Registers>, Failure> {
    let founders: Vec<&str> = cluster.founders().voters.iter().map(PeerName::as_str).collect();
    let store = match node.registers(STORE, founders).await {
        Err(ServiceError::NoDirectory) => node.remote_registers(STORE),
        store => store.map_err(Failure::of)?,
    };
    cluster.entrust(&store);
    Ok(std::iter::once((STORE.to_owned(), store)).collect_map())
}
