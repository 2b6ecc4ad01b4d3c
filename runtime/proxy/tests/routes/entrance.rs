//! Certificates by name, HTTP beside HTTPS, redirects, fixed answers, limits of bodies, and sticky cookies.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;

use synod_discovery::internal::tls::client_config;
use synod_testkit::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::gateway::{Gateway, run, run_with};
use super::origin::{Answer, begin, request};
use crate::data_path::harness::{Wire, assert_has};

/// `None` unless the gateway shows the certificate `pem` for `name`.
async fn https(address: SocketAddr, name: &'static str, pem: &str) -> Option<String> {
    let connector = TlsConnector::from(Arc::new(client_config(Some(pem)).unwrap()));
    let stream = TcpStream::connect(address).await.unwrap();
    let (mut stream, mut answer) =
        (connector.connect(name.try_into().unwrap(), stream).await.ok()?, String::new());
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    Some(answer)
}

#[test]
fn each_name_gets_its_certificate_and_plain_http_its_own_routes() {
    let folder = tempfile::tempdir().unwrap();
    let path = |number: usize| folder.path().join(number.to_string());
    let write = |number, names: &str| {
        let made = rcgen::generate_simple_self_signed(names.split(' ').map(String::from).collect::<Vec<_>>())
            .unwrap();
        fs::write(path(number), made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        made.cert.pem()
    };
    let pems = [write(0, "a.test 127.0.0.1"), write(1, "*.b.test"), write(2, "www.b.test")];
    let pairs = [0, 1, 2].map(|number| format!("{{ certificate = {0:?}, key = {0:?} }}", path(number)));
    let settings = format!("workers = 2\nlisten_http = '127.0.0.1:0'\ncertificates = [{}]", pairs.join(","));
    run_with(&settings, &["a"], async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let routes = "[[route]]\nname = 'up'\nscheme = 'http'\npath = '/{*rest}'\nto.redirect = 'https://{host}/{rest}'\n\
                      [[route]]\nname = 'api'\npath = '/'\nsticky = {}\nto.service = 'api'";
        gateway.apply(routes).await;
        for (name, number) in [("a.test", 0), ("127.0.0.1", 0), ("x.b.test", 1), ("WWW.b.test", 2)] {
            let answer = https(gateway.address, name, &pems[number]).await.expect(name);
            assert_has(&answer, &[" 200 ", "proto=https", "; Secure"]);
        }
        let status = gateway.node.statuses().await;
        let plain = status["proxy_port"]["http_address"].as_str().unwrap().parse().unwrap();
        let answer = request(plain, "POST /a/b/?c=d", &["host: a.test:80"], "").await;
        assert_eq!((answer.status, answer.header("location")), (307, Some("https://a.test/a/b/?c=d")));
        // Loopback is a trusted proxy here.
        assert_eq!(request(plain, "GET /", &["x-forwarded-proto: https"], "").await.status, 200);
        assert_eq!(gateway.node.metrics().render().matches("purpose=\"proxy\"").count(), 3);
        eventually("the node is ready", async || gateway.node.readiness().await.is_ok()).await;

        let renewed = write(2, "c.test");
        eventually("the new name is served", async || {
            https(gateway.address, "c.test", &renewed).await.is_some()
        })
        .await;
        https(gateway.address, "www.b.test", &pems[1]).await.unwrap();
    });
}

#[test]
fn no_value_leads_a_redirect_to_another_site() {
    run(async |gateway| {
        for (to, path, location) in [
            ("/{rest}", "/old//evil.test/?a=1", Some("/evil.test/?a=1")),
            ("/{rest}", "/old/\\evil.test", Some("/%5Cevil.test")),
            ("/{rest}?", "/old/a%0d%0a?b", Some("/a%0D%0A")),
            ("/{query.a}", "/old/?a=/evil.test", Some("/%2Fevil.test?a=/evil.test")),
            ("/{query.a}/{rest}", "/old/evil.test?a=", None),
            ("/find?q={rest}#top", "/old/a&b=c?d", Some("/find?q=a%26b%3Dc#top")),
            ("https://www.{host}:8443#top", "/old/?a", Some("https://www.gateway:8443/?a#top")),
        ] {
            gateway.apply(&format!("[[route]]\nname = 'a'\npath = '/old/{{*rest}}'\nto = {{ redirect = '{to}', status = 301 }}")).await;
            let answer = gateway.send(&format!("GET {path}"), &[]).await;
            assert_eq!((answer.status, answer.header("location")), (location.map_or(400, |_| 301), location));
        }
    });
}

