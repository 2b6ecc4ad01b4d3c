//! The trait of the services that a node runs beside its actors, and the node's list of them.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join, ready};
use parking_lot::Mutex;
use serde_json::Value;
use synod_actors::boxed_join::join_all;
use synod_protocols::NodeId;
use synod_protocols::small_code::CollectMap;
use synod_telemetry::NodeLoad;
use tokio::sync::SetOnce;
use tokio::time::{Instant, timeout};

use crate::node::backup_part::{BackupError, BackupPart};
use crate::node::data_check::DataCheck;
use crate::node::facts::CopySet;
use crate::node::health::{Problem, ProblemKind};

/// How long a service may take to report its problems or its status.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the last problems stand in for those of a slow service.
const PROBLEMS_AGE_MAX: Duration = Duration::from_secs(8);

/// Something that a node runs until the node ends. [`Node::add_service`](crate::node::handle::Node::add_service) takes it, and
/// [`Node::service`](crate::node::handle::Node::service) finds it by its type.
///
/// The node owns its services, so a service must not own the [`Node`](crate::node::handle::Node): it keeps the node's
/// [`ActorSystem`](synod_actors::actor::ActorSystem), or the parts that it needs.
pub trait Service: Any + Send + Sync {
    /// Closes the service's own port and lets open requests end. It is the first step of a shutdown, and the whole node still works.
    ///
    /// The shutdown waits for it without a time limit, so set one yourself.
    fn stop_serving(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Begins no further call to an outside service, and lets the running ones end. Only the first use waits.
    #[doc(hidden)]
    fn finish_calls(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Delivers the messages that the program has left with it. The program's actors have stopped, and the node still hosts its shards.
    #[doc(hidden)]
    fn deliver_accepted(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Gives its duties to other nodes, because this node is shutting down. Actors, links and the log still work.
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Whether the program's actors need the service while they stop. If so, they have ended before [`Service::hand_over`].
    fn outlasts_actors(&self) -> bool {
        false
    }

    /// Why the node is not ready for requests, if this service is the reason. Probes ask often, so answer from what the service knows.
    ///
    /// The reason is also one of the node's problems, unless its kind is [`ProblemKind::CopyBehind`].
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(Ok(())))
    }

    /// Whether callers may come now, for `/servingz`. By default they may if the service is [ready](Service::readiness).
    ///
    /// A copy that is behind and a bad disk keep no caller away, because other nodes answer.
    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        Box::pin(async { self.readiness().await.map(|()| Serving::Neutral) })
    }

    /// What else is wrong with the service, for `synod status` and the metrics. Answer within two seconds.
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(Vec::new()))
    }

    /// The replicated data that the service keeps or knows of, for the cluster's verdict. Answer within a second, and ask no other node.
    fn facts(&self) -> BoxFuture<'_, Vec<CopySet>> {
        Box::pin(ready(Vec::new()))
    }

    /// The names of data that this disk may have alone, and that no [`CopySet`] covers.
    #[doc(hidden)]
    fn unreplicated_data(&self) -> Vec<String> {
        Vec::new()
    }

    /// Why the node would not start again, such as a file that the running service has refused.
    #[doc(hidden)]
    fn start_obstacle(&self) -> Option<String> {
        None
    }

    /// Whether this program may use the service's stored data. `App::start` waits while it is pending, and fails if it is refused.
    #[doc(hidden)]
    fn data_check(&self) -> DataCheck {
        DataCheck::Passed
    }

    /// Adds the service's figures for `synod top`.
    #[doc(hidden)]
    fn report_load(&self, _load: &mut NodeLoad) {}

    /// The service's name and state, which `GET /status` and `synod status --json` show under `services`. Answer within two seconds.
    ///
    /// Every client with a token can read it.
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(ready(None))
    }

    /// The path of the service's type, whose crate says whether the service is the program's own.
    #[doc(hidden)]
    fn type_path(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// Moves data and duties away from the members that leave the cluster. Returns whether the service can do without this node.
    ///
    /// Every member calls it about once a second while the view has a leaving or removed member. Do one step and return, because the other
    /// services wait. A leaving node is removed after all its services returned `true` three times in a row.
    fn drain<'a>(&'a self, _drain: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(ready(true))
    }

    /// The names of the service's parts in a backup of the whole cluster. List those that other nodes hold too, so that none is missed.
    ///
    /// A member also asks after a service starts, and about once a minute, to record what a backup would lack without it.
    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    /// The parts to record for this node, if [`Service::backup_parts`] asks other nodes.
    #[doc(hidden)]
    fn local_backup_parts(&self) -> Option<Vec<String>> {
        None
    }

    /// Prepares a listed part, with everything that was acknowledged before this call. The backup asks the nodes that list it until one does.
    ///
    /// Return [`BackupError::Elsewhere`] for the parts of other services. One name may stand for several parts that have to be taken together.
    fn backup<'a>(&'a self, _part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        Box::pin(ready(Err(BackupError::Elsewhere)))
    }

    /// Whether the service has stored this part, which it got from [`Node::restored_part`](crate::node::handle::Node::restored_part). All nodes then delete it.
    fn has_restored<'a>(&'a self, _part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(ready(false))
    }

    /// The node has ended, by a shutdown or without one. The service releases everybody who waits for it.
    fn end(&self) {}
}

/// How a service serves callers. The highest answer of a node's services counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Serving {
    /// It keeps no caller away. The node serves if it reaches the first map.
    Neutral,
    /// It serves without a majority of the first map.
    Independent,
    /// It only passes requests on, so the node is also ready before it has joined its cluster again.
    Gateway,
}

