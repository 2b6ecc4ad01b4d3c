//! The modules in each folder of a crate, folders and files, must import each other without cycles.
//!
//! `lib.rs` and `prelude.rs` may name all of them. A `mod.rs` may re-export a type that moved up.

use std::collections::{BTreeMap, BTreeSet};

use crate::file_cycles::{is_node, shortest};
use crate::imports::Edge;
use crate::workspace::Violation;

/// Reports every import between two siblings that is part of a cycle, with the shortest way back.
pub(crate) fn check(edges: &[Edge], found: &mut Vec<Violation>) {
    let mut graph: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut imports = Vec::new();
    for edge in edges.iter().filter(|edge| is_node(&edge.from) && is_node(&edge.to)) {
        let siblings = ancestors(&edge.from).zip(ancestors(&edge.to)).find(|(from, to)| from != to);
        if let Some((from, to)) = siblings
            && !from.ends_with("/src/prelude")
        {
            graph.entry(from).or_default().insert(to);
            imports.push((edge, from, to));
        }
    }
    for (edge, from, to) in imports {
        let is_reported =
            |it: &Violation| it.rule == "file-cycle" && it.path == edge.from && it.line == edge.line;
        if let Some(way) = shortest(&graph, to, from).filter(|_| !found.iter().any(is_reported)) {
            let names: Vec<&str> = way.iter().filter_map(|module| module.rsplit('/').next()).collect();
            let what = format!("imports {}, which leads back: {}", edge.to, names.join(" -> "));
            found.push(Violation::new(&edge.from, edge.line, "module-cycle", what));
        }
    }
}

/// The paths of the modules that a file belongs to, from the outermost to its own.
fn ancestors(file: &str) -> impl Iterator<Item = &str> {
    file.match_indices('/').map(|(at, _)| &file[..at]).chain([file.trim_end_matches(".rs")])
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::violations;

    fn lines(sources: &[(&str, &str)]) -> Vec<String> {
        let paths: Vec<String> = sources.iter().map(|(path, _)| format!("runtime/src/{path}")).collect();
        let mut files = vec![
            ("Cargo.toml", "[workspace]\nmembers = [\"runtime\"]"),
            ("runtime/Cargo.toml", "[package]\nname = \"synod\""),
            ("runtime/src/lib.rs", "//! Root.\npub mod links;\npub mod actors;\npub mod prelude;"),
            ("runtime/src/prelude.rs", "//! All.\npub use crate::actors::Core;"),
            ("runtime/src/actors/mod.rs", "//! Actors.\nmod core;\nmod names;\npub use self::core::Core;"),
            ("runtime/src/actors/core.rs", "//! Core.\nuse crate::links::Session;\npub struct Core;"),
            ("runtime/src/actors/names.rs", "//! Names.\npub struct Name;"),
        ];
        files.extend(paths.iter().zip(sources).map(|(path, (_, text))| (path.as_str(), *text)));
        violations(&Tree::of(&files)).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn two_folders_may_not_import_each_other_though_no_two_files_do() {
        let found = lines(&[
            ("links/mod.rs", "//! Links.\nmod post;\nmod session;\npub use session::Session;"),
            ("links/session.rs", "//! Session.\npub struct Session;"),
            ("links/post.rs", "//! Post.\nuse crate::actors::Core;\npub struct Post;"),
        ]);
        let wanted = [
            "runtime/src/actors/core.rs:2: module-cycle: imports runtime/src/links/session.rs, which leads back: \
             links -> actors",
            "runtime/src/links/post.rs:2: module-cycle: imports runtime/src/actors/core.rs, which leads back: \
             actors -> links",
        ];
        assert_eq!(found, wanted);
    }

    #[test]
    fn the_same_holds_inside_a_folder() {
        let found = lines(&[
            ("links/mod.rs", "//! Links.\nmod requests;\nmod session;\npub use session::Session;"),
            ("links/session.rs", "//! Session.\nuse super::requests::table::Table;\npub struct Session;"),
            ("links/requests/mod.rs", "//! Requests.\nmod reply;\npub mod table;"),
            ("links/requests/table.rs", "//! Table.\npub struct Table;"),
            ("links/requests/reply.rs", "//! Reply.\nuse crate::links::Session;"),
        ]);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].ends_with("leads back: session -> requests"), "{found:?}");
        assert!(found[1].ends_with("leads back: requests -> session"), "{found:?}");
    }

    #[test]
    fn a_mod_rs_may_re_export_from_above_and_tests_import_what_they_like() {
        let found = lines(&[
            (
                "links/mod.rs",
                "//! Links.\nmod session;\npub use crate::actors::Core;\npub use session::Session;",
            ),
            (
                "links/session.rs",
                "//! Session.\npub struct Session;\n#[cfg(test)]\nmod tests {\n    use crate::actors::Core;\n}",
            ),
        ]);
        assert!(found.is_empty(), "{found:?}");
    }
}
