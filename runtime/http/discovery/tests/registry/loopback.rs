//! HTTP and TCP checks of a real node, against servers that the test starts on loopback.

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use synod::prelude::*;
use synod::transport::Role;
use synod_discovery::registry::Health::{Critical, Passing, Warning};
use synod_discovery::registry::{Check, Health, Instance, Registry};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::timeout;

use super::setup::millis;
use crate::world::{peer, seconds};

/// The heads of the requests that the server got.
type Requests = Arc<Mutex<Vec<String>>>;

#[test]
fn http_checks_judge_the_status_and_bound_time_and_body() {
    on_a_real_node(async |registry| {
        let (address, requests) = serve().await;
        for (path, health, output) in [
            ("ok?deep=1", Passing, "HTTP 204 No Content"),
            ("busy", Warning, "HTTP 429 Too Many Requests slow down"),
            ("broken", Critical, "HTTP 500 Internal Server Error no  [31mdatabase"),
            ("moved", Critical, "HTTP 302 Found"),
            ("endless", Critical, "HTTP 503 Service Unavailable xxxx"),
            ("long-head", Critical, "message head is too large"),
            ("no-http", Critical, "invalid HTTP"),
            ("closes", Critical, "connection closed"),
            ("silent", Critical, "no answer within 50ms"),
        ] {
            let limit = if path == "silent" { millis(50) } else { seconds(60) };
            let check = Check::http(format!("http://{address}/{path}"), seconds(600)).timeout(limit);
            registry.register(Instance::new("web", path).check(check)).await.unwrap();
            let result = result_of(&registry, path, health).await;
            assert!(result.starts_with(output) && result.len() <= 512, "{path}: {result}");
        }
        let requests = requests.lock();
        assert!(requests[0].starts_with(&format!("GET /ok?deep=1 HTTP/1.1\r\nhost: {address}\r\n")));
        assert_eq!(requests.iter().filter(|head| head.starts_with("GET /ok")).count(), 1, "no redirect");
    });
}

#[test]
fn a_tcp_check_passes_once_the_port_listens() {
    on_a_real_node(async |registry| {
        // The socket keeps the port for this test, and refuses connections until it listens.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let check = Check::tcp(socket.local_addr().unwrap().to_string(), millis(100)).timeout(seconds(60));
        registry.register(Instance::new("web", "w").check(check.initially(Passing))).await.unwrap();
        assert!(result_of(&registry, "w", Critical).await.contains("refused"));
        let _listener = socket.listen(1024).unwrap();
        assert_eq!(result_of(&registry, "w", Passing).await, "connected");
    });
}

fn on_a_real_node(test: impl AsyncFnOnce(Registry)) {
    let directory = tempfile::tempdir().unwrap();
    actix_rt::System::new().block_on(async {
        let authority = Authority::create("test", Validity::days(1)).unwrap();
        let credential = authority.issue(&peer("a"), Role::Member, Validity::days(1)).unwrap();
        let builder = Node::builder("test", "a").tls(Identity::from_credential(&credential).unwrap());
        let node =
            builder.bind(([127, 0, 0, 1], 0).into()).directory(directory.path()).start().await.unwrap();
        Cluster::found(&node, ["a"]).await.unwrap();
        let registry = Registry::start(&node).await.unwrap();
        let test = async {
            registry.synced().await;
            test(registry).await;
        };
        timeout(seconds(100), test).await.expect("the test ends");
        node.shutdown(seconds(5)).await;
    });
}

/// Waits for a result with this health, and returns its output.
async fn result_of(registry: &Registry, id: &str, health: Health) -> String {
    let mut follower = registry.follow("web");
    loop {
        let state = registry.instance(id).unwrap().states[0].clone();
        if state.health == health && !state.output.is_empty() {
            return state.output;
        }
        follower.changed().await;
    }
}

async fn serve() -> (SocketAddr, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, requests) = (listener.local_addr().unwrap(), Requests::default());
    let seen = requests.clone();
    actix_rt::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            actix_rt::spawn(answer(stream, seen.clone()));
        }
    });
    (address, requests)
}

async fn answer(mut stream: TcpStream, requests: Requests) -> std::io::Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    requests.lock().push(head.clone());
    let (reply, is_endless) = match head.split(' ').nth(1).unwrap() {
        "/ok?deep=1" => ("HTTP/1.1 204 Fine\r\n\r\n", false),
        "/busy" => ("HTTP/1.1 429 Busy\r\ncontent-length: 9\r\n\r\nslow down", false),
        "/broken" => ("HTTP/1.0 500 Oops\r\n\r\nno\n\x1b[31mdatabase", false),
        "/moved" => ("HTTP/1.1 302 Found\r\nlocation: /ok?deep=1\r\ncontent-length: 0\r\n\r\n", false),
        "/endless" => ("HTTP/1.1 503 Down\r\n\r\n", true),
        "/long-head" => ("HTTP/1.1 200 OK\r\nx-long: ", true),
        "/no-http" => ("-ERR unknown command\r\n", false),
        "/closes" => ("", false),
        _ => return stream.read_u8().await.map(drop),
    };
    stream.write_all(reply.as_bytes()).await?;
    if is_endless {
        loop {
            stream.write_all(&[b'x'; 4096]).await?;
        }
    }
    Ok(())
}
