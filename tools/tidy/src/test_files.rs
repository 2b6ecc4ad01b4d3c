//! Every file in a crate's `tests` is compiled: with `autotests = false`, cargo ignores one that nothing names.

use toml::Value;

use crate::tree::Tree;
use crate::workspace::{Violation, Workspace};

pub(crate) fn check(tree: &Tree, workspace: &Workspace, found: &mut Vec<Violation>) {
    for member in workspace.members.iter().filter(|member| member.manifest_text.contains("autotests = false"))
    {
        let folder = format!("{}/tests/", member.folder);
        let main = tree.files.get(&format!("{folder}main.rs")).map_or("", String::as_str);
        let binaries = member.manifest.get("test").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        for path in tree.files.keys() {
            let Some(name) = path.strip_prefix(&folder).and_then(|it| it.strip_suffix(".rs")) else {
                continue;
            };
            let is_module = main.lines().any(|line| line == format!("mod {name};"));
            let is_binary = binaries.iter().any(|it| it.get("name").and_then(Value::as_str) == Some(name));
            if name != "main" && !name.contains('/') && !is_module && !is_binary {
                found.push(Violation::new(
                    path,
                    1,
                    "test-file",
                    format!("add `mod {name};` to {folder}main.rs"),
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_file_is_a_module_or_a_binary() {
        let manifest = "[package]\nname = \"a\"\nautotests = false\n[[test]]\nname = \"apart\"\n";
        let tree = Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"a\"]"),
            ("a/Cargo.toml", manifest),
            ("a/tests/main.rs", "mod named;"),
            ("a/tests/named.rs", "mod part;"),
            ("a/tests/named/part.rs", ""),
            ("a/tests/apart.rs", ""),
            ("a/tests/forgotten.rs", ""),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        check(&tree, &workspace, &mut found);
        let lines: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(lines, ["a/tests/forgotten.rs:1: test-file: add `mod forgotten;` to a/tests/main.rs"]);
    }
}
