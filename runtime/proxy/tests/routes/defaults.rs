//! The defaults of a document, and the rules that keep users apart.

use std::sync::Arc;

use hyper::Request;
use serde_json::{Value, json};
use synod_app::StaticFiles;
use synod_discovery::config::Document;
use synod_proxy::RouteTable;
use synod_testkit::eventually;
use tokio::net::TcpStream;

use super::gateway::run;
use super::identity::{SECRET, with_secret};
use super::origin::begin;

const UUID: &str = "550e8400-e29b-41d4-a716-446655440000";

/// Each route has its name as its folder.
fn document(head: &str, routes: &[(&str, &str)]) -> String {
    let issuer = format!("jwt.a = {{ issuer = 'login', audience = 'shop', secret = '{SECRET}' }}");
    routes.iter().fold(format!("{head}\n{issuer}\ndefaults.auth = 'jwt.a'\n"), |all, (name, keys)| {
        format!(
            "{all}[[route]]\nname = '{name}'\npath = '/{name}/{{*id}}'\nmethods = ['GET', 'PUT']\n{keys}\n"
        )
    })
}

fn token(claims: &Value) -> String {
    format!("authorization: Bearer {}", with_secret(SECRET.as_bytes(), claims))
}

#[test]
fn a_document_is_refused_for_what_it_leaves_open() {
    let (plain, own) = (
        document("", &[("a", "to.status = 200")]),
        "to = { entity = 'a', index = 'a', prefix = ['{client}'] }",
    );
    for (text, words) in [
        (plain.replace("defaults.auth", "#"), "lacks the key `auth`"),
        (plain.replace("methods", "#"), "lacks the key `methods`"),
        (document("", &[("a", "to.file = '{claim.org}{id}'")]), "put a colon"),
        (document("", &[("a", own), ("b", &format!("{own}\nauth = 'token'"))]), "another issuer"),
    ] {
        let parsed = RouteTable::parse(&Document::from_bytes(None, text.as_bytes()).unwrap());
        assert!(parsed.unwrap_err().reason.contains(words), "{words}");
    }
}

#[test]
fn the_claims_of_a_route_add_to_the_defaults() {
    run(async |gateway| {
        let routes = [("a", "to.status = 200\nclaims.role = 'admin'"), ("b", "to.status = 200\nclaims = {}")];
        gateway.apply(&document("defaults.claims = { verified = true, role = 'user' }", &routes)).await;
        for (line, verified, status) in
            [("GET /a/", true, 200), ("GET /a/", false, 403), ("GET /b/", false, 200)]
        {
            let token = token(&json!({ "role": "admin", "verified": verified }));
            assert_eq!(gateway.send(line, &[&token]).await.status, status, "{line}");
        }
    });
}

#[test]
fn no_two_tenants_get_the_same_key() {
    run(async |gateway| {
        gateway.node.add_service(Arc::new(StaticFiles::new(&[])));
        let routes = [
            ("colon", "to.file = '{claim.org}:{id}'"),
            ("twice", "to.file = '{claim.org}::{id}'"),
            ("dash", "to.file = '{claim.org}-{id}'"),
            ("last", "to.file = '{id}-{claim.org}'"),
            ("path", "to.file = '{id}:{query.n}'\nclaims.org = '{id}'"),
            ("note", "to = { entity = 'a', id = '{claim.org}:{id}', message = 'a.B' }"),
            ("settings", "to = { entity = 'a', id = '{claim.org}:settings', message = 'a.B' }"),
            ("rewrite", "to.service = 'a'\nrewrite = '/{claim.org}-{id}'"),
            ("header", "to.service = 'a'\nrequest_headers.set.a = '{claim.org}:{id}'"),
            ("alone", "to.file = '{claim.org}:{caller}'"),
        ];
        gateway.force(&document("", &routes)).await;
        for (org, path, is_refused) in [
            ("acme", "colon/2026:17", false),
            ("acme:labs", "colon/plan", true),
            ("acme:", "twice/plan", true),
            (UUID, "dash/a-b", false),
            (&UUID[..8], &format!("dash/{}-a", &UUID[9..]), true),
            (UUID, "last/a-b", false),
            ("b-acme", "last/a", true),
            ("acme:labs", "path/acme:labs?n=1", true),
            ("acme:labs", "settings/", true),
            ("acme-labs", "rewrite/a", true),
            ("acme:labs", "header/a", true),
            ("acme:labs", "alone/", false),
        ] {
            let answer = gateway.send(&format!("GET /{path}"), &[&token(&json!({ "org": org }))]).await;
            assert_eq!(answer.status, if is_refused { 403 } else { 404 }, "{org} {path}");
        }
    });
}

