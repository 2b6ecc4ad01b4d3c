//! The table of built-in features.

use super::built_in_feature::BuiltInFeature;
use super::{config, consul, dashboard, dns, entities, registry, traces};

/// In the order of their starts. The registry is the first, because others use it.
pub(crate) const BUILT_IN: &[BuiltInFeature] = &[
    registry::FEATURE,
    config::FEATURE,
    consul::FEATURE,
    dns::FEATURE,
    dashboard::FEATURE,
    traces::FEATURE,
    entities::FEATURE,
];
