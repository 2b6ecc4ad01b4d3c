//! The program's port at the start and the stop, after a panic, and with the requests of published advisories.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::panic::resume_unwind;
use std::time::Duration;

use futures_util::stream::{iter, once};
use futures_util::{FutureExt, StreamExt};
use synod_app::actix_web::middleware::{Next, from_fn};
use synod_app::actix_web::{self, FromRequest, HttpRequest, HttpResponse, body, dev};
use synod_app::http::{Right, Route, RouteRequest};
use synod_app::prelude::*;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, http, soon, until};
use tempfile::TempDir;

const GRACE: Duration = Duration::from_secs(1);

struct Running {
    node: Node,
    app: SocketAddr,
    api: SocketAddr,
    _kept: (TempDir, Ports),
}

/// An extractor that panics, and a feature whose routes do.
#[derive(Default, Deserialize)]
struct Bug {}

/// `make` gets the address of the program's port.
async fn start(make: fn(SocketAddr) -> App) -> Running {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let (app, api) = (ports.address(0), ports.address(1));
    let mut places = Place::all(root.path(), &[api], &[ports.port(2)]);
    places[0].app = Some(app);
    prepare(root.path(), &places).unwrap();
    let node = App::start(places[0].config(), move || make(app)).await.unwrap();
    Running { node, app, api, _kept: (root, ports) }
}

fn echo(_: SocketAddr) -> App {
    App::new("demo").post("/echo", async |body: String| body)
}

fn bug<T>() -> T {
    resume_unwind(Box::new("a secret"))
}

impl FromRequest for Bug {
    type Error = HttpError;
    type Future = std::future::Ready<HttpResult<Self>>;

    fn from_request(_: &HttpRequest, _: &mut dev::Payload) -> Self::Future {
        bug()
    }
}

impl synod_app::Feature for Bug {
    const NAME: &'static str = "bug";
    type Settings = Self;

    async fn start(_: Node, _: Self) -> Result<(), Box<dyn std::error::Error>> {
        Ok(())
    }

    fn routes() -> Vec<Route> {
        vec![Route::get("/bug/{n}", Right::client(), async |_: RouteRequest| bug::<HttpResult<String>>())]
    }
}

async fn buggy_middleware(
    _: dev::ServiceRequest,
    _: Next<body::BoxBody>,
) -> actix_web::Result<dev::ServiceResponse> {
    bug()
}

/// Panics after so many chunks.
async fn buggy_stream(chunks: Path<usize>) -> HttpResponse {
    let good = iter(0..*chunks).map(|_| Ok::<_, io::Error>(Bytes::from_static(b"part")));
    HttpResponse::Ok().streaming(good.chain(once(async { bug() })))
}

fn with_bugs(_: SocketAddr) -> App {
    App::new("demo")
        .feature::<Bug>()
        .get("/handler/{n}", async || bug::<String>())
        .get("/extractor/{n}", async |_: Bug| "unreachable")
        .get("/stream/{n}", buggy_stream)
        .routes(|config| {
            config.service(
                web::resource("/middleware/{n}").get(HttpResponse::Ok).wrap(from_fn(buggy_middleware)),
            );
        })
}

/// All that arrives until the connection closes.
fn exchange(address: SocketAddr, request: &str) -> String {
    io::read_to_string(http::send_raw(address, request).unwrap()).unwrap()
}

fn get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
}

async fn assert_reported(node: &Node, route: &str) {
    let problems = node.problems().await;
    assert!(problems.iter().any(|it| it.text.contains(&format!("{route} panicked"))), "{problems:?}");
}