#[test]
fn a_key_belongs_to_the_longest_name_in_the_token_file() {
    run(async |gateway| {
        gateway.node.add_service(Arc::new(StaticFiles::new(&[])));
        let routes = [
            ("first", "auth = 'token'\nto.file = '{client}-{id}'"),
            ("last", "auth = 'token'\nto.file = '{id}-{client}'"),
        ];
        gateway.apply(&document("", &routes)).await;
        for (client, path, status) in [
            ("ann-bob", "first/a-b", 404),
            ("ann-bob", "last/a-b", 404),
            ("ann", "first/bobby-a", 404),
            ("ann", "first/bob-a", 403),
            ("ann", "first/bob", 403),
            ("ann", "first/bob:settings", 403),
            ("bob", "last/a-ann", 403),
            ("bob", "last/joann", 404),
        ] {
            let token = format!("authorization: Bearer {client}");
            assert_eq!(
                gateway.send(&format!("GET /{path}"), &[&token]).await.status,
                status,
                "{client} {path}"
            );
        }
    });
}

#[test]
fn a_hog_meets_the_default_limits_and_a_user_at_the_same_address_does_not() {
    run(async |gateway| {
        let origin = gateway.origin("api", "one").await;
        let routes = [("quick", "to.openapi = 'a'"), ("slow", "to.service = 'api'\nmax_concurrent = 4")];
        gateway.apply(&document("", &routes)).await;
        let [hog, modest] = ["hog", "modest"].map(|name| token(&json!({ "sub": name })));
        let mut admitted = 0;
        while gateway.send("PUT /quick/", &[&hog]).await.status != 429 {
            admitted += 1;
            assert!(admitted < 5_000);
        }
        assert!(admitted >= 200);
        assert_eq!(gateway.send("PUT /quick/", &[&modest]).await.status, 200);
        assert_eq!(gateway.send("GET /quick/", &[&hog]).await.status, 200);
        let mut open = Vec::new();
        for _ in 0..2 {
            open.push(begin(gateway.address, "GET /slow/", &[&hog, "x-one: hang"], 0).await);
        }
        eventually("they wait", async || origin.requests() == open.len()).await;
        assert_eq!(gateway.send("GET /slow/", &[&hog]).await.error(), "429 rate_limited not_executed");
        for _ in 0..2 {
            assert_eq!(gateway.send("GET /slow/", &[&modest]).await.status, 200);
        }
    });
}

#[test]
fn caches_keep_no_private_answer_and_no_missing_file() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        gateway.node.add_service(Arc::new(StaticFiles::new(&[("a.mp4", b"1"), ("a+b/c", b"2")])));
        let routes = [
            ("brief", "to.status = 200\nresponse_headers.set.cache-control = 'max-age=9'"),
            ("own", "to.status = 200"),
            ("api", "to.service = 'api'"),
            ("guarded", "to.file = 'a+b/{id}'"),
            ("assets", "to.file = '{id}'\nauth = 'none'\nresponse_headers.set.cache-control = 'immutable'"),
            ("app", "to = { file = '{id}', fallback = 'a.mp4' }\nauth = 'none'"),
        ];
        gateway.apply(&document("", &routes).replace("/guarded", "/assets/a+b")).await;
        let token = &*token(&json!({}));
        for (path, header, status, caching) in [
            ("brief/", token, 200, Some("private, max-age=9")),
            ("own/", token, 200, Some("private, no-store")),
            ("api/", token, 200, Some("private, no-store")),
            ("assets/a+b/c", token, 200, Some("private, no-cache")),
            ("assets/a%2Bb/c", "a: b", 401, Some("private, no-store")),
            ("assets/a+b%2Fc", "a: b", 400, Some("no-store")),
            ("assets/a.mp4", "if-match: *", 200, Some("immutable")),
            ("assets/a.mp4", "if-match: \"1\"", 412, Some("no-store")),
            ("assets/a.mp4", "if-none-match: \"1\"\r\nif-none-match: *", 304, Some("immutable")),
            ("assets/b.js", "a: b", 404, Some("no-store")),
            ("app/lots/7", "a: b", 200, Some("no-cache")),
            ("app/users/a.b", "accept: text/html", 200, Some("no-cache")),
            ("app/lots/7", "accept: application/json, */*", 404, None),
            ("app/lots/7", "accept: text/event-stream", 404, None),
            ("app/b.js", "a: b", 404, None),
        ] {
            let answer = gateway.send(&format!("GET /{path}"), &[header]).await;
            assert_eq!((answer.status, answer.header("cache-control")), (status, caching), "{path} {header}");
            assert_eq!(answer.header("vary"), path.starts_with("app/").then_some("Accept"), "{path}");
        }
        assert_eq!(gateway.send("GET /app/a.mp4", &[]).await.header("content-type"), Some("video/mp4"));
    });
}

#[test]
fn a_denied_grpc_call_has_its_reason() {
    run(async |gateway| {
        gateway.apply("route = [{ name = 'a', path = '/a', auth = 'token', to.service = 'api' }]").await;
        let stream = TcpStream::connect(gateway.address).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a/a").header("content-type", "application/grpc");
        let request = request.header("authorization", "Bearer reader").body(()).unwrap();
        let response = client.send_request(request, true).unwrap().0.await.unwrap();
        assert!(response.status() == 200 && response.body().is_end_stream());
        assert_eq!(response.headers()["grpc-status"], "7");
        assert!(response.headers()["grpc-message"].to_str().unwrap().contains("lacks the right"));
    });
}
