//! Rules on scopes and claims, tokens in cookies, streams that end with their token, and gateways that know none of these.

use std::time::UNIX_EPOCH;

use hyper::{HeaderMap, Request, Response};
use serde_json::{Value, json};
use synod_testkit::eventually;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};

use super::gateway::{Gateway, run};
use super::identity::{SECRET, issuer, with_secret};
use crate::data_path::harness::{Wire, assert_has};

fn token(claims: &Value) -> String {
    with_secret(SECRET.as_bytes(), claims)
}

#[test]
fn a_token_needs_all_scopes_and_one_value_of_each_claim() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let rules = "[defaults]\nscopes = ['read', 'write']\n\
                     claims = { realm.roles = ['admin', 'staff'], tenant = '{t}', verified = true }";
        gateway
            .apply(&(issuer("a", &format!("secret = '{SECRET}'")).replace("'/a'", "'/a/{t}'") + rules))
            .await;
        for (changes, tenant, expected) in [
            (json!({}), "7", "200"),
            (json!({ "scope": null, "scp": ["write", "read"], "tenant": 7 }), "7", "200"),
            (json!({ "scope": "read" }), "7", "403 insufficient_scope"),
            (json!({ "scope": "read write:own" }), "7", "403 insufficient_scope"),
            (json!({ "realm": { "roles": "admin" } }), "7", "200"),
            (json!({ "realm": { "roles": "no admin" } }), "7", "403 forbidden"),
            (json!({ "realm": { "roles": [] } }), "7", "403 forbidden"),
            (json!({ "realm": null }), "7", "403 forbidden"),
            (json!({ "verified": "true" }), "7", "403 forbidden"),
            (json!({}), "8", "403 forbidden"),
            (json!({ "tenant": "8;x" }), "8;x", "403 forbidden"),
            (json!({ "tenant": null }), "7", "403 forbidden"),
        ] {
            let mut claims = json!({ "scope": "write x read", "realm": { "roles": ["x", "staff"] }, "tenant": "7", "verified": true });
            claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            let header = format!("authorization: Bearer {}", token(&claims));
            let answer = gateway.send(&format!("GET /a/{tenant}"), &[&header]).await;
            assert!(answer.error().starts_with(expected), "{changes} {tenant}: {answer:?}");
        }
    });
}

#[test]
fn a_cookie_counts_only_for_pages_of_allowed_origins() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let keys = format!("secret = '{SECRET}'\ncookie = 'id'\ncookie_origins = ['https://App.test:443']");
        gateway.apply(&issuer("a", &keys)).await;
        let cookie = format!("cookie: xid=é; id=\"{}\"; idx=1", token(&json!({})));
        let bearer = format!("authorization: Bearer {}", token(&json!({})));
        let answer = gateway.send("GET /a", &[&bearer, "cookie: a=1; id=unchecked; b=2"]).await;
        assert_eq!(answer.json["headers"]["cookie"], "a=1; b=2");
        let answer = gateway.send("GET /a", &[&cookie, "authorization: Basic YTpi"]).await;
        assert_eq!((answer.status, answer.json["headers"].get("authorization")), (200, None));
        assert_eq!(gateway.send("GET /a", &["authorization: Basic YTpi", &bearer]).await.status, 200);
        for (method, headers, status) in [
            ("GET", "", 200),
            ("POST", "", 403),
            ("POST", "origin: http://gateway", 200),
            ("POST", "origin: http://gateway|host: Gateway:80", 200),
            ("POST", "origin: https://app.test|sec-fetch-site: cross-site", 200),
            ("POST", "origin: null|sec-fetch-site: same-origin", 200),
            ("POST", "origin: null", 403),
            ("POST", "origin: http://gateway:81", 403),
            ("POST", "origin: http://gateway.evil.test", 403),
            ("POST", "origin: http://gateway|x-forwarded-proto: https", 403),
            ("POST", "origin: http://x.gateway|sec-fetch-site: same-site", 403),
            ("POST", "sec-fetch-site: cross-site|sec-fetch-dest: document", 403),
            ("GET", "sec-fetch-site: cross-site|sec-fetch-dest: document", 200),
            ("GET", "sec-fetch-site: cross-site|sec-fetch-dest: script", 403),
            ("GET", "origin: http://evil.test", 403),
            ("GET", "upgrade: websocket|connection: upgrade", 403),
            ("GET", "upgrade: websocket|connection: upgrade|origin: http://evil.test", 403),
            ("GET", "cookie: id=second", 401),
            ("GET", "authorization: Bearer wrong", 401),
            ("GET", "authorization: Basic YTpi|authorization: bearer wrong", 401),
            ("POST", "authorization: Negotiate YTpi|origin: http://gateway", 200),
            ("POST", "authorization: Basic YTpi|origin: http://evil.test", 403),
        ] {
            let headers: Vec<_> = [&*cookie].into_iter().chain(headers.split_terminator('|')).collect();
            assert_eq!(
                gateway.send(&format!("{method} /a"), &headers).await.status,
                status,
                "{method} {headers:?}"
            );
        }
    });
}

