//! The TLS of HTTP, from files. Not the cluster's mutual TLS: HTTP clients need no certificate, and may prove themselves by one.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, ServerConfig};
use synod::transport::{Certificate, TransportError, crypto_provider, pem};

use crate::config::Credential;

/// A certificate or key that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct TlsError {
    path: PathBuf,
    reason: String,
}

/// What a credential is good for.
#[derive(Debug)]
pub(crate) struct Https {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) clients: Arc<dyn ClientCertVerifier>,
    /// The server's own certificate: the first one of its chain.
    pub(crate) certificate: Certificate,
    /// The authorities of clients' certificates.
    pub(crate) client_authorities: Vec<Certificate>,
}

/// TLS 1.2 and 1.3.
pub(crate) fn config(own: Arc<dyn ResolvesServerCert>, clients: Arc<dyn ClientCertVerifier>) -> ServerConfig {
    ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider has the default versions")
        .with_client_cert_verifier(clients)
        .with_cert_resolver(own)
}

/// Reads and checks the files.
pub(crate) fn server(credential: &Credential) -> Result<Https, TlsError> {
    let Credential { certificate: file, key, client_authority } = credential;
    let (chain, contents) = certificates(file)?;
    let certificate = own(file, contents)?;
    let private = private(key)?;
    let clients = client_authority
        .as_deref()
        .map(clients_of)
        .transpose()?
        .unwrap_or_else(WebPkiClientVerifier::no_client_auth);
    let key = CertifiedKey::from_der(chain, private, &crypto_provider()).map_err(|error| at(key, error))?;
    let authorities = client_authority.as_deref().map(certificates).transpose()?;
    let client_authorities = authorities.map(|(_, contents)| contents).unwrap_or_default();
    Ok(Https { key: Arc::new(key), clients, certificate, client_authorities })
}

/// The certificates of a file, and what they say; at least one.
fn certificates(file: &Path) -> Result<(Vec<CertificateDer<'static>>, Vec<Certificate>), TlsError> {
    let text = pem::read(file).map_err(|error| at(file, error))?;
    let found = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(|error| at(file, error))?;
    if found.is_empty() {
        return Err(at(file, pem::why_no_certificate(&text, &file.display().to_string())));
    }
    let contents = Certificate::inspect(&text, "it").map_err(|error| at(file, error))?;
    Ok((found, contents))
}

fn private(key: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = pem::read(key).map_err(|error| at(key, error))?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        let reason = pem::why_no_key(&text, &key.display().to_string());
        at(key, reason.unwrap_or_else(|| error.to_string()))
    })
}

/// Takes clients without a certificate, and those whose certificate one of these authorities has issued that has not expired.
fn clients_of(authority: &Path) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let (mut roots, now) = (RootCertStore::empty(), SystemTime::now());
    let (found, contents) = certificates(authority)?;
    for (root, _) in found.into_iter().zip(contents).filter(|(_, contents)| contents.not_after >= now) {
        roots.add(root).map_err(|error| at(authority, error))?;
    }
    if roots.is_empty() {
        return Err(at(authority, "the authority has expired"));
    }
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::new(crypto_provider()))
        .allow_unauthenticated()
        .build()
        .map_err(|error| at(authority, error))
}

/// What the server's own certificate says, if clients would accept it today. The others of its chain are the authorities', and clients find
/// their own way along them.
fn own(path: &Path, chain: Vec<Certificate>) -> Result<Certificate, TlsError> {
    let own = chain.into_iter().next().expect("a text without a certificate is refused");
    let now = SystemTime::now();
    if own.not_after < now {
        return Err(at(path, TransportError::Expired));
    }
    if own.not_before > now {
        return Err(at(path, TransportError::NotYetValid));
    }
    Ok(own)
}

fn at(path: &Path, reason: impl ToString) -> TlsError {
    TlsError { path: path.to_owned(), reason: reason.to_string() }
}
