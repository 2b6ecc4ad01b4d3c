//! Starts the registry of services, and reads the section `[registry]`.

use std::sync::Arc;

use synod::node::ConfigError;
use synod_discovery::registry::Registry;
use synod_discovery::routes::service_routes;

use super::built_in_feature::BuiltInFeature;
use crate::self_registration::{RegistrySettings, SECTION};
use crate::settings::Source;
use crate::startup::Step;

pub(super) const FEATURE: BuiltInFeature =
    BuiltInFeature { name: SECTION, has_section: true, prepare, routes: service_routes };

fn prepare(source: Source<'_>) -> Result<Option<Step>, ConfigError> {
    let settings = RegistrySettings::read(source)?;
    Ok(Some(Step::new("start the registry", async move |node| {
        Registry::start(&node).await?;
        node.add_service(Arc::new(settings));
        Ok(())
    })))
}
