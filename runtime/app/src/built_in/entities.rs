//! Reads the section `[entities]`, whose keys replace settings of the program's kinds.

use std::time::Duration;

use serde::Deserialize;
use synod::node::ConfigError;
use synod::services::entities::Kinds;

use super::built_in_feature::BuiltInFeature;
use crate::settings::Source;

pub(crate) const SECTION: &str = "entities";
const KEYS: [&str; 3] = ["memory_budget_bytes", "blocking_limit_ms", "purge_interval_ms"];
/// A smaller budget was probably meant in another unit.
const BUDGET_BYTES_MIN: usize = 1 << 20;

pub(super) const FEATURE: BuiltInFeature =
    BuiltInFeature { name: SECTION, has_section: true, prepare: |_| Ok(None), routes: Vec::new };

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EntitiesSection {
    memory_budget_bytes: Option<usize>,
    blocking_limit_ms: Option<u64>,
    purge_interval_ms: Option<u64>,
}

impl EntitiesSection {
    pub(crate) fn read(source: Source<'_>) -> Result<Self, ConfigError> {
        let section: Self =
            if source.has_section(SECTION, &KEYS)? { source.read(SECTION)? } else { Self::default() };
        if section.memory_budget_bytes.is_some_and(|bytes| bytes < BUDGET_BYTES_MIN) {
            return Err(source.refusal("entities.memory_budget_bytes", "has to be 1048576 or more"));
        }
        for (key, time) in [
            ("entities.blocking_limit_ms", section.blocking_limit_ms),
            ("entities.purge_interval_ms", section.purge_interval_ms),
        ] {
            if time.is_some_and(|ms| ms < 1_000) {
                return Err(source.refusal(key, "has to be 1000 or more"));
            }
        }
        Ok(section)
    }

    pub(crate) fn apply(&self, mut kinds: Kinds) -> Kinds {
        if let Some(bytes) = self.memory_budget_bytes {
            kinds = kinds.with_memory_budget(bytes);
        }
        if let Some(ms) = self.blocking_limit_ms {
            kinds = kinds.with_blocking_limit(Duration::from_millis(ms));
        }
        if let Some(ms) = self.purge_interval_ms {
            kinds = kinds.with_purge_interval(Duration::from_millis(ms));
        }
        kinds
    }
}

#[cfg(test)]
#[cfg(feature = "sim")]
mod tests {
    use super::*;

    #[test]
    fn a_value_in_the_wrong_unit_is_refused_with_its_key() {
        for key in KEYS {
            let read =
                |value: u64| EntitiesSection::read(Source::Text(&format!("[entities]\n{key} = {value}")));
            assert!(read(2_000_000).is_ok());
            assert!(read(256).is_err_and(|error| error.to_string().contains(key)), "{key}");
        }
    }
}
