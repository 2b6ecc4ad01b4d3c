//! A program whose own port has TLS, and the same login and files as its gateway. The test binary starts itself for each node.

use std::net::SocketAddr;
use std::path::Path;
use std::time::UNIX_EPOCH;

use clap::Parser;
use rustls::pki_types::CertificateDer;
use synod::services::entities::{EntityCall, NodeEntities};
use synod_app::internal::run_node;
use synod_app::prelude::{App, Data, EntityOptions, HttpResult, Json, Node, json};
use synod_app::{embed_files, static_file};
use synod_commands::processes::{Place, prepare};
use synod_http::internal::token_hash;
use synod_proxy::{Login, Proxy, SignedIn, set_default_routes, trial_sign_in};
use synod_testkit::{Ports, Process, child_arguments, eventually, soon, test_as_child};
use tokio::io::AsyncWriteExt;

use super::callers::Lot;
use super::identity::{SECRET, with_secret};
use super::json::program::Shelf;
use super::origin::{Answer, request};
use super::sign_in::{LOCAL, NAME, NOT_LOOPBACK, ROUTES, cookie_of};
use super::sweep::program::Wallet;
use crate::data_path::node::{Arguments, connect, write_certificate};

struct Running {
    process: Process,
    gateway: SocketAddr,
    own: SocketAddr,
    operator: SocketAddr,
}

async fn who(node: Data<Node>, user: SignedIn) -> HttpResult<Json<String>> {
    Ok(Json(node.entities_of::<Lot>()?.get("1").who(user.caller(), 0).await?))
}

async fn bump(node: Data<Node>, _user: SignedIn) -> HttpResult<Json<u32>> {
    Ok(Json(node.entities_of::<Shelf>()?.get("1").bump().await?))
}

async fn print(node: Data<Node>, user: SignedIn) -> HttpResult<Json<usize>> {
    let (wallet, key) = (node.entities_of::<Wallet>()?.get("1"), user.claim("key").unwrap());
    Ok(Json(wallet.print().idempotent(&key).await?.len()))
}

async fn wait(user: SignedIn) -> Json<(Option<String>, bool)> {
    user.ended().await;
    Json((user.claim("team").map(String::from), user.has_scope("read")))
}

#[test]
#[ignore = "another test runs it as a process"]
fn process() {
    let Some(arguments) = child_arguments() else { return };
    let app = App::new("test")
        .entity::<Lot>()
        .entity::<Shelf>()
        .entity::<Wallet>()
        .kinds(|kinds| kinds.with_kept_answers_budget(0))
        .entity_options(EntityOptions { shards: 1, ..EntityOptions::default() });
    let app = app.feature::<Login>().feature::<Proxy>().on_start(async |node| {
        let gateway = SocketAddr::from(([127, 0, 0, 1], node.service::<Proxy>().unwrap().address().port()));
        eventually("the gateway waits only for this hook", async || {
            let answer = request(gateway, "GET /page/", &[], "").await;
            assert_eq!(answer.error(), "503 routes_not_loaded not_executed");
            answer.json["error"] == "the node is still starting"
        })
        .await;
        Ok(set_default_routes(&node, ROUTES)?)
    });
    let app = app.files(embed_files!("tests/routes/page")).get("/page/{file:.*}", static_file);
    let app = app
        .post("/sign-in", trial_sign_in)
        .get("/print", print)
        .get("/who", who)
        .post("/who", who)
        .get("/wait", wait)
        .get("/bump", bump);
    assert!(run_node(app, arguments[0].clone().into(), Arguments::parse_from(&arguments).options).is_ok());
}

fn places(root: &Path, ports: &Ports) -> Vec<Place> {
    let places = Place::all(root, &[ports.address(2), ports.address(3)], &[ports.port(0), ports.port(1)]);
    prepare(root, &places).unwrap();
    places
}