/// The members that leave the cluster, for [`Service::drain`]. A drain can be called off, so the sets may shrink.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Drain {
    /// The members that are leaving or were removed. This node may be one of them.
    pub leaving: BTreeSet<NodeId>,
    /// The members that are up, and can take over.
    pub up: BTreeSet<NodeId>,
    /// When this node saw `leaving` change last.
    pub since: Instant,
}

/// The services of a node, in the order in which they were added.
#[derive(Default)]
pub(super) struct Services(Mutex<State>);

#[derive(Default)]
struct State {
    services: Vec<Arc<dyn Service>>,
    stopping: Arc<SetOnce<()>>,
    has_ended: bool,
    /// The result of the last call for problems, and when it ended.
    problems: Option<(Instant, Vec<Problem>)>,
    /// The names under which services of the program have reported a status.
    own_names: Vec<&'static str>,
}

impl Services {
    pub(super) fn add(&self, service: Arc<dyn Service>) {
        let mut state = self.0.lock();
        state.services.push(service.clone());
        let has_ended = state.has_ended;
        drop(state);
        if has_ended {
            service.end();
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<dyn Service>> {
        self.0.lock().services.clone()
    }

    pub(super) fn find<S: Service>(&self, fits: impl Fn(&S) -> bool) -> Option<Arc<S>> {
        self.all().into_iter().find_map(|service| {
            let service: Arc<dyn Any + Send + Sync> = service;
            service.downcast().ok().filter(|service: &Arc<S>| fits(service))
        })
    }

    pub(super) async fn readiness(&self) -> Result<(), Problem> {
        let mut lag = Ok(());
        for service in self.all() {
            match timeout(REPORT_TIMEOUT, service.readiness())
                .await
                .map_err(|_late| Problem::late_report())?
            {
                // A later service may know the cause.
                Err(problem) if problem.kind == ProblemKind::CopyBehind => lag = lag.and(Err(problem)),
                other => other?,
            }
        }
        lag
    }

    /// Whether a service counts on a copy of the node `own`, or does not answer.
    pub(super) async fn may_have_copies(&self, own: &str) -> bool {
        let lists_node = |set: &CopySet| set.quorums.iter().any(|(members, _)| members.contains(own));
        for service in self.all() {
            let Ok(sets) = timeout(REPORT_TIMEOUT, service.facts()).await else { return true };
            if sets.iter().any(|set| lists_node(set) || set.has_last_copy) {
                return true;
            }
        }
        false
    }

    pub(super) fn data_check(&self) -> DataCheck {
        self.all().iter().map(|service| service.data_check()).fold(DataCheck::Passed, Ord::max)
    }

    pub(super) async fn serving(&self) -> Result<Serving, Problem> {
        const OWN_COPY: [ProblemKind; 3] =
            [ProblemKind::CopyBehind, ProblemKind::DiskHung, ProblemKind::DiskFull];
        let mut highest = Serving::Neutral;
        for service in self.all() {
            match timeout(REPORT_TIMEOUT, service.serving()).await.map_err(|_late| Problem::late_report())? {
                Err(problem) if OWN_COPY.contains(&problem.kind) => {}
                other => highest = highest.max(other?),
            }
        }
        Ok(highest)
    }

    pub(super) async fn problems(&self) -> Vec<Problem> {
        let report = |service: Arc<dyn Service>| async move {
            let both = timeout(REPORT_TIMEOUT, join(service.readiness(), service.problems())).await;
            both.map_or_else(
                |_late| vec![Problem::late_report()],
                |(ready, others)| {
                    ready
                        .err()
                        .filter(|it| it.kind != ProblemKind::CopyBehind)
                        .into_iter()
                        .chain(others)
                        .collect()
                },
            )
        };
        let mut problems = join_all(self.all().into_iter().map(report)).await.concat();
        problems.dedup();
        self.0.lock().problems = Some((Instant::now(), problems.clone()));
        problems
    }

    pub(super) async fn problems_within(&self, limit: Duration) -> Vec<Problem> {
        timeout(limit, self.problems()).await.unwrap_or_else(|_late| {
            let recent = self.0.lock().problems.clone().filter(|(at, _)| at.elapsed() < PROBLEMS_AGE_MAX);
            recent.map_or_else(|| vec![Problem::late_report()], |(_, problems)| problems)
        })
    }

    pub(super) async fn statuses(&self) -> BTreeMap<String, Value> {
        let report = |service: Arc<dyn Service>| async move {
            let (name, status) = timeout(REPORT_TIMEOUT, service.status()).await.ok()??;
            let mut state = self.0.lock();
            if !is_built_in(&*service) && !state.own_names.contains(&name) {
                state.own_names.push(name);
            }
            Some((name.to_owned(), status))
        };
        // Of two services with one name, the first counts.
        join_all(self.all().into_iter().rev().map(report)).await.into_iter().flatten().collect_map()
    }

    pub(super) fn own_names(&self) -> Vec<&'static str> {
        self.0.lock().own_names.clone()
    }

    pub(super) fn announce_shutdown(&self) {
        let _again = self.stopping().set(());
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping().initialized()
    }

    pub(super) fn stopping(&self) -> Arc<SetOnce<()>> {
        self.0.lock().stopping.clone()
    }

    pub(super) fn end(&self) {
        self.0.lock().has_ended = true;
        self.all().iter().for_each(|service| service.end());
    }
}

/// Whether its type is in the crate `synod`, or in one such as `synod_app`.
fn is_built_in(service: &dyn Service) -> bool {
    service.type_path().split([':', '_']).next() == Some("synod")
}
