//! [`Cluster`]: the members of a cluster as one node sees them.

use std::fmt;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use synod_actors::actor::ActorSystem;
use synod_macros::boxed;
use synod_protocols::LogIndex;
use synod_transport::PeerName;
use tokio::sync::watch;

use crate::backup_parts::exports::Exports;
use crate::cluster_facts::NodeDelays;
use crate::kv::{Consistency, Kv, KvError};
use crate::members::delays::sample_delays;
use crate::members::facts_server::serve_facts;
use crate::members::failure_detector::FailureDetector;
use crate::members::founded_services::FoundedServices;
use crate::members::founding::prepare_for;
use crate::members::local_view::LocalView;
use crate::members::migration_check::check_migrated;
use crate::members::problems::{foreign_members, readiness, remind, write_closure};
use crate::members::recorded_parts::record_parts;
use crate::members::rows;
use crate::members::saved_members::remember;
use crate::members::server::{MembersServer, is_latest, name_on};
use crate::members::tasks::announcer::announce;
use crate::members::tasks::coordinator::coordinate;
use crate::members::tasks::decommission::replace_leavers;
use crate::members::tasks::demotion::obey_demotion;
use crate::members::tasks::event_log::log_events;
use crate::members::tasks::fences::keep_fences;
use crate::members::tasks::follower::follow;
use crate::members::tasks::identification::{agree, await_entries, maintain};
use crate::members::tasks::link_monitor::monitor_links;
use crate::members::tasks::prober::{host, watch_over};
use crate::members::tasks::repair::repair;
use crate::members::view::View;
use crate::node::{Founders, Node, Problem, Profile, Service, Serving};
use crate::replicated::Replicas;
use crate::service_error::ServiceError;

/// The cluster of a node. Clones are the same.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::kv::{Call, Consistency, Put};
///
/// async fn use_first_map(node: &Node) -> Result<Option<Bytes>, Box<dyn std::error::Error>> {
///     let map: Kv = node.cluster()?.map().clone();
///     map.put(Put::new("greeting", "hello"), Call::default()).await?;
///     Ok(map.get("greeting", Consistency::Linearizable).await?.value.map(|row| row.value))
/// }
/// ```
#[derive(Clone)]
pub struct Cluster {
    #[doc(hidden)]
    pub local: Arc<LocalView>,
}

impl Service for Cluster {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(readiness(&self.local))
    }

    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        Box::pin(async {
            readiness(&self.local).await?;
            self.local.exclusion().map_or(Ok(Serving::Neutral), Err)
        })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let mut problems = foreign_members(&self.local);
        problems.extend(write_closure(&self.local));
        Box::pin(ready(problems))
    }

    fn end(&self) {
        self.local.end();
    }
}

impl Cluster {
    /// Makes `node` a member of the cluster whose first map is `map`, until the node ends.
    ///
    /// # Errors
    /// [`ServiceError`]; the node is no member then.
    #[boxed]
    pub async fn start(node: &Node, map: Kv) -> Result<Self, ServiceError> {
        check_migrated(node.system())?;
        prepare_for(node.system(), &map).await;
        Self::begin(node, map, Founders::default(), Profile::default()).await
    }

    pub(crate) async fn begin(
        node: &Node,
        map: Kv,
        founders: Founders,
        profile: Profile,
    ) -> Result<Self, ServiceError> {
        let system = node.system();
        if system.core.entity_router.get().is_some() {
            let rule = "call Cluster::found or Cluster::join before host_entities and reach_entities";
            return Err(ServiceError::Settings(rule.to_owned()));
        }
        let local = Arc::new(LocalView::new(system.clone(), map, founders));
        let (detector, registrar) = (host(node).await?, local.clone());
        node.spawn(name_on(node.name()), move || MembersServer(registrar.clone())).await?;
        Exports::start(node).await?;
        serve_facts(node, local.clone()).await?;
        let cluster = Self { local: local.clone() };
        node.add_service(Arc::new(cluster.clone()));
        cluster.spawn_task(maintain(local.clone()));
        cluster.spawn_task(agree(local.clone()));
        cluster.spawn_task(await_entries(local.clone()));
        cluster.spawn_task(remind(local.clone()));
        cluster.spawn_task(follow(local.clone()));
        cluster.spawn_task(announce(local.clone(), profile));
        cluster.spawn_task(coordinate(local.clone()));
        cluster.spawn_task(log_events(local.clone()));
        cluster.spawn_task(record_parts(local.clone()));
        if let Some(replicas) = node.service::<Replicas>() {
            let records = FoundedServices { map: local.map.clone(), own: node.name().clone() };
            replicas.records.get_or_init(|| Arc::new(records));
        }
        cluster.spawn_task(replace_leavers(local.clone()));
        node.add_service(local.repair.clone());
        cluster.spawn_task(repair(local.clone()));
        cluster.spawn_task(watch_over(local.clone(), detector));
        cluster.spawn_task(monitor_links(local.clone()));
        cluster.spawn_task(keep_fences(local.clone()));
        cluster.spawn_task(sample_delays(local.clone()));
        cluster.spawn_task(obey_demotion(local.clone()));
        match system.env().spawner.worker("members") {
            Ok(worker) => cluster.spawn_task(remember(local.clone(), worker)),
            Err(error) => tracing::warn!(node = %node.name(), %error, "does not remember the members"),
        }
        Ok(cluster)
    }

