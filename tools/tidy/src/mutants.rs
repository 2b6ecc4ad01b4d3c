//! Checks that each mutant's patch fits the code, and that the tests which it names exist.

use std::collections::{BTreeMap, BTreeSet};

use toml::Value;

use crate::tree::Tree;
use crate::workspace::{Member, Violation, Workspace};

const RULE: &str = "mutants fit";
const FOLDERS: [&str; 2] = ["protocols/tests/mutants/", "runtime/tests/mutants/"];

/// What a patch expects to stand in one file, with the line of the patch where that begins.
struct Hunk<'a> {
    file: &'a str,
    line: usize,
    before: Vec<&'a str>,
}

pub(crate) fn check(tree: &Tree, found: &mut Vec<Violation>) {
    for (path, patch) in patches(tree) {
        let hunks = hunks(patch);
        if hunks.is_empty() {
            found.push(Violation::new(path, 1, RULE, "it changes nothing"));
        }
        for Hunk { file, line, before } in hunks {
            let text: Vec<&str> = tree.files.get(file).map(|text| text.lines().collect()).unwrap_or_default();
            if !text.windows(before.len()).any(|lines| lines == before) {
                found.push(Violation::new(path, line, RULE, format!("{file} reads otherwise")));
            }
        }
    }
}

/// Finds a renamed test before its mutant is due. Only the parts of its name are checked, not their nesting.
pub(crate) fn check_tests(tree: &Tree, workspace: &Workspace, found: &mut Vec<Violation>) {
    let mut targets = BTreeMap::new();
    for (path, patch) in patches(tree) {
        for (index, line) in patch.lines().enumerate() {
            let ["by:" | "model:", target, test, ..] = line.split(' ').collect::<Vec<_>>()[..] else {
                continue;
            };
            let names = targets.entry(target).or_insert_with(|| item_names(tree, workspace, target));
            if !test.split("::").all(|part| names.range(part..).next().is_some_and(|it| it.starts_with(part)))
            {
                found.push(Violation::new(path, index + 1, RULE, format!("{target} has no test {test}")));
            }
        }
    }
}

fn patches(tree: &Tree) -> impl Iterator<Item = (&String, &String)> {
    tree.files
        .iter()
        .filter(|(path, _)| path.ends_with(".patch") && FOLDERS.iter().any(|it| path.starts_with(it)))
}

/// The text after each `fn` and `mod` in the sources of a test target.
fn item_names<'a>(tree: &'a Tree, workspace: &Workspace, target: &str) -> BTreeSet<&'a str> {
    let Some(folder) = workspace.members.iter().find_map(|it| folder_of(tree, it, target)) else {
        return BTreeSet::new();
    };
    tree.files
        .iter()
        .filter(|(path, _)| path.starts_with(&folder) && path.ends_with(".rs"))
        .flat_map(|(_, text)| ["fn ", "mod "].map(|keyword| text.split(keyword).skip(1)))
        .flatten()
        .collect()
}

/// A package's name stands for its unit tests.
fn folder_of(tree: &Tree, member: &Member, target: &str) -> Option<String> {
    let mut tests = member.manifest.get("test").and_then(Value::as_array).into_iter().flatten();
    let is_discovered = tree.files.contains_key(&format!("{}/tests/{target}/main.rs", member.folder));
    if is_discovered || tests.any(|it| it.get("name").and_then(Value::as_str) == Some(target)) {
        return Some(format!("{}/tests/", member.folder.trim_end_matches("/tests")));
    }
    (member.name == target).then(|| format!("{}/src/", member.folder))
}

fn hunks(patch: &str) -> Vec<Hunk<'_>> {
    let (mut hunks, mut file) = (Vec::<Hunk>::new(), None);
    for (number, line) in patch.lines().enumerate() {
        if let Some(path) = line.strip_prefix("--- a/") {
            file = Some(path);
        } else if line.starts_with("+++ ") || line.starts_with("diff ") || line.starts_with("index ") {
            // They say the same again.
        } else if line.starts_with("@@ ") {
            hunks.extend(file.map(|file| Hunk { file, line: number + 1, before: Vec::new() }));
        } else if let Some(hunk) = hunks.last_mut()
            && let Some(before) = line.strip_prefix([' ', '-']).or(line.is_empty().then_some(line))
        {
            hunk.before.push(before);
        }
    }
    hunks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(patch: &str) -> Vec<String> {
        let code = "fn f() {\n    rule();\n\n    rest();\n}\n";
        let tree = Tree::of(&[("protocols/tests/mutants/m.patch", patch), ("protocols/src/f.rs", code)]);
        let mut found = Vec::new();
        check(&tree, &mut found);
        found.iter().map(|violation| violation.what.clone()).collect()
    }

    #[test]
    fn a_patch_has_to_find_its_tests() {
        let patch = "by: all votes::\nby: all votes::one A=1\nby: a unit\nby: all unit\nby: gone votes::\nmodel: all logs::";
        let tree = Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"a\"]"),
            ("a/Cargo.toml", "[package]\nname = \"a\"\n[[test]]\nname = \"all\""),
            ("a/src/lib.rs", "fn unit() {}"),
            ("a/tests/main.rs", "mod votes { fn one_a_term() {} }"),
            ("protocols/tests/mutants/m.patch", patch),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        check_tests(&tree, &workspace, &mut found);
        assert_eq!(found.iter().map(|it| it.line).collect::<Vec<_>>(), [4, 5, 6]);
    }

    #[test]
    fn a_patch_has_to_find_its_lines() {
        let head = "rule: f keeps it\nby: tests\n--- a/protocols/src/f.rs\n+++ b/protocols/src/f.rs\n@@ -1,4 +1,3 @@\n";
        assert_eq!(checked(&format!("{head} fn f() {{\n-    rule();\n \n     rest();\n")), [""; 0]);
        assert_eq!(
            checked(&format!("{head} fn f() {{\n-    other();\n \n     rest();\n")),
            ["protocols/src/f.rs reads otherwise"]
        );
        assert_eq!(checked("rule: none\nby: tests\n"), ["it changes nothing"]);
    }
}
