//! [`Lobby`], by which programs of release 815b648 serve replicas on an actor system without a node.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::actor::{ActorSystem, SpawnError};
use crate::services::replicated::audience::Audience;
use crate::services::replicated::hosting::replicas::Replicas;
use crate::services::replicated::local::replica::Replica;
use crate::services::state_machine::StateMachine;

/// The replicas of one actor system that others may ask. Clones are the same.
#[derive(Clone)]
pub struct Lobby(Arc<Replicas>);

impl Lobby {
    /// An empty one.
    #[must_use]
    pub fn new(system: ActorSystem) -> Self {
        Self(Arc::new(Replicas::new(&system, BTreeSet::new())))
    }

    /// Lets others reach this node's replica of a service.
    ///
    /// # Errors
    /// [`SpawnError::NameTaken`] when the service is open already.
    pub async fn open<S: StateMachine>(
        &self,
        service: &Arc<str>,
        replica: Replica<S>,
        audience: Audience,
    ) -> Result<(), SpawnError> {
        self.0.open(service, replica, audience).await
    }

    /// Lets nobody reach a service any more. Says whether it was open.
    pub fn close(&self, service: &str) -> bool {
        self.0.close(service)
    }

    /// The services that are open, in order.
    #[must_use]
    pub fn services(&self) -> Vec<String> {
        self.0.services()
    }

    /// Hands leadership of a service over, if this node has it and another member takes it.
    pub async fn hand_over(&self, service: &str) {
        self.0.yield_leadership(service).await;
    }
}
