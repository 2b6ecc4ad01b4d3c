//! Keys from a `jwks_url`: their rotation, and an issuer that fails.

use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::json;
use synod_testkit::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::gateway::{Gateway, run};
use super::identity::{SECRET, encoded, issuer, jwt};
use super::live::{Source, routes, with_chats};
use super::tls::acceptor;

/// A server of HTTPS.
struct KeyServer {
    url: String,
    authority: String,
    /// Its answer from the status on, and the number of requests that got it.
    state: Arc<Mutex<(String, usize)>>,
}

impl KeyServer {
    async fn start(answer: String) -> Self {
        let ((acceptor, pem), listener) = (acceptor(|_| {}), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let url = format!("jwks_url = 'https://{}/keys'", listener.local_addr().unwrap());
        let server = Self {
            url,
            authority: format!("jwks_authority = {pem:?}"),
            state: Arc::new(Mutex::new((answer, 0))),
        };
        let state = server.state.clone();
        tokio::spawn(async move {
            loop {
                let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await else {
                    continue;
                };
                let _head = stream.read(&mut [0; 4096]).await;
                state.lock().1 += 1;
                let answer = format!("HTTP/1.0 {}", state.lock().0);
                let _left = (stream.write_all(answer.as_bytes()).await, stream.shutdown().await);
            }
        });
        server
    }

    fn routes(&self, refresh: &str) -> String {
        issuer("a", &format!("{}\n{}\njwks_refresh = '{refresh}'", self.url, self.authority))
    }

    /// Returns once the gateway has taken this answer.
    async fn answer(&self, answer: String) {
        *self.state.lock() = (answer, 0);
        eventually("the gateway fetches", async || self.state.lock().1 >= 2).await;
    }
}

fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap()
}

fn set_with(number: u8) -> String {
    let key =
        json!({ "kty": "OKP", "crv": "Ed25519", "kid": "reused", "x": encoded(key(number).public_key()) });
    format!("200 OK\r\n\r\n{}", json!({ "keys": [{ "kty": "new" }, key] }))
}

fn bearer(number: u8) -> String {
    let header = json!({ "alg": "EdDSA", "kid": if number < 9 { "reused" } else { "unknown" } });
    let token = jwt(&header, &json!({}), |text| key(number).sign(text).as_ref().to_vec());
    format!("authorization: Bearer {token}")
}

async fn status(gateway: &Gateway, number: u8) -> u16 {
    gateway.send("GET /a", &[&bearer(number)]).await.status
}

async fn reports(gateway: &Gateway, words: &str) {
    eventually(words, async || format!("{:?}", gateway.node.problems().await).contains(words)).await;
}

#[test]
fn the_first_token_of_a_new_key_passes_among_made_up_ones() {
    run(async |gateway| {
        let (_origin, server) = (gateway.origin("api", "one").await, KeyServer::start(set_with(1)).await);
        gateway.apply(&server.routes("1h")).await;
        assert_eq!(status(gateway, 1).await, 200);
        server.state.lock().0 = set_with(2);
        let statuses = join_all((2..40).map(|number| status(gateway, number))).await;
        assert!(statuses[0] == 200 && statuses[1..] == [401; 37], "{statuses:?}");
        assert!(server.state.lock().1 < 10);
    });
}

#[test]
fn the_last_good_keys_hold_until_the_issuer_gives_others() {
    run(async |gateway| {
        let (_origin, server) = (gateway.origin("api", "one").await, KeyServer::start(set_with(1)).await);
        let statuses = async || (status(gateway, 1).await, status(gateway, 2).await);
        gateway.apply(&server.routes("100ms")).await;
        assert_eq!(statuses().await, (200, 401));
        for answer in [
            set_with(2).replace("200 OK", "500 No"),
            set_with(2) + &" ".repeat(300_000),
            "200 OK\r\n\r\n<html>".to_owned(),
            "200 OK\r\n\r\n{}".to_owned(),
            String::new(),
        ] {
            server.answer(answer).await;
            assert_eq!(statuses().await, (200, 401));
        }
        reports(gateway, "uses the last good keys").await;

        // Another authority makes it another source. Afterwards the keys come from the disk, as after a restart.
        gateway.apply(&issuer("a", &server.url)).await;
        assert_eq!(statuses().await, (503, 503));
        reports(gateway, "check jwks_authority").await;
        gateway.apply(&server.routes("100ms")).await;
        assert_eq!(statuses().await, (200, 401));

        server.answer(set_with(2)).await;
        assert_eq!(statuses().await, (401, 200));
    });
}

#[test]
fn a_valid_set_without_a_usable_key_withdraws_it_also_on_the_disk() {
    run(async |gateway| {
        let (_origin, server) = (gateway.origin("api", "one").await, KeyServer::start(set_with(1)).await);
        gateway.apply(&server.routes("100ms")).await;
        let with = |field: &str| set_with(1).replace(r#""kid""#, &format!(r#"{field},"kid""#));
        for (answer, expected) in [
            (with(r#""d":null,"key_ops":[]"#), 200),
            (with(r#""d":"YWJj""#), 401),
            (with(r#""key_ops":["encrypt"]"#), 401),
            (with(r#""key_ops":["verify"]"#), 200),
            ("200 OK\r\n\r\n{\"keys\": []}".to_owned(), 401),
        ] {
            server.answer(answer.clone()).await;
            assert_eq!(status(gateway, 1).await, expected, "{answer}");
        }
        reports(gateway, "no supported public key").await;
        server.answer(String::new()).await;
        gateway.apply(&issuer("a", &server.url)).await;
        gateway.apply(&server.routes("100ms")).await;
        assert_eq!(status(gateway, 1).await, 401);
    });
}

#[test]
fn a_live_read_outlasts_a_failing_issuer_and_ends_with_its_key() {
    with_chats(async |gateway| {
        let server = KeyServer::start(set_with(1)).await;
        let keys = format!("{}\n{}\njwks_refresh = '100ms'", server.url, server.authority);
        gateway.force(&routes().replace(&format!("secret = '{SECRET}'"), &keys)).await;
        let mut source = Source::open(gateway, "/live?a=/jwt", &bearer(1)).await;
        assert_eq!(source.take(1).await, json!({ "a": 0 }));
        server.answer(String::new()).await;
        gateway.post("/shout", &[], "{}").await;
        assert_eq!(source.take(1).await, json!({ "a": 1 }));
        server.answer(set_with(2)).await;
        gateway.post("/shout", &[], "{}").await;
        assert_eq!(source.take(1).await, json!({ "a": [401, "invalid_token"] }));
        assert_eq!(source.wire.rest().await, "");
    });
}

#[test]
fn an_issuer_that_answers_429_is_asked_less_often_whatever_tokens_come() {
    run(async |gateway| {
        let (busy, other) =
            (KeyServer::start("429 No\r\n\r\n".to_owned()).await, KeyServer::start(set_with(1)).await);
        let keys = format!("{}\n{}\njwks_refresh = '100ms'", other.url, other.authority);
        gateway.apply(&(busy.routes("100ms") + &issuer("b", &keys))).await;
        eventually("the other issuer is asked far more often", async || {
            status(gateway, 1).await == 503 && other.state.lock().1 > 4 * busy.state.lock().1
        })
        .await;
    });
}
