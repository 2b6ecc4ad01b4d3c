//! Keeps the region of a shard inside its folder. Features of entities reach a shard only through `ShardTurn`.

use crate::imports::Edge;
use crate::workspace::{Member, Violation};

const RULE: &str = "host-import";
const ENTITIES: &str = "runtime/core/entities/src/";
/// The folder itself, the files that start regions, and the test kit, which hosts one entity.
const IMPORTERS: [&str; 4] = ["host/", "start.rs", "control/local_replicas.rs", "testing/test_entity.rs"];

pub(crate) fn check(member: &Member, edges: &[Edge], found: &mut Vec<Violation>) {
    for edge in edges {
        if is_in(&edge.to, "host/") && !IMPORTERS.iter().any(|it| is_in(&edge.from, it)) {
            let what = format!("imports {}: take a ShardTurn, and let the region call you", edge.to);
            found.push(Violation::new(&edge.from, edge.line, RULE, what));
        }
    }
    for source in member.sources.iter().filter(|source| is_in(&source.path, "host/")) {
        for item in &source.file.items {
            let syn::Item::Struct(item) = item else { continue };
            let open = item.fields.iter().filter(|field| item.ident == "Region" && !is_local(&field.vis));
            for name in open.filter_map(|field| field.ident.as_ref()) {
                let what = format!("Region::{name} is visible outside its folder: make it pub(super)");
                found.push(Violation::new(&source.path, name.span().start().line, RULE, what));
            }
        }
    }
}

fn is_in(path: &str, part: &str) -> bool {
    path.strip_prefix(ENTITIES).is_some_and(|rest| rest.starts_with(part))
}

fn is_local(visibility: &syn::Visibility) -> bool {
    match visibility {
        syn::Visibility::Public(_) => false,
        syn::Visibility::Restricted(to) => to.path.is_ident("super"),
        syn::Visibility::Inherited => true,
    }
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::violations;

    #[test]
    fn a_feature_sees_neither_the_region_nor_its_fields() {
        let import = "//! A.\nuse super::host::region::Region;";
        let region = "//! A.\npub struct Region {\npub(super) a: u8,\npub(crate) b: u8 }";
        let found = violations(&Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"runtime/core/entities\"]"),
            ("runtime/core/entities/Cargo.toml", "[package]\nname = \"synod-entities\""),
            ("runtime/core/entities/src/lib.rs", "//! A.\nmod feeds;\nmod host;\nmod start;"),
            ("runtime/core/entities/src/feeds.rs", import),
            ("runtime/core/entities/src/start.rs", import),
            ("runtime/core/entities/src/host/mod.rs", "//! A.\npub mod region;"),
            ("runtime/core/entities/src/host/region.rs", region),
        ]));
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].to_string().contains("feeds.rs:2: host-import"), "{found:?}");
        assert!(found[1].to_string().contains("region.rs:4: host-import"), "{found:?}");
    }
}
