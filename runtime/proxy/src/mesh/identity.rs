//! Mutual TLS for one certificate and one set of roots. A change of either makes a new value.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use synod::internal::wire::address::stable_hash;
use synod::transport::crypto_provider;
use tokio_rustls::TlsAcceptor;

use crate::mesh::certificate::{ServiceCertificate, certificates, host_name};
use crate::upstream::tls::InstanceTls;

pub(crate) struct MeshIdentity {
    pub(crate) certificate: ServiceCertificate,
    pub(crate) acceptor: TlsAcceptor,
    client: Arc<ClientConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    /// Never 0.
    roots_hash: u64,
}

impl MeshIdentity {
    /// All three are PEM texts. No session is resumed, because that would skip the check of a certificate.
    pub(crate) fn new(roots: &str, certificate: &str, key: &str) -> Result<Self, Box<dyn Error>> {
        let (chain, key) = (certificates(certificate)?, PrivateKeyDer::from_pem_slice(key.as_bytes())?);
        let certificate = ServiceCertificate::parse(&chain[0]).ok_or("the certificate names no service")?;
        let mut store = RootCertStore::empty();
        certificates(roots)?.into_iter().try_for_each(|root| store.add(root))?;
        let (store, provider) = (Arc::new(store), Arc::new(crypto_provider()));
        let verifier =
            WebPkiClientVerifier::builder_with_provider(store.clone(), provider.clone()).build()?;
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(chain.clone(), key.clone_key())?;
        server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(store)
            .with_client_auth_cert(chain, key)?;
        client.resumption = Resumption::disabled();
        let (acceptor, roots_hash) = (Arc::new(server).into(), stable_hash(roots.as_bytes()) | 1);
        Ok(Self { certificate, acceptor, client: Arc::new(client), verifier, roots_hash })
    }

    /// TLS that accepts only sidecars of this service. It uses no connection of an earlier certificate.
    pub(crate) fn tls_to(&self, service: &str) -> Arc<InstanceTls> {
        let name = host_name(service).try_into().expect("the checked name of a service is a label");
        let id = format!("{service} {:x}", stable_hash(&self.certificate.der) ^ self.roots_hash);
        Arc::new(InstanceTls::of_mesh(self.client.clone(), name, id))
    }

    /// Whether one of the roots has signed it, whatever the time. A connection can be older than the roots.
    pub(crate) fn trusts(&self, other: &ServiceCertificate) -> bool {
        if other.verified_under.load(Ordering::Relaxed) == self.roots_hash {
            return true;
        }
        let last_second = UnixTime::since_unix_epoch(Duration::from_secs(other.not_after));
        let verified = self.verifier.verify_client_cert(&other.der, &[], last_second);
        verified.inspect(|_| other.verified_under.store(self.roots_hash, Ordering::Relaxed)).is_ok()
    }
}
