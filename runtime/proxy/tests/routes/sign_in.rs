//! The trial sign-in, and the section `[login]` that replaces it.

use actix_web::test::TestRequest;
use actix_web::web::Data;
use serde_json::json;
use synod::services::entities::Principal;
use synod_app::Feature;
use synod_proxy::{Login, trial_sign_in};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::gateway::{Gateway, run, run_on};
use super::identity::{SECRET, with_secret};
use super::origin::Answer;

pub(super) const LOCAL: &str = "host: localhost";
const PAGE: &str = "referer: http://localhost/?a=1&trial=secret-of-the-test";
pub(super) const NAME: &str = r#"{"name": " <b>Zoë "}"#;
pub(super) const NOT_LOOPBACK: &str = "403 not_loopback not_executed";
pub(super) const ROUTES: &str = r#"route = [
  { name = "sign-in", path = "/sign-in", methods = ["GET", "POST", "PUT", "DELETE"], auth = "none", to.sign_in = true },
  { name = "me", path = "/me", methods = ["GET", "POST"], auth = "login", to.status = 200, response_headers.set.x-id = "{client}" },
  { name = "page", path = "/page/{*rest}", methods = ["GET", "POST"], auth = "none", to.file = "{rest}" },
]"#;

/// The header with which a browser returns the cookie of an answer.
pub(super) fn cookie_of(answer: &Answer) -> String {
    let set = answer.header("set-cookie").unwrap_or_else(|| panic!("{answer:?}"));
    format!("cookie: {}", set.strip_suffix("; Path=/; HttpOnly; SameSite=Lax").unwrap())
}

async fn start(gateway: &Gateway, section: &str) {
    gateway.apply(ROUTES).await;
    assert_eq!(gateway.send("GET /me", &[LOCAL]).await.error(), "503 no_login not_executed");
    let mut settings = toml::from_str(&format!("{section}\ntrial_secret = 'secret-of-the-test'")).unwrap();
    Login::prepare(&mut settings, Some(gateway.directory.path())).unwrap();
    Login::start(gateway.node.clone(), settings).await.unwrap();
    assert_eq!(format!("{:?}", gateway.node.problems().await).contains("needs a login"), section.is_empty());
}

#[test]
fn a_name_gives_a_cookie_that_only_its_own_cluster_and_site_accept() {
    let mut cookie = String::new();
    run(async |gateway| {
        start(gateway, "trial = true").await;
        assert_eq!(gateway.send("GET /sign-in", &[LOCAL]).await.error(), "401 no_token not_executed");
        for body in [
            json!(null),
            json!({ "name": " " }),
            json!({ "name": "a\nb" }),
            json!({ "name": "a".repeat(65) }),
        ] {
            assert_eq!(
                gateway.post("/sign-in", &[LOCAL, PAGE], &body.to_string()).await.status,
                400,
                "{body}"
            );
        }
        cookie = cookie_of(&gateway.post("/sign-in", &[LOCAL, PAGE, "origin: http://localhost"], NAME).await);
        let id = Principal::new("synod:trial", "<b>Zoë").id();
        assert_eq!(
            gateway.send("GET /sign-in", &[LOCAL, &cookie]).await.json,
            json!({ "name": "<b>Zoë", "id": id })
        );
        assert_eq!(gateway.send("GET /me", &["host: [::1]:80", &cookie]).await.header("x-id"), Some(&*id));
        for path in ["/sign-in", "/me"] {
            let answer = gateway.post(path, &[LOCAL, &cookie, "origin: http://other.example"], NAME).await;
            assert_eq!(answer.error(), "403 origin_refused not_executed");
        }
        assert_eq!(
            cookie_of(&gateway.send("DELETE /sign-in", &[LOCAL]).await),
            "cookie: synod-trial=; Max-Age=0"
        );
    });
    run(async |gateway| {
        start(gateway, "trial = true").await;
        assert_eq!(
            gateway.send("GET /me", &[LOCAL, &cookie]).await.error(),
            "401 invalid_token not_executed"
        );
    });
}

