//! The steps from a node's file to its open ports, which `App::run` and `App::start` share. They touch no signal and no logging.

use std::path::absolute;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::{System, SystemRunner};
use serde::Deserialize;
use synod::internal::cluster::members::StaysRemoved;
use synod::node::{Node, NodeBuilder, NodeConfig, TrialCopy};
use synod_commands::failure::Failure;

use crate::app::App;
use crate::client_address::TrustedProxies;
use crate::process::listeners::Listeners;
use crate::process::options::NodeFile;
use crate::process::removal::{self, AfterRemoval};
use crate::self_registration::ProgramName;
use crate::server::Server;
use crate::serving_probe::ServingProbe;
use crate::settings::{Settings, Source};
use crate::startup::{Program, Services, entry};
use crate::trial_copy::{check_isolation, is_copy};

/// How long each phase of an end may take.
pub(super) const GRACE: Duration = Duration::from_secs(2);
/// The same for the phases that wait for the program's actors.
pub(super) const ACTOR_GRACE: Duration = Duration::from_secs(5);

/// How long a node that has left still answers, so that a drain that was asked of it sees the end.
const LINGER: Duration = Duration::from_secs(2);

/// The checked contents of a node's file.
pub(super) struct NodePlan {
    pub(super) config: NodeConfig,
    members: Members,
    after_removal: AfterRemoval,
    probe: Option<ServingProbe>,
    trusted_proxies: TrustedProxies,
    settings: Arc<dyn Settings>,
}

impl NodePlan {
    /// Also binds the program's port. Call it once for an `app`.
    pub(super) fn read(app: &mut App, file: &NodeFile) -> Result<(Self, Listeners), Failure> {
        if is_copy(&file.path) {
            check_isolation(&file.set)?;
        }
        let config = file.config(&app.sections())?;
        let members = Members::read(file)?;
        let after_removal = if members.rejoin {
            removal::forget(&config.directory)?
        } else {
            removal::check(&config.directory)?
        };
        let PublicPorts { probe, trusted_proxies } = file.section("listen")?;
        let probe = probe.map(|path| check_probe(app, file, path)).transpose()?;
        let settings = app.read_settings(Source::File(&file.path, &file.set)).map_err(Failure::of)?;
        let (name, routes) = (ProgramName { name: app.name, version: app.version }, app.operator_routes());
        let listeners = Listeners::prepare(file, &config, name, app.server.take(), routes)?;
        // Relative to the file, it may be another one than expected.
        let directory = absolute(&config.directory).unwrap_or_else(|_| config.directory.clone());
        tracing::info!(node = %config.node, cluster = config.cluster, directory = %directory.display(), "starting");
        Ok((Self { config, members, after_removal, probe, trusted_proxies, settings }, listeners))
    }

    pub(super) fn builder(&self) -> Result<NodeBuilder, Failure> {
        let builder = NodeBuilder::from_config(&self.config).map_err(Failure::of)?;
        Ok(if self.members.found_with_majority { builder.found_with_majority() } else { builder })
    }

    /// Starts the services and listeners, and serves until the node leaves its cluster. The caller stops the listeners.
    pub(super) async fn serve(
        self,
        program: Program,
        node: &Node,
        listeners: &mut Listeners,
        on_started: impl Future<Output = ()>,
    ) -> Result<(), Failure> {
        let Self { config, members, after_removal, probe, trusted_proxies, settings } = self;
        if let Some(probe) = probe {
            node.add_service(Arc::new(probe));
        }
        node.add_service(Arc::new(trusted_proxies));
        if is_copy(&config.directory) {
            node.add_service(Arc::<TrialCopy>::default());
        }
        if after_removal == AfterRemoval::Leave {
            node.add_service(Arc::new(StaysRemoved));
        }
        let services = Services::enter(node, entry(&config)).await?;
        let cluster = services.cluster.clone();
        if let Some(delay) = members.repair_after_ms {
            cluster.set_repair_delay(Duration::from_millis(delay));
        }
        let serving = async {
            program.start(node, &cluster, &*settings).await?;
            listeners.start(node, &config, services, settings).await?;
            on_started.await;
            Err(listeners.failed().await)
        };
        tokio::select! {
            failed = serving => failed,
            () = cluster.left() => {
                removal::record(&config.directory);
                tokio::time::sleep(LINGER).await;
                Ok(())
            }
        }
    }
}

/// An actix system on this thread.
pub(super) fn new_system() -> Result<SystemRunner, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::new(format!("cannot start the node: {error}")))?;
    Ok(System::with_tokio_rt(|| runtime))
}

/// The keys of `[listen]` for both the program's port and the API gateway.
#[derive(Deserialize)]
struct PublicPorts {
    probe: Option<String>,
    #[serde(default)]
    trusted_proxies: TrustedProxies,
}

fn check_probe(app: &App, file: &NodeFile, path: String) -> Result<ServingProbe, Failure> {
    let refusal = |reason: &str| file.refusal(reason, "listen.probe");
    if matches!(app.server, Some(Server::Own(_))) && !app.has_gateway {
        return Err(refusal("does not apply to the server of App::serve, so probe /servingz of listen.http"));
    }
    ServingProbe::at(path).ok_or_else(|| refusal("is no path such as \"/servingz\""))
}

/// The keys of `[members]` for which `NodeConfig` has no field.
#[derive(Deserialize)]
struct Members {
    #[serde(default)]
    found_with_majority: bool,
    repair_after_ms: Option<u64>,
    #[serde(default)]
    rejoin: bool,
}

impl Members {
    fn read(file: &NodeFile) -> Result<Self, Failure> {
        let members: Self = file.section("members")?;
        if members.repair_after_ms.is_some_and(|delay| delay < 1_000) {
            let rule = "has to be at least 1000; `synod repair suspend` turns repair off";
            return Err(Failure::new(format!("{}: members.repair_after_ms {rule}", file.path.display())));
        }
        Ok(members)
    }
}
