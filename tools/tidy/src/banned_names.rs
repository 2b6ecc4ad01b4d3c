//! Refuses names of I/O, clocks and randomness in `protocols`, and global state everywhere.
//!
//! Only identifiers count, not comments or strings. The rule also covers tests inside `src`.

use crate::tokens::{Word, words};
use crate::workspace::{Member, Source, Violation, Workspace};

const PURE: &str = "synod-protocols";

/// What a machine never names, and why.
const BANNED: [(&str, &str); 7] = [
    ("tokio", "a machine has no runtime"),
    ("Instant", "time is an argument"),
    ("SystemTime", "time is an argument"),
    ("HashMap", "iteration order differs from run to run; use BTreeMap"),
    ("HashSet", "iteration order differs from run to run; use BTreeSet"),
    ("rand", "randomness comes from a seed; use prng::Prng"),
    ("getrandom", "randomness comes from a seed; use prng::Prng"),
];

/// Modules of the standard library a machine never names, and why.
const BANNED_OF_STD: [(&str, &str); 3] = [
    ("fs", "a machine has no disk"),
    ("net", "a machine has no socket"),
    ("thread", "a machine has no thread"),
];

/// The files that may keep something per thread, each in one `thread_local!`. They hold the context of a synchronous call.
const THREAD_LOCALS: [&str; 9] = [
    "runtime/core/wire/src/scope.rs",
    "runtime/core/telemetry/src/trace_context.rs",
    "runtime/core/actors/src/actor/call_rules.rs",
    "runtime/core/actors/src/actor_instances.rs",
    "runtime/core/actors/src/overload/possible_effect.rs",
    "runtime/core/actors/src/overload/request_mark.rs",
    "runtime/core/actors/src/overload/thread_turn.rs",
    "runtime/core/actors/src/wait_graph.rs",
    "runtime/core/entities/src/limits/quarantine/thread_slot.rs",
];
/// The files of programs that may name an allocator, once.
const PROGRAMS: [&str; 2] = ["runtime/cli/src/main.rs", "samples/shop/src/allocator.rs"];
/// Hands out ports to all tests of a process, which takes global state.
const TEST_PORTS: &str = "runtime/testkit/src/ports.rs";

/// Checks every source of every member.
pub(crate) fn check(workspace: &Workspace, found: &mut Vec<Violation>) {
    for member in &workspace.members {
        for source in member.sources.iter().filter(|source| source.path != TEST_PORTS) {
            // What cannot be read as tokens was not parsed either.
            let Ok(stream) = source.text.parse() else { continue };
            let words = words(stream);
            check_globals(source, &words, found);
            if member.name == PURE {
                check_purity(member, source, &words, found);
            }
        }
    }
}

fn check_purity(member: &Member, source: &Source, words: &[Word], found: &mut Vec<Violation>) {
    for word in words {
        let of_std = matches!(word.of.as_deref(), Some("std" | "core" | "alloc"));
        let std_reason = BANNED_OF_STD.iter().filter(|_| of_std).find(|(name, _)| word.name == *name);
        let reason = BANNED.iter().find(|(name, _)| word.name == *name).or(std_reason);
        if let Some((name, reason)) = reason {
            let what = format!("{} names {name}: {reason}", member.name);
            found.push(Violation::new(&source.path, word.line, "banned-name", what));
        }
    }
}

fn check_globals(source: &Source, words: &[Word], found: &mut Vec<Violation>) {
    let allowed = usize::from(THREAD_LOCALS.contains(&source.path.as_str()));
    let named = |name: &str| words.iter().filter(|word| word.name == name).collect::<Vec<_>>();
    let (statics, locals) = (named("static"), named("thread_local"));
    let allocators =
        if PROGRAMS.contains(&source.path.as_str()) { named("global_allocator").len() } else { 0 };
    for word in statics.iter().skip(allowed * statics_of_thread_local(source) + allocators.min(1)) {
        found.push(Violation::new(&source.path, word.line, "static", "a node is a value: no static"));
    }
    for word in locals.iter().skip(allowed) {
        let what = "a node is a value: only the files that tidy lists have a thread_local, once";
        found.push(Violation::new(&source.path, word.line, "static", what));
    }
    for word in named("lazy_static") {
        found.push(Violation::new(&source.path, word.line, "static", "a node is a value: no lazy_static"));
    }
}

