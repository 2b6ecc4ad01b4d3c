//! Follows the README's quick start on real processes, and compares its program with this package's.

use std::process::Command;

use synod_testkit::{Ports, Process, Signal, http, signal, until};

const README: &str = include_str!("../../../README.md");
/// Spares a busy machine needless elections.
const RAFT_TIMING: [(&str, &str); 2] =
    [("SYNOD_RAFT_ELECTION_TIMEOUT_MS", "1500"), ("SYNOD_RAFT_HEARTBEAT_MS", "250")];

#[test]
fn the_readme_shows_this_program() {
    let (_heading, code) = include_str!("../src/main.rs").split_once("\n\n").unwrap();
    assert_eq!(block("rust"), code);
}

#[test]
fn the_commands_of_the_readme_print_what_it_shows() {
    let ports = Ports::reserve();
    let arguments = ["--exit-with-stdin", "--port", &ports.port(0).to_string()];
    let mut program =
        Process::spawn(Command::new(env!("CARGO_BIN_EXE_hello")).envs(RAFT_TIMING).args(arguments));
    let pid = program.stdout.after("node-1  pid ").split_whitespace().next().unwrap().parse().unwrap();
    program.stdout.line_with("ready.");

    // A busy machine can time a request out. Each such attempt may have counted as a visit.
    let (mut visits, mut unknown) = (0, 0);
    let mut lines = block("console").lines();
    while let Some(command) = lines.next() {
        if command.starts_with("$ kill -9 ") {
            assert!(signal(pid, Signal::KILL));
            continue;
        }
        let (node, name) =
            command.strip_prefix("$ curl 127.0.0.1:800").unwrap().split_once("/visit -d ").unwrap();
        let answer = until(command, || {
            let (status, body) = http::request(ports.address(node.parse().unwrap()), "POST", "/visit", name)?;
            unknown += u64::from(body.contains(r#""outcome":"unknown""#));
            (status != 503).then_some(body)
        });
        visits += 1;
        let shown = lines.next().unwrap();
        let with =
            |more| shown.replace(&format!(" visits: {visits}."), &format!(" visits: {}.", visits + more));
        assert!((0..=unknown).any(|more| answer.trim_end() == with(more)), "{command} printed {answer}");
    }
    program.stdout.line_with("node-1 is back");
    assert!(program.stop().success());
}

/// The README's first block in this language.
fn block(language: &str) -> &'static str {
    README.split_once(&format!("```{language}\n")).unwrap().1.split_once("```").unwrap().0
}
