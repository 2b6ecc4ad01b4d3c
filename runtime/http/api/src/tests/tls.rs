//! HTTPS with a certificate from files, and files that are none.

use std::fs;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use actix_web::web::block;
use synod::transport::{Authority, PeerName, Role, Validity};
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig, TlsConfigBuilder};

use super::memory::Memory;
use crate::config::{Config, Credential};
use crate::server::lifecycle::{Gateway, GatewayError};

fn tls_builder() -> TlsConfigBuilder {
    let provider = std::sync::Arc::new(synod::transport::crypto_provider());
    TlsConfig::builder().unversioned_rustls_crypto_provider(provider)
}

fn credential(directory: &Path) -> (Credential, String) {
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let files = Credential {
        certificate: directory.join("http.pem"),
        key: directory.join("http-key.pem"),
        client_authority: None,
    };
    fs::write(&files.certificate, issued.cert.pem()).unwrap();
    fs::write(&files.key, issued.signing_key.serialize_pem()).unwrap();
    (files, issued.cert.pem())
}

async fn start(credential: Credential) -> Result<Gateway, GatewayError> {
    Gateway::start_with(
        Config { credential: Some(credential), ..Config::loopback(0) },
        Memory::new(),
        Vec::new(),
    )
    .await
}

#[expect(clippy::disallowed_methods, reason = "the client waits on a thread of its own, as clients do")]
#[actix_web::test]
async fn https_is_served_to_those_who_trust_the_certificate_and_to_nobody_in_clear_text() {
    let directory = tempfile::tempdir().unwrap();
    let (files, pem) = credential(directory.path());
    let gateway = start(files).await.unwrap();
    let port = gateway.address().port();
    let ask = move |scheme: &str, trusted: &[u8]| {
        let roots = RootCerts::new_with_certs(&[Certificate::from_pem(trusted).unwrap()]);
        let config = ureq::Agent::config_builder()
            .tls_config(tls_builder().root_certs(roots).build())
            .timeout_global(Some(Duration::from_secs(20)))
            .proxy(None);
        config.build().new_agent().get(format!("{scheme}://localhost:{port}/healthz")).call()
    };
    let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap().cert.pem();
    let answers = block(move || {
        [ask("https", pem.as_bytes()), ask("https", other.as_bytes()), ask("http", pem.as_bytes())]
            .map(|answer| answer.is_ok())
    });
    assert_eq!(answers.await.unwrap(), [true, false, false]);
    gateway.stop().await;
}

#[expect(clippy::disallowed_methods, reason = "the client waits on a thread of its own, as clients do")]
#[actix_web::test]
async fn whoever_asks_a_node_from_its_own_address_is_on_its_machine() {
    // The address that leads out, and loopback where there is none; nothing is sent.
    let out = UdpSocket::bind("0.0.0.0:0").and_then(|socket| {
        socket.connect("192.0.2.1:9")?;
        socket.local_addr()
    });
    let own = out.map_or(Ipv4Addr::LOCALHOST.into(), |address| address.ip());
    let directory = tempfile::tempdir().unwrap();
    let (files, _) = credential(directory.path());
    for (scheme, credential) in [("http", None), ("https", Some(files))] {
        let config = Config { bind: (own, 0).into(), credential, ..Config::loopback(0) };
        let gateway = Gateway::start_with(config, Memory::new(), Vec::new()).await.unwrap();
        let url = format!("{scheme}://{}/backup", gateway.address());
        let ask = move || {
            let tls = tls_builder().disable_verification(true).build();
            let config = ureq::Agent::config_builder().tls_config(tls).proxy(None);
            let config = config.timeout_global(Some(Duration::from_secs(20)));
            config.build().new_agent().get(url).call().map(|answer| answer.status().as_u16())
        };
        assert_eq!(block(ask).await.unwrap().unwrap(), 200, "{scheme} at {own}");
        gateway.stop().await;
    }
}

