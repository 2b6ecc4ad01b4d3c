//! Chooses the incarnations of a node: each later than all before it, whatever the wall clock shows, and kept on the disk.

use std::io;

use synod_protocols::Incarnation;
use synod_storage::next_incarnation;

use crate::actor::ActorSystem;
use crate::env::Env;

/// The next incarnation of a node in this world: later than `last` and all that its disk knows of, by the wall clock if that is.
pub async fn next(env: &Env, last: Incarnation) -> io::Result<Incarnation> {
    let wall = Incarnation(u64::try_from(env.clock.wall().as_nanos()).unwrap_or(u64::MAX));
    let wall = wall.max(Incarnation(last.0.saturating_add(1)));
    Ok(env.on_disk("incarnation", move |disk| Ok(next_incarnation(disk, wall))).await?.unwrap_or(wall))
}

impl ActorSystem {
    /// Takes an incarnation later than `listed` and the present one, as if the process had started again, and gives it. Actors live on, and references to them that this node
    /// holds go on working. References that other nodes hold are stale. All links end and come up anew. Watches of other nodes' actors go on,
    /// bonds with them end.
    ///
    /// # Errors
    /// When there is no thread to ask the disk; nothing has changed then.
    #[doc(hidden)]
    pub async fn renew_incarnation_after(&self, listed: u64) -> io::Result<u64> {
        let next = next(self.env(), Incarnation(self.incarnation().max(listed))).await?;
        // First, so that no new link brings references of the incarnation before.
        self.core.present.renew(next.0);
        tracing::info!(node = %self.name(), incarnation = next.0, "goes on as a later incarnation");
        self.transport().renew_incarnation(next.0).await;
        Ok(next.0)
    }
}
