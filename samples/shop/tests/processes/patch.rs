//! `shop patch`.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::thread;

use synod_app::prelude::json;

use crate::site::Site;

#[test]
#[ignore = "slow"]
fn an_item_is_patched_and_put_back_from_a_backup() {
    let site = Site::new();
    let hash = "a748edc7d32bc6f3b23df481330276d48c76507d638adae5e5fb764591bc412f";
    let client = format!("[[client]]\nname = 'ada'\ntoken_sha256 = '{hash}'\nadminister = true");
    fs::write(site.path("tokens.toml"), client).unwrap();
    fs::write(site.path("token"), "ada-".repeat(10)).unwrap();
    fs::set_permissions(site.path("token"), Permissions::from_mode(0o600)).unwrap();
    let mut shop = site.start("east", &[&format!("http.tokens={}", site.path("tokens.toml").display())]);
    let at = format!("--token-file token --addr {}", shop.addresses());
    let write = |patch: &str| format!("{patch} --write {}", site.json(patch)["version"].as_str().unwrap());
    shop.ok("POST /stock/batch_init/20/10/1");
    site.json(&format!("backup monday --all {at}"));

    let patch = format!(r#"patch stock 1 {{"price":7}} {at}"#);
    let stale = write(&patch);
    shop.ok("POST /stock/add/1/5");
    site.refuses(&stale, "it has changed");
    site.json(&(write(&patch) + " --without-rebuild"));
    assert_eq!(shop.ok("GET /stock/find/1"), json!({ "stock": 15, "price": 7 }));
    for stage in ["refused", "written"] {
        let line = shop.program.stderr.line_with(&format!("stage={stage:?}"));
        assert!(line.contains(r#"client="ada""#) && line.contains("patch?entity=stock%2F1"), "{line}");
        assert!(!line.contains("ada-") && !line.contains("price"), "{line}");
    }

    site.refuses(&format!("patch stock 20 --backup monday {at}"), "no such id");
    let output = site.run(&write(&format!("patch stock 1 --backup monday {at}")), Stdio::null());
    assert!(String::from_utf8_lossy(&output.stderr).contains("other entities are not undone"));
    assert_eq!(shop.ok("GET /stock/find/1"), json!({ "stock": 10, "price": 1 }));
}

#[test]
fn a_write_that_may_have_run_is_repeated_only_if_it_counts_as_an_event() {
    let site = Site::new();
    for (change, outcome, version, cause) in [
        ("{}", "unknown", "7-a", "busy): it has changed"),
        ("{} --row c k", "unknown", "none", "may be patched by an earlier attempt"),
        ("{} --replace", "unknown", "none", "it differs now"),
        ("{} --row c k", "not_executed", "7-a", "is not patched: it has changed"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let node = thread::spawn(move || {
            [
                answer(&listener, 503, "busy", outcome),
                answer(&listener, 409, "it has changed", "not_executed"),
            ]
        });
        site.refuses(&format!("patch stock 1 {change} --write 7-a --addr {address}"), cause);
        let [first, second] = node.join().unwrap();
        assert!(
            first.contains("write=7-a ") && second.contains(&format!("write={version} ")),
            "{first}{second}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_patch_whose_answer_is_lost_is_written_once() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    shop.ok("POST /stock/batch_init/4/10/1");
    let (node, merge, replace) = (shop.addresses(), r#"{"pieces":7}"#, r#"{"pieces":7,"price":1} --replace"#);
    for (id, change, is_undone) in
        [(0, merge, false), (1, merge, true), (2, replace, false), (3, replace, true)]
    {
        let patch = format!("patch stock {id} {change}");
        let dry_run = site.json(&format!("{patch} --addr {node}"));
        let relay = TcpListener::bind("127.0.0.1:0").unwrap();
        let (version, first) = (dry_run["version"].as_str().unwrap(), relay.local_addr().unwrap());
        let write = format!("{patch} --write {version} --addr {first},{node}");
        let pieces = || shop.ok(&format!("GET /stock/find/{id}"))["stock"].clone();
        thread::scope(|scope| {
            scope.spawn(|| {
                if is_undone {
                    site.refuses(&write, "may be patched by an earlier attempt");
                } else {
                    assert_eq!(site.json(&write)["differs"], false);
                }
            });
            let command = forward_without_answer(relay, &node);
            assert_eq!(pieces(), 7);
            if is_undone {
                shop.ok(&format!("POST /stock/add/{id}/3"));
            }
            command.shutdown(Shutdown::Both).unwrap();
        });
        assert_eq!(pieces(), if is_undone { 10 } else { 7 }, "{patch}");
    }
}

/// Passes one request on, and gives its connection once the node has answered with a success.
fn forward_without_answer(relay: TcpListener, node: &str) -> TcpStream {
    let (client, node) = (relay.accept().unwrap().0, TcpStream::connect(node).unwrap());
    let (mut from, mut to) = (client.try_clone().unwrap(), node.try_clone().unwrap());
    thread::spawn(move || std::io::copy(&mut from, &mut to));
    let status = BufReader::new(node).lines().next().unwrap().unwrap();
    assert!(status.contains(" 200 "), "{status}");
    client
}

/// Answers one request with an error, and gives its first line.
fn answer(listener: &TcpListener, status: u16, error: &str, outcome: &str) -> String {
    let (mut stream, mut line) = (BufReader::new(listener.accept().unwrap().0), String::new());
    stream.read_line(&mut line).unwrap();
    let body = json!({ "error": error, "outcome": outcome }).to_string();
    let head = format!("HTTP/1.1 {status} Failed\r\nConnection: close\r\nContent-Length: {}", body.len());
    write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
    // Closing with unread bytes would reset the connection.
    std::io::copy(&mut stream, &mut std::io::sink()).unwrap();
    line
}
