//! The tests that need further features of tokio, serde_json and synod: `cargo test -p guest --features full`.

mod cron;
mod foreign_json;
mod foreign_keys;
mod foreign_types;
#[path = "../../../runtime/app/tests/app/guest/mod.rs"]
mod guest;
#[path = "../../../runtime/proxy/tests/json_features.rs"]
mod json_features;
mod released_numbers;

use std::process::Command;

use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, Process, Signal, http, until};

/// The runtime of the tests in `guest`.
fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(3).enable_all().build().unwrap()
}

#[test]
fn another_crate_has_changed_serde_json() {
    let text = r#"{"z":1.50,"a":2}"#;
    assert_eq!(serde_json::from_str::<serde_json::Value>(text).unwrap().to_string(), text);
}

#[test]
fn the_sample_has_the_commands_of_an_app() {
    let help = Command::new(env!("CARGO_BIN_EXE_guest")).args(["export", "--help"]).output().unwrap();
    assert!(help.status.success() && String::from_utf8_lossy(&help.stdout).contains("--backup"), "{help:?}");
}

#[test]
fn the_sample_counts_each_user_once() {
    let ports = Ports::reserve();
    let server = Process::spawn(Command::new(env!("CARGO_BIN_EXE_guest")).arg(ports.address(0).to_string()));
    for (user, likes) in [(1, "1"), (2, "2"), (1, "2")] {
        let path = format!("/hello/likes/{}", uuid::Uuid::from_u128(user));
        let like = || http::request(ports.address(0), "PUT", &path, "").filter(|(status, _)| *status == 200);
        assert_eq!(until("a like is counted", like).1.trim(), likes);
    }
    server.signal(Signal::INT);
    assert!(server.finish().status.success());
}

#[test]
fn the_sample_keeps_its_likes_with_the_flag_of_a_deployed_service() {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let places = Place::all(root.path(), &[ports.address(1)], &[ports.port(2)]);
    prepare(root.path(), &places).unwrap();
    for user in 1..=2 {
        let mut command = Command::new(env!("CARGO_BIN_EXE_guest"));
        command.arg("--config").arg(places[0].config()).arg(ports.address(0).to_string());
        let server = Process::spawn(&mut command);
        let path = format!("/hello/likes/{}", uuid::Uuid::from_u128(user));
        let like = || http::request(ports.address(0), "PUT", &path, "").filter(|(status, _)| *status == 200);
        assert_eq!(until("a like is counted", like).1.trim(), user.to_string());
        server.signal(Signal::TERM);
        assert!(server.finish().status.success());
    }
}
