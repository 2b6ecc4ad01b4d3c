//! The state that a sidecar's threads share: the certificate and rules in force, the balancers and the metrics.

use std::error::Error;
use std::sync::Arc;

use hyper::StatusCode;
use synod::internal::telemetry::TraceSampler;
use synod::telemetry::Metrics;
use synod_discovery::calls::Policy;
use synod_discovery::internal::{DetachedCalls, DetachedClient};
use synod_discovery::registry::Health;
use tokio::sync::watch;

use crate::mesh::identity::MeshIdentity;
use crate::mesh::messages::SidecarView;
use crate::mesh::rules::MeshRules;
use crate::message::error::ProxyError;
use crate::sidecar::metrics::SidecarMetrics;
use crate::sidecar::options::SidecarOptions;
use crate::sidecar::saved::SavedState;
use crate::upstream::tls::InstanceTls;

/// Maximum number of requests in progress to one service.
const CONCURRENT_MAX: u32 = 10_000;

pub(super) struct Sidecar {
    pub(super) options: SidecarOptions,
    /// A change wakes every open request.
    pub(super) access: watch::Sender<Access>,
    /// In the order of `--call`.
    pub(super) callees: Vec<DetachedClient>,
    pub(super) metrics: SidecarMetrics,
    pub(super) sampler: Option<TraceSampler>,
}

/// The certificate, roots and rules in force.
pub(super) struct Access {
    pub(super) identity: MeshIdentity,
    pub(super) rules: MeshRules,
    /// In the order of `--call`.
    pub(super) callees: Vec<Arc<InstanceTls>>,
}

impl Sidecar {
    pub(super) fn new(
        options: SidecarOptions,
        access: Access,
        metrics: &Metrics,
        sampler: Option<TraceSampler>,
        seed: u64,
    ) -> Arc<Self> {
        let mut calls = DetachedCalls::new(metrics, options.zone.clone().unwrap_or_default(), seed);
        let policy = Policy::default().deadline(options.call_timeout).max_concurrent(CONCURRENT_MAX);
        let callees = options.call.iter().map(|(name, _)| calls.client(name, policy.clone())).collect();
        let metrics = SidecarMetrics::register(metrics, &options.service);
        Arc::new(Self { options, access: watch::Sender::new(access), callees, metrics, sampler })
    }

    /// Updates the balancers and the gauges.
    pub(super) fn follow(&self, view: &SidecarView) {
        for ((name, _), callee) in self.options.call.iter().zip(&self.callees) {
            let mut instances = view.instances.get(name).cloned().unwrap_or_default();
            // Without the cluster, only a call can show that they have recovered.
            if self.metrics.connected.get() == 0
                && instances.iter().all(|(_, health)| *health == Health::Critical)
            {
                instances.iter_mut().for_each(|(_, health)| *health = Health::Warning);
            }
            callee.set_instances(&instances);
        }
        self.metrics.rules_version.set(view.version as i64);
        self.metrics.expiry.set(self.access.borrow().identity.certificate.not_after as i64);
    }
}

impl Access {
    pub(super) fn of(
        SavedState { own, view }: &SavedState,
        options: &SidecarOptions,
    ) -> Result<Self, Box<dyn Error>> {
        let identity = MeshIdentity::new(&view.roots, &own.certificate, &own.key)?;
        if identity.certificate.service != options.service {
            return Err(format!("the certificate is for the service {}", identity.certificate.service).into());
        }
        let callees = options.call.iter().map(|(name, _)| identity.tls_to(name)).collect();
        Ok(Self { identity, rules: MeshRules::of(&view.rules)?, callees })
    }

    /// An open connection does not extend the life of a certificate.
    pub(super) fn check_own_certificate(&self) -> Result<(), ProxyError> {
        let own = &self.identity.certificate;
        if own.has_expired() {
            let message =
                format_args!("the certificate of {} has expired: see the log of its sidecar", own.service);
            return Err(ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_certificate", message));
        }
        Ok(())
    }
}
