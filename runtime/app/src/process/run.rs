//! One node in the foreground, from its file to its end.

use std::path::PathBuf;

use futures_util::FutureExt;
use synod::internal::wire::schema_changes::accepted_changes::WaivedChanges;
use synod::services::entities::NodeEntities;
use synod_commands::failure::Failure;
use synod_commands::signals::ReloadSignals;
use synod_commands::stop_requests::{Ends, Input};

use crate::app::App;
use crate::built_in::BUILT_IN;
use crate::process::identity_reload::IdentityFiles;
use crate::process::logging::{self, Log};
use crate::process::node_plan::{ACTOR_GRACE, GRACE, NodePlan, new_system};
use crate::process::options::{NodeFile, NodeOptions};
use crate::process::restart::restart;
use crate::process::trace_export::TraceExport;

/// The sections of a node's file that commands on directories skip, besides those of a program's own features.
#[must_use]
pub fn sections() -> Vec<&'static str> {
    let built_in = BUILT_IN.iter().filter(|it| it.has_section).map(|it| it.name);
    built_in.chain([crate::backup_schedule::SECTION, crate::pool::POOL_SECTION]).collect()
}

/// Runs a node with this configuration file to its end.
///
/// # Errors
/// One sentence on what is wrong with the configuration, an address, the directory, or how the node ended.
pub fn run_node(mut app: App, config: PathBuf, options: NodeOptions) -> Result<(), Failure> {
    app.program.waived = options.in_development.then_some(WaivedChanges::OfApply);
    let (name, input, file) = (app.name, options.input(), NodeFile { path: config, set: options.set });
    let mut warnings = Vec::new();
    let log = logging::start(name, TraceExport::start(&app, &file, &mut warnings))?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let ended = run_logged(app, file, input, &log);
    log.end(name, ended)
}

fn run_logged(mut app: App, file: NodeFile, input: Input, log: &Log) -> Result<(), Failure> {
    let (plan, mut listeners) = NodePlan::read(&mut app, &file)?;
    new_system()?.block_on(async {
        let uncaught = |error| Failure::new(format!("cannot catch signals: {error}"));
        let mut ends = Ends::listen(input).map_err(uncaught)?;
        let identity = IdentityFiles::read(plan.config.tls.clone());
        let builder = (app.configure)(plan.builder()?);
        let reloads = ReloadSignals::catch().map_err(uncaught)?;
        let node = tokio::select! {
            started = builder.start() => started.map_err(Failure::of)?,
            reason = ends.next() => {
                tracing::info!(reason, "ended before the node had started");
                return Ok(());
            }
        };
        log.attach(&node);
        actix_rt::spawn(identity.follow(node.clone(), reloads).boxed_local());
        let served = tokio::select! {
            served = plan.serve(app.program, &node, &mut listeners, async {}) => served,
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
            listeners.stop(&node).await;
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
