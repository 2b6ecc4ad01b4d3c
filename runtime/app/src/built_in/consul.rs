//! Serves the registry to clients of Consul and to Prometheus.

use super::built_in_feature::BuiltInFeature;

pub(super) const FEATURE: BuiltInFeature = BuiltInFeature {
    name: "consul",
    has_section: false,
    prepare: |_| Ok(None),
    routes: synod_discovery::consul::routes,
};
