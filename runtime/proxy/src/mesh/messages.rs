//! The JSON bodies of the routes below `/mesh`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::Wire;
use synod_discovery::registry::{Health, Instance};
use synod_http::internal::token_hash;

use crate::document::mesh_names::MESH_TAG;
use crate::mesh::rules::WrittenRule;

/// Maximum time for which a request waits for a changed view. A node without a majority delays new rules by so much.
pub(crate) const VIEW_WAIT: Duration = Duration::from_secs(10);
/// Maximum number of services that one sidecar calls.
pub(crate) const CALLS_MAX: usize = 64;

#[derive(Serialize, Deserialize)]
pub(crate) struct CertificateRequest {
    /// In PEM.
    pub(crate) public_key: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct IssuedCertificate {
    /// In PEM.
    pub(crate) certificate: String,
}

/// The part of the cluster's state that one sidecar needs.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct SidecarView {
    /// Equal at all nodes for the same content.
    pub(crate) digest: String,
    /// In PEM.
    pub(crate) roots: String,
    /// Of the rules. 0 without a document.
    pub(crate) version: u64,
    /// Those for calls to its own service.
    pub(crate) rules: Vec<WrittenRule>,
    /// Of each service that it calls.
    pub(crate) instances: BTreeMap<String, Vec<(Instance, Health)>>,
}

/// Registers an instance, and is its heartbeat.
#[derive(Serialize, Deserialize)]
pub(crate) struct SidecarReport {
    /// `None` for a program that only calls.
    pub(crate) place: Option<InstancePlace>,
    /// `None` deregisters it.
    pub(crate) health: Option<(Health, String)>,
    /// Since the last report.
    pub(crate) calls: Vec<CallCounts>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct InstancePlace {
    pub(crate) address: String,
    pub(crate) port: u16,
    pub(crate) tags: Vec<String>,
    pub(crate) zone: String,
}

/// The calls of one service to another.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct CallCounts {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) ok: u64,
    pub(crate) failed: u64,
    pub(crate) denied: u64,
}

/// Whether the released rules allow a request.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RuleExplanation {
    /// Of the rules. 0 without a document.
    pub version: u64,
    /// After its normalisation.
    pub path: String,
    /// The rules for the called service that do not apply, each with the reason.
    pub skipped: Vec<(String, String)>,
    /// The first rule that allows the request.
    pub rule: Option<String>,
}

impl SidecarView {
    pub(super) fn with_digest(self) -> Self {
        Self {
            digest: token_hash(&serde_json::to_string(&self).expect("a view has only text as keys")),
            ..self
        }
    }
}

impl InstancePlace {
    /// The id begins with the service, so a sidecar cannot take one of another service.
    pub(crate) fn instance(&self, service: &str) -> Instance {
        let Self { address, port, tags, zone } = self;
        let instance = Instance::new(service, format!("{service}:{address}:{port}")).at(address, *port);
        tags.iter().fold(instance.zone(zone).tag(MESH_TAG), Instance::tag)
    }
}

impl CallCounts {
    pub(crate) const fn new(from: String, to: String, [ok, failed, denied]: [u64; 3]) -> Self {
        Self { from, to, ok, failed, denied }
    }

    pub(super) const fn counts(&self) -> [u64; 3] {
        [self.ok, self.failed, self.denied]
    }
}
