//! Refuses a local task in code of the runtime that a caller's thread may run. Under plain tokio, such a spawn panics.
//!
//! A function may spawn one if it calls `Spawner::start_at`, or if its file is listed here.

use quote::ToTokens;
use syn::visit::{self, Visit};

use crate::tokens::{Word, words};
use crate::workspace::{Member, Violation, is_for_tests};

/// The files and folders that spawn only on a thread of the node, or in simulation.
const ON_NODE_THREADS: [&str; 13] = [
    "core/actors/src/actor/handling/",
    "core/actors/src/actor/lifecycle/pump.rs",
    "core/actors/src/actor/lifecycle/spawn.rs",
    "core/actors/src/actor/recipient.rs",
    "core/actors/src/env.rs",
    "core/actors/src/overload/thread_turn.rs",
    "core/cluster/src/driver/",
    "core/cluster/src/node/drivers.rs",
    "core/cluster/src/transient/",
    "core/entities/src/features/feeds/runner.rs",
    "core/entities/src/features/indexes/owned.rs",
    "core/entities/src/host/",
    "src/sim/",
];

pub(crate) fn check(member: &Member, found: &mut Vec<Violation>) {
    for source in member.sources.iter().filter(|source| !source.is_test()) {
        let Some(path) = source.path.strip_prefix("runtime/") else { continue };
        let is_of_synod = path.starts_with("src/") || path.starts_with("core/");
        if !is_of_synod || ON_NODE_THREADS.iter().any(|it| path.starts_with(it)) {
            continue;
        }
        let mut lines = SpawnLines(Vec::new());
        lines.visit_file(&source.file);
        let what = "this panics under plain tokio: use `Core::run` or `Spawner::start_at`";
        found.extend(lines.0.into_iter().map(|line| Violation::new(&source.path, line, "local-spawn", what)));
    }
}

struct SpawnLines(Vec<usize>);

impl Visit<'_> for SpawnLines {
    fn visit_item_mod(&mut self, item: &syn::ItemMod) {
        if !is_for_tests(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_block(&mut self, body: &syn::Block) {
        let words = words(body.to_token_stream());
        if !words.iter().any(|word| word.name == "start_at") {
            self.0.extend(words.iter().filter(|word| is_local_spawn(word)).map(|word| word.line));
        }
    }
}

fn is_local_spawn(word: &Word) -> bool {
    matches!(
        (word.of.as_deref(), &*word.name),
        (Some("actix" | "actix_rt"), "spawn") | (_, "spawn_local" | "spawn_boxed")
    )
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::violations;

    #[test]
    fn a_local_task_needs_the_spawner_or_a_listed_file() {
        let text = "//! A.\nfn a() { actix::spawn(f) }\nfn b() { s.start_at(0, || actix::spawn(f)) }";
        let found = violations(&Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"runtime/core/actors\"]"),
            ("runtime/core/actors/Cargo.toml", "[package]\nname = \"synod-actors\""),
            ("runtime/core/actors/src/lib.rs", "//! A.\nmod env;\nmod node;"),
            ("runtime/core/actors/src/env.rs", text),
            ("runtime/core/actors/src/node.rs", text),
        ]));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].to_string().contains("node.rs:2: local-spawn"), "{found:?}");
    }
}
