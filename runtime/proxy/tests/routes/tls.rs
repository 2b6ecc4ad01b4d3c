//! TLS to instances: which certificates a target accepts, and which connections it may use.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::gateway::run_with;

/// An instance with a certificate for `api.internal` and its address. Returns its port, that certificate, and its count of handshakes.
pub(super) async fn instance() -> (u16, String, Arc<AtomicUsize>) {
    instance_with(|_| {}).await
}

/// The TLS of a server for `api.internal` and loopback, and its certificate.
pub(super) fn acceptor(change: impl FnOnce(&mut rcgen::CertificateParams)) -> (TlsAcceptor, String) {
    let mut params =
        rcgen::CertificateParams::new(["api.internal".to_owned(), "127.0.0.1".to_owned()]).unwrap();
    change(&mut params);
    let signing_key = rcgen::KeyPair::generate().unwrap();
    let made = rcgen::CertifiedKey { cert: params.self_signed(&signing_key).unwrap(), signing_key };
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let mut config = ServerConfig::builder_with_provider(Arc::new(synod::transport::crypto_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key.into())
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    (Arc::new(config).into(), made.cert.pem())
}

async fn instance_with(
    change: impl FnOnce(&mut rcgen::CertificateParams),
) -> (u16, String, Arc<AtomicUsize>) {
    let ((acceptor, pem), listener) = (acceptor(change), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (port, handshakes) = (listener.local_addr().unwrap().port(), Arc::<AtomicUsize>::default());
    let counted = handshakes.clone();
    tokio::spawn(async move {
        loop {
            let Ok(stream) = acceptor.accept(listener.accept().await.unwrap().0).await else { continue };
            counted.fetch_add(1, Ordering::SeqCst);
            let session = stream.get_ref().1;
            let protocol = String::from_utf8_lossy(session.alpn_protocol().unwrap());
            let seen = format!("{protocol} {}", session.server_name().unwrap_or("-"));
            let service = service_fn(move |request| answer(seen.clone(), request));
            tokio::spawn(async move {
                Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await
            });
        }
    });
    (port, pem, handshakes)
}

async fn answer(session: String, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let length = body.collect().await.unwrap().to_bytes().len();
    Ok(Response::new(json!({ "seen": format!("{session} {} {length}", head.uri) }).to_string().into()))
}

#[test]
fn an_instance_needs_a_certificate_of_the_authority_and_for_the_name() {
    run_with("workers = 1", &["a"], async |gateway| {
        let ((port, pem, handshakes), (_, other, _)) = (instance().await, instance().await);
        let plain = gateway.origin("plain", "one").await;
        let target = |pem: &str, keys: &str| {
            let indented = pem.replace('\n', "\n  ");
            format!("{{ addresses = ['127.0.0.1:{port}'], tls.authority = '''{indented}'''{keys} }}")
        };
        let named = target(&pem, ", tls.name = 'api.internal'");
        // The refused ones come while the pool has connections to the same address.
        let cases = [
            (target(&pem, ""), "http/1.1 - /0 100000"),
            (named.clone(), "http/1.1 api.internal /1 100000"),
            (target(&pem, ", http2 = true"), "h2 - https://gateway/2 100000"),
            (target(&pem, ", tls.name = 'other.internal'"), "is for another name"),
            (target(&other, ""), "is of another authority"),
            (format!("{{ addresses = ['127.0.0.1:{port}'], tls = {{}} }}"), "is of another authority"),
            ("{ service = 'plain', tls = {} }".to_owned(), "no TLS with the instance"),
            (
                format!("[{{ service = 'nobody', weight = 60000 }}, {named}]"),
                "http/1.1 api.internal /7 100000",
            ),
        ];
        let routes = cases
            .iter()
            .enumerate()
            .map(|(n, (to, _))| format!("[[route]]\nname = 'r{n}'\npath = '/{n}'\nto = {to}\n"));
        gateway.apply(&routes.collect::<String>()).await;
        for (n, (_, expected)) in cases.iter().enumerate() {
            let is_served = expected.ends_with("100000");
            let answer =
                gateway.post(&format!("/{n}"), &[], &"x".repeat(if is_served { 100_000 } else { 1 })).await;
            if is_served {
                assert_eq!(answer.json["seen"], *expected, "{answer:?}");
            } else {
                assert_eq!(answer.error(), "502 tls_failed not_executed", "{n}");
                let error = answer.json["error"].as_str().unwrap();
                assert!(error.contains(expected) && !error.contains("internal"), "{error}");
            }
        }
        assert_eq!(plain.requests(), 0);
        let before = handshakes.load(Ordering::SeqCst);
        for _ in 0..10 {
            assert_eq!(gateway.send("GET /1", &[]).await.status, 200);
        }
        assert!(handshakes.load(Ordering::SeqCst) < before + 10, "no connection is used again");
    });
}

#[test]
fn an_instance_may_show_the_authority_itself_while_that_is_valid_for_its_name() {
    run_with("workers = 1", &["a"], async |gateway| {
        let until = |year| {
            instance_with(move |params| {
                params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
                params.not_after = rcgen::date_time_ymd(year, 1, 1);
            })
        };
        let (valid, expired) = (until(4000).await, until(2000).await);
        for (port, pem, name, expected) in [
            (valid.0, &valid.1, "api", "seen"),
            (valid.0, &valid.1, "other", "another name"),
            (valid.0, &expired.1, "api", "CA:FALSE"),
            (expired.0, &expired.1, "api", "expired"),
        ] {
            let tls = format!("to.tls.name = '{name}.internal'\nto.tls.authority = {pem:?}");
            gateway
                .apply(&format!(
                    "[[route]]\nname = 'a'\npath = '/'\nto.addresses = ['127.0.0.1:{port}']\n{tls}"
                ))
                .await;
            let answer = gateway.send("GET /", &[]).await;
            assert!(answer.json.to_string().contains(expected), "{expected}: {answer:?}");
        }
    });
}
