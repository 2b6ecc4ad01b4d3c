//! Checks of the registry by HTTPS and gRPC, against the servers with TLS that these tests have.

use std::time::Duration;

use hyper::header::HeaderName;
use hyper::{HeaderMap, Response};
use synod_discovery::registry::{Check, CheckTls, Instance, Registry};
use synod_testkit::eventually;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::gateway::run;
use super::tls::{acceptor, instance};

const INTERVAL: Duration = Duration::from_secs(600);

async fn grpc_server(tls: Option<TlsAcceptor>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            match &tls {
                None => answer(stream).await,
                Some(tls) => async { answer(tls.accept(stream).await.ok()?).await }.await,
            };
        }
    });
    port
}

async fn answer(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Option<()> {
    let mut server = h2::server::handshake(stream).await.ok()?;
    let (mut request, mut respond) = server.accept().await?.ok()?;
    tokio::spawn(async move { server.accept().await });
    assert_eq!(request.uri().path(), "/grpc.health.v1.Health/Check");
    let (serving, status) = match &request.body_mut().data().await?.ok()?[..] {
        b"\0\0\0\0\0" | [0, 0, 0, 0, 203, 0x0a, 0xc8, 1, ..] => (1, 0),
        b"\0\0\0\0\x06\x0a\x04down" => (2, 0),
        b"\0\0\0\0\x06\x0a\x04fail" => (1, 13),
        _ => {
            return respond
                .send_response(Response::builder().header("grpc-status", 5).body(()).ok()?, true)
                .ok()
                .map(drop);
        }
    };
    let mut stream = respond.send_response(Response::new(()), false).ok()?;
    stream.send_data(vec![0, 0, 0, 0, 2, 8, serving].into(), false).ok()?;
    stream.send_trailers(HeaderMap::from_iter([(HeaderName::from_static("grpc-status"), status.into())])).ok()
}

#[test]
fn a_check_needs_a_trusted_certificate_and_a_good_answer() {
    run(async |gateway| {
        let ((web, pem, _), (acceptor, other)) = (instance().await, acceptor(|_| {}));
        let (plain, secure) = (grpc_server(None).await, grpc_server(Some(acceptor)).await);
        let https = || Check::http(format!("https://127.0.0.1:{web}/"), INTERVAL);
        let grpc = |port: u16, service: &str| Check::grpc(format!("127.0.0.1:{port}{service}"), INTERVAL);
        let (registry, tls) = (Registry::of(&gateway.node).unwrap(), CheckTls::default);
        for (check, is_available, words) in [
            (https(), false, "another authority"),
            (https().tls(tls().authority(&pem)), true, "HTTP 200"),
            (https().tls(tls().authority(&pem).name("api.internal")), true, "HTTP 200"),
            (https().tls(tls().authority(&pem).name("b.internal")), false, "another name"),
            (https().tls(tls().skip_verify()), true, "HTTP 200"),
            (grpc(plain, ""), true, "SERVING"),
            (grpc(plain, &format!("/{}", "a".repeat(200))), true, "SERVING"),
            (grpc(plain, "/down"), false, "NOT_SERVING"),
            (grpc(plain, "/fail"), false, "status 13"),
            (grpc(plain, "/other"), false, "does not know"),
            (grpc(secure, "").tls(tls().authority(&other)), true, "SERVING"),
            (grpc(secure, "").tls(tls()), false, "another authority"),
            (grpc(web, "").tls(tls().skip_verify()), false, "not gRPC"),
        ] {
            // One id for all would count as flapping.
            let id = &registry.instances("api").instances.len().to_string();
            registry
                .register(Instance::new("api", id).check(check.timeout(Duration::from_secs(60))))
                .await
                .unwrap();
            let output = || registry.instance(id).unwrap().states[0].output.clone();
            eventually("the check has run", async || !output().is_empty()).await;
            assert!(output().contains(words), "{words}: {}", output());
            assert_eq!(registry.instance(id).unwrap().is_available(), is_available, "{words}");
        }
        for check in [
            Check::ttl(INTERVAL).tls(tls()),
            https().tls(tls().authority("ca.pem")),
            https().tls(tls().name("a:1")),
        ] {
            Instance::new("api", "a").check(check).validate().unwrap_err();
        }
    });
}
