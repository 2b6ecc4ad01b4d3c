//! Refuses file, folder and module names that say nothing, such as `util`.

use syn::visit::{self, Visit};

use crate::tree::Tree;
use crate::workspace::{Violation, Workspace};

const VAGUE: [&str; 7] = ["util", "utils", "helper", "helpers", "common", "misc", "manager"];

/// Checks every file and folder of the tree, and every module written inside a file.
pub(crate) fn check(tree: &Tree, workspace: &Workspace, found: &mut Vec<Violation>) {
    for path in tree.files.keys() {
        for part in path.split('/') {
            let stem = part.split_once('.').map_or(part, |(stem, _)| stem);
            if is_vague(stem) {
                found.push(Violation::new(
                    path,
                    1,
                    "vague-name",
                    format!("`{part}` says nothing about what is inside"),
                ));
            }
        }
    }
    for source in workspace.members.iter().flat_map(|member| &member.sources) {
        InlineModules { path: &source.path, found }.visit_file(&source.file);
    }
}

/// `util`, and also `raft_util`.
fn is_vague(name: &str) -> bool {
    let last = name.rsplit(['_', '-']).next().unwrap_or(name);
    VAGUE.contains(&last)
}

struct InlineModules<'a> {
    path: &'a str,
    found: &'a mut Vec<Violation>,
}

impl<'ast> Visit<'ast> for InlineModules<'_> {
    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if item.content.is_some() && is_vague(&item.ident.to_string()) {
            let what = format!("module `{}` says nothing about what is inside", item.ident);
            self.found.push(Violation::new(self.path, item.ident.span().start().line, "vague-name", what));
        }
        visit::visit_item_mod(self, item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_a_folder_and_a_module_need_a_name() {
        let tree = Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"a\"]"),
            ("a/Cargo.toml", "[package]\nname = \"a\""),
            ("a/src/lib.rs", "//! A.\nmod common_name;\n#[cfg(test)]\nmod tests {\n    mod helpers {}\n}"),
            ("a/src/common_name.rs", "//! The common name of a certificate."),
            ("a/src/link_manager.rs", "//! B."),
            ("a/tests/common/mod.rs", "//! C."),
            ("docs/misc.md", ""),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        check(&tree, &workspace, &mut found);
        found.sort();
        let places: Vec<String> = found.iter().map(|b| format!("{}:{}:{}", b.path, b.line, b.rule)).collect();
        let wanted = [
            "a/src/lib.rs:5:vague-name",
            "a/src/link_manager.rs:1:vague-name",
            "a/tests/common/mod.rs:1:vague-name",
            "docs/misc.md:1:vague-name",
        ];
        assert_eq!(places, wanted);
    }
}
