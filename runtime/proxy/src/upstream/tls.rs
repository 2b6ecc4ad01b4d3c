//! TLS to the instances of one target: the authorities that it trusts, and the name that a certificate needs.

use std::io;
use std::sync::Arc;

use hyper::StatusCode;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use synod_gateway::token_hash;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::message::error::ProxyError;
use crate::upstream::socket::InstanceSocket;
use crate::upstream::verifier::{InstanceVerifier, is_authority};

#[derive(Debug)]
pub(crate) struct InstanceTls {
    config: Arc<ClientConfig>,
    /// `None` for the host of each instance's address.
    name: Option<ServerName<'static>>,
    /// Equal for targets that check the same. Only those share connections.
    pub(super) id: String,
}

impl InstanceTls {
    /// Without `authority`, which is PEM, it trusts the public authorities.
    pub(crate) fn new(name: Option<ServerName<'static>>, authority: Option<&str>) -> Result<Self, String> {
        let public = || Ok((RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() }, Vec::new()));
        let (roots, authorities) = authority.map_or_else(public, authorities)?;
        let provider = Arc::new(default_provider());
        let standard = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone())
            .build()
            .expect("there is at least one root");
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider has the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(InstanceVerifier { standard, authorities }))
            .with_no_client_auth();
        Ok(Self { config: Arc::new(config), id: token_hash(&format!("{name:?} {authority:?}")), name })
    }

    /// `address` is `host:port`, and `protocol` a name of ALPN.
    pub(super) async fn connect(
        &self,
        socket: InstanceSocket,
        address: &str,
        protocol: &str,
    ) -> Result<TlsStream<InstanceSocket>, ProxyError> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = self.name.clone().or_else(|| host.to_owned().try_into().ok());
        let name = name.ok_or_else(|| tls_failed("its address is no valid name: set tls.name"))?;
        let connector = TlsConnector::from(self.config.clone());
        let connected = connector.with_alpn(vec![protocol.into()]).connect(name, socket).await;
        connected.map_err(|error| tls_failed(&reason(&error)))
    }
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

/// The text has no name of an instance, because outside clients read it.
fn reason(error: &io::Error) -> String {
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

fn tls_failed(reason: &str) -> ProxyError {
    ProxyError::new(StatusCode::BAD_GATEWAY, "tls_failed", format_args!("no TLS with the instance: {reason}"))
}
