//! The answers of the routes. The command `synod service` reads the same types.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::registry::{Check, CheckKind, CheckState, Health, InstanceList, RegisteredInstance};
use crate::routes::bodies::CheckBody;

/// The services that a client may read.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceCatalog {
    /// In the order of their names.
    pub services: Vec<ServiceSummary>,
}

/// A service, and how many of its instances have each health.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceSummary {
    /// Its name.
    pub service: String,
    /// Instances that work.
    pub passing: usize,
    /// Instances that work, but report a problem.
    pub warning: usize,
    /// Instances that get no calls.
    pub critical: usize,
}

/// The instances of a service.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceReport {
    /// Its name.
    pub service: String,
    /// The value of `after` that waits for the next change.
    pub index: u64,
    /// In the order of their ids.
    pub instances: Vec<InstanceReport>,
}

/// An instance with its health. Fields without a comment are those of [`Instance`](crate::registry::Instance).
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the comment of the type covers them")]
pub struct InstanceReport {
    pub id: String,
    pub address: String,
    pub port: u16,
    pub tags: Vec<String>,
    pub weight: u32,
    pub zone: String,
    pub metadata: BTreeMap<String, String>,
    /// Whether it should get calls.
    pub health: Health,
    /// Why it is not passing, one sentence for each cause.
    pub reasons: Vec<String>,
    /// The reason, while it is in maintenance.
    pub maintenance: Option<String>,
    /// The member to whose process it is bound.
    pub member: Option<String>,
    /// The interface, if it is an actor.
    pub interface: Option<String>,
    #[serde(skip_deserializing)]
    checks: Vec<CheckReport>,
}

#[derive(Debug, Serialize)]
struct CheckReport {
    #[serde(flatten)]
    check: CheckBody,
    health: Health,
    output: String,
}

impl ServiceSummary {
    pub(super) fn of(list: &InstanceList) -> Self {
        let count = |health| list.instances.iter().filter(|it| it.health == health).count();
        Self {
            service: list.service.clone(),
            passing: count(Health::Passing),
            warning: count(Health::Warning),
            critical: count(Health::Critical),
        }
    }
}

impl InstanceReport {
    pub(super) fn of(instance: &RegisteredInstance) -> Self {
        let check = |(check, state): (&Check, &CheckState)| CheckReport {
            check: CheckBody::of(check),
            health: state.health,
            output: state.output.clone(),
        };
        Self {
            id: instance.id.clone(),
            address: instance.address.clone(),
            port: instance.port,
            tags: instance.tags.clone(),
            weight: instance.weight,
            zone: instance.zone.clone(),
            metadata: instance.metadata.clone(),
            health: instance.health,
            reasons: reasons(instance),
            maintenance: instance.maintenance.clone(),
            member: instance.member().map(str::to_owned),
            interface: instance.interface().map(str::to_owned),
            checks: instance.check_states().map(check).collect(),
        }
    }
}

fn reasons(instance: &RegisteredInstance) -> Vec<String> {
    let maintenance = instance.maintenance.as_deref().map(|reason| match reason {
        "" => "in maintenance".to_owned(),
        reason => format!("in maintenance: {reason}"),
    });
    let member = instance.member().filter(|_| instance.is_member_gone);
    let member = member.map(|node| format!("its process on {node} is down or has ended"));
    let flapping = instance.is_flapping.then(|| "held back, because its checks failed too often".to_owned());
    let failing = instance.check_states().filter(|(_, state)| state.health != Health::Passing);
    [maintenance, member, flapping].into_iter().flatten().chain(failing.map(check_reason)).collect()
}

fn check_reason((check, state): (&Check, &CheckState)) -> String {
    let detail = match (state.output.as_str(), &check.kind) {
        ("", CheckKind::Ttl) => "no heartbeat has said that it is passing",
        ("", CheckKind::Http(_) | CheckKind::Grpc(_) | CheckKind::Tcp(_) | CheckKind::Actor(_)) => {
            "it has not passed yet"
        }
        (output, _) => output,
    };
    format!("check {} is {}: {detail}", check.id, state.health)
}