#[expect(clippy::disallowed_methods, reason = "the client waits on a thread of its own, as clients do")]
#[actix_web::test]
async fn a_client_may_prove_itself_by_a_certificate_of_the_client_authority() {
    let directory = tempfile::tempdir().unwrap();
    let (files, _) = credential(directory.path());
    let create = || Authority::create("test", Validity::days(1)).unwrap();
    let (authority, stranger) = (create(), create());
    let issue = |authority: &Authority, name: &str| {
        let credential =
            authority.issue(&PeerName::new(name).unwrap(), Role::Client, Validity::days(1)).unwrap();
        let name = synod::transport::Certificate::inspect(&credential.certificate_pem, "it").unwrap()[0]
            .dns_names[0]
            .clone();
        let chain = [Certificate::from_pem(credential.certificate_pem.as_bytes()).unwrap()];
        (
            ClientCert::new_with_certs(&chain, PrivateKey::from_pem(credential.key_pem.as_bytes()).unwrap()),
            name,
        )
    };
    let (known, name) = issue(&authority, "known");
    let (unknown, _) = issue(&authority, "unknown");
    let (forged, _) = issue(&stranger, "known");
    let (tokens, clients) = (directory.path().join("tokens.toml"), directory.path().join("clients.pem"));
    fs::write(&tokens, format!("[[client]]\nname = 'known'\ncertificate = '{name}'\nread = ['a']")).unwrap();
    fs::write(&clients, authority.certificate_pem()).unwrap();
    let credential = Some(Credential { client_authority: Some(clients), ..files });
    let config = Config { credential, tokens: Some(tokens), ..Config::loopback(0) };
    let gateway = Gateway::start_with(config, Memory::new(), Vec::new()).await.unwrap();
    let port = gateway.address().port();
    for (shown, path, status) in [
        (Some(known.clone()), "kv?prefix=a", Some(200)),
        (Some(known.clone()), "kv?prefix=a/", Some(200)),
        (Some(known), "kv?prefix=b", Some(403)),
        (Some(unknown), "kv?prefix=a", Some(401)),
        (Some(forged), "kv?prefix=a", None),
        (None, "kv?prefix=a", Some(401)),
        (None, "healthz", Some(200)),
    ] {
        let ask = move || {
            let tls = tls_builder().disable_verification(true).client_cert(shown).build();
            let config =
                ureq::Agent::config_builder().tls_config(tls).proxy(None).http_status_as_error(false);
            let agent = config.timeout_global(Some(Duration::from_secs(20))).build().new_agent();
            let mut request = agent.get(format!("https://localhost:{port}/{path}"));
            if path.ends_with("=a/") {
                // The password of a proxy in front hides no certificate.
                request = request.header("Authorization", "Basic YTpi");
            }
            request.call().ok().map(|answer| answer.status().as_u16())
        };
        assert_eq!(block(ask).await.unwrap(), status, "{path}");
    }
    gateway.stop().await;
}

#[actix_web::test]
async fn a_certificate_whose_time_is_over_or_has_not_come_is_not_served() {
    let directory = tempfile::tempdir().unwrap();
    let (files, _) = credential(directory.path());
    let key = rcgen::KeyPair::generate().unwrap();
    fs::write(&files.key, key.serialize_pem()).unwrap();
    for ((from, until), said) in [((2000, 2001), "expired"), ((4000, 4001), "not valid yet")] {
        let mut contents = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        contents.not_before = rcgen::date_time_ymd(from, 1, 1);
        contents.not_after = rcgen::date_time_ymd(until, 1, 1);
        fs::write(&files.certificate, contents.self_signed(&key).unwrap().pem()).unwrap();
        let refusal = start(files.clone()).await.err().expect("nobody would accept it").to_string();
        assert!(refusal.contains("http.pem") && refusal.contains(said), "{refusal}");
    }
}

#[actix_web::test]
async fn a_file_that_is_no_credential_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let (files, _) = credential(directory.path());
    fs::write(directory.path().join("text"), "no certificate").unwrap();
    let encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n";
    fs::write(directory.path().join("encrypted"), encrypted).unwrap();
    let cases = [
        Credential { certificate: directory.path().join("text"), ..files.clone() },
        Credential { key: directory.path().join("text"), ..files.clone() },
        Credential { key: directory.path().join("encrypted"), ..files.clone() },
        Credential { certificate: directory.path().join("absent"), ..files },
    ];
    for (case, name) in cases.into_iter().zip(["text: ", "text: ", "encrypted: it is encrypted", "absent: "])
    {
        let refusal = start(case).await.err().expect("it is no credential").to_string();
        assert!(refusal.contains(name), "{refusal}");
    }
}
