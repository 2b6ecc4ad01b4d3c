//! The section `[registry]` of a node's file.

use std::num::NonZeroU16;

use serde::Deserialize;
use synod::node::{ConfigError, Service};
use synod_discovery::registry::Instance;

use crate::settings::Source;

pub(crate) const SECTION: &str = "registry";
const KEYS: [&str; 5] = ["register", "address", "port", "tags", "weight"];

/// The keys, which `docs/reference/configuration-features.md` describes. The node keeps them as a service until its listeners start.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RegistrySettings {
    pub(super) register: bool,
    pub(super) address: Option<String>,
    pub(super) port: Option<NonZeroU16>,
    pub(super) tags: Vec<String>,
    pub(super) weight: u32,
}

impl Default for RegistrySettings {
    fn default() -> Self {
        Self { register: true, address: None, port: None, tags: Vec::new(), weight: 1 }
    }
}

impl Service for RegistrySettings {}

impl RegistrySettings {
    /// Reads and checks the section.
    pub(crate) fn read(source: Source<'_>) -> Result<Self, ConfigError> {
        if !source.has_section(SECTION, &KEYS)? {
            return Ok(Self::default());
        }
        let settings: Self = source.read(SECTION)?;
        let (plain, address) = (|| Instance::new("service", "id"), settings.address.as_deref());
        if address == Some("") {
            return Err(source.refusal("registry.address", "is empty"));
        }
        for (key, instance) in [
            ("registry.address", plain().at(address.unwrap_or_default(), 1)),
            ("registry.tags", settings.tags.iter().fold(plain(), Instance::tag)),
            ("registry.weight", plain().weight(settings.weight)),
        ] {
            let refusal = |reason: String| source.refusal(key, reason.trim_start_matches("address: "));
            instance.validate().map_err(|error| refusal(error.to_string()))?;
        }
        Ok(settings)
    }
}