#[test]
fn the_trial_needs_its_secret() {
    run(async |gateway| {
        start(gateway, "trial = true").await;
        for (query, page) in
            [("", "a: b"), ("?trial=", "a: b"), ("?trial=secret", &PAGE.replace("test", "text"))]
        {
            let answer = gateway.post(&format!("/sign-in{query}"), &[LOCAL, page], NAME).await;
            assert_eq!(answer.error(), "403 no_trial_secret not_executed");
        }
        assert_eq!(gateway.post("/sign-in?trial=secret-of-the-test", &[LOCAL], NAME).await.status, 200);
    });
}

#[test]
fn the_trial_works_only_on_loopback() {
    run(async |gateway| {
        start(gateway, "trial = true").await;
        let cookie = cookie_of(&gateway.post("/sign-in", &[LOCAL, PAGE], NAME).await);
        for [host, other] in [
            ["host: shop.example", "a: b"],
            ["host: localhost.shop.example", "a: b"],
            [LOCAL, "x-forwarded-for: 127.0.0.1"],
            [LOCAL, "forwarded: for=127.0.0.1"],
            [LOCAL, "x-real-ip: 127.0.0.1"],
            [LOCAL, "via: 1.1 proxy"],
        ] {
            assert_eq!(
                gateway.post("/sign-in", &[host, other], NAME).await.error(),
                NOT_LOOPBACK,
                "{host} {other}"
            );
            assert_eq!(gateway.send("GET /me", &[host, other, &cookie]).await.error(), NOT_LOOPBACK);
        }
        let mut stream = TcpStream::connect(gateway.address).await.unwrap();
        stream
            .write_all(format!("GET /me HTTP/1.0\r\n{LOCAL}\r\n{cookie}\r\n\r\n").as_bytes())
            .await
            .unwrap();
        assert_eq!(Answer::read(stream).await.error(), NOT_LOOPBACK);
        // Without a socket, a request can have any peer.
        for (peer, status) in [("127.0.0.1:1", 200), ("192.0.2.1:1", 403)] {
            let request = TestRequest::post()
                .uri("/?trial=secret-of-the-test")
                .insert_header(("host", "localhost"))
                .peer_addr(peer.parse().unwrap());
            let answer =
                trial_sign_in(Data::new(gateway.node.clone()), request.to_http_request(), NAME.into());
            assert_eq!(answer.await.status().as_u16(), status);
        }
    });
    run_on(
        |node| node.bind(([0, 0, 0, 0], 0).into()),
        "workers = 1",
        &["a"],
        async |gateway| {
            start(gateway, "trial = true").await;
            assert_eq!(gateway.post("/sign-in", &[LOCAL], NAME).await.error(), NOT_LOOPBACK);
        },
    );
}

#[test]
fn an_issuer_or_a_token_file_turns_the_trial_off() {
    let (section, jwt) = (
        format!("issuer = 'login'\naudience = 'shop'\nsecret = '{SECRET}'"),
        with_secret(SECRET.as_bytes(), &json!({})),
    );
    for (section, token, issuer) in
        [(&*section, &*jwt, "login"), ("tokens = 'tokens.toml'", "ann", "synod:token")]
    {
        run(async |gateway| {
            start(gateway, &format!("trial = true\n{section}")).await;
            assert_eq!(gateway.post("/sign-in", &[LOCAL], NAME).await.error(), "404 no_trial not_executed");
            let answer = gateway.send("GET /me", &[&format!("authorization: Bearer {token}")]).await;
            assert_eq!(answer.header("x-id"), Some(&*Principal::new(issuer, "ann").id()));
        });
    }
}

#[test]
fn a_forgotten_issuer_does_not_turn_the_trial_on() {
    run(async |gateway| {
        start(gateway, "").await;
        assert_eq!(gateway.post("/sign-in", &[LOCAL], NAME).await.error(), "503 no_login not_executed");
    });
}

#[test]
fn half_an_issuer_stops_the_start() {
    for (section, words) in [
        ("cookie = 'session'", "missing field `issuer`"),
        ("trial_secret = 'short'", "at least 16"),
        ("issuer = 'a'", "exactly one of jwks_url"),
        ("issuer = 'a'\nsecret = 'short'", "secret: a secret has at least"),
        ("issuer = 'a'\nleeway = 'x'", "leeway: "),
    ] {
        let (_, reason) = Login::prepare(&mut toml::from_str(section).unwrap(), None).unwrap_err();
        assert!(reason.contains(words), "{reason}");
    }
}
