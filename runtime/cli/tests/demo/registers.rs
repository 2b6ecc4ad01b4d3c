//! Registers from the command line, while a node is dead and after a second start.

use std::process::Output;

use synod_testkit::{Signal, signal};

use super::{Demo, json, leader, pid};

fn said(output: &Output) -> (bool, String) {
    let text = if output.status.success() { &output.stdout } else { &output.stderr };
    (output.status.success(), String::from_utf8_lossy(text).trim().to_owned())
}

#[test]
#[ignore = "slow"]
fn registers_answer_while_a_node_is_dead_and_after_a_second_start() {
    let directory = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(directory.path());
    let run = |demo: &Demo, arguments: &str| {
        let arguments: Vec<&str> = ["register"].into_iter().chain(arguments.split(' ')).collect();
        said(&demo.synod(&arguments))
    };
    assert_eq!(run(&demo, "put a/ä 1"), (true, "set a/ä, version 1".to_owned()));
    let standing = demo.rows(|rows| leader(rows).is_some());
    assert!(signal(pid(leader(&standing).unwrap()), Signal::KILL));
    assert_eq!(run(&demo, "cas a/ä 2 --version 1"), (true, "set a/ä, version 2".to_owned()));
    let (succeeded, told) = run(&demo, "cas a/ä 3 --version 1");
    assert!(!succeeded && told.ends_with("its version is 2"), "{told}");
    let (succeeded, told) = run(&demo, "get a --store other");
    assert!(!succeeded && told.contains("no store of registers \"other\""), "{told}");
    demo.stop();

    let demo = Demo::start(directory.path());
    let read = json(&demo.synod(&["register", "get", "a/ä", "--json"]));
    assert_eq!((&read["value"], &read["version"]), (&"Mg==".into(), &2.into()));
    let (succeeded, told) = run(&demo, "delete a/ä --version 1");
    assert!(!succeeded && told.ends_with("its version is 2"), "{told}");
    assert_eq!(run(&demo, "delete a/ä --version 2"), (true, "deleted a/ä, version 3".to_owned()));
    assert_eq!(run(&demo, "get a/ä"), (false, "synod: a/ä has no value".to_owned()));
}
