//! Runs the stores as a feature of an `App`.

use std::error::Error;

use serde::Deserialize;
use synod::Node;
use synod_app::Feature;
use synod_http::Route;

use crate::routes::routes;
use crate::service::Stores;

/// The section `[stores]`. It has no keys, because a store's definition is the same on all nodes.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StoresSettings {}

impl Feature for Stores {
    const NAME: &'static str = "stores";
    type Settings = StoresSettings;

    async fn start(node: Node, _: StoresSettings) -> Result<(), Box<dyn Error>> {
        Self::start(&node).await?;
        Ok(())
    }

    fn routes() -> Vec<Route> {
        routes()
    }
}
