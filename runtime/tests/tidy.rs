//! Checks the structure of the workspace: dependencies between crates, imports between files, and the contents of a file.
//!
//! Not a linter: rustfmt and clippy (with the bans in each crate's `clippy.toml`) check single lines. All violations are
//! reported at once, each as `file:line: rule: what`. Each rule has a test that shows it firing on a small tree in memory.

#[path = "tidy/banned_names.rs"]
mod banned_names;
#[path = "tidy/dependencies.rs"]
mod dependencies;
#[path = "tidy/file_contents.rs"]
mod file_contents;
#[path = "tidy/file_cycles.rs"]
mod file_cycles;
#[path = "tidy/imports.rs"]
mod imports;
#[path = "tidy/links.rs"]
mod links;
#[path = "tidy/minimum_versions.rs"]
mod minimum_versions;
#[path = "tidy/module_cycles.rs"]
mod module_cycles;
#[path = "tidy/modules.rs"]
mod modules;
#[path = "tidy/mutants.rs"]
mod mutants;
#[path = "tidy/protocol_imports.rs"]
mod protocol_imports;
#[path = "tidy/provenance.rs"]
mod provenance;
#[path = "tidy/test_files.rs"]
mod test_files;
#[path = "tidy/tokens.rs"]
mod tokens;
#[path = "tidy/tree.rs"]
mod tree;
#[path = "tidy/type_names.rs"]
mod type_names;
#[path = "tidy/vague_names.rs"]
mod vague_names;
#[path = "tidy/workspace.rs"]
mod workspace;

use std::path::Path;

use tree::Tree;
use workspace::{Violation, Workspace};

/// All violations in a tree.
fn violations(tree: &Tree) -> Vec<Violation> {
    let (workspace, mut found) = Workspace::parse(tree);
    dependencies::check(&workspace, &mut found);
    vague_names::check(tree, &workspace, &mut found);
    file_contents::check(&workspace, &mut found);
    banned_names::check(&workspace, &mut found);
    provenance::check(tree, &mut found);
    links::check(tree, &mut found);
    minimum_versions::check(tree, &mut found);
    mutants::check(tree, &mut found);
    test_files::check(tree, &workspace, &mut found);
    type_names::check(tree, &workspace, &mut found);
    for member in &workspace.members {
        let modules = modules::Modules::of(member, &mut found);
        let edges = imports::edges(member, &modules);
        protocol_imports::check(member, &edges, &mut found);
        file_cycles::check(&edges, &mut found);
        module_cycles::check(member, &edges, &mut found);
    }
    found.sort();
    found.dedup();
    found
}

#[test]
fn the_workspace_has_no_violations() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the runtime is in the workspace");
    let tree = Tree::read(root).expect("the workspace can be read");
    let (workspace, _) = Workspace::parse(&tree);
    for rules in dependencies::CRATES {
        let seen = workspace.members.iter().any(|m| m.name == rules.package && !m.sources.is_empty());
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