/// Routes to the returned port, with further `defaults`.
async fn stream_routes(gateway: &Gateway, defaults: &str) -> TcpListener {
    let instance = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut routes = issuer("a", &format!("secret = '{SECRET}'\nleeway = '0s'"));
    for (name, rule) in [
        ("jwt", ""),
        ("grpc", "to.http2 = true"),
        ("file", "auth = 'token'"),
        ("lasting", "end_with_token = false"),
    ] {
        let address = instance.local_addr().unwrap();
        routes +=
            &format!("[[route]]\nname = '{name}'\npath = '/{name}'\nto.addresses = ['{address}']\n{rule}\n");
    }
    gateway.apply(&format!("{routes}[defaults]\nauth = 'jwt.a'\n{defaults}")).await;
    instance
}

fn short_token() -> String {
    token(&json!({ "exp": UNIX_EPOCH.elapsed().unwrap().as_secs() + 4 }))
}

const STREAM: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
const UPGRADE: &str = "upgrade: websocket\r\nconnection: upgrade\r\n";

/// Sends a `GET`, and lets the instance begin its answer. Returns the connections of client and instance.
async fn open_at(
    (gateway, listener): (&Gateway, &TcpListener),
    route: &str,
    token: &str,
    headers: &str,
    answer: &str,
) -> (Wire, Wire) {
    let request =
        format!("GET /{route} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {token}\r\n{headers}\r\n");
    let client = Wire::connect(gateway.address, &request).await;
    let mut instance = Wire(BufReader::new(listener.accept().await.unwrap().0));
    instance.head().await;
    instance.send(answer).await;
    (client, instance)
}

#[test]
fn by_default_event_streams_and_tunnels_end_with_their_token_and_no_download_does() {
    run(async |gateway| {
        let (listener, token) = (stream_routes(gateway, "").await, short_token());
        let open = async |route, headers, answer: &str| {
            open_at((gateway, &listener), route, &token, headers, answer).await
        };
        let events = STREAM.replace("OK\r\n", "OK\r\ncontent-type: Text/Event-Stream; charset=utf-8\r\n");
        let mut slow = open("jwt", "", "").await;
        let lasting = [open("jwt", "", STREAM).await, open("lasting", "", &events).await];
        let ending = [
            open("jwt", "", &events).await,
            open("jwt", UPGRADE, &format!("HTTP/1.1 101 Go\r\n{UPGRADE}\r\n")).await,
        ];
        for (mut client, mut instance) in ending {
            client.rest().await;
            instance.rest().await;
        }
        slow.1.send(STREAM).await;
        for (mut client, mut instance) in lasting.into_iter().chain([slow]) {
            instance.send("4\r\nlate\r\n").await;
            client.until("late").await;
        }
    });
}

