//! Instances, nodes and checks in Consul's JSON.
//!
//! An instance belongs to no agent here. Its node is its host, so that every member gives the same answer.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Serialize;

use crate::consul::parameters::DATACENTER;
use crate::registry::{CheckKind, Health, RegisteredInstance};

/// Is written as `{}`.
#[derive(Serialize)]
pub(super) struct EmptyObject {}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ConsulNode<'a> {
    #[serde(rename = "ID")]
    id: &'static str,
    node: &'a str,
    address: &'a str,
    datacenter: &'static str,
    tagged_addresses: EmptyObject,
    meta: EmptyObject,
    create_index: u64,
    modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ConsulService<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: &'a [String],
    meta: &'a BTreeMap<String, String>,
    address: &'a str,
    port: u16,
    weights: ConsulWeights,
    enable_tag_override: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<ConsulLocality<'a>>,
    datacenter: &'static str,
    create_index: u64,
    modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ConsulWeights {
    passing: u32,
    warning: u32,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ConsulLocality<'a> {
    region: &'static str,
    zone: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ConsulCheck<'a> {
    node: &'a str,
    #[serde(rename = "CheckID")]
    pub(super) id: Cow<'a, str>,
    name: Cow<'a, str>,
    pub(super) status: Health,
    notes: &'a str,
    output: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    #[serde(rename = "Type")]
    kind: &'static str,
    create_index: u64,
    modify_index: u64,
}

impl<'a> ConsulNode<'a> {
    pub(super) const fn new(name: &'a str, address: &'a str, index: u64) -> Self {
        Self {
            id: "",
            node: name,
            address,
            datacenter: DATACENTER,
            tagged_addresses: EmptyObject {},
            meta: EmptyObject {},
            create_index: index,
            modify_index: index,
        }
    }

    pub(super) fn of(instance: &'a RegisteredInstance) -> Self {
        Self::new(&instance.address, &instance.address, instance.index)
    }
}

impl<'a> ConsulService<'a> {
    pub(super) fn of(instance: &'a RegisteredInstance) -> Self {
        Self {
            id: &instance.id,
            service: &instance.service,
            tags: &instance.tags,
            meta: &instance.metadata,
            address: &instance.address,
            port: instance.port,
            weights: ConsulWeights::of(instance),
            enable_tag_override: false,
            locality: (!instance.zone.is_empty())
                .then(|| ConsulLocality { region: "", zone: &instance.zone }),
            datacenter: DATACENTER,
            create_index: instance.index,
            modify_index: instance.index,
        }
    }
}

impl ConsulWeights {
    pub(super) fn of(instance: &RegisteredInstance) -> Self {
        Self { passing: instance.weight, warning: instance.weight }
    }
}

impl<'a> ConsulCheck<'a> {
    /// The checks of an instance, and a critical one for each other reason to avoid it. Clients take the worst for its health.
    pub(super) fn all_of(instance: &'a RegisteredInstance) -> Vec<Self> {
        let named = |name: &'a str| match name {
            "" => Cow::Owned(format!("Service '{}' check", instance.service)),
            name => Cow::Borrowed(name),
        };
        let own = instance.check_states().map(|(check, state)| Self {
            status: state.health,
            output: &state.output,
            ..Self::critical(instance, Cow::Borrowed(&check.id), named(&check.name), kind(&check.kind))
        });
        let flapping = instance.is_flapping.then_some("Its checks failed too often.");
        let gone = instance.is_member_gone.then_some("Its process is no present member of the cluster.");
        let reasons = [
            ("maintenance", "Service Maintenance Mode", instance.maintenance.as_deref()),
            ("flapping", "Service Flapping", flapping),
            ("membership", "Service Membership", gone),
        ];
        let others = reasons.into_iter().filter_map(|(kind, name, notes)| {
            let (notes, id) = (notes?, format!("_service_{kind}:{}", instance.id));
            Some(Self { notes, ..Self::critical(instance, id.into(), name.into(), kind) })
        });
        own.chain(others).collect()
    }

    /// The check that every node has in Consul. Some clients expect at least one check.
    pub(super) fn of_node(instance: &'a RegisteredInstance) -> Self {
        let check = Self::critical(instance, "serfHealth".into(), "Serf Health Status".into(), "");
        Self { status: Health::Passing, service_id: "", service_name: "", service_tags: &[], ..check }
    }

    fn critical(
        of: &'a RegisteredInstance,
        id: Cow<'a, str>,
        name: Cow<'a, str>,
        kind: &'static str,
    ) -> Self {
        Self {
            node: &of.address,
            id,
            name,
            status: Health::Critical,
            notes: "",
            output: "",
            service_id: &of.id,
            service_name: &of.service,
            service_tags: &of.tags,
            kind,
            create_index: of.index,
            modify_index: of.index,
        }
    }
}

const fn kind(kind: &CheckKind) -> &'static str {
    match kind {
        CheckKind::Ttl => "ttl",
        CheckKind::Http(_) => "http",
        CheckKind::Grpc(_) => "grpc",
        CheckKind::Tcp(_) => "tcp",
        CheckKind::Actor(_) => "actor",
    }
}
