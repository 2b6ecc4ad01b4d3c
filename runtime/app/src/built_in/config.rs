//! Starts the configuration centre. It has no settings.

use synod::node::ConfigError;
use synod_discovery::config::{ConfigCentre, routes};

use super::built_in_feature::BuiltInFeature;
use crate::settings::Source;
use crate::startup::Step;

pub(super) const FEATURE: BuiltInFeature =
    BuiltInFeature { name: "config", has_section: false, prepare, routes };

fn prepare(_: Source<'_>) -> Result<Option<Step>, ConfigError> {
    Ok(Some(Step::new("start the configuration centre", async |node| {
        ConfigCentre::start(&node).await?;
        Ok(())
    })))
}
