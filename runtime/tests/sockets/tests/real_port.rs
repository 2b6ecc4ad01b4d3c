//! Sockets on the port of a process, and through its API gateway. The test binary starts itself for the node.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;

use clap::Parser;
use synod_app::internal::{NodeOptions, run_node};
use synod_app::prelude::{Data, HttpResult, Node, Path};
use synod_app::sockets::{Channel, SocketResponse, Upgrade};
use synod_commands::processes::{Place, prepare};
use synod_http::internal::token_hash;
use synod_proxy::{Login, Proxy, SignedIn, set_default_routes};
use synod_testkit::{Ports, Process, Signal, child_arguments, http, test_as_child, until};
use tempfile::TempDir;

use crate::connections::{frame, text};
use crate::session_program::{Order, app, session};

const TEXT: u8 = 0x81;
const CLOSE: u8 = 0x88;
const PONG: u8 = 0x8A;

#[derive(Parser)]
struct Arguments {
    config: PathBuf,
    /// Where the gateway finds the program's port.
    own: SocketAddr,
    #[command(flatten)]
    options: NodeOptions,
}

struct RunningNode {
    process: Process,
    own: SocketAddr,
    gateway: SocketAddr,
    operator: SocketAddr,
    tokens: PathBuf,
    _root: TempDir,
    _ports: Ports,
}

async fn private(node: Data<Node>, _user: SignedIn, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    session(node, upgrade).await
}

async fn named(node: Data<Node>, user: Path<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    upgrade.socket().appear(&Channel::<String>::open(&node, "room")?, &user, "online")?;
    session(node, upgrade).await
}

#[test]
#[ignore = "another test runs it as a process"]
fn process() {
    let Some(line) = child_arguments() else { return };
    let Arguments { config, own, options } = Arguments::parse_from(line);
    let routes = format!(
        "route = [{{ name = 'all', path = '/{{*rest}}', methods = ['GET'], auth = 'none', to.addresses = ['{own}'] }}]"
    );
    let app =
        app().get("/private", private).get("/named/{user}", named).feature::<Login>().feature::<Proxy>();
    let app = app.on_start(async move |node| Ok(set_default_routes(&node, &routes)?));
    assert!(run_node(app, config, options).is_ok());
}

fn token_file(write: &str) -> String {
    let hash = token_hash("synod_1");
    format!("[[client]]\nname = 'ann'\ntoken_sha256 = '{hash}'\nread = ['proxy/@app/']\nwrite = [{write}]")
}

fn start(setting: &str) -> RunningNode {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let (operator, own, gateway) = (ports.address(1), ports.address(2), ports.address(3));
    let mut places = Place::all(root.path(), &[operator], &[ports.port(0)]);
    places[0].app = Some(own);
    prepare(root.path(), &places).unwrap();
    let tokens = places[0].directory.join("clients.toml");
    std::fs::write(&tokens, token_file("'proxy/@app/'")).unwrap();
    let (config, address, listen) = (places[0].config(), own.to_string(), format!("proxy.listen={gateway}"));
    let mut line = vec!["sessions", config.to_str().unwrap(), address.as_str(), "--exit-with-stdin"];
    line.extend(
        [listen.as_str(), "login.tokens=clients.toml", setting].into_iter().flat_map(|it| ["--set", it]),
    );
    let process = Process::spawn(&mut test_as_child("real_port::process", &line));
    until("the node is ready", || http::get(operator, "/readyz"));
    RunningNode { process, own, gateway, operator, tokens, _root: root, _ports: ports }
}

/// The connection after the head of the answer, and that head.
fn handshake(address: SocketAddr, path: &str) -> (TcpStream, String) {
    handshake_with(address, path, "")
}

/// `headers` are whole lines.
fn handshake_with(address: SocketAddr, path: &str, headers: &str) -> (TcpStream, String) {
    let request = format!(
        "GET {path} HTTP/1.1\r\nhost: shop.test\r\norigin: https://shop.test\r\nauthorization: Bearer synod_1\r\n\
         {headers}connection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    let mut stream = http::send_raw(address, &request).unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        let mut byte = [0_u8];
        stream.read_exact(&mut byte).unwrap();
        head.push(char::from(byte[0]));
    }
    (stream, head)
}

