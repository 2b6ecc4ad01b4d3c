//! A node's identity: read from its files at the start, and again when they have changed.

use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use synod_actors::env::{Clock, Spawner, spawn_boxed};
use synod_cluster::node::{Node, Problem, ProblemKind, Service, TlsConfig};
use synod_telemetry::{CERTIFICATES_PERIOD, Certificates, Metrics, Purpose};
use synod_transport::quic::acceptable;
use synod_transport::{Identity, RenewError, Revoked};

use crate::start::error::StartError;

/// Reads certificate, key, trusted authorities and the list of revoked certificates.
pub(crate) fn read_identity(tls: &TlsConfig) -> Result<Identity, StartError> {
    let identity = Identity::load(&tls.certificate, &tls.key, &tls.authority)?;
    let identity = match &tls.revoked {
        Some(list) => identity.revoking(Revoked::load(list)?),
        None => identity,
    };
    acceptable(&identity)
        .map_err(|reason| StartError::Unacceptable { certificate: tls.certificate.clone(), reason })?;
    Ok(identity)
}

/// Replaces the node's certificate or its trusted authorities. No message is lost.
pub(crate) fn renew_identity(node: &Node, identity: &Identity) -> Result<(), RenewError> {
    node.system().transport().renew(identity)?;
    if let Some(certificates) = node.metrics().certificates() {
        hold(certificates, identity);
    }
    Ok(())
}

struct CertificateExpiry(Certificates);

impl Service for CertificateExpiry {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |text| Problem::new("certificates", text).of_kind(ProblemKind::Certificate);
        Box::pin(ready(self.0.overdue().into_iter().map(problem).collect()))
    }
}

/// Lets the node report certificates near their end as problems.
pub(crate) fn reporting_expiry(node: Node) -> Node {
    if let Some(certificates) = node.metrics().certificates() {
        node.add_service(Arc::new(CertificateExpiry(certificates.clone())));
    }
    node
}

/// Tells in the log and the metrics from here on how long the certificates of a node last.
pub(crate) fn watch_certificates(
    identity: &Identity,
    metrics: &Metrics,
    clock: Arc<dyn Clock>,
    spawner: &dyn Spawner,
) {
    let certificates = metrics.show_certificates(Arc::new(move || clock.wall()));
    hold(&certificates, identity);
    let warn = move || {
        spawn_boxed(async move {
            loop {
                tokio::time::sleep(CERTIFICATES_PERIOD).await;
                certificates.warn();
            }
        });
    };
    spawner.start_at(0, Box::new(warn));
}

fn hold(certificates: &Certificates, identity: &Identity) {
    certificates.hold(Purpose::Node, [identity.certificate()]);
    certificates.hold(Purpose::Authority, identity.authorities());
}
