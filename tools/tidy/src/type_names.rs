//! Refuses a second type of one name in a crate, so that a search for the name finds one definition.
//!
//! Counts the structs, enums, traits and aliases at the top level of each file, outside tests and samples.
//! The list of exceptions can only shrink: each of its counts has to be exact.

use std::collections::BTreeMap;

use crate::tree::Tree;
use crate::workspace::{Source, Violation, Workspace, is_for_tests};

const RULE: &str = "type-name";

/// The exceptions, one a line: package, type name, and number of types.
const LIST: &str = "tools/tidy/duplicate_types.txt";

/// Names that every module may use for a type of its own.
const PER_MODULE: [&str; 4] = ["Config", "Message", "State", "Error"];

/// The file and line of each definition, by package and type name.
type Definitions<'a> = BTreeMap<(&'a str, String), Vec<(&'a str, usize)>>;

/// Compares the types of every crate with the list.
pub(crate) fn check(tree: &Tree, workspace: &Workspace, found: &mut Vec<Violation>) {
    let mut types = definitions(workspace);
    let list = tree.files.get(LIST).map_or("", String::as_str);
    for (line, entry) in (1..).zip(list.lines()).filter(|(_, entry)| !entry.starts_with('#')) {
        let Some((package, name, listed)) = parse(entry) else {
            found.push(Violation::new(
                LIST,
                line,
                RULE,
                "expected a package, a type name and a count above 1",
            ));
            continue;
        };
        let places = types.remove(&(package, name.to_owned())).unwrap_or_default();
        match places.len() {
            0 | 1 => found.push(Violation::new(
                LIST,
                line,
                RULE,
                format!("`{name}` is no duplicate: remove this line"),
            )),
            count if count < listed => found.push(Violation::new(
                LIST,
                line,
                RULE,
                format!("lower the count of `{name}` to {count}"),
            )),
            _ => report(name, &places, listed, found),
        }
    }
    for ((_, name), places) in &types {
        report(name, places, 1, found);
    }
}

fn definitions(workspace: &Workspace) -> Definitions<'_> {
    let mut types = Definitions::new();
    for member in workspace.members.iter().filter(|member| !member.folder.starts_with("samples")) {
        for source in member.sources.iter().filter(|source| !is_test(source)) {
            for name in source.file.items.iter().filter_map(type_name) {
                let place = (source.path.as_str(), name.span().start().line);
                types.entry((&member.name, name.to_string())).or_default().push(place);
            }
        }
    }
    types.retain(|(_, name), _| !PER_MODULE.contains(&name.as_str()));
    types
}

fn is_test(source: &Source) -> bool {
    source.is_test() || source.name().ends_with("_tests.rs")
}

fn type_name(item: &syn::Item) -> Option<&syn::Ident> {
    let (attributes, name) = match item {
        syn::Item::Enum(it) => (&it.attrs, &it.ident),
        syn::Item::Struct(it) => (&it.attrs, &it.ident),
        syn::Item::Trait(it) => (&it.attrs, &it.ident),
        syn::Item::Type(it) => (&it.attrs, &it.ident),
        _ => return None,
    };
    (!is_for_tests(attributes)).then_some(name)
}

fn parse(entry: &str) -> Option<(&str, &str, usize)> {
    let [package, name, count] = entry.split(' ').collect::<Vec<_>>()[..] else { return None };
    Some((package, name, count.parse().ok().filter(|count| *count > 1)?))
}

/// Reports all definitions of a name that has too many, because any of them may be the new one.
fn report(name: &str, places: &[(&str, usize)], allowed: usize, found: &mut Vec<Violation>) {
    if places.len() > allowed {
        let what =
            format!("{} types of this crate are named `{name}`, at most {allowed}: rename one", places.len());
        found.extend(places.iter().map(|(path, line)| Violation::new(path, *line, RULE, &what)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The violations of a crate with `struct T` in one file and `text` in another. A second crate also has a `T`.
    fn lines(file: &str, text: &str, list: &str) -> Vec<String> {
        let tree = Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"a\", \"b\"]"),
            ("a/Cargo.toml", "[package]\nname = \"a\""),
            ("a/src/first.rs", "struct T;\nstruct State;"),
            (&format!("a/src/{file}"), text),
            ("b/Cargo.toml", "[package]\nname = \"b\""),
            ("b/src/lib.rs", "struct T;"),
            (LIST, list),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        check(&tree, &workspace, &mut found);
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_second_type_of_one_name_is_refused() {
        let what = "type-name: 2 types of this crate are named `T`, at most 1: rename one";
        for text in ["struct T;", "pub enum T {}", "pub(in crate::x) trait T {}", "type T = u8;"] {
            let wanted = [format!("a/src/first.rs:1: {what}"), format!("a/src/second.rs:1: {what}")];
            assert_eq!(lines("second.rs", text, ""), wanted, "{text}");
        }
    }

    #[test]
    fn tests_local_types_and_the_names_of_every_module_do_not_count() {
        for (file, text) in [
            ("second.rs", "struct State;"),
            ("second.rs", "#[cfg(test)] struct T;"),
            ("second.rs", "#[cfg(test)] mod tests { struct T; }"),
            ("second.rs", "fn f() { struct T; }"),
            ("second/tests.rs", "struct T;"),
            ("second_tests.rs", "struct T;"),
        ] {
            assert_eq!(lines(file, text, ""), [""; 0], "{file}: {text}");
        }
    }

    #[test]
    fn the_list_can_only_shrink() {
        assert_eq!(lines("second.rs", "struct T;", "# Comment.\na T 2\n"), [""; 0]);
        assert_eq!(lines("second.rs", "struct T; enum T {}", "a T 2").len(), 3);
        for (text, list, what) in [
            ("", "a T 2", "`T` is no duplicate: remove this line"),
            ("", "a Gone 2", "`Gone` is no duplicate: remove this line"),
            ("struct T;", "a T 3", "lower the count of `T` to 2"),
            ("", "a T", "expected a package, a type name and a count above 1"),
        ] {
            assert_eq!(lines("second.rs", text, list), [format!("{LIST}:1: type-name: {what}")]);
        }
    }
}