#[tokio::test]
async fn a_panic_gives_a_500_that_is_counted_and_reported() {
    let Running { node, app, api, _kept } = start(with_bugs).await;
    for (address, name, port) in [
        (app, "handler", "the program"),
        (app, "extractor", "the program"),
        (app, "middleware", "the program"),
        (app, "stream", "the program"),
        (api, "bug", "the HTTP API"),
    ] {
        let answer = exchange(address, &get(&format!("/{name}/0")));
        assert!(
            answer.starts_with("HTTP/1.1 500") && answer.contains(r#""outcome":"unknown""#),
            "{name}: {answer}"
        );
        assert!(!answer.contains("secret"), "{answer}");
        assert_reported(&node, &format!("GET /{name}/{{n}} of {port}")).await;
    }
    let cut = exchange(app, &get("/stream/1"));
    assert!(cut.starts_with("HTTP/1.1 200") && cut.ends_with("part\r\n"), "{cut}");
    assert_reported(&node, "GET /stream/{n} of the program").await;
    let metrics = http::get(api, "/metrics").unwrap();
    for series in [
        "synod_app_requests_total{status=\"5xx\"} 5\n",
        "route=\"/bug/{n}\",method=\"GET\",status=\"500\"} 1\n",
    ] {
        assert!(metrics.contains(series), "{series}: {metrics}");
    }
    soon(node.shutdown(GRACE)).await;
}

#[tokio::test]
async fn the_port_refuses_connections_until_the_hooks_have_returned() {
    let running = start(|app| {
        echo(app).on_start(async move |_| match TcpStream::connect(app) {
            Ok(_) => Err("the port listens already".into()),
            Err(_) => Ok(()),
        })
    });
    let Running { node, app, _kept, .. } = running.await;
    assert_eq!(http::request(app, "POST", "/echo", "a"), Some((200, "a".to_owned())));
    soon(node.shutdown(GRACE)).await;
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn a_stop_refuses_new_connections_and_answers_once_more_on_an_open_one() {
    let Running { node, app, _kept, .. } = start(echo).await;
    let mut open = http::send_raw(app, "").unwrap();
    let mut post = || {
        open.write_all(b"POST /echo HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\n!").unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"!") {
            answer.push(0);
            open.read_exact(answer.last_chunk_mut::<1>().unwrap()).unwrap();
        }
        String::from_utf8(answer).unwrap()
    };
    assert!(!post().contains("connection: close"));
    node.shutdown(GRACE).now_or_never();
    until("the port refuses", || TcpStream::connect(app).err());
    until("an answer closes the connection", || Some(post()).filter(|it| it.contains("connection: close")));
    soon(App::ended(&node)).await.unwrap();
}

/// Sends one byte back to its first client, and accepts further clients meanwhile. It never looks at `Node::stopping`.
#[cfg(target_os = "linux")]
async fn ignore_the_stop(listener: std::net::TcpListener) -> io::Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let (first, _) = listener.accept().await?;
    first.writable().await?;
    first.try_write(b"?")?;
    while first.try_read(&mut [0]).is_err() {
        tokio::select! {
            biased;
            accepted = listener.accept() => drop(accepted?),
            ready = first.readable() => ready?,
        }
    }
    first.try_write(b"!").map(drop)
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn a_server_that_ignores_the_stop_gets_no_new_connection_and_finishes_its_request() {
    let own = |_| App::new("demo").serve(async |_, listener| Ok(ignore_the_stop(listener).await?));
    let Running { node, app, _kept, .. } = start(own).await;
    let mut first = http::send_raw(app, "").unwrap();
    first.read_exact(&mut [0]).unwrap();
    node.shutdown(GRACE).now_or_never();
    until("the port refuses", || TcpStream::connect(app).err());
    first.write_all(b"a").unwrap();
    assert_eq!(io::read_to_string(first).unwrap(), "!");
    soon(App::ended(&node)).await.unwrap();
}

#[test]
#[cfg(target_os = "linux")]
fn the_kernel_holds_little_for_a_client_that_reads_nothing() {
    let listener = synod_app::internal::public_port::bind(([127, 0, 0, 1], 0).into()).unwrap();
    synod_app::internal::public_port::listen(&listener, 1).unwrap();
    let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (mut stream, _) = until("the connection arrives", || listener.accept().ok());
    stream.set_nonblocking(true).unwrap();
    let taken: usize = std::iter::from_fn(|| stream.write(&[0; 4096]).ok()).sum();
    assert!(taken < 512 << 10, "{taken}");
}

/// GHSA-89wv-w357-6wpv and GHSA-h336-38jf-xhjx.
#[tokio::test]
async fn a_long_header_name_is_refused_and_a_post_with_an_upgrade_header_ends() {
    let Running { node, app, api, _kept } = start(echo).await;
    for address in [app, api] {
        let request = format!("GET / HTTP/1.1\r\nhost: localhost\r\n{}: 1\r\n\r\n", "a".repeat(70_000));
        let mut status = [0; 10];
        http::send_raw(address, &request).unwrap().read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 4");
    }
    let head =
        "POST /echo HTTP/1.1\r\nhost: a\r\nconnection: close\r\nupgrade: websocket\r\ncontent-length: 4";
    let answer = exchange(app, &format!("{head}\r\n\r\nbody"));
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("body"), "{answer}");
    soon(node.shutdown(GRACE)).await;
}

/// GHSA-54pm-2wm5-hpmg.
#[tokio::test]
#[ignore = "slow"]
async fn an_unfinished_second_request_loses_its_connection() {
    let Running { node, app, api, _kept } = start(echo).await;
    let half = "GET /none HTTP/1.1\r\nhost: localhost\r\n";
    for stream in [app, api].map(|address| http::send_raw(address, &format!("{half}\r\n{half}")).unwrap()) {
        let answers = io::read_to_string(stream).unwrap();
        assert!(answers.starts_with("HTTP/1.1 404"), "{answers}");
    }
    soon(node.shutdown(GRACE)).await;
}
