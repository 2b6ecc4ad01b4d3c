//! A node that runs the actor of a singleton when it is its turn.

use std::any::type_name;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_actors::actor::{Remote, Scope, SpawnError};
use synod_actors::env::spawn_boxed;
use synod_wire::address::stable_hash;

use crate::locks::{Leaseholder, Ownership};
use crate::node::Node;
use crate::service_error::ServiceError;
use crate::singletons::election::{InstanceEnd, campaign, until_resigning};
use crate::singletons::health::SingletonHealth;
use crate::singletons::instance::Instance;

/// What a node needs to run the actor, again and again.
struct Candidate<F> {
    holder: Arc<Leaseholder>,
    health: Arc<SingletonHealth>,
    make: Arc<Mutex<F>>,
}

impl Node {
    /// Runs one instance of an actor in the cluster: here, or on another node that calls this with the same name.
    ///
    /// `make` makes the actor on the node whose turn it is, and again when it panicked. Callers on any node find it by
    /// [`named`](Node::named). Another node takes over when the node of the instance ends, shuts down or is cut off, and when the actor ends by
    /// itself.
    ///
    /// A handler that runs longer than a fifth of the lease's time may still run when the next instance begins. Send
    /// [`Ownership::token`] with each write to a storage outside the cluster, and [`Ownership::fence`] with each one to the first map.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] if the node has no cluster, or has a job or singleton of this name.
    pub fn singleton<A, F>(&self, name: &str, make: F) -> Result<(), ServiceError>
    where
        A: Remote,
        F: FnMut(&Scope, &Ownership) -> A + Send + 'static,
    {
        let (holder, make) = (Leaseholder::of(self)?, Arc::new(Mutex::new(make)));
        let health = SingletonHealth::register(self, "singleton", name)?;
        let candidate = Candidate { holder, health, make };
        let run = move || drop(spawn_boxed(candidate.run()));
        self.env().spawner.start_at(stable_hash(name.as_bytes()) as usize, Box::new(run));
        Ok(())
    }
}

impl<F> Candidate<F> {
    /// Goes on until the node shuts down.
    async fn run<A>(self)
    where
        A: Remote,
        F: FnMut(&Scope, &Ownership) -> A + Send + 'static,
    {
        let (node, name) = (self.holder.system.name(), self.health.name.as_str());
        campaign(&self.holder, &self.health, async |ownership: &Ownership| {
            // The row is released when this returns, so the actor has ended by then.
            match self.begin(ownership).await {
                Ok(mut instance) => {
                    tracing::info!(%node, name, token = ownership.token(), "the singleton runs here");
                    let scope = instance.scope.clone();
                    self.health.note_actor(scope.clone());
                    tokio::select! {
                        () = instance.ended() => {}
                        // Other nodes cannot reach it from the start of a shutdown.
                        () = scope.stop_early_at_shutdown() => {}
                        () = ownership.lost() => {}
                        () = until_resigning(&self.holder) => {}
                    }
                    let end = if instance.has_failed { InstanceEnd::Failed } else { InstanceEnd::Orderly };
                    let time = self.holder.time();
                    instance.end(ownership, time / 2, time / 10).await;
                    tracing::info!(%node, name, token = ownership.token(), "the singleton ended here");
                    end
                }
                Err(error) => {
                    tracing::error!(%node, name, %error, "the singleton did not begin here");
                    InstanceEnd::Failed
                }
            }
        })
        .await;
    }

    /// Brings the actor to life.
    async fn begin<A>(&self, ownership: &Ownership) -> Result<Instance, SpawnError>
    where
        A: Remote,
        F: FnMut(&Scope, &Ownership) -> A + Send + 'static,
    {
        let (make, ownership) = (self.make.clone(), ownership.clone());
        let (born, mut birth) = tokio::sync::mpsc::unbounded_channel();
        let factory = move |scope: &Scope| {
            // The receiver is gone when the actor is made anew: its scope is the same.
            let _ = born.send(scope.clone());
            (make.lock())(scope, &ownership)
        };
        self.holder.system.spawn(self.health.name.as_str(), factory).await?;
        let scope = birth.recv().await;
        scope.map(Instance::new).ok_or_else(|| SpawnError::Panicked(type_name::<A>().to_owned()))
    }
}
