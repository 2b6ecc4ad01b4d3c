//! The TLS of the gateway's port.

use std::sync::Arc;

use synod_gateway::ReloadingTls;
use tokio_rustls::TlsAcceptor;

pub(crate) struct PortTls {
    pub(crate) files: Arc<ReloadingTls>,
    pub(super) acceptor: TlsAcceptor,
}

impl PortTls {
    pub(super) fn new(files: Arc<ReloadingTls>) -> Arc<Self> {
        let mut config = files.config();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        Arc::new(Self { files, acceptor: Arc::new(config).into() })
    }
}
