//! TLS to the instances of one target: the authorities that it trusts, and the name that a certificate needs.

use std::sync::Arc;

use hyper::StatusCode;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use synod_discovery::internal::tls::{client_config, failure_reason};
use synod_http::internal::token_hash;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::message::error::ProxyError;
use crate::upstream::socket::InstanceSocket;

#[derive(Debug)]
pub(crate) struct InstanceTls {
    config: Arc<ClientConfig>,
    /// `None` for the host of each instance's address.
    name: Option<ServerName<'static>>,
    /// Equal for targets that check the same. Only those share connections.
    pub(super) id: String,
    /// The instance is a sidecar.
    pub(super) is_mesh: bool,
}

impl InstanceTls {
    /// Without `authority`, which is PEM, it trusts the public authorities.
    pub(crate) fn new(name: Option<ServerName<'static>>, authority: Option<&str>) -> Result<Self, String> {
        let config = client_config(authority)?;
        Ok(Self {
            config: Arc::new(config),
            id: token_hash(&format!("{name:?} {authority:?}")),
            name,
            is_mesh: false,
        })
    }

    pub(crate) const fn of_mesh(config: Arc<ClientConfig>, name: ServerName<'static>, id: String) -> Self {
        Self { config, name: Some(name), id, is_mesh: true }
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
        connected.map_err(|error| match error.get_ref().and_then(|it| it.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) if self.is_mesh => {
                tls_failed("its certificate has expired, or is of another service or mesh")
            }
            _ => tls_failed(&failure_reason(&error)),
        })
    }
}

fn tls_failed(reason: &str) -> ProxyError {
    ProxyError::new(StatusCode::BAD_GATEWAY, "tls_failed", format_args!("no TLS with the instance: {reason}"))
}
