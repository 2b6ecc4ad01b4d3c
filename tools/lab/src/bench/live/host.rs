//! A process of the benchmark, which hosts entities and serves the API gateway.

use std::path::PathBuf;

use clap::Args;
use synod::prelude::*;
use synod_app::App;
use synod_app::internal::{NodeOptions, run_node};
use synod_proxy::{Proxy, set_default_routes};

use crate::failure::Failure;

const ROUTES: &str = r#"
# All readers come from one address.
defaults = { auth = "none", rate_limit = false }
route = [
  { name = "set", path = "/set/{id}", methods = ["POST"], to = { entity = "ticker", id = "{id}", message = "ticker.Set" } },
  { name = "value", path = "/value/{id}", methods = ["GET"], to = { entity = "ticker", id = "{id}", message = "ticker.Value", live = true } },
  { name = "long", path = "/long/{id}", methods = ["GET"], to = { entity = "ticker", id = "{id}", message = "ticker.Long", live = true } },
  { name = "live", path = "/live", methods = ["GET"], to = { live_reads = true } },
]"#;

/// Runs a node for `synod bench live`, which starts it.
#[derive(Args, Debug)]
pub(crate) struct LiveHostCommand {
    /// The node's file.
    #[arg(long)]
    config: PathBuf,
    /// Number of shards.
    #[arg(long)]
    shards: u32,
    #[command(flatten)]
    node: NodeOptions,
}

#[derive(Default, Serialize, Deserialize)]
struct WatchedValue(u64);

#[entity("ticker", clients)]
impl WatchedValue {
    fn apply(&mut self, value: u64) {
        self.0 = value;
    }

    pub(crate) fn set(ticker: &mut Live<Self>, value: u64) {
        ticker.persist(value);
    }

    pub(crate) fn value(&self) -> u64 {
        self.0
    }

    /// Fills the buffers of a connection.
    pub(crate) fn long(&self) -> String {
        format!("{:8}", self.0).repeat(32 << 10)
    }
}

impl LiveHostCommand {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let options = EntityOptions { shards: self.shards, ..EntityOptions::default() };
        let app = App::new("tickers").entity::<WatchedValue>().entity_options(options).feature::<Proxy>();
        run_node(app.on_start(async |node| Ok(set_default_routes(&node, ROUTES)?)), self.config, self.node)
    }
}
