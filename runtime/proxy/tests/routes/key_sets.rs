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
use super::identity::{encoded, issuer, jwt};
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

async fn status(gateway: &Gateway, number: u8) -> u16 {
    let header = json!({ "alg": "EdDSA", "kid": if number < 9 { "reused" } else { "unknown" } });
    let token = jwt(&header, &json!({}), |text| key(number).sign(text).as_ref().to_vec());
    gateway.send("GET /a", &[&format!("authorization: Bearer {token}")]).await.status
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
            "200 OK\r\n\r\n{\"keys\": []}".to_owned(),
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
