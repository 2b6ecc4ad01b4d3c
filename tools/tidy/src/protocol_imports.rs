//! Refuses imports between protocols. Code that two of them share belongs in a shared module.
//!
//! The simulator imports no protocol. Only the invariants, simulations and scenarios of a protocol import the simulator.

use crate::imports::Edge;
use crate::workspace::{Member, Violation};

const CRATE: &str = "synod-protocols";

/// The modules that every protocol may import. A folder or file that is none of these, nor the simulator, is a protocol.
const SHARED: [&str; 13] = [
    "types",
    "prng",
    "exact_growth",
    "small_code",
    "timer",
    "vec_map",
    "protocol",
    "interpreter",
    "quorum",
    "ring",
    "log",
    "causality",
    "session",
];

const SIMULATOR: &str = "sim";

/// The parts of a protocol that may import the simulator.
const SIMULATED: [&str; 3] = ["invariants", "simulation", "scenario"];

#[derive(Debug, PartialEq, Eq)]
enum ModuleKind<'a> {
    /// `lib.rs`, which names them all.
    Root,
    Shared(&'a str),
    Simulator,
    Protocol(&'a str),
}

/// Checks the imports between the top-level modules of `protocols`.
pub(crate) fn check(member: &Member, edges: &[Edge], found: &mut Vec<Violation>) {
    if member.name != CRATE {
        return;
    }
    for edge in edges {
        let (from, to) = (kind_of(member, &edge.from), kind_of(member, &edge.to));
        let what = match (&from, &to) {
            (ModuleKind::Root, _) | (_, ModuleKind::Root) | (_, ModuleKind::Shared(_)) => continue,
            (ModuleKind::Simulator, ModuleKind::Simulator) => continue,
            (ModuleKind::Protocol(_), ModuleKind::Simulator) if is_simulated(&edge.from) => continue,
            (ModuleKind::Protocol(own), ModuleKind::Protocol(other)) if own == other => continue,
            (ModuleKind::Protocol(own), ModuleKind::Protocol(other)) => {
                format!("protocol {own} imports protocol {other} ({}): move what they share down", edge.to)
            }
            (ModuleKind::Protocol(own), ModuleKind::Simulator) => {
                format!(
                    "protocol {own} imports the simulator outside its invariants, simulations and scenarios"
                )
            }
            (ModuleKind::Shared(module), ModuleKind::Protocol(other)) => {
                format!("shared module {module} imports protocol {other}")
            }
            (ModuleKind::Shared(module), ModuleKind::Simulator) => {
                format!("shared module {module} imports the simulator")
            }
            (ModuleKind::Simulator, ModuleKind::Protocol(other)) => {
                format!("the simulator imports protocol {other}")
            }
        };
        found.push(Violation::new(&edge.from, edge.line, "protocol-import", what));
    }
}

fn kind_of<'a>(member: &Member, path: &'a str) -> ModuleKind<'a> {
    let inside = &path[member.folder.len() + "/src/".len()..];
    let name = inside.split('/').next().unwrap_or(inside).trim_end_matches(".rs");
    match name {
        "lib" => ModuleKind::Root,
        SIMULATOR => ModuleKind::Simulator,
        name if SHARED.contains(&name) => ModuleKind::Shared(name),
        name => ModuleKind::Protocol(name),
    }
}

fn is_simulated(path: &str) -> bool {
    path.split('/').any(|part| SIMULATED.contains(&part.trim_end_matches(".rs")))
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::violations;

    fn lines(sources: &[(&str, &str)]) -> Vec<String> {
        let paths: Vec<String> = sources.iter().map(|(path, _)| format!("protocols/src/{path}")).collect();
        let mut files = vec![
            ("Cargo.toml", "[workspace]\nmembers = [\"protocols\"]"),
            ("protocols/Cargo.toml", "[package]\nname = \"synod-protocols\""),
        ];
        files.extend(paths.iter().zip(sources).map(|(path, (_, text))| (path.as_str(), *text)));
        violations(&Tree::of(&files)).iter().map(ToString::to_string).collect()
    }

    const ROOT: (&str, &str) = (
        "lib.rs",
        "//! Root.\npub mod raft;\npub mod paxos;\npub mod quorum;\npub mod sim;\npub use paxos::Ballot;",
    );
    const PAXOS: (&str, &str) = ("paxos.rs", "//! Paxos.\npub struct Ballot;");
    const QUORUM: (&str, &str) = ("quorum.rs", "//! Quorum.\npub struct Majority;");
    const SIM: (&str, &str) = ("sim.rs", "//! Sim.\npub trait Invariant {}");

    #[test]
    fn a_protocol_may_not_import_its_neighbour_not_even_through_the_root() {
        for (raft, line) in [
            ("//! Raft.\nuse crate::paxos::Ballot;", 2),
            ("//! Raft.\nuse crate::quorum::Majority;\nuse crate::Ballot;", 3),
            ("//! Raft.\n\nfn f() { g(crate::paxos::Ballot) }", 3),
        ] {
            let found = lines(&[ROOT, PAXOS, QUORUM, SIM, ("raft.rs", raft)]);
            let wanted = format!(
                "protocols/src/raft.rs:{line}: protocol-import: protocol raft imports protocol paxos"
            );
            assert_eq!(found.len(), 1, "{found:?}");
            assert!(found[0].starts_with(&wanted), "{found:?}");
        }
    }

    #[test]
    fn a_shared_module_and_the_simulator_import_no_protocol() {
        let quorum = ("quorum.rs", "//! Quorum.\nuse crate::raft::Raft;");
        let sim = ("sim.rs", "//! Sim.\nuse crate::raft;");
        let raft = ("raft.rs", "//! Raft.\npub struct Raft;");
        let found = lines(&[ROOT, PAXOS, quorum, sim, raft]);
        let wanted = [
            "protocols/src/quorum.rs:2: protocol-import: shared module quorum imports protocol raft",
            "protocols/src/sim.rs:2: protocol-import: the simulator imports protocol raft",
        ];
        assert_eq!(found, wanted);
    }

    #[test]
    fn only_invariants_and_simulations_of_a_protocol_import_the_simulator() {
        let module = ("raft/mod.rs", "//! Raft.\nmod machine;\nmod invariants;");
        let machine = ("raft/machine.rs", "//! Machine.\nuse crate::sim::Invariant;");
        let invariants = ("raft/invariants/mod.rs", "//! Invariants.\nmod election_safety;");
        let safety = ("raft/invariants/election_safety.rs", "//! Safety.\nuse crate::sim::Invariant;");
        let found = lines(&[ROOT, PAXOS, QUORUM, SIM, module, machine, invariants, safety]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with("protocols/src/raft/machine.rs:2: protocol-import: "), "{found:?}");
    }
}