#[test]
fn streams_tunnels_and_long_polls_end_with_their_token() {
    run(async |gateway| {
        let listener = stream_routes(gateway, "end_with_token = true").await;
        let open = async |route: &str, token: &str, headers: &str, answer: &str| {
            open_at((gateway, &listener), route, token, headers, answer).await
        };
        let lasting = [
            open("lasting", &short_token(), "", STREAM).await,
            open("jwt", &token(&json!({ "exp": 1_u64 << 63 })), "", STREAM).await,
            open("file", "ann", "", STREAM).await,
        ];
        let ending = [
            (open("jwt", &short_token(), "", STREAM).await, " 200 "),
            (
                open("jwt", &short_token(), UPGRADE, &format!("HTTP/1.1 101 Go\r\n{UPGRADE}\r\n")).await,
                " 101 ",
            ),
            (open("jwt", &short_token(), "connection: close\r\n", "").await, "it has expired"),
            (open("file", "bob", "", STREAM).await, " 200 "),
        ];
        let [file, next] = ["tokens.toml", "next"].map(|name| gateway.directory.path().join(name));
        let [old, new] = ["bob", "new"].map(synod_http::internal::token_hash);
        std::fs::write(&next, std::fs::read_to_string(&file).unwrap().replace(&old, &new)).unwrap();
        std::fs::rename(next, file).unwrap();
        for ((mut client, mut instance), words) in ending {
            assert_has(&client.rest().await, &[words]);
            instance.rest().await;
        }
        for (mut client, mut instance) in lasting {
            instance.send("4\r\nlate\r\n").await;
            client.until("late").await;
        }
    });
}

#[test]
fn a_grpc_stream_ends_with_its_token_as_unauthenticated() {
    run(async |gateway| {
        let listener = stream_routes(gateway, "").await;
        let stream = TcpStream::connect(gateway.address).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a/grpc").header("content-type", "application/grpc");
        let request = request.header("authorization", format!("Bearer {}", short_token()));
        let (response, _sending) = client.send_request(request.body(()).unwrap(), false).unwrap();
        let mut server = h2::server::handshake(listener.accept().await.unwrap().0).await.unwrap();
        let (mut request, mut respond) = server.accept().await.unwrap().unwrap();
        tokio::spawn(async move { server.accept().await });
        let head = Response::builder().header("content-type", "application/grpc").body(()).unwrap();
        let _answering = respond.send_response(head, false).unwrap();
        let trailers = response.await.unwrap().body_mut().trailers().await.unwrap().unwrap();
        assert_eq!(trailers["grpc-status"], "16");
        assert!(!matches!(request.body_mut().data().await, Some(Ok(_))));
    });
}

#[test]
fn the_end_of_a_token_ends_a_grpc_call_only_if_it_has_a_second_message() {
    const MESSAGE: &[u8] = b"\0\0\0\0\x02hi";
    run(async |gateway| {
        let (listener, token) = (stream_routes(gateway, "").await, short_token());
        let stream = TcpStream::connect(gateway.address).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let mut call = || {
            let request = Request::post("http://a/grpc").header("content-type", "application/grpc");
            let request = request.header("authorization", format!("Bearer {token}"));
            let (response, mut sending) = client.send_request(request.body(()).unwrap(), false).unwrap();
            sending.send_data(MESSAGE.into(), true).unwrap();
            response
        };
        let first = call();
        let mut server = h2::server::handshake(listener.accept().await.unwrap().0).await.unwrap();
        let first = (first, server.accept().await.unwrap().unwrap());
        let second = (call(), server.accept().await.unwrap().unwrap());
        tokio::spawn(async move { server.accept().await });
        let header = format!("authorization: Bearer {token}");
        eventually("the token has ended", async || gateway.send("GET /a", &[&header]).await.status == 401)
            .await;
        for ((response, (_request, mut respond)), messages, status) in [(first, 1, "0"), (second, 2, "16")] {
            let head = Response::builder().header("content-type", "application/grpc").body(()).unwrap();
            let mut answering = respond.send_response(head, false).unwrap();
            answering.send_data(MESSAGE.repeat(messages).into(), false).unwrap();
            answering
                .send_trailers(HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())]))
                .unwrap();
            let mut body = response.await.unwrap().into_body();
            let mut received = Vec::new();
            while let Some(data) = body.data().await {
                received.extend_from_slice(&data.unwrap());
            }
            assert_eq!(body.trailers().await.unwrap().unwrap()["grpc-status"], status);
            assert!(received == MESSAGE || (messages == 2 && received.is_empty()), "{received:?}");
        }
    });
}