#[test]
fn a_fixed_answer_obeys_the_rules_of_its_route() {
    run(async |gateway| {
        let to = r#"{ status = 410, body = '{"a": "{id}"}', content_type = 'application/json' }"#;
        gateway.apply(&format!("[[route]]\nname = 'a'\npath = '/{{id}}'\nauth = 'token'\nto = {to}")).await;
        assert_eq!(gateway.send("GET /7", &[]).await.status, 401);
        for (line, text) in [("GET /7", Some("{id}")), ("HEAD /7", None)] {
            let answer = gateway.send(line, &["authorization: Bearer ann"]).await;
            assert_eq!((answer.status, answer.json["a"].as_str()), (410, text));
            assert_eq!(
                answer.header("content-length").zip(answer.header("content-type")),
                Some(("13", "application/json"))
            );
        }
    });
}

#[test]
fn the_gateway_s_own_answer_to_head_has_no_body_in_http2() {
    run(async |gateway| {
        gateway.apply("[[route]]\nname = 'a'\npath = '/'\nto = { status = 200, body = 'ok' }").await;
        let stream = TcpStream::connect(gateway.address).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        for (path, status) in [("/", 200), ("/other", 404), ("/%zz", 400)] {
            let request = hyper::Request::head(format!("http://a{path}")).body(()).unwrap();
            let response = client.send_request(request, true).unwrap().0.await.unwrap();
            assert!(response.status() == status && response.headers()["content-length"] != "0");
            assert!(response.into_body().data().await.is_none());
        }
    });
}

#[test]
fn a_route_limits_bodies_with_and_without_a_length() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let routes = "defaults.max_body_bytes = 4\n[[route]]\nname = 'a'\npath = '/a'\nto.service = 'api'\n\
                      [[route]]\nname = 'b'\npath = '/b'\nto.service = 'api'\nmax_body_bytes = 0";
        gateway.apply(routes).await;
        for (path, body, status) in [("/a", "1234", 200), ("/a", "12345", 413), ("/b", "12345", 200)] {
            assert_eq!(gateway.post(path, &[], body).await.status, status);
            let chunks: String = body.chars().map(|it| format!("1\r\n{it}\r\n")).collect();
            let text = format!(
                "POST {path} HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n{chunks}0\r\n\r\n"
            );
            assert_has(
                &Wire::connect(gateway.address, &text).await.head().await,
                &[&format!("1.1 {status} ")],
            );
        }
        let unsent = begin(gateway.address, "POST /a", &["expect: 100-continue"], 1 << 20).await;
        assert_eq!(Answer::read(unsent).await.error(), "413 body_too_large not_executed");
    });
}

/// Keeps the cookie as a browser does. Returns the instance.
async fn visit(gateway: &Gateway, cookie: &mut String) -> String {
    let answer = gateway.send("GET /", &[&format!("cookie: other=é; {cookie}")]).await;
    if let Some(line) = answer.header("set-cookie") {
        let new = line.strip_suffix("; Path=/; HttpOnly; SameSite=Lax; Max-Age=3600").unwrap();
        assert_ne!(std::mem::replace(cookie, new.to_owned()), new);
    }
    answer.json["origin"].as_str().unwrap().to_owned()
}

#[test]
fn a_sticky_cookie_keeps_its_instance_while_that_works() {
    run(async |gateway| {
        let origins = [gateway.origin("api", "one").await, gateway.origin("api", "two").await];
        gateway.apply("[[route]]\nname = 'a'\npath = '/'\nsticky.max_age = '1h'\nto.service = 'api'").await;
        let (mut cookies, mut homes) = (vec!["synod-a=no session".to_owned(); 40], Vec::new());
        for cookie in &mut cookies {
            homes.push(visit(gateway, cookie).await);
        }
        assert_eq!(homes.iter().collect::<BTreeSet<_>>().len(), 2);
        let _added = gateway.origin("api", "three").await;
        for (cookie, home) in cookies.iter_mut().zip(&homes) {
            assert_eq!(visit(gateway, cookie).await, *home);
        }
        origins[0].kill();
        for (cookie, home) in cookies.iter_mut().zip(&homes) {
            let new = visit(gateway, cookie).await;
            assert_eq!(new == *home, home == "two");
            assert_eq!(visit(gateway, cookie).await, new);
        }
    });
}
