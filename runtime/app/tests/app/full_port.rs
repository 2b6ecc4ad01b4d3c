//! The limits of the program's port, on a process.

use std::convert::Infallible;
use std::future::ready;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{pending, repeat};
use synod_app::actix_web::HttpResponse;
use synod_app::prelude::*;
use synod_testkit::{http, until};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::process::Program;

type Chunk = Result<Bytes, Infallible>;

pub(crate) fn with_streams(app: App) -> App {
    let chunk = || Chunk::Ok(Bytes::from_static(&[b'x'; 4096]));
    // Each request to `/stuck` adds a permit when it begins, and another after `/release`.
    let (steps, release) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let (shown_steps, released) = (steps.clone(), release.clone());
    let stuck = move || {
        let (steps, released) = (steps.clone(), released.clone());
        async move {
            steps.add_permits(1);
            drop(released.acquire().await);
            steps.add_permits(1);
            "released"
        }
    };
    let release = move || {
        release.close();
        ready("done")
    };
    app.get("/short", async || "done")
        .get("/stuck", stuck)
        .get("/release", release)
        .get("/outlast", async |node: Data<Node>| {
            // The test harness would capture `eprintln`.
            std::io::stderr().write_all(b"the handler has begun\n").unwrap();
            node.stopping().await;
            sleep(Duration::from_secs(1)).await;
            std::io::stderr().write_all(b"the handler has finished\n").unwrap();
            "done"
        })
        .get("/steps", move || ready(shown_steps.available_permits().to_string()))
        .get("/events", async || {
            HttpResponse::Ok().content_type("text/event-stream").streaming(pending::<Chunk>())
        })
        .get("/lines", async || HttpResponse::Ok().streaming(pending::<Chunk>()))
        .get("/flood", move || async move { HttpResponse::Ok().streaming(repeat(chunk())) })
}

/// The process, its program's port and its operator's port.
fn start(setting: &str) -> (Program, SocketAddr, SocketAddr) {
    let mut program = Program::start("streams", "greeting = ''", &["--set", setting]);
    let app = program.child.stderr.after("serving the program's routes address=").parse().unwrap();
    let operator = program.child.stderr.after("serving HTTP address=").parse().unwrap();
    (program, app, operator)
}

/// Reads no further than the status.
fn open(app: SocketAddr, path: &str, status: u16) -> TcpStream {
    open_from("192.0.2.1", app, path, status)
}

/// The same for this client of a proxy.
fn open_from(client: &str, app: SocketAddr, path: &str, status: u16) -> TcpStream {
    let request = format!("GET {path} HTTP/1.1\r\nhost: a\r\nx-forwarded-for: {client}\r\n\r\n");
    let mut stream = http::send_raw(app, &request).unwrap();
    let mut line = [0; 12];
    stream.read_exact(&mut line).unwrap();
    assert_eq!(String::from_utf8_lossy(&line), format!("HTTP/1.1 {status}"));
    stream
}

#[test]
#[ignore = "slow"]
fn streams_leave_room_for_short_requests_and_a_finding_says_so() {
    let (_program, app, operator) = start("listen.app_connections_max=4");
    let is_reported = || http::get(operator, "/status/verdict").unwrap().contains("port_full");
    until("the node is ready", || http::get(operator, "/readyz"));
    assert!(!is_reported());
    let _streams = ["/events", "/lines"].map(|path| open(app, path, 200));
    let refusal = std::io::read_to_string(open(app, "/events", 429)).unwrap();
    assert!(refusal.contains("retry-after: 5") && refusal.contains("has its share"), "{refusal}");
    let _last = open_from("192.0.2.2", app, "/events", 200);
    let refusal = std::io::read_to_string(open(app, "/events", 503)).unwrap();
    assert!(refusal.contains("retry-after: 5") && refusal.contains("too many open streams"), "{refusal}");
    let cut = std::io::read_to_string(open(app, "/lines", 200)).unwrap();
    assert!(!cut.ends_with("\r\n0\r\n\r\n"), "a stream that was cut must not look complete");
    assert_eq!(http::get(app, "/short").unwrap(), "done");
    assert!(is_reported());
    assert!(http::get(operator, "/readyz").is_some() && http::get(operator, "/servingz").is_some());
}

#[test]
#[ignore = "slow"]
fn a_download_of_a_client_above_its_share_gets_a_connection() {
    let (_program, app, operator) = start("listen.app_connections_max=4");
    until("the node is ready", || http::get(operator, "/readyz"));
    let _streams = ["/events", "/events", "/lines"].map(|path| open(app, path, 200));
    // Without a connection of its own, the download would have left the last one free.
    open_from("192.0.2.2", app, "/events", 503);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn a_client_that_reads_nothing_is_cut_and_a_quiet_stream_stays() {
    let (_program, app, operator) = start("listen.app_write_timeout_ms=500");
    let _streams = ["/events", "/flood"].map(|path| open(app, path, 200));
    let has_one = |metrics: &String| metrics.contains("synod_app_connections 1\n");
    until("one connection is left", || http::get(operator, "/metrics").filter(has_one));
}

#[test]
#[ignore = "slow"]
fn a_client_that_leaves_frees_its_connection_and_its_handler_finishes() {
    let (_program, app, operator) = start("listen.app_connections_max=4");
    let expect_steps = |count: u32| {
        until("the handlers go on", || http::get(app, "/steps").filter(|steps| *steps == count.to_string()));
    };
    for begun in 1..=10 {
        let _client = http::send_raw(app, "GET /stuck HTTP/1.1\r\nhost: a\r\n\r\n").unwrap();
        expect_steps(begun);
    }
    let has_none = |metrics: &String| metrics.contains("synod_app_connections 0\n");
    until("no connection is left", || http::get(operator, "/metrics").filter(has_none));
    http::get(app, "/release").unwrap();
    expect_steps(20);
}

#[test]
#[ignore = "slow"]
fn a_stop_waits_for_a_handler_whose_client_has_left() {
    let (mut program, app, _) = start("listen.app_connections_max=4");
    let client = http::send_raw(app, "GET /outlast HTTP/1.1\r\nhost: a\r\n\r\n").unwrap();
    program.child.stderr.line_with("the handler has begun");
    drop(client);
    assert!(program.child.stop().success());
    program.child.stderr.line_with("the handler has finished");
}

#[test]
fn a_limit_without_room_for_streams_is_refused() {
    let mut program = Program::start("streams", "greeting = ''", &["--set", "listen.app_connections_max=0"]);
    assert!(program.child.stderr.line_with("listen.app_connections_max").contains("at least 4"));
    assert!(!program.succeeds());
}

#[test]
fn a_trusted_proxy_that_is_no_network_is_refused() {
    let mut program =
        Program::start("streams", "greeting = ''", &["--set", "listen.trusted_proxies=10.0.0.9,nginx"]);
    assert!(program.child.stderr.line_with("listen.trusted_proxies").contains("\"nginx\" is no IP address"));
    assert!(!program.succeeds());
}