    /// The cluster's name.
    #[doc(hidden)]
    #[must_use]
    pub fn name(&self) -> &str {
        &self.local.system.core.settings.cluster
    }

    /// Who founded the first map. A node that joined was told by the others.
    #[must_use]
    pub fn founders(&self) -> &Founders {
        self.local.founders()
    }

    /// The identity of this founding, restore or recovery of the cluster: 16 hexadecimal digits. `None` until the node knows it.
    #[must_use]
    pub fn identity(&self) -> Option<String> {
        self.local.system.core.greetings.with(|it| it.origin().identity.as_ref().map(ToString::to_string))
    }

    /// The node that is this member. `None` once it is shut down.
    #[must_use]
    pub fn node(&self) -> Option<Node> {
        Node::around(&self.local.system)
    }

    #[doc(hidden)]
    pub fn system(&self) -> &ActorSystem {
        &self.local.system
    }

    /// The first map, which holds what the cluster has agreed on.
    #[must_use]
    pub fn map(&self) -> &Kv {
        &self.local.map
    }

    /// The members as this node knows them now.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.local.view()
    }

    /// Whether this node has joined, and has a link to every member that is not down.
    #[doc(hidden)]
    #[must_use]
    pub fn reaches_all_members(&self) -> bool {
        self.local.reaches_all_members()
    }

    /// The members with every change that was made before this call.
    #[doc(hidden)]
    #[boxed]
    pub async fn read_view(&self) -> Result<View, KvError> {
        rows::read(self.map(), Consistency::Linearizable).await
    }

    /// The running members to which this node's link is broken, or was during the last 30 seconds.
    #[doc(hidden)]
    #[must_use]
    pub fn broken_links(&self) -> Vec<PeerName> {
        self.local.broken_links()
    }

    /// The members that have given up their duties because of broken links.
    #[doc(hidden)]
    #[must_use]
    pub fn fenced(&self) -> Vec<PeerName> {
        self.local.fenced()
    }

    /// Whether this node is one of [`Cluster::fenced`].
    #[doc(hidden)]
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        self.local.is_fenced()
    }

    /// How quick this node's link, disk and processor are now.
    #[doc(hidden)]
    #[must_use]
    pub fn delays(&self) -> NodeDelays {
        self.local.node_delays()
    }

    /// Whether `key` of the first map was last written at `index`, as of this call. It may give false although that is so.
    #[doc(hidden)]
    pub async fn is_latest(&self, key: &str, index: LogIndex) -> bool {
        is_latest(&self.local, key, index).await
    }

    /// The members from now on: every node sees the same views in the same order, and may miss some between two.
    #[must_use]
    pub fn views(&self) -> watch::Receiver<Arc<View>> {
        self.local.views()
    }

    /// Completes when the node has shut down.
    pub async fn ended(&self) {
        self.local.until_end(std::future::pending()).await;
    }

    /// Runs a task on one of the node's threads, such as the controller of a service. It is dropped when the node shuts down.
    pub fn spawn_task(&self, task: impl Future<Output = ()> + Send + 'static) {
        let (local, task) = (self.local.clone(), task.boxed());
        self.system().core.run(0, async move { local.until_end(task).await });
    }

    /// Completes when this node has left the cluster for good: it was drained, or removed while it was down.
    pub async fn left(&self) {
        self.local.left().await;
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("view", &self.view().number).finish_non_exhaustive()
    }
}

impl Node {
    /// The cluster of which this node is a member.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] on a node that was started without a cluster.
    pub fn cluster(&self) -> Result<Cluster, ServiceError> {
        let cluster = self.service::<Cluster>();
        let missing = || ServiceError::Settings("this node was started without a cluster".to_owned());
        cluster.map(|cluster| (*cluster).clone()).ok_or_else(missing)
    }

    /// This node's failure detector.
    ///
    /// # Errors
    /// As [`Node::cluster`].
    pub fn failure_detector(&self) -> Result<FailureDetector, ServiceError> {
        Ok(self.cluster()?.local.detector.clone())
    }
}
