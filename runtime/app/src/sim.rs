//! Runs an application on a simulated node, without its listeners, signals and files.

use std::error::Error;

use synod::node::{Founders, Node};
use synod::services::members::Entry;
use synod::sim::Boot;
use synod::transport::PeerName;

use crate::app::App;
use crate::settings::Source;
use crate::startup::Services;

impl App {
    /// Starts the program on a node of a [`SimCluster`](synod::sim::SimCluster), whose nodes all found the cluster.
    ///
    /// `settings` holds the lines of the section `[app]`. No route is served, so tests call entities and actors through the node.
    ///
    /// # Errors
    /// The sentence with which a real process would end.
    pub async fn start_simulated(self, boot: Boot, settings: &str) -> Result<Node, Box<dyn Error>> {
        let settings = (self.settings)(Source::Lines(settings))?;
        let node = (self.configure)(boot.builder()).start().await?;
        let voters: Vec<PeerName> = boot.names().iter().filter_map(|name| PeerName::new(name)).collect();
        let others = voters.iter().filter(|name| *name != node.name()).cloned().collect();
        let founders = Founders { voters, witnesses: Vec::new() };
        let services = Services::enter(&node, Entry { founders, others, ..Entry::default() }).await?;
        self.program.start(&node, &services.cluster, &*settings).await?;
        // In a real process, the listeners hold them.
        actix_rt::spawn(async move {
            let _services = services;
            std::future::pending::<()>().await;
        });
        Ok(node)
    }
}
