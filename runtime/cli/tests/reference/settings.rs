//! Compares the keys of features with the fields of their settings. `synod::node` tests the node's own keys.

use std::collections::{BTreeMap, BTreeSet};

use synod_app::Feature;

use super::repository::{captures, first_cells, read};

/// Each section, and the file whose first struct with `deny_unknown_fields` reads it.
const SECTIONS: [(&str, &str); 11] = [
    ("backup", "runtime/app/src/backup_schedule/settings.rs"),
    ("dns", "runtime/app/src/built_in/dns.rs"),
    ("entities", "runtime/app/src/built_in/entities.rs"),
    ("pool", "runtime/app/src/pool.rs"),
    ("registry", "runtime/app/src/self_registration/settings.rs"),
    ("traces", "runtime/app/src/built_in/traces.rs"),
    (synod_bft::BftFeature::NAME, "runtime/bft/src/feature.rs"),
    (synod_proxy::Login::NAME, "runtime/proxy/src/login_feature.rs"),
    (synod_proxy::Mesh::NAME, "runtime/proxy/src/mesh/feature.rs"),
    (synod_proxy::Proxy::NAME, "runtime/proxy/src/settings.rs"),
    (synod_store::Stores::NAME, "runtime/store/src/feature.rs"),
];

#[test]
fn the_page_has_exactly_the_keys_of_the_features() {
    let sections = BTreeMap::from(SECTIONS);
    for section in synod_app::internal::sections() {
        assert!(sections.contains_key(section), "add {section} to SECTIONS");
    }
    let mut in_code = BTreeSet::new();
    for (section, path) in sections {
        let source = read(path);
        let [fields] = captures(r"(?s)deny_unknown_fields\)\].*?\{(\}|.*?\n\})", &source)[0];
        // A skipped field no longer begins its line.
        let fields = fields.replace("#[serde(skip)]\n", "#");
        let keys = captures(r"(?m)^    (?:pub\S* )?(\w+): ", &fields);
        in_code.extend(keys.iter().map(|[key]| format!("{section}.{key}")));
    }
    let mut documented = BTreeSet::new();
    for part in read("docs/reference/configuration-features.md").split("\n## ").skip(1) {
        let (section, cells) = (part.lines().next().unwrap(), first_cells(part));
        documented.extend(captures(r"`(\w+)`", &cells).iter().map(|[key]| format!("{section}.{key}")));
    }
    let (missing, unknown) = (&in_code - &documented, &documented - &in_code);
    assert!(in_code == documented, "only in the code: {missing:?}, only in the page: {unknown:?}");
}
