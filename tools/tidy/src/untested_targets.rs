//! Refuses a `#[test]` in a target with `test = false`, because `cargo test` would never run it.

use toml::Value;

use crate::modules::{Module, Modules};
use crate::workspace::{Member, Violation};

pub(crate) fn check(member: &Member, modules: &Modules, found: &mut Vec<Violation>) {
    let untested = untested_roots(member);
    for source in &member.sources {
        let mut in_file = modules.all.iter().filter(|module| module.file == source.path).peekable();
        if in_file.peek().is_none() || !in_file.all(|module| untested.contains(&root(modules, module).file)) {
            continue;
        }
        if let Some(index) = source.text.lines().position(is_test_attribute) {
            let what = "this test never runs: move it, or remove `test = false` from its target";
            found.push(Violation::new(&source.path, index + 1, "untested-target", what));
        }
    }
}

/// The files that can be the root of a target with `test = false`.
fn untested_roots(member: &Member) -> Vec<String> {
    let library = member.manifest.get("lib").map(|target| (target, vec!["src/lib.rs".to_string()]));
    let binaries = member.manifest.get("bin").and_then(Value::as_array).into_iter().flatten().map(|target| {
        let defaults = match target.get("name").and_then(Value::as_str) {
            Some(name) if name != member.name => {
                vec![format!("src/bin/{name}.rs"), format!("src/bin/{name}/main.rs")]
            }
            _ => vec!["src/main.rs".to_string()],
        };
        (target, defaults)
    });
    binaries
        .chain(library)
        .filter(|(target, _)| target.get("test").and_then(Value::as_bool) == Some(false))
        .flat_map(|(target, defaults)| {
            target.get("path").and_then(Value::as_str).map_or(defaults, |path| vec![path.to_string()])
        })
        .map(|path| format!("{}/{path}", member.folder))
        .collect()
}

fn root<'a>(modules: &'a Modules, module: &'a Module) -> &'a Module {
    module.parent.map_or(module, |parent| root(modules, &modules.all[parent]))
}

/// Matches `#[test]` and attributes such as `#[tokio::test(start_paused = true)]`, also inside a macro.
fn is_test_attribute(line: &str) -> bool {
    let path = line.trim_start().strip_prefix("#[").and_then(|rest| rest.split([']', '(']).next());
    path.is_some_and(|path| path == "test" || path.ends_with("::test"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::Tree;
    use crate::workspace::Workspace;

    #[test]
    fn a_test_is_refused_only_in_the_target_that_does_not_run_it() {
        for (target, wanted) in [
            ("", &[][..]),
            ("[lib]\ndoctest = false", &[]),
            ("[lib]\ntest = false", &["a/src/part.rs:2"]),
            ("[[bin]]\nname = \"a\"\ntest = false", &["a/src/main.rs:1"]),
            ("[[bin]]\nname = \"b\"\ntest = false", &["a/src/bin/b.rs:1"]),
            ("[[bin]]\nname = \"c\"\npath = \"src/main.rs\"\ntest = false", &["a/src/main.rs:1"]),
        ] {
            let tree = Tree::of(&[
                ("Cargo.toml", "[workspace]\nmembers = [\"a\"]"),
                ("a/Cargo.toml", &format!("[package]\nname = \"a\"\n{target}")),
                ("a/src/lib.rs", "#[cfg(test)]\nmod part;"),
                ("a/src/part.rs", "mod tests {\n    #[test] fn f() {}\n}"),
                ("a/src/main.rs", "#[tokio::test(start_paused = true)] async fn f() {}"),
                ("a/src/bin/b.rs", "#[test] fn f() {}"),
            ]);
            let (workspace, mut found) = Workspace::parse(&tree);
            let member = &workspace.members[0];
            check(member, &Modules::of(member, &mut found), &mut found);
            let places: Vec<String> = found.iter().map(|it| format!("{}:{}", it.path, it.line)).collect();
            assert_eq!(places, wanted, "{target}");
        }
    }
}
