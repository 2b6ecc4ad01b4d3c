//! `synod bft` as people use it, on four processes of which one lies, and `synod chaos` on such a group.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, Process, http, until};

const BINARY: &str = env!("CARGO_BIN_EXE_synod");

fn synod(directory: &Path, line: &str) -> Output {
    Command::new(BINARY).args(line.split(' ')).current_dir(directory).output().unwrap()
}

fn printed(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn assert_refused(output: Output, words: &str) {
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(words),
        "{output:?}"
    );
}

/// The roster of the group with this status.
fn roster(status: &Value) -> String {
    let members =
        status["members"].as_object().unwrap().iter().map(|(name, key)| format!("{name} = {key}\n"));
    let (members, client) = (members.collect::<String>(), &status["clients"][0]);
    format!("checkpoint_bytes = 1048576\n[members]\n{members}[clients]\nfirst = {client}\n")
}

#[test]
#[ignore = "slow"]
fn a_liar_is_caught_its_evidence_is_verified_and_the_others_replace_its_key() {
    let root = tempfile::tempdir().unwrap();
    let (root, run) = (root.path(), |line: &str| synod(root.path(), line));
    let ports = Ports::reserve();
    let places =
        Place::all(root, &[0, 1, 2, 3].map(|it| ports.address(it)), &[4, 5, 6, 7].map(|it| ports.port(it)));
    prepare(root, &places).unwrap();
    let line = ["node", "--chaos-workload=byzantine", "--set=liar.lie=equivocate", "--config"];
    let start = |place: &Place| {
        Process::spawn(Command::new(BINARY).envs(crate::RAFT_TIMING).args(line).arg(place.config()))
    };
    let _nodes: Vec<_> = places.iter().map(start).collect();
    let at = |node: usize, line: &str| run(&format!("bft {line} --addr {} --timeout 60", places[node].http));
    let status = || serde_json::from_slice::<Value>(&at(1, "status --json").stdout).unwrap()[0].take();
    let body = r#"["x",{"Write":1},"tag"]"#;
    let write = || http::request(places[1].http, "PUT", "/cells", body).filter(|it| it.0 < 300);
    until("the liar is caught", || write().filter(|_| status()["evidence"] == 1));
    assert_refused(at(1, "status"), "cells: node-1 voted");
    assert_refused(at(1, "evidence other"), "no member of a Byzantine group \"other\"");

    let (evidence, first) = (printed(at(1, "evidence cells --json")), roster(&status()));
    fs::write(root.join("roster.toml"), &first).unwrap();
    let verify = |text: &str| {
        fs::write(root.join("evidence.json"), text).unwrap();
        run("bft verify evidence.json --roster roster.toml")
    };
    assert!(printed(verify(&evidence.replace("node-1", "node-3"))).starts_with("node-1 voted"));
    let key_of = |name: &str| status()["members"][name].as_str().unwrap().to_owned();
    assert_refused(verify(&evidence.replace(&key_of("node-1"), &key_of("node-3"))), "proof 1 is not valid");
    let one = serde_json::from_str::<Value>(&evidence).unwrap()[0].to_string();
    assert_eq!(printed(verify(&format!("{evidence}[]\n{one}"))).lines().count(), 2);
    assert_refused(verify(&evidence[..200]), "expected the output of");
    assert_refused(verify("[]"), "no evidence");
    assert_refused(verify("node-1 voted"), "expected the output of");

    let key = printed(run("bft keygen new.key"));
    assert_eq!(printed(run("bft keygen new.key --show")), key);
    assert_refused(run("bft keygen new.key"), "exists already");
    fs::write(root.join("next.toml"), first.replace(&key_of("node-1"), key.trim())).unwrap();
    assert_refused(run("bft keygen -"), "name of a file");
    fs::write(root.join("other.toml"), format!("{first}second = \"{}\"\n", key.trim())).unwrap();
    for (node, file, expected) in [
        (1, "next", "approved by node-2: 1 of the 3 members that it takes"),
        (2, "other", "approved by node-3: 1 of the 3 members that it takes; node-2 approved another roster"),
        (2, "roster", "the group has these members and clients, in epoch 0"),
        (3, "next", "approved by node-2, node-4: 2 of the 3 members that it takes"),
        (2, "next", "the group has these members and clients, in epoch 1"),
    ] {
        assert_eq!(printed(at(node, &format!("approve cells {file}.toml"))).trim(), expected);
    }
    until("the next epoch", || (status()["epoch"] == 1).then(write)?);
    let output = until("the unused key is reported", || {
        Some(at(1, "status"))
            .filter(|it| String::from_utf8_lossy(&it.stderr).contains("node-1 does not vote"))
    });
    assert!(String::from_utf8_lossy(&output.stdout).contains("node-1,node-2,node-3,node-4"));

    let settings = "node --config node-1/node.toml --set bft.roster=../roster.toml";
    assert_refused(run(settings), "bft.key: is required");
    assert_refused(run(&format!("{settings} --set bft.key=../roster.toml")), "as `synod bft keygen` writes");
}

#[test]
#[ignore = "slow"]
fn histories_are_linearizable_with_a_liar_and_faults() {
    let directory = tempfile::tempdir().unwrap();
    let line =
        "chaos --json --history h --workload byzantine --lie wrong-replies --faults kill,corrupt --clients 2";
    assert_refused(synod(directory.path(), &format!("{line} --nodes 3")), "needs --nodes 4");
    let card = printed(synod(directory.path(), &format!("{line} --nodes 4 --for 4 --seed 5")));
    let card: Value = serde_json::from_str(&card).unwrap();
    assert!(card["verdict"] == "linearizable" && card["liar"]["wrong_replies"].as_u64() > Some(0), "{card}");
    assert_eq!(card["faults"].as_array().unwrap().len(), 1, "{card}");
}
