//! The TLS of a client: the authorities that it trusts, and why a handshake failed.

use std::io;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use synod::transport::crypto_provider;

use crate::outbound::verifier::{InstanceVerifier, is_authority};

/// Without `authority`, which is PEM, it trusts the public authorities.
///
/// # Errors
/// What is wrong with `authority`.
pub fn client_config(authority: Option<&str>) -> Result<ClientConfig, String> {
    verifier(authority).map(config_with)
}

/// It accepts any certificate.
pub(crate) fn unverified_config() -> Result<ClientConfig, String> {
    Ok(config_with(InstanceVerifier { accepts_all: true, ..verifier(None)? }))
}

/// The text has no name of an instance, because outside clients read it.
#[must_use]
pub fn failure_reason(error: &io::Error) -> String {
    let fault = match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(fault)) => fault,
        Some(rustls::Error::InvalidMessage(_)) => return "it does not speak TLS".to_owned(),
        _ => return error.to_string(),
    };
    match fault {
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "its certificate is for another name: check tls.name and its subjectAltName".to_owned()
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is of another authority: check tls.authority".to_owned()
        }
        _ if is_authority(fault) => {
            "its certificate has CA:TRUE: put it into tls.authority, or issue one with CA:FALSE".to_owned()
        }
        _ => error.to_string(),
    }
}

fn verifier(authority: Option<&str>) -> Result<InstanceVerifier, String> {
    let public = || Ok((RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() }, Vec::new()));
    let (roots, authorities) = authority.map_or_else(public, authorities)?;
    let standard = WebPkiServerVerifier::builder_with_provider(roots.into(), crypto_provider().into())
        .build()
        .expect("there is at least one root");
    Ok(InstanceVerifier { standard, authorities, accepts_all: false })
}

fn config_with(verifier: InstanceVerifier) -> ClientConfig {
    ClientConfig::builder_with_provider(crypto_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the provider has the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth()
}

fn authorities(pem: &str) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), String> {
    if pem.contains("PRIVATE KEY") {
        return Err("authority has a private key: give only certificates".to_owned());
    }
    // A text in TOML is often indented.
    let (lines, mut roots) =
        (pem.lines().map(str::trim).collect::<Vec<_>>().join("\n"), RootCertStore::empty());
    let are_valid =
        CertificateDer::pem_slice_iter(lines.as_bytes()).all(|it| it.is_ok_and(|it| roots.add(it).is_ok()));
    if !are_valid || roots.is_empty() {
        return Err(
            "authority is the text of certificates, each from -----BEGIN CERTIFICATE----- on".to_owned()
        );
    }
    Ok((roots, CertificateDer::pem_slice_iter(lines.as_bytes()).flatten().collect()))
}
