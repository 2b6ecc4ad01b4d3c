//! Checks the structure of the workspace: dependencies between crates, imports between files, and the contents of a file.
//!
//! Not a linter: rustfmt and clippy (with the bans in each crate's `clippy.toml`) check single lines. All violations are
//! reported at once, each as `file:line: rule: what`. Each rule has a test that shows it firing on a small tree in memory.

mod banned_names;
mod dependencies;
mod file_contents;
mod file_cycles;
mod host_imports;
mod imports;
mod links;
mod local_spawns;
mod minimum_versions;
mod module_cycles;
mod modules;
mod mutants;
mod protocol_imports;
mod test_files;
mod tokens;
mod tree;
mod type_names;
mod untested_targets;
mod vague_names;
mod workspace;

use std::path::Path;

use tree::Tree;
use workspace::{Member, Violation, Workspace};

/// All violations in a tree.
fn violations(tree: &Tree) -> Vec<Violation> {
    let (workspace, mut found) = Workspace::parse(tree);
    dependencies::check(&workspace, &mut found);
    vague_names::check(tree, &workspace, &mut found);
    file_contents::check(&workspace, &mut found);
    banned_names::check(&workspace, &mut found);
    links::check(tree, &mut found);
    minimum_versions::check(tree, &mut found);
    mutants::check(tree, &mut found);
    mutants::check_tests(tree, &workspace, &mut found);
    test_files::check(tree, &workspace, &mut found);
    type_names::check(tree, &workspace, &mut found);
    for member in &workspace.members {
        let modules = modules::Modules::of(member, &mut found);
        untested_targets::check(member, &modules, &mut found);
        let edges = imports::edges(member, &modules);
        protocol_imports::check(member, &edges, &mut found);
        host_imports::check(member, &edges, &mut found);
        local_spawns::check(member, &mut found);
        file_cycles::check(&edges, &mut found);
        module_cycles::check(&edges, &mut found);
    }
    found.sort();
    found.dedup();
    found
}

#[test]
fn the_workspace_has_no_violations() {
    let root =
        Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in the workspace");
    let tree = Tree::read(root).expect("the workspace can be read");
    let (workspace, _) = Workspace::parse(&tree);
    for rules in dependencies::CRATES {
        let has_code =
            |it: &Member| tree.files.keys().any(|path| path.starts_with(&it.folder) && path.ends_with(".rs"));
        let seen = workspace.members.iter().any(|it| it.name == rules.package && has_code(it));
        assert!(
            seen,
            "{} has dependency rules but no sources were found: is this the workspace?",
            rules.package
        );
    }
    let found = violations(&tree);
    let lines: Vec<String> = found.iter().map(ToString::to_string).collect();
    assert!(lines.is_empty(), "{} violations\n{}", lines.len(), lines.join("\n"));
}
