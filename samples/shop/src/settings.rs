//! The section `[app]` of the node's file, the shop's variables, and the document `offer` of the configuration centre.

use std::error::Error;
use std::sync::Arc;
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
    /// Without one, the lists of orders come from an index.
    pub postgres: Option<Database>,
}

impl Settings {
    pub fn of(node: &Node) -> Arc<Self> {
        synod_app::settings(node).expect("the app reads its settings first")
    }
}

pub async fn connect_provider(node: Node) -> Result<(), Box<dyn Error>> {
    Ok(Settings::of(&node).provider.iter().try_for_each(|provider| provider.connect(&node))?)
}

/// The number of shards of a new pool. An existing pool keeps its own.
pub fn shards(default: u32) -> u32 {
    variable("SHOP_SHARDS", 4096).unwrap_or(default)
}

pub fn checkout_options() -> WorkflowOptions {
    let mut options = WorkflowOptions::default();
    if let Some(seconds) = variable("SHOP_RESULTS_KEPT_SECONDS", u32::MAX) {
        options.results_kept = Duration::from_secs(seconds.into());
    }
    options
}

/// Kinds and shards are fixed before the node reads its file, so their settings are variables. A bad value ends the program.
fn variable(name: &str, max: u32) -> Option<u32> {
    let text = std::env::var_os(name)?;
    let number = text.to_string_lossy().parse::<u32>().ok().filter(|number| (1..=max).contains(number));
    if number.is_none() {
        eprintln!("error: {name} has to be a number from 1 to {max}, not {text:?}");
        std::process::exit(2);
    }
    number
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
