//! The TLS of the gateway's port: its certificates, and the choice among them by the name that a client asks for (RFC 6066 §3).

use std::path::Path;
use std::sync::Arc;

use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use synod_http::internal::ReloadingTls;
use tokio_rustls::TlsAcceptor;

use crate::settings::{ProxySettings, SettingFault};

pub(crate) struct PortTls {
    /// The first one serves the names that none has.
    pub(crate) files: Vec<Arc<ReloadingTls>>,
    /// Gives the TLS for a new connection.
    pub(super) acceptor: Box<dyn Fn() -> TlsAcceptor + Send + Sync>,
}

#[derive(Debug)]
struct CertificatesByName(Vec<Arc<ReloadingTls>>);

impl PortTls {
    /// `None` without a certificate. Relative paths start at `folder`.
    pub(super) fn load(settings: &ProxySettings, folder: &Path) -> Result<Option<Arc<Self>>, SettingFault> {
        let load = |name, certificate: &Path, key: &Path| {
            ReloadingTls::load(name, folder.join(certificate), folder.join(key)).map_err(|it| it.to_string())
        };
        let mut files = Vec::new();
        if let Some((certificate, key)) = settings.certificate.as_ref().zip(settings.key.as_ref()) {
            files.push(load("proxy.certificate", certificate, key).map_err(|it| ("proxy.certificate", it))?);
        }
        for (position, pair) in settings.certificates.iter().enumerate() {
            // Warnings of expiry need a name for each, which lives as long as the process.
            let name = format!("proxy.certificates[{position}]").leak();
            files.push(load(name, &pair.certificate, &pair.key).map_err(|it| ("proxy.certificates", it))?);
        }
        let Some(mut config) = files.first().map(ReloadingTls::config) else { return Ok(None) };
        if files.len() > 1 {
            config.cert_resolver = Arc::new(CertificatesByName(files.clone()));
        }
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        let config = Arc::new(config);
        Ok(Some(Arc::new(Self { files, acceptor: Box::new(move || config.clone().into()) })))
    }
}

impl ResolvesServerCert for CertificatesByName {
    /// An exact name comes before a wildcard, which stands for one label.
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let asked = hello.server_name().unwrap_or_default().trim_end_matches('.');
        let wildcard = format!("*.{}", asked.split_once('.').unwrap_or_default().1);
        let rank = |files: &&Arc<ReloadingTls>| {
            let names = files.certificate().dns_names;
            [asked, &wildcard].map(|wanted| !names.iter().any(|name| name.eq_ignore_ascii_case(wanted)))
        };
        self.0.iter().min_by_key(rank)?.resolve(hello)
    }
}
