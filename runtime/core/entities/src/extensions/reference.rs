//! The method that workflows add to a reference.

use easy_ext::ext;
use synod_actors::actor::{ActorRef, Interface, RemoteMessage};

use crate::features::workflows::typed::{WorkflowHandle, workflow_handle};

/// Reaches the workflows of an entity through its [`ActorRef`]. The prelude imports it.
#[ext(EntityWorkflows)]
impl<I: Interface> ActorRef<I> {
    /// The workflow of this entity with this id. `M` is its message, such as `OrderCheckout` for `Order::checkout`.
    pub fn workflow<M: RemoteMessage>(&self, id: &str) -> WorkflowHandle<M> {
        workflow_handle(self, id)
    }
}
