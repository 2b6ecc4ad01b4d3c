//! The section `[app]` of the node's file, and the document `offer` of the configuration centre.

use std::error::Error;
use std::time::Duration;

use synod_app::prelude::*;
use synod_app::synod::services::entities::WorkflowOptions;

use crate::database::Database;
use crate::provider::Provider;

/// A node reads these at its start.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Without one, a checkout takes only the user's credit.
    pub provider: Option<Provider>,
    /// Without one, the lists of orders are in the cluster's map.
    pub postgres: Option<Database>,
}

pub async fn connect_provider(node: Node) -> Result<(), Box<dyn Error>> {
    let settings = synod_app::settings::<Settings>(&node).expect("the app reads its settings first");
    Ok(settings.provider.iter().try_for_each(|provider| provider.connect(&node))?)
}

/// Kinds are fixed before the node reads its file, so this setting is a variable. The node refuses 0, and so also what is no number.
pub fn checkout_options() -> WorkflowOptions {
    let mut options = WorkflowOptions::default();
    if let Ok(seconds) = std::env::var("SHOP_RESULTS_KEPT_SECONDS") {
        options.results_kept = Duration::from_secs(seconds.parse::<u32>().unwrap_or(0).into());
    }
    options
}

/// This one changes while the shop runs. It applies to the items that are added to an order from then on.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Offer {
    discount_percent: u64,
}

impl Offer {
    pub fn check(&self) -> Result<(), String> {
        if self.discount_percent > 100 { Err("discount_percent is above 100".to_owned()) } else { Ok(()) }
    }

    /// The price after the discount, rounded up.
    pub fn price(&self, full: u64) -> u64 {
        full - (u128::from(full) * u128::from(self.discount_percent) / 100) as u64
    }
}
