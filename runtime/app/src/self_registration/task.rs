//! Keeps the program's instance in the registry while the node is a member that does not leave.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use synod::actor::Backoff;
use synod::node::Node;
use synod::services::members::{Cluster, ClusterMember, MemberState};
use synod_discovery::registry::{Instance, Registry, RegistryError};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::address::reachable_host;
use super::settings::RegistrySettings;

const BACKOFF: Backoff = Backoff::between(Duration::from_millis(100), Duration::from_secs(5));
/// Maximum time for which a shutdown waits for a majority to deregister the instance.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the port still accepts connections after that, while callers get the change.
const PROPAGATION_TIME: Duration = Duration::from_millis(250);

/// What a program calls itself.
#[derive(Clone, Copy, Default)]
pub(crate) struct ProgramName {
    pub(crate) name: &'static str,
    pub(crate) version: Option<&'static str>,
}

/// The task that registers the program. It runs on the main thread.
pub(crate) struct SelfRegistration {
    stop: watch::Sender<bool>,
    /// Gives whether it has deregistered the instance at its end.
    task: JoinHandle<bool>,
}

struct Registrar {
    node: Node,
    cluster: Cluster,
    registry: Registry,
    settings: Arc<RegistrySettings>,
    listening: SocketAddr,
    /// It still lacks its address.
    instance: Instance,
}

impl SelfRegistration {
    /// Registers the port in the background. `None` if the settings say otherwise, or the program cannot be a service.
    pub(crate) fn start(node: &Node, program: ProgramName, listening: SocketAddr) -> Option<Self> {
        let settings = node.service::<RegistrySettings>().filter(|settings| settings.register)?;
        let mut instance = Instance::new(program.name, format!("{}@{}", program.name, node.name()));
        instance.metadata.extend(program.version.map(|version| ("version".to_owned(), version.to_owned())));
        (instance.tags, instance.weight) = (settings.tags.clone(), settings.weight);
        if let Err(error) = instance.validate() {
            tracing::warn!(%error, "the program does not register itself: change its name or version");
            return None;
        }
        let (cluster, registry) = (node.cluster().ok()?, Registry::of(node)?);
        let registrar = Registrar { node: node.clone(), cluster, registry, settings, listening, instance };
        let (stop, stopped) = watch::channel(false);
        Some(Self { stop, task: actix_rt::spawn(registrar.run(stopped)) })
    }

    /// Deregisters the instance, and gives callers time to learn of it.
    pub(crate) async fn leave(mut self) {
        self.stop.send_replace(true);
        match timeout(LEAVE_TIMEOUT, &mut self.task).await {
            Ok(Ok(true)) => sleep(PROPAGATION_TIME).await,
            Ok(Ok(false) | Err(_)) => {}
            Err(_late) => {
                self.task.abort();
                tracing::warn!("the program stays in the registry, because no majority answers");
            }
        }
    }
}

impl Registrar {
    /// No change is given up for the next one, so a late registration cannot follow the deregistration.
    async fn run(self, mut stopped: watch::Receiver<bool>) -> bool {
        let (mut views, mut pauses) =
            (self.cluster.views(), BACKOFF.pauses(self.node.system().incarnation()));
        // What the registry has, if that is known.
        let mut written: Option<Option<Instance>> = Some(None);
        let mut told = String::new();
        loop {
            let (is_stopping, view) = (*stopped.borrow_and_update(), views.borrow_and_update().clone());
            let wanted = match view.members.get(self.node.name()) {
                _ if is_stopping => None,
                Some(member) if member.incarnation == self.node.system().incarnation() => {
                    self.wanted(member).inspect_err(|reason| warn_once(&mut told, reason)).unwrap_or_default()
                }
                // The node is about to join, for the first time or again.
                Some(_) | None => written.clone().flatten(),
            };
            let is_change = written.as_ref() != Some(&wanted);
            if is_change && let Err(error) = self.write(wanted.clone()).await {
                warn_once(&mut told, &error.to_string());
                written = None;
                // A shutdown ends the pause.
                let _paused = timeout(pauses.take(), stopped.changed()).await;
                continue;
            }
            if is_stopping {
                return is_change;
            }
            written = Some(wanted);
            pauses.reset();
            tokio::select! {
                biased;
                Ok(()) = stopped.changed() => {}
                Ok(()) = views.changed() => {}
                else => return false,
            }
        }
    }

    /// The instance that this node has as such a member.
    fn wanted(&self, member: &ClusterMember) -> Result<Option<Instance>, String> {
        if matches!(member.state, MemberState::Leaving | MemberState::Removed) {
            return Ok(None);
        }
        let host = match &self.settings.address {
            Some(address) => address.clone(),
            None => reachable_host(self.listening.ip(), &member.endpoint)
                .map_err(|reason| format!("{reason}: set registry.address, or registry.register = false"))?,
        };
        let port = self.settings.port.map_or(self.listening.port(), NonZeroU16::get);
        Ok(Some(self.instance.clone().at(host, port).bound_to_process()))
    }

    async fn write(&self, wanted: Option<Instance>) -> Result<(), RegistryError> {
        let Instance { service, id, .. } = &self.instance;
        if let Some(instance) = wanted {
            let (address, port) = (instance.address.clone(), instance.port);
            self.registry.register(instance).await?;
            tracing::info!(service, id, address, port, "the program is in the registry");
        } else {
            self.registry.restricted_to(service).deregister(id).await?;
            tracing::info!(service, id, "the program has left the registry");
        }
        Ok(())
    }
}

fn warn_once(told: &mut String, reason: &str) {
    if told != reason {
        tracing::warn!(reason, "the registry does not have the program's present state");
        reason.clone_into(told);
    }
}
