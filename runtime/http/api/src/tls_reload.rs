//! The TLS of a port, kept in step with its files. New files take effect for new connections, and bad ones change nothing.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme};
use synod::Node;
use synod::node::{Problem, ProblemKind, Service};
use synod::telemetry::Metrics;
use synod::transport::{Certificate, crypto_provider, pem};

use crate::boxed_spawn::spawn_boxed;
use crate::config::Credential;
use crate::tls::{self, Https, TlsError};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The certificate of a port, and the authorities of its clients.
#[derive(Debug)]
pub struct ReloadingTls {
    /// Such as `http.certificate`.
    setting: &'static str,
    files: Credential,
    state: Mutex<LoadedTls>,
}

#[derive(Debug)]
struct LoadedTls {
    https: Arc<Https>,
    /// Without the key: a new one is of no use without a new certificate.
    texts: [Option<String>; 2],
    /// The names of the clients' authorities. rustls borrows them, so each change of these names leaks the old ones.
    hints: &'static [DistinguishedName],
    /// Why the present files are not in use, and whether that has lasted. Certificate and key may change one after the other.
    failure: Option<(String, bool)>,
}

impl ReloadingTls {
    /// For a port without certificates of clients. `setting` is the key of the certificate, such as `proxy.certificate`.
    ///
    /// # Errors
    /// [`TlsError`].
    pub fn load(setting: &'static str, certificate: PathBuf, key: PathBuf) -> Result<Arc<Self>, TlsError> {
        Self::of(setting, Credential { certificate, key, client_authority: None })
    }

    pub(crate) fn of(setting: &'static str, files: Credential) -> Result<Arc<Self>, TlsError> {
        Ok(Arc::new(Self { setting, state: Mutex::new(LoadedTls::read(&files, &[])?), files }))
    }

    /// A configuration whose handshakes use the last good files.
    #[must_use]
    pub fn config(self: &Arc<Self>) -> ServerConfig {
        let mut config = tls::config(self.clone(), self.clone());
        if self.files.client_authority.is_some() {
            // A resumed session would outlive its client's authority.
            config.session_storage = Arc::new(NoServerSessionStorage {});
        }
        config
    }

    /// The certificate in use.
    #[must_use]
    pub fn certificate(&self) -> Certificate {
        self.current().certificate.clone()
    }

    /// Follows the files until this is dropped, and reports their expiry and faults.
    pub fn watch(self: &Arc<Self>, metrics: &Metrics, node: Option<&Node>) {
        if let Some(node) = node {
            node.add_service(self.clone());
        }
        let (weak, certificates) = (Arc::downgrade(self), metrics.certificates().cloned());
        let report = move |tls: &Self| {
            let Some(certificates) = &certificates else { return };
            certificates.hold_reloaded(tls.setting, tls.port(), &tls.certificate());
            if tls.files.client_authority.is_some() {
                certificates.hold_all_reloaded(
                    "http.client_authority",
                    "http_clients",
                    &tls.current().client_authorities,
                );
            }
        };
        report(self);
        spawn_boxed(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let Some(tls) = weak.upgrade() else { return };
                if tls.reload() {
                    report(&tls);
                }
            }
        });
    }

    /// Returns whether other files are now in use.
    fn reload(&self) -> bool {
        let (texts, hints, port) = (texts_of(&self.files), self.state.lock().hints, self.port());
        if texts == self.state.lock().texts {
            self.state.lock().failure = None;
            return false;
        }
        let (loaded, mut state) = (LoadedTls::read(&self.files, hints), self.state.lock());
        match loaded {
            Ok(loaded) => {
                tracing::info!(
                    port,
                    serial = loaded.https.certificate.serial,
                    "a port uses a new certificate"
                );
                *state = loaded;
            }
            Err(error) => {
                let text = format!("the {port} port keeps its old certificate: {error}");
                let failure = Some((text, state.failure.is_some()));
                if state.failure.is_some() && state.failure != failure {
                    tracing::warn!(port, %error, "a port keeps its old certificate");
                }
                state.failure = failure;
            }
        }
        state.failure.is_none()
    }

    fn port(&self) -> &'static str {
        self.setting.trim_start_matches("listen.").split(['.', '_']).next().unwrap_or_default()
    }

    fn current(&self) -> Arc<Https> {
        self.state.lock().https.clone()
    }
}

impl LoadedTls {
    fn read(files: &Credential, hints: &'static [DistinguishedName]) -> Result<Self, TlsError> {
        // The texts first: if a file changes in between, the next reload sees a difference.
        let (texts, https) = (texts_of(files), Arc::new(tls::server(files)?));
        let new = if files.client_authority.is_some() { https.clients.root_hint_subjects() } else { &[] };
        let is_same = new.iter().map(AsRef::<[u8]>::as_ref).eq(hints.iter().map(AsRef::<[u8]>::as_ref));
        let hints = if is_same { hints } else { new.to_vec().leak() };
        Ok(Self { https, texts, hints, failure: None })
    }
}

fn texts_of(files: &Credential) -> [Option<String>; 2] {
    [Some(&files.certificate), files.client_authority.as_ref()].map(|file| pem::read(file?).ok())
}

impl Service for ReloadingTls {
    fn start_obstacle(&self) -> Option<String> {
        self.state.lock().failure.clone().map(|(text, _)| text)
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let failure = self.state.lock().failure.clone().filter(|(_, has_lasted)| *has_lasted);
        let problem = |(text, _)| Problem::new(self.port(), text).of_kind(ProblemKind::Certificate);
        Box::pin(ready(failure.into_iter().map(problem).collect()))
    }
}

impl ResolvesServerCert for ReloadingTls {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current().key.clone())
    }
}

impl ClientCertVerifier for ReloadingTls {
    fn offer_client_auth(&self) -> bool {
        self.files.client_authority.is_some()
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.state.lock().hints
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.current().clients.verify_client_cert(certificate, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().clients.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().clients.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crypto_provider().signature_verification_algorithms.supported_schemes()
    }
}
