//! Instances with their health, the list of a service, and handles that follow changes.

use std::fmt;
use std::future::pending;
use std::ops::Deref;
use std::sync::Arc;

use synod::actor::{ActorRef, ActorSystem, Interface};
use synod::internal::actors::actor::UntypedRef;
use synod::transport::PeerName;
use tokio::sync::watch;

use crate::registry::check::{Check, CheckState, Health};
use crate::registry::instance::{ActorId, Instance, MemberProcess};

/// An instance with its state, at one moment. It dereferences to the [`Instance`].
#[derive(Clone)]
#[non_exhaustive]
pub struct RegisteredInstance {
    /// What was registered. Each check has its id.
    pub instance: Instance,
    /// The worst health of its checks. It is critical in maintenance, while it flaps, and while its member is not present.
    pub health: Health,
    /// The state of each check, in the order of [`Instance::checks`].
    pub states: Vec<CheckState>,
    /// The reason, while it is in maintenance.
    pub maintenance: Option<String>,
    /// Whether it is held critical because its checks failed too often.
    pub is_flapping: bool,
    /// Whether it is bound to a process that is no present member.
    pub is_member_gone: bool,
    /// The log index of the last write of its row.
    pub index: u64,
    pub(super) registration: u64,
    pub(super) process: Option<MemberProcess>,
    pub(super) actor: Option<ActorId>,
    /// `None` outside the mirror.
    pub(super) system: Option<ActorSystem>,
}

/// The instances of one service, whatever their health.
#[derive(Debug)]
#[non_exhaustive]
pub struct InstanceList {
    /// The service's name.
    pub service: String,
    /// At least 1. On one node it grows with each change. It is about the log index of that change, or of the node's start if that is later.
    pub index: u64,
    /// In the order of their ids. An instance that did not change is the same `Arc` in the next list.
    pub instances: Vec<Arc<RegisteredInstance>>,
}

/// Follows the list of one service. It keeps the last list while the cluster has no majority.
#[derive(Clone, Debug)]
pub struct ServiceFollower(pub(crate) watch::Receiver<Arc<InstanceList>>);

/// Follows all services, by an index that grows with each change of any instance.
#[derive(Clone, Debug)]
pub struct CatalogFollower(pub(super) watch::Receiver<u64>);

impl RegisteredInstance {
    /// Whether it should get calls: it is not critical.
    #[must_use]
    pub fn is_available(&self) -> bool {
        self.health != Health::Critical
    }

    /// Each check with its state.
    pub fn check_states(&self) -> impl Iterator<Item = (&Check, &CheckState)> {
        self.instance.checks.iter().zip(&self.states)
    }

    /// The member to whose process it is bound.
    #[must_use]
    pub fn member(&self) -> Option<&str> {
        self.process.as_ref().map(|process| process.node.as_str())
    }

    /// The name of its actor's interface, if it is an actor.
    #[must_use]
    pub fn interface(&self) -> Option<&str> {
        self.actor.as_ref().map(|actor| actor.interface.as_str())
    }

    /// Its actor, if it is one and was registered by this interface. This allocates, so keep the reference.
    #[must_use]
    pub fn actor<I: Interface>(&self) -> Option<ActorRef<I>> {
        let actor = self.actor.as_ref().filter(|actor| actor.interface == I::NAME)?;
        self.process.as_ref()?.actor(self.system.as_ref()?, actor.number)
    }

    /// Its actor, for a caller without the type of the interface.
    #[doc(hidden)]
    #[must_use]
    pub fn untyped_actor(&self) -> Option<UntypedRef> {
        let (actor, process) = self.actor.as_ref().zip(self.process.as_ref())?;
        let node = PeerName::new(&process.node)?;
        Some(self.system.as_ref()?.untyped(node, process.incarnation, actor.number, &actor.interface))
    }

    /// The worst health of its checks alone.
    pub(super) fn checked_health(&self) -> Health {
        self.states.iter().map(|state| state.health).max().unwrap_or(Health::Passing)
    }
}

impl Deref for RegisteredInstance {
    type Target = Instance;

    fn deref(&self) -> &Instance {
        &self.instance
    }
}

impl fmt::Debug for RegisteredInstance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegisteredInstance")
            .field("instance", &self.instance)
            .field("health", &self.health)
            .field("states", &self.states)
            .field("maintenance", &self.maintenance)
            .field("is_flapping", &self.is_flapping)
            .field("member", &self.member())
            .finish_non_exhaustive()
    }
}

impl InstanceList {
    /// A list that does not come from this process's mirror of the registry.
    pub(crate) fn unregistered(service: &str, instances: &[(Instance, Health)]) -> Arc<Self> {
        let listed = |(instance, health): &(Instance, Health)| {
            Arc::new(RegisteredInstance {
                instance: instance.clone(),
                health: *health,
                states: Vec::new(),
                maintenance: None,
                is_flapping: false,
                is_member_gone: false,
                index: 0,
                registration: 0,
                process: None,
                actor: None,
                system: None,
            })
        };
        Arc::new(Self {
            service: service.to_owned(),
            index: 1,
            instances: instances.iter().map(listed).collect(),
        })
    }

    /// The instances that should get calls.
    pub fn available(&self) -> impl Iterator<Item = &Arc<RegisteredInstance>> {
        self.instances.iter().filter(|instance| instance.is_available())
    }
}

impl ServiceFollower {
    /// A list that never changes, of instances that are not registered and always pass.
    pub(crate) fn fixed(service: &str, addresses: &[(String, u16)]) -> Self {
        let passing = |(address, port): &(String, u16)| {
            (Instance::new(service, format!("{address}:{port}")).at(address.clone(), *port), Health::Passing)
        };
        let instances: Vec<_> = addresses.iter().map(passing).collect();
        Self(watch::channel(InstanceList::unregistered(service, &instances)).1)
    }

    /// The list now. It allocates nothing.
    #[must_use]
    pub fn present(&self) -> Arc<InstanceList> {
        self.0.borrow().clone()
    }

    /// The list, if it changed since this handle last returned one from here or from [`changed`](Self::changed). Otherwise it costs one atomic load.
    pub fn take_change(&mut self) -> Option<Arc<InstanceList>> {
        self.0.has_changed().unwrap_or(false).then(|| self.0.borrow_and_update().clone())
    }

    /// Waits for the next change. Changes that follow each other quickly arrive as one. It never returns after the node has ended.
    pub async fn changed(&mut self) -> Arc<InstanceList> {
        if self.0.changed().await.is_err() {
            pending::<()>().await;
        }
        self.0.borrow_and_update().clone()
    }
}

impl CatalogFollower {
    /// The index now, at least 1. Read it before the lists that it stands for.
    #[must_use]
    pub fn present(&self) -> u64 {
        *self.0.borrow()
    }

    /// Waits for the next change, and returns the index. It never returns after the node has ended.
    pub async fn changed(&mut self) -> u64 {
        if self.0.changed().await.is_err() {
            pending::<()>().await;
        }
        *self.0.borrow_and_update()
    }
}
