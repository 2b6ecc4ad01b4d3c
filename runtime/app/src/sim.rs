//! Runs an application on a simulated node, without its listeners, signals and files.

use std::error::Error;

use synod::node::{Founders, Node, NodeBuilder};
use synod::services::members::Entry;
use synod::sim::Boot;
use synod::transport::PeerName;
use synod_macros::boxed;

use crate::app::App;
use crate::server::Server;
use crate::settings::{SECTION, Source};
use crate::sim_client;
use crate::startup::Services;

impl App {
    /// Starts the program on a node of a [`SimCluster`](synod::sim::SimCluster), whose nodes all found the cluster.
    ///
    /// `settings` holds the lines of the section `[app]`. The sections of features may follow, as in the node's file.
    /// A [`SimClient`](crate::SimClient) calls the program's routes.
    ///
    /// # Errors
    /// The sentence with which a real process would end.
    pub async fn start_simulated(self, boot: Boot, settings: &str) -> Result<Node, Box<dyn Error>> {
        let voters: Vec<PeerName> = boot.names().iter().filter_map(|name| PeerName::new(name)).collect();
        let others = voters.iter().filter(|name| name.as_str() != boot.name()).cloned().collect();
        let founders = Founders { voters, witnesses: Vec::new() };
        self.start_built(boot.builder(), Entry { founders, others, ..Entry::default() }, settings).await
    }

    /// The same for a simulated node that enters its cluster as `entry` says.
    #[doc(hidden)]
    #[boxed(local)]
    pub async fn start_built(
        mut self,
        builder: NodeBuilder,
        entry: Entry,
        settings: &str,
    ) -> Result<Node, Box<dyn Error>> {
        if let Some(mistake) = self.mistake {
            return Err(mistake.into());
        }
        let text = format!("[{SECTION}]\n{settings}");
        let settings = self.read_settings(Source::Text(&text))?;
        let is_unknown = |name: &&String| *name != SECTION && !self.sections().contains(&name.as_str());
        if let Some(name) = text.parse::<toml::Table>()?.keys().find(is_unknown) {
            return Err(format!("the settings: no feature has the section [{name}]").into());
        }
        let node = (self.configure)(builder).start().await?;
        let services = Services::enter(&node, entry).await?;
        self.program.start(&node, &services.cluster, &*settings).await?;
        if let Some(Server::Routes(routes)) = self.server {
            sim_client::serve(&node, routes, settings);
        }
        // In a real process, the listeners hold them.
        actix_rt::spawn(async move {
            let _services = services;
            std::future::pending::<()>().await;
        });
        Ok(node)
    }
}
