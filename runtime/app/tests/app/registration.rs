//! A program that serves `listen.app` enters the registry and leaves it by itself.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::process::Process;

const TIMEOUT: Duration = Duration::from_secs(120);

/// Starts a program. Gives its process, its own port and the operator's address.
fn start(program: &str, section: &str, options: &[&str]) -> (Process, u16, String) {
    let mut process = Process::start(program, &format!("greeting = ''\n{section}"), options);
    let own = process.logged_after("serving the program's routes address=");
    let operator = process.logged_after("serving HTTP address=");
    (process, own.rsplit_once(':').unwrap().1.parse().unwrap(), operator)
}

fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
    std::io::read_to_string(stream).unwrap().split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// Follows the service until it has so many instances.
fn instances(operator: &str, count: usize) -> Value {
    let (begun, mut after) = (Instant::now(), 0);
    loop {
        let path = format!("/services/greeter?after={after}&wait_ms=1000");
        let list: Value = serde_json::from_str(&get(operator, &path)).unwrap();
        if list["instances"].as_array().is_some_and(|instances| instances.len() == count) {
            return list["instances"].clone();
        }
        assert!(begun.elapsed() < TIMEOUT, "{list}");
        after = list["index"].as_u64().unwrap_or(after);
    }
}

#[test]
fn a_program_registers_its_port_and_leaves_while_it_still_serves() {
    let (mut process, port, operator) = start("routes", "", &["--set", "zone=west"]);
    let expected = json!([{
        "id": "greeter@node-1", "address": "127.0.0.1", "port": port, "tags": [], "weight": 1, "zone": "west",
        "metadata": { "version": "1.2.3" }, "health": "passing", "reasons": [], "maintenance": null, "member": "node-1",
        "interface": null, "checks": [],
    }]);
    assert_eq!(instances(&operator, 1), expected);
    let for_the_alert = "\nsynod_registry_instances{service=\"greeter\",health=\"warning\"} 0";
    assert!(get(&operator, "/metrics").contains(for_the_alert));

    // The server runs until this request has its body.
    let mut open = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let head = "Host: a\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 4";
    write!(open, "POST /echo HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
    open.read_exact(&mut [0; "HTTP/1.1 100".len()]).unwrap();
    process.stop();
    instances(&operator, 0);
    open.write_all(b"late").unwrap();
    assert!(std::io::read_to_string(open).unwrap().ends_with("late"));
    assert!(process.succeeds());
}

#[test]
fn the_section_sets_address_port_tags_and_weight() {
    let section = "[registry]\naddress = 'greeter.example'\nport = 443\ntags = ['canary']";
    let (process, _, operator) = start("routes", section, &["--set", "registry.weight=5"]);
    let it = &instances(&operator, 1)[0];
    let found = json!([it["address"], it["port"], it["tags"], it["weight"]]);
    assert_eq!(found, json!(["greeter.example", 443, ["canary"], 5]));
    assert!(process.succeeds());
}

#[test]
fn a_program_that_does_not_register_serves_all_the_same() {
    for (program, section, options, warning) in [
        ("routes", "[registry]\nregister = false", &[][..], None),
        ("no service name", "", &[], Some("does not register itself")),
        (
            "routes",
            "",
            &["--set", "listen.advertise=node-1.invalid:7400"],
            Some("listen.app is a loopback address"),
        ),
    ] {
        let (mut process, port, operator) = start(program, section, options);
        instances(&operator, 0);
        assert!(get(&format!("127.0.0.1:{port}"), "/greet").ends_with("from node-1"));
        // It becomes a monitor after it is a member, which is when it would register.
        let begun = Instant::now();
        while !get(&operator, "/status").contains(r#""monitors":1"#) {
            assert!(begun.elapsed() < TIMEOUT);
            std::thread::sleep(Duration::from_millis(50));
        }
        assert_eq!(get(&operator, "/services"), r#"{"services":[]}"#);
        process.stop();
        let log = process.whole_log();
        assert!(!log.contains("is in the registry") && warning.is_none_or(|it| log.contains(it)), "{log}");
        assert!(process.succeeds());
    }
}

#[test]
fn a_wrong_key_of_the_section_is_refused_before_the_start() {
    for (section, options, cause) in [
        ("adress = 'a'", &[][..], "node.toml: registry.adress: unknown field"),
        ("address = 'http://a:80'", &[], "node.toml: registry.address: write a host name"),
        ("tags = [\"a\\nb\"]", &[], "node.toml: registry.tags: a tag contains a control character"),
        ("address = ''", &[], "node.toml: registry.address: is empty"),
        ("port = 0", &[], "node.toml: registry.port: invalid value"),
        ("", &["--set", "registry.weight=0"], "--set registry.weight: registry.weight: weight is 0"),
    ] {
        let mut process = Process::start("routes", &format!("greeting = ''\n[registry]\n{section}"), options);
        process.logged_after(cause);
        assert!(!process.succeeds(), "{cause}");
    }
}