async fn start(place: &Place, settings: &[&str]) -> Running {
    let usual = [
        "login.trial=true",
        "login.trial_secret=secret-of-the-test",
        "members.voters=[\"node-1\"]",
        "listen.app=127.0.0.1:0",
        "proxy.listen=127.0.0.1:0",
    ];
    let config = place.config();
    let mut arguments = vec![config.to_str().unwrap(), "--exit-with-stdin"];
    arguments.extend(usual.iter().chain(settings).flat_map(|setting| ["--set", setting]));
    let mut process =
        Process::spawn(test_as_child("routes::program_port::process", &arguments).env("SYNOD_LOG", "info"));
    let [gateway, own, operator] = ["the API gateway", "the program's routes", "HTTP"].map(|what| {
        let bound: SocketAddr = process.stderr.after(&format!("serving {what} address=")).parse().unwrap();
        SocketAddr::from(([127, 0, 0, 1], bound.port()))
    });
    eventually("the routes are in force", async || {
        request(gateway, "GET /page/", &[], "").await.status == 200
    })
    .await;
    Running { process, gateway, own, operator }
}

#[tokio::test]
async fn a_trial_cookie_and_the_files_are_the_same_at_both_ports_of_all_nodes() {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let places = places(root.path(), &ports);
    let first = start(&places[0], &["proxy.listen=0.0.0.0:0"]).await;
    let second = start(&places[1], &["listen.app=0.0.0.0:0"]).await;
    let cookie =
        cookie_of(&request(first.own, "POST /sign-in?trial=secret-of-the-test", &[LOCAL], NAME).await);
    assert_eq!(request(second.gateway, "GET /me", &[LOCAL, &cookie], "").await.status, 200);
    assert_eq!(request(first.own, "GET /who", &[LOCAL, &cookie], "").await.json, "synod:trial <b>Zoë 0");
    for (port, line) in [(second.gateway, "GET /me"), (first.own, "GET /who")] {
        assert_eq!(request(port, line, &[LOCAL, &cookie, "authorization: Basic YTpi"], "").await.status, 200);
    }
    let private = request(first.own, "GET /who", &[LOCAL, &cookie], "").await;
    assert_eq!(private.header("cache-control"), Some("private, no-store"));
    let forwarded = request(first.own, "GET /who", &[LOCAL, &cookie, "x-forwarded-proto: https"], "").await;
    assert_eq!(forwarded.error(), NOT_LOOPBACK);
    for public in [first.gateway, second.own] {
        assert_eq!(request(public, "POST /sign-in", &[LOCAL], NAME).await.error(), NOT_LOOPBACK);
        serves_the_files(public).await;
    }
    for line in [
        "POST /entities/lot/1/lot.Who",
        "POST /entities/lot/1/lot.Echo",
        "PUT /workflows/lot/1/1?workflow=lot.Buy",
        "POST /workflows/lot/1/1?signal=go",
        "GET /workflows/lot/1/1",
        "DELETE /workflows/lot/1/1",
        "GET /indexes/lot/by_bidder",
    ] {
        let answer =
            request(first.operator, line, &[LOCAL], if line.starts_with('P') { "{}" } else { "" }).await;
        assert_eq!(answer.status, 403, "{line}: {answer:?}");
    }
}

async fn serves_the_files(port: SocketAddr) {
    let get =
        async |name: &str, headers: &[&str]| request(port, &format!("GET /page/{name}"), headers, "").await;
    let (home, data) = (get("", &[]).await, get("d%61ta.json", &[]).await);
    assert_eq!(home.header("content-type"), Some("text/html; charset=utf-8"));
    assert_eq!((&data.json, data.header("content-type")), (&json!(1), Some("application/json")));
    let known = format!("if-none-match: \"other\", W/{}", home.header("etag").unwrap());
    assert_eq!(get("index.html", &[&known]).await.status, 304);
    assert_eq!(get("help/", &[&known]).await.status, 200);
    assert_eq!(get("help?a=1", &[]).await.header("location"), Some("./help/?a=1"));
    let head = request(port, "HEAD /page/data.json", &[], "").await;
    assert_eq!((head.header("content-length"), &head.json), (Some("2"), &json!(null)));
    assert_eq!(request(port, "POST /page/data.json", &[], "").await.header("allow"), Some("GET, HEAD"));
    for name in [
        "none",
        ".hidden",
        "../rsa.json",
        "%2e%2e/rsa.json",
        "..%2frsa.json",
        "data.json%00",
        "%ff",
        "help%2findex.html",
        "help%%32Findex.html",
    ] {
        assert!(matches!(get(name, &[]).await.status, 400 | 404), "{name}");
    }
}

