//! A singleton that is a plain task, which is dropped when its node loses the ownership.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use synod_wire::address::stable_hash;

use crate::locks::{Leaseholder, Ownership};
use crate::node::Node;
use crate::service_error::ServiceError;
use crate::singletons::election::{InstanceEnd, campaign, until_resigning};
use crate::singletons::failures::panic_text;
use crate::singletons::health::SingletonHealth;

impl Node {
    /// Runs one instance of a task in the cluster: here, or on another node that calls this with the same name.
    ///
    /// The task's future is dropped when its node loses the ownership or shuts down. If it returns, it starts again on any candidate,
    /// within about a second. After each panic in a row its node waits twice as long, up to two minutes. Tasks that it spawned are not cancelled.
    ///
    /// A request that the task has sent may still arrive after the next instance began. See [`Node::singleton`] for fencing.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] if the node has no cluster, or has a job or singleton of this name.
    pub fn singleton_task<F, T>(&self, name: &str, task: F) -> Result<(), ServiceError>
    where
        F: FnMut(Ownership) -> T + Send + 'static,
        T: Future<Output = ()> + 'static,
    {
        let holder = Leaseholder::of(self)?;
        start_task(holder, SingletonHealth::register(self, "singleton", name)?, task);
        Ok(())
    }
}

/// Makes the node a candidate for the task.
pub(super) fn start_task<F, T>(holder: Arc<Leaseholder>, health: Arc<SingletonHealth>, mut task: F)
where
    F: FnMut(Ownership) -> T + Send + 'static,
    T: Future<Output = ()> + 'static,
{
    let place = stable_hash(health.name.as_bytes());
    let spawner = holder.system.env().spawner.clone();
    let start = move || {
        actix_rt::spawn(async move {
            let (holder, name) = (&holder, health.name.as_str());
            campaign(holder, &health, async |ownership: &Ownership| {
                supervise(holder, name, ownership, async { task(ownership.clone()).await }).await
            })
            .await;
        });
    };
    spawner.start_at(place as usize, Box::new(start));
}

async fn supervise(
    holder: &Leaseholder,
    name: &str,
    ownership: &Ownership,
    task: impl Future<Output = ()>,
) -> InstanceEnd {
    let (node, token) = (holder.system.name(), ownership.token());
    tracing::info!(%node, name, token, "the singleton runs here");
    let mut end = InstanceEnd::Orderly;
    tokio::select! {
        // After a pause of the process, the task must not take another step.
        biased;
        () = ownership.lost() => {}
        () = until_resigning(holder) => {}
        // It may need the actors of this node, which stop next.
        _ = holder.system.core.shutdown.closed.wait() => {}
        ended = AssertUnwindSafe(task).catch_unwind() => if let Err(panic) = ended {
            tracing::error!(%node, name, token, panic = panic_text(&*panic), "the singleton panicked");
            end = InstanceEnd::Failed;
        }
    }
    tracing::info!(%node, name, token, "the singleton ended here");
    end
}
