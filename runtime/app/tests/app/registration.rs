//! A program that serves `listen.app` enters the registry and leaves it by itself.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use synod_testkit::{http, until};

use crate::process::Program;

/// Starts a program. Gives its process, its own port and the operator's address.
fn start(program: &str, section: &str, options: &[&str]) -> (Program, u16, String) {
    let mut process = Program::start(program, &format!("greeting = ''\n{section}"), options);
    let own = process.child.stderr.after("serving the program's routes address=");
    let operator = process.child.stderr.after("serving HTTP address=");
    (process, own.rsplit_once(':').unwrap().1.parse().unwrap(), operator)
}

fn get(address: &str, path: &str) -> String {
    http::request(address.parse().unwrap(), "GET", path, "").unwrap().1
}

/// Follows the service until it has so many instances.
fn instances(operator: &str, count: usize) -> Value {
    let mut after = 0;
    until(&format!("the service has {count} instances"), || {
        let path = format!("/services/greeter?after={after}&wait_ms=1000");
        let list: Value = serde_json::from_str(&get(operator, &path)).unwrap();
        after = list["index"].as_u64().unwrap_or(after);
        list["instances"].as_array().filter(|instances| instances.len() == count).cloned()
    })
    .into()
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
    process.child.stdin = None;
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
        until("it is a monitor", || get(&operator, "/status").contains(r#""monitors":1"#).then_some(()));
        assert_eq!(get(&operator, "/services"), r#"{"services":[]}"#);
        process.child.stdin = None;
        let log = process.child.stderr.whole();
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
        let mut process = Program::start("routes", &format!("greeting = ''\n[registry]\n{section}"), options);
        process.child.stderr.after(cause);
        assert!(!process.succeeds(), "{cause}");
    }
}