/// Tries again while the port or the gateway refuses.
fn connect(address: SocketAddr, path: &str) -> TcpStream {
    let accepted = || Some(handshake(address, path)).filter(|(_, head)| head.starts_with("HTTP/1.1 101"));
    let (stream, head) = until("the upgrade is accepted", accepted);
    // The example of RFC 6455.
    assert!(head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo=") && !head.contains("content-length"), "{head}");
    stream
}

/// The first byte and the payload of the next short frame. On a slow machine, it skips the node's pings.
fn next_frame(stream: &mut TcpStream) -> (u8, Vec<u8>) {
    loop {
        let mut head = [0_u8; 2];
        stream.read_exact(&mut head).unwrap();
        let mut payload = vec![0; usize::from(head[1])];
        stream.read_exact(&mut payload).unwrap();
        if head[0] != 0x89 && payload != b"{}" {
            return (head[0], payload);
        }
    }
}

fn close_code(stream: &mut TcpStream) -> u16 {
    let (first, payload) = next_frame(stream);
    assert_eq!(first, CLOSE, "{}", String::from_utf8_lossy(&payload));
    u16::from_be_bytes([payload[0], payload[1]])
}

#[test]
#[ignore = "slow"]
fn both_ports_carry_messages_and_a_signal_sends_goodbye_and_1012() {
    let mut node = start("listen.app_connections_max=100");
    let goodbye = (TEXT, b"\"bye\"".to_vec());
    for address in [node.own, node.gateway] {
        let mut stream = connect(address, "/session");
        stream.write_all(&frame(0x89, b"?")).unwrap();
        stream.write_all(&text(&Order::Echo("a".to_owned()))).unwrap();
        stream.write_all(&frame(CLOSE, &1000_u16.to_be_bytes())).unwrap();
        assert_eq!(next_frame(&mut stream), (PONG, b"?".to_vec()));
        assert_eq!(next_frame(&mut stream), (TEXT, b"\"a\"".to_vec()));
        assert_eq!(next_frame(&mut stream), goodbye);
        assert_eq!(close_code(&mut stream), 1000);
        assert_eq!(stream.read(&mut [0]).unwrap(), 0, "the server closes the connection first");
    }
    let streams = [node.own, node.gateway].map(|address| connect(address, "/session"));
    node.process.signal(Signal::TERM);
    for mut stream in streams {
        assert_eq!(next_frame(&mut stream), goodbye);
        assert_eq!(close_code(&mut stream), 1012);
    }
    assert!(node.process.wait().success());
}

#[test]
#[ignore = "slow"]
fn a_full_port_refuses_and_a_token_that_may_no_longer_write_ends_its_socket() {
    let node = start("listen.app_connections_max=4");
    let mut streams = Vec::from(["/session", "/session", "/private"].map(|path| connect(node.own, path)));
    let (_, refusal) = handshake(node.own, "/session");
    assert!(refusal.starts_with("HTTP/1.1 503") && refusal.contains("retry-after: 5"), "{refusal}");
    let verdict = || http::get(node.operator, "/status/verdict");
    until("the full port is reported", || verdict().filter(|it| it.contains("port_full")));
    std::fs::write(&node.tokens, token_file("")).unwrap();
    let mut private = streams.pop().unwrap();
    assert_eq!(close_code(&mut private), 4401);
    drop((private, streams));
    connect(node.own, "/session");
    let answer = || Some(handshake(node.own, "/private").1).filter(|it| !it.starts_with("HTTP/1.1 503"));
    assert!(until("the port has room", answer).starts_with("HTTP/1.1 403"));
}

#[test]
#[ignore = "slow"]
fn no_user_and_no_address_takes_all_sockets_of_a_port() {
    let node = start("listen.app_connections_max=200");
    drop(connect(node.own, "/private"));
    until("the first socket has ended", || {
        http::get(node.operator, "/metrics").filter(|it| it.contains("synod_app_connections 0\n"))
    });
    let mut streams = Vec::new();
    // Opens sockets from this address behind a proxy, until one is refused. `*` in the path stands for their number.
    let mut fill = |address: &str, path: &str| {
        for number in 0..200 {
            let path = path.replace('*', &number.to_string());
            let (stream, head) = handshake_with(node.own, &path, &format!("x-forwarded-for: {address}\r\n"));
            if !head.starts_with("HTTP/1.1 101") {
                assert!(head.starts_with("HTTP/1.1 429"), "{path}: {head}");
                return number;
            }
            streams.push(stream);
        }
        panic!("{path} is never refused");
    };
    assert_eq!(fill("192.0.2.1", "/named/ann"), 90, "half of the 180 places");
    assert_eq!(fill("192.0.2.1", "/named/bob"), 5, "a sixteenth of the rest");
    assert_eq!(fill("192.0.2.1", "/named/user-*"), 6, "an address has four shares");
    assert_eq!(fill("192.0.2.2", "/session"), 4);
    assert_eq!(fill("192.0.2.1", "/private"), 1, "a login always gets one");
    assert!(!http::get(node.operator, "/status/verdict").unwrap().contains("port_full"));
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn a_client_that_reads_nothing_is_cut_with_its_socket() {
    let node = start("listen.app_write_timeout_ms=500");
    let mut stream = connect(node.own, "/session");
    stream.write_all(&text(&Order::Pace { count: 200, bytes: 100_000 })).unwrap();
    let series = ["synod_app_socket_closes_total{code=\"1006\"} 1\n", "synod_app_connections 0\n"];
    let is_cut = |metrics: &String| series.iter().all(|it| metrics.contains(it));
    until("the connection is cut", || http::get(node.operator, "/metrics").filter(is_cut));
}
