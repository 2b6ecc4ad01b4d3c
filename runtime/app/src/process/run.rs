//! One node in the foreground, from its file to its end.

use std::path::{PathBuf, absolute};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use synod::node::{Node, NodeBuilder, NodeConfig};

use crate::app::App;
use crate::built_in::BUILT_IN;
use crate::cli::ends::{Ends, Input};
use crate::cli::failure::Failure;
use crate::cli::signals::ReloadSignals;
use crate::process::identity_reload::IdentityFiles;
use crate::process::listeners::Listeners;
use crate::process::logging::{self, Log};
use crate::process::options::{NodeFile, NodeOptions};
use crate::process::restart::restart;
use crate::process::trace_export::TraceExport;
use crate::self_registration::ProgramName;
use crate::settings::{Settings, Source};
use crate::startup::{Program, Services, entry};

/// The sections of a node's file that commands on directories skip, besides those of a program's own features.
#[must_use]
pub fn sections() -> Vec<&'static str> {
    let built_in = BUILT_IN.iter().filter(|it| it.has_section).map(|it| it.name);
    built_in.chain([crate::backup_schedule::SECTION, crate::pool::POOL_SECTION]).collect()
}

/// How long each phase of an end may take.
const GRACE: Duration = Duration::from_secs(2);
/// The same for the phases that wait for the program's actors.
const ACTOR_GRACE: Duration = Duration::from_secs(5);

/// How long a node that has left still answers, so that a drain that was asked of it sees the end.
const LINGER: Duration = Duration::from_secs(2);

/// Runs a node with this configuration file to its end.
///
/// # Errors
/// One sentence on what is wrong with the configuration, an address, the directory, or how the node ended.
pub fn run_node(app: App, config: PathBuf, options: NodeOptions) -> Result<(), Failure> {
    let (name, input, file) = (app.name, options.input(), NodeFile { path: config, set: options.set });
    let mut warnings = Vec::new();
    let log = logging::start(name, TraceExport::start(&app, &file, &mut warnings))?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let ended = run_logged(app, file, input, &log);
    log.end(name, ended)
}

fn run_logged(mut app: App, file: NodeFile, input: Input, log: &Log) -> Result<(), Failure> {
    let config = file.config(&app.sections())?;
    let members = Members::read(&file)?;
    let settings = app.read_settings(Source::File(&file.path, &file.set)).map_err(Failure::of)?;
    let (name, routes) = (ProgramName { name: app.name, version: app.version }, app.operator_routes());
    let mut listeners = Listeners::prepare(&file, &config, name, app.server, routes)?;
    // Relative to the file, it may be another one than expected.
    let directory = absolute(&config.directory).unwrap_or_else(|_| config.directory.clone());
    tracing::info!(node = %config.node, cluster = config.cluster, directory = %directory.display(), "starting");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::new(format!("cannot start the node: {error}")))?;
    actix_rt::System::with_tokio_rt(|| runtime).block_on(async {
        let uncaught = |error| Failure::new(format!("cannot catch signals: {error}"));
        let mut ends = Ends::listen(input).map_err(uncaught)?;
        let identity = IdentityFiles::read(config.tls.clone());
        let builder = (app.configure)(builder(&members, &config)?);
        let reloads = ReloadSignals::catch().map_err(uncaught)?;
        let node = tokio::select! {
            started = builder.start() => started.map_err(Failure::of)?,
            reason = ends.next() => {
                tracing::info!(reason, "ended before the node had started");
                return Ok(());
            }
        };
        log.attach(&node);
        actix_rt::spawn(identity.follow(node.clone(), reloads));
        let served = tokio::select! {
            served = serve(app.program, &node, &config, &members, settings, &mut listeners) => served,
            reason = ends.next() => {
                tracing::info!(reason, "shutting down; a signal after two seconds ends the process at once");
                Ok(())
            }
            reason = node.stuck() => tokio::select! {
                failure = restart(&node, &reason, log) => Err(failure),
                _ = ends.next() => Ok(()),
            },
            failure = node.failed() => {
                // A process that stays would hold the place of one that works.
                tracing::error!(node = %node.name(), %failure, "shutting down");
                Err(Failure::of(failure))
            }
        };
        let close = async {
            node.announce_shutdown();
            listeners.stop().await;
            node.shutdown_with(ACTOR_GRACE, GRACE).await;
        };
        tokio::select! {
            () = close => served,
            reason = ends.insisted() => {
                Err(Failure::new(format!("{reason}: ended before everything was closed")))
            }
        }
    })
}

/// The keys of `[members]` for which `NodeConfig` has no field.
#[derive(Deserialize)]
struct Members {
    #[serde(default)]
    found_with_majority: bool,
    repair_after_ms: Option<u64>,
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

fn builder(members: &Members, config: &NodeConfig) -> Result<NodeBuilder, Failure> {
    let builder = NodeBuilder::from_config(config).map_err(Failure::of)?;
    Ok(if members.found_with_majority { builder.found_with_majority() } else { builder })
}

/// Starts the services and listeners, and serves until the node leaves its cluster. The caller stops the listeners.
async fn serve(
    program: Program,
    node: &Node,
    config: &NodeConfig,
    members: &Members,
    settings: Arc<dyn Settings>,
    listeners: &mut Listeners,
) -> Result<(), Failure> {
    let services = Services::enter(node, entry(config)).await?;
    let cluster = services.cluster.clone();
    if let Some(delay) = members.repair_after_ms {
        cluster.set_repair_delay(Duration::from_millis(delay));
    }
    let serving = async {
        program.start(node, &cluster, &*settings).await?;
        listeners.start(node, config, services, settings).await?;
        Err(listeners.failed().await)
    };
    tokio::select! {
        failed = serving => failed,
        () = cluster.left() => {
            tracing::info!("shutting down: this node is no member of the cluster any more");
            tokio::time::sleep(LINGER).await;
            Ok(())
        }
    }
}