async fn with_tls(port: SocketAddr, trusted: &CertificateDer<'static>, line: &str, headers: &str) -> Answer {
    let mut stream = connect(port, trusted, "http/1.1").await;
    let head = format!("{line} HTTP/1.1\r\nhost: shop.example\r\nconnection: close\r\n{headers}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    soon(Answer::read(stream)).await
}

#[tokio::test]
async fn the_port_reloads_its_certificate_and_takes_both_sorts_of_tokens() {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let place = &places(root.path(), &ports)[0];
    let client = format!(
        "[[client]]\nname = 'ann'\ntoken_sha256 = '{}'\nread = ['proxy/@app/']",
        token_hash("synod_1")
    );
    std::fs::write(place.directory.join("clients.toml"), client).unwrap();
    let (old, secret) = (write_certificate(&place.directory), format!("login.secret={SECRET}"));
    let settings = "listen.app_certificate=shop.pem listen.app_key=shop-key.pem login.tokens=clients.toml \
                    login.issuer=login login.audience=shop login.cookie=session login.leeway=0s";
    let mut node = start(place, &settings.split(' ').chain([&*secret]).collect::<Vec<_>>()).await;
    let cookie = |claims| format!("cookie: session={}", with_secret(SECRET.as_bytes(), &claims));
    for (line, headers, expected) in [
        ("GET /who", "a: b", "no_token"),
        ("GET /who", "authorization: Bearer synod_1", "synod:token ann 0"),
        ("POST /who", "authorization: Bearer synod_1", "forbidden"),
        ("GET /who", "authorization: Bearer synod_2", "invalid_token"),
        ("GET /who", &cookie(json!({ "exp": 1 })), "invalid_token"),
        ("POST /who", &(cookie(json!({})) + "\r\norigin: https://shop.example"), "login ann 0"),
        ("POST /who", &(cookie(json!({})) + "\r\norigin: http://shop.example"), "origin_refused"),
    ] {
        let answer = with_tls(node.own, &old, line, headers).await;
        assert_eq!(answer.json.get("cause").unwrap_or(&answer.json), expected, "{line} {headers}");
        assert_eq!(answer.header("www-authenticate").is_some(), answer.status == 401);
    }
    assert_eq!(with_tls(node.own, &old, "GET /bump", "authorization: Bearer synod_1").await.status, 403);
    assert_eq!(with_tls(node.own, &old, "GET /bump", &cookie(json!({}))).await.json, 1);
    for (user, key, status) in [("hog", "1", 200), ("hog", "2", 429), ("ann", "3", 200)] {
        let cookie = cookie(json!({ "sub": user, "key": key }));
        assert_eq!(with_tls(node.own, &old, "GET /print", &cookie).await.status, status, "{key}");
    }
    let new = write_certificate(&place.directory);
    node.process.stderr.after("uses a new certificate");
    let now = || UNIX_EPOCH.elapsed().unwrap().as_secs();
    eventually("a request begins before its token ends", async || {
        let end = now() + 1;
        let answer =
            with_tls(node.own, &new, "GET /wait", &cookie(json!({ "exp": end, "scp": "read" }))).await;
        assert!(now() >= end, "{answer:?}");
        answer.json == json!(["red", true])
    })
    .await;
}
