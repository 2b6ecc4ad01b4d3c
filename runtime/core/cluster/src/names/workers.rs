//! Worker pools: actors on many nodes that do the same work.

use synod_actors::actor::{DeclaredActor, Remote, Serves, declared};

use crate::names::error::NameError;
use crate::node::Node;
use crate::service_error::ServiceError;

impl Node {
    /// Adds actors of this node to a pool of workers, which every node of the cluster may ask. `ActorNames::group` finds the pool, and
    /// [`Choice::Idle`](crate::names::Choice::Idle) gives work to this node first and to the least busy worker otherwise.
    ///
    /// A worker that panics is made anew. It leaves the pool when it stops.
    ///
    /// # Errors
    /// [`NameError`]; those that were spawned before may be in the pool.
    pub async fn workers<I, A>(
        &self,
        pool: &str,
        count: usize,
        make: impl Fn() -> A + Clone + Send + 'static,
    ) -> Result<(), NameError>
    where
        I: Serves<A>,
        A: Remote,
    {
        for _ in 0..count {
            let factory = declared(DeclaredActor { name: pool.into(), is_permanent: true }, make.clone());
            let worker = self.system().spawn_anonymous(factory).await.map_err(ServiceError::from)?;
            self.join_group(pool, &worker.reference::<I>()).await?;
        }
        Ok(())
    }
}
