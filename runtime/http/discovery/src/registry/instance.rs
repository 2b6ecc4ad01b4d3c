//! [`Instance`]: what is registered under the name of a service.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod::actor::{ActorRef, ActorSystem, Interface};
use synod::services::members::{ClusterMember, View};
use synod::transport::PeerName;

use crate::registry::check::Check;

/// One instance of a service: a program with an address, or an actor.
///
/// Its serde form has only the public fields, so a client cannot bind an instance to a member or an actor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Instance {
    /// The service's name: 1 to 128 ASCII letters, digits, `-`, `_` and `.`.
    pub service: String,
    /// Unique in the cluster: 1 to 256 bytes, without `/`.
    pub id: String,
    /// A host name or an IP address without brackets. It may be empty.
    #[serde(default)]
    pub address: String,
    /// The port, or 0.
    #[serde(default)]
    pub port: u16,
    /// Words by which callers select instances.
    #[serde(default)]
    pub tags: Vec<String>,
    /// Its share of the calls, from 1 to 65,535. Default 1.
    #[serde(default = "default_weight")]
    pub weight: u32,
    /// Where it is. If empty, an instance that is bound to a member has that member's zone.
    #[serde(default)]
    pub zone: String,
    /// Further facts. Every client that may read the service sees them.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// Its health checks. An instance without any is passing.
    #[serde(default)]
    pub checks: Vec<Check>,
    #[serde(skip)]
    pub(super) binding: Option<Binding>,
}

/// What an instance belongs to in the process that registers it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Binding {
    /// The process itself.
    Process,
    /// An actor, and the node on which it lives.
    Actor(String, ActorId),
}

/// One start of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemberProcess {
    pub(super) node: String,
    pub(super) incarnation: u64,
}

/// An actor within its process, and the interface by which it is called.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ActorId {
    pub(super) number: u64,
    pub(super) interface: String,
}

impl Instance {
    /// An instance without an address or a check.
    pub fn new(service: impl Into<String>, id: impl Into<String>) -> Self {
        Self {
            service: service.into(),
            id: id.into(),
            address: String::new(),
            port: 0,
            tags: Vec::new(),
            weight: default_weight(),
            zone: String::new(),
            metadata: BTreeMap::new(),
            checks: Vec::new(),
            binding: None,
        }
    }

    /// Sets the address and the port.
    #[must_use]
    pub fn at(self, address: impl Into<String>, port: u16) -> Self {
        Self { address: address.into(), port, ..self }
    }

    /// Adds a tag.
    #[must_use]
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Sets the weight.
    #[must_use]
    pub fn weight(self, weight: u32) -> Self {
        Self { weight, ..self }
    }

    /// Sets the zone.
    #[must_use]
    pub fn zone(self, zone: impl Into<String>) -> Self {
        Self { zone: zone.into(), ..self }
    }

    /// Adds an entry of metadata.
    #[must_use]
    pub fn meta(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.metadata.insert(key.into(), value.into());
        self
    }

    /// Adds a check.
    #[must_use]
    pub fn check(mut self, check: Check) -> Self {
        self.checks.push(check);
        self
    }

    /// Binds the instance to the process that registers it. It is critical while that process is no present member, and leaves at its shutdown.
    #[must_use]
    pub fn bound_to_process(mut self) -> Self {
        self.binding.get_or_insert(Binding::Process);
        self
    }

    /// Binds the instance to an actor of the process that registers it, and to that process. It is deregistered when the actor ends.
    #[must_use]
    pub fn bound_to_actor<I: Interface>(self, actor: &ActorRef<I>) -> Self {
        let (node, number) = actor_parts(actor);
        Self {
            binding: Some(Binding::Actor(node, ActorId { number, interface: I::NAME.to_owned() })),
            ..self
        }
    }

    /// Whether registering it makes a node call an address or an actor. A client needs `administer` for that.
    ///
    /// Checks name their own targets, so no other field changes where a node calls.
    #[must_use]
    pub fn has_active_checks(&self) -> bool {
        self.checks.iter().any(Check::is_active)
    }
}

impl MemberProcess {
    pub(super) fn of(system: &ActorSystem) -> Self {
        Self { node: system.name().to_string(), incarnation: system.incarnation() }
    }

    /// The member of this name, whichever process it is now.
    pub(super) fn member<'a>(&self, view: &'a View) -> Option<&'a ClusterMember> {
        view.members.get(&PeerName::new(&self.node)?)
    }

    pub(super) fn is_present(&self, view: &View) -> bool {
        self.member(view).is_some_and(|it| it.incarnation == self.incarnation && it.state.is_present())
    }

    /// A reference to an actor of this process. The actor need not serve `I`: requests then fail.
    pub(super) fn actor<I: Interface>(&self, system: &ActorSystem, number: u64) -> Option<ActorRef<I>> {
        let parts = serde_json::json!([self.node, self.incarnation, number]);
        Some(system.bind(&serde_json::from_value::<ActorRef<I>>(parts).ok()?))
    }
}

/// The node and the number of an actor, as its reference is serialized. An entity has `kind/id` for its node.
pub(super) fn actor_parts<I: Interface>(actor: &ActorRef<I>) -> (String, u64) {
    let parts = serde_json::to_value(actor).and_then(serde_json::from_value::<(String, u64, u64)>);
    let (node, _incarnation, number) = parts.expect("a reference is a node, an incarnation and a number");
    (node, number)
}

const fn default_weight() -> u32 {
    1
}