/// The number of values in the file's first `thread_local!`.
fn statics_of_thread_local(source: &Source) -> usize {
    let tokens = source.file.items.iter().find_map(|item| match item {
        syn::Item::Macro(it) if it.mac.path.is_ident("thread_local") => Some(it.mac.tokens.clone()),
        _ => None,
    });
    words(tokens.unwrap_or_default()).iter().filter(|word| word.name == "static").count()
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::workspace::Workspace;

    fn lines(folder: &str, package: &str, file: &str, text: &str) -> Vec<String> {
        let tree = Tree::of(&[
            ("Cargo.toml", &format!("[workspace]\nmembers = [\"{folder}\"]")),
            (&format!("{folder}/Cargo.toml"), &format!("[package]\nname = \"{package}\"")),
            (&format!("{folder}/src/{file}"), text),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        super::check(&workspace, &mut found);
        found.iter().map(ToString::to_string).collect()
    }

    fn pure(text: &str) -> Vec<String> {
        lines("protocols", "synod-protocols", "lib.rs", text)
    }

    #[test]
    fn every_banned_name_is_found_in_code_macros_and_grouped_uses() {
        for bad in [
            "use tokio::time;",
            "use std::fs;",
            "use std::{net, fmt};",
            "use std::{thread::{spawn}, fmt};",
            "use std::{collections::{BTreeMap, HashMap}};",
            "fn f() { std::thread::yield_now() }",
            "type T = std::time::Instant;",
            "fn f() -> Vec<SystemTime> { vec![] }",
            "fn f() { println!(\"{:?}\", HashSet::new()) }",
            "macro_rules! m { () => { rand::random() } }",
            "fn f() { getrandom::fill(&mut []) }",
        ] {
            assert_eq!(pure(bad).len(), 1, "{bad}: {:?}", pure(bad));
        }
        let text = "//! A.\n\nuse std::time::Instant;";
        assert_eq!(
            pure(text),
            ["protocols/src/lib.rs:3: banned-name: synod-protocols names Instant: time is an argument"]
        );
    }

    #[test]
    fn comments_strings_and_other_crates_may_say_them() {
        let text =
            "//! No tokio, no HashMap.\n// std::fs\n/// Instant.\nfn f() { g(\"rand\", self.fs, net::x) }";
        assert!(pure(text).is_empty(), "{:?}", pure(text));
        assert!(lines("runtime", "synod", "lib.rs", "use std::time::Instant;").is_empty());
    }

    #[test]
    fn a_static_is_found_wherever_it_hides_and_a_lifetime_is_none() {
        for bad in [
            "static A: u32 = 1;",
            "fn f() { static A: u32 = 1; }",
            "macro_rules! m { () => { static A: u32 = 1; } }",
            "mod tests { static A: u32 = 1; }",
            "lazy_static! { }",
        ] {
            assert_eq!(lines("runtime", "synod", "lib.rs", bad).len(), 1, "{bad}");
        }
        assert!(
            lines("runtime", "synod", "lib.rs", "fn f(a: &'static str) -> Box<dyn Any + 'static> {}")
                .is_empty()
        );
    }

    #[test]
    fn the_one_allocator_is_the_programs() {
        let once = "#[global_allocator] static A: B = B;";
        assert!(lines("runtime/cli", "synod-cli", "main.rs", once).is_empty());
        assert_eq!(lines("runtime/cli", "synod-cli", "main.rs", &format!("{once} {once}")).len(), 1);
        assert_eq!(lines("runtime/cli", "synod-cli", "main.rs", "static A: B = B;").len(), 1);
        assert_eq!(lines("runtime/cli", "synod-cli", "cli.rs", once).len(), 1);
    }

    #[test]
    fn only_a_listed_file_has_a_thread_local() {
        let wire = |file, text: &str| lines("runtime/core/wire", "synod-wire", file, text).len();
        let once = "thread_local! { static A: Cell<u32> = const { Cell::new(1) }; }";
        assert_eq!(wire("scope.rs", once), 0);
        assert_eq!(wire("scope.rs", "thread_local! { static A: u32 = 1; static B: u32 = 1; }"), 0);
        assert_eq!(wire("scope.rs", &format!("{once}\n{once}")), 2);
        assert_eq!(wire("scope.rs", &format!("{once}\nstatic B: u32 = 1;")), 1);
        assert_eq!(wire("scope.rs", "static A: u32 = 1;"), 1);
        assert_eq!(wire("lib.rs", once), 2);
    }
}
