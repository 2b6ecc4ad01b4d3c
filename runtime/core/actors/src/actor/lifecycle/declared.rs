//! Spawns the actors whose failure is a problem of their node.

use super::factory::{Factory, Scope};
use super::spawn::{SpawnError, Spawned};
use crate::actor::failures::DeclaredActor;
use crate::actor::interface::Remote;
use crate::actor::system::ActorSystem;

impl ActorSystem {
    /// As [`ActorSystem::spawn`], for `App::actor`. Without its own `Restarts`, the actor never ends by panics.
    ///
    /// # Errors
    /// [`SpawnError`].
    #[doc(hidden)]
    pub async fn spawn_permanent<A: Remote, S: 'static>(
        &self,
        name: &str,
        factory: impl Factory<A, S>,
    ) -> Result<Spawned<A>, SpawnError> {
        self.spawn(name, declared(DeclaredActor { name: name.into(), is_permanent: true }, factory)).await
    }
}

/// A factory that declares its actor before that can fail.
pub fn declared<F>(declaration: DeclaredActor, factory: F) -> DeclaringFactory<F> {
    DeclaringFactory { declaration: Some(declaration), factory }
}

pub struct DeclaringFactory<F> {
    declaration: Option<DeclaredActor>,
    factory: F,
}

impl<A, S, F: Factory<A, S>> Factory<A, (DeclaredActor, S)> for DeclaringFactory<F> {
    fn make(&mut self, scope: &Scope) -> A {
        if let Some(declaration) = self.declaration.take() {
            scope.system.core.failures.clear(&declaration.name);
            if declaration.is_permanent {
                scope.mailbox.signals.declare(declaration);
            } else {
                // There may be millions, and this allocates nothing.
                scope.system.core.registry.declare(scope.mailbox.actor);
            }
        }
        self.factory.make(scope)
    }
}
