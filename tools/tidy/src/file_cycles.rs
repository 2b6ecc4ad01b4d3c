//! Refuses import cycles between the files of a crate. `mod.rs`, `lib.rs` and `main.rs` only re-export, and do not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::imports::Edge;
use crate::workspace::Violation;

/// Reports every import that is part of a cycle, with the shortest way back.
pub(crate) fn check(edges: &[Edge], found: &mut Vec<Violation>) {
    let edges: Vec<&Edge> = edges.iter().filter(|edge| is_node(&edge.from) && is_node(&edge.to)).collect();
    let mut graph: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for edge in &edges {
        graph.entry(&edge.from).or_default().insert(&edge.to);
    }
    for edge in edges {
        if let Some(way) = shortest(&graph, &edge.to, &edge.from) {
            let what = format!("imports {}, which leads back: {}", edge.to, way.join(" -> "));
            found.push(Violation::new(&edge.from, edge.line, "file-cycle", what));
        }
    }
}

/// Whether a file takes part in cycles.
pub(crate) fn is_node(path: &str) -> bool {
    !matches!(path.rsplit('/').next(), Some("mod.rs" | "lib.rs" | "main.rs"))
}

/// The shortest way between two nodes of a graph, both included.
pub(crate) fn shortest<'a>(
    graph: &BTreeMap<&'a str, BTreeSet<&'a str>>,
    from: &'a str,
    to: &str,
) -> Option<Vec<&'a str>> {
    let mut came_from: BTreeMap<&str, &str> = BTreeMap::new();
    let mut queue = VecDeque::from([from]);
    while let Some(at) = queue.pop_front() {
        if at == to {
            let mut way = vec![at];
            while let Some(before) =
                way.last().filter(|file| **file != from).and_then(|file| came_from.get(file))
            {
                way.push(before);
            }
            way.reverse();
            return Some(way);
        }
        for next in graph.get(at).into_iter().flatten() {
            if *next != from && !came_from.contains_key(next) {
                came_from.insert(next, at);
                queue.push_back(next);
            }
        }
    }
    None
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
            ("runtime/src/lib.rs", "//! Root.\nmod folder;"),
            (
                "runtime/src/folder/mod.rs",
                "//! Folder.\nmod a;\nmod b;\nmod c;\npub use a::A;\npub use c::C;",
            ),
        ];
        files.extend(paths.iter().zip(sources).map(|(path, (_, text))| (path.as_str(), *text)));
        violations(&Tree::of(&files)).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_cycle_of_two_and_of_three_is_found_even_through_a_re_export() {
        let b = ("folder/b.rs", "//! B.\nuse super::c;\npub struct B;");
        let found = lines(&[
            ("folder/a.rs", "//! A.\nuse super::b::B;\npub struct A;"),
            b,
            ("folder/c.rs", "//! C.\n\nuse crate::folder::A;\npub struct C;"),
        ]);
        let wanted = [
            "runtime/src/folder/a.rs:2: file-cycle: imports runtime/src/folder/b.rs, which leads back: \
             runtime/src/folder/b.rs -> runtime/src/folder/c.rs -> runtime/src/folder/a.rs",
            "runtime/src/folder/b.rs:2: file-cycle: imports runtime/src/folder/c.rs, which leads back: \
             runtime/src/folder/c.rs -> runtime/src/folder/a.rs -> runtime/src/folder/b.rs",
            "runtime/src/folder/c.rs:3: file-cycle: imports runtime/src/folder/a.rs, which leads back: \
             runtime/src/folder/a.rs -> runtime/src/folder/b.rs -> runtime/src/folder/c.rs",
        ];
        assert_eq!(found, wanted);
        let found = lines(&[
            ("folder/a.rs", "//! A.\nuse super::b::B;\npub struct A;"),
            ("folder/b.rs", "//! B.\nuse super::a::A;\npub struct B;"),
            ("folder/c.rs", "//! C.\npub struct C;"),
        ]);
        assert_eq!(found.len(), 2, "{found:?}");
    }

    #[test]
    fn re_exports_and_tests_make_no_cycle() {
        let found = lines(&[
            ("folder/a.rs", "//! A.\nuse super::b::B;\npub struct A;"),
            ("folder/b.rs", "//! B.\npub struct B;\n#[cfg(test)]\nmod tests {\n    use crate::folder::A;\n}"),
            ("folder/c.rs", "//! C.\nuse crate::folder;\npub struct C;"),
        ]);
        assert!(found.is_empty(), "{found:?}");
    }
}
