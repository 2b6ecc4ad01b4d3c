//! `synod node`: one member of a cluster, in the foreground, until it is told to end.

use std::path::PathBuf;

use clap::Args;
use synod::node::LinkThread;
use synod_app::internal::{NodeOptions, run_node};
use synod_app::{App, Feature};
use synod_proxy::{Login, Mesh, Proxy};

use crate::failure::Failure;
use crate::tools;

/// Runs one node in the foreground.
///
/// SIGTERM or Ctrl-C stops it: the node hands leadership over, flushes its log and ends. A second signal more than two seconds
/// later ends it at once.
///
/// SIGUSR1 makes it read its certificates and keys again. So does SIGHUP, unless the process has a terminal.
///
/// The node logs to standard error. SYNOD_LOG sets the level, as in `SYNOD_LOG=info,synod=debug`.
#[derive(Args, Debug)]
pub(crate) struct NodeCommand {
    /// Configuration file of the node, in TOML.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    options: NodeOptions,
    /// Add the set-up of this workload of `synod chaos`.
    #[arg(long, hide = true, value_name = "NAME")]
    chaos_workload: Option<String>,
    /// The same as `--chaos-workload entities`.
    #[arg(long, hide = true, conflicts_with = "chaos_workload")]
    chaos_entities: bool,
}

impl NodeCommand {
    /// Runs the node to its end.
    ///
    /// # Errors
    /// One Failure::of on what is wrong with the configuration, an address, the directory, or how the node ended.
    pub(crate) fn run(self) -> Result<(), Failure> {
        // The map is all that runs here, and quick.
        let mut app = App::new("synod").configure_node(|node| node.link_thread(LinkThread::WithProtocols));
        app = app.feature::<Login>().feature::<Mesh>().feature::<Proxy>();
        app = app.feature::<synod_store::Stores>();
        app = app.feature::<synod_bft::BftFeature>();
        if let Some(workload) = self.chaos_workload.as_deref().or(self.chaos_entities.then_some("entities")) {
            app = tools::host(workload, app)?;
        }
        run_node(app, self.config, self.options)
    }
}

/// The sections of a node's file that commands on directories skip.
pub(crate) fn sections() -> Vec<&'static str> {
    let mut sections = synod_app::internal::sections();
    sections.extend([Login::NAME, Mesh::NAME, Proxy::NAME]);
    sections.push(synod_store::Stores::NAME);
    sections.push(synod_bft::BftFeature::NAME);
    sections
}
