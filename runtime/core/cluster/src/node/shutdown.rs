//! The phases in which a node stops.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::Grace;
use synod_actors::boxed_join::join_all;
use synod_macros::boxed;
use tokio::time::timeout;

use crate::node::handle::Node;
use crate::node::service::Service;

impl Node {
    /// Ends the node in phases. Each step gets `grace`, except [`Service::stop_serving`], which has no limit.
    /// While accepted messages make progress, the phases 2 and 3 go on for up to four times `grace`.
    ///
    /// 1. Services close their ports. The program's actors refuse messages of other nodes, as not executed.
    /// 2. These actors finish their queued messages and open answers.
    /// 3. They stop, children first. Maps, entities and links still work, so `stopping` can save.
    ///    Then the node refuses further tells to entities, and delivers the open ones. The running calls of workflows end.
    /// 4. The node hands leadership over, makes the log durable, gives the directory back and closes the links.
    ///    A node with a directory first waits for peers that are in an earlier phase.
    ///
    /// If this future is dropped after its first poll, the shutdown goes on in the background. The hooks of services may then run again.
    #[boxed]
    pub async fn shutdown(&self, grace: Duration) {
        let node = self.clone();
        let guard = self.system().on_cancel(Box::pin(async move { node.shutdown_with(grace, grace).await }));
        self.stop_work(grace, grace).await;
        guard.disarm();
        // The log must not be closed twice.
        let node = self.clone();
        let guard = self.system().on_cancel(Box::pin(async move { node.close_links(grace).await }));
        self.close_links(grace).await;
        guard.disarm();
    }

    /// The same, with another grace for the steps that wait for the program's actors. Dropping this future abandons the shutdown.
    #[doc(hidden)]
    #[boxed]
    pub async fn shutdown_with(&self, actor_grace: Duration, grace: Duration) {
        self.stop_work(actor_grace, grace).await;
        self.close_links(grace).await;
    }

    /// Lets the running calls of workflows end. A shutdown does that after the actors, unless a server of the program has done it before.
    #[doc(hidden)]
    #[boxed]
    pub async fn finish_calls(&self, grace: Duration) {
        let services = self.services();
        let _late = timeout(grace, join_all(services.iter().map(|service| service.finish_calls()))).await;
    }

    /// Each step may be interrupted and repeated.
    #[boxed]
    async fn stop_work(&self, actor_grace: Duration, grace: Duration) {
        self.announce_shutdown();
        let work_grace = Grace::begin(actor_grace);
        join_all(self.services().iter().map(|service| service.stop_serving())).await;
        tracing::info!(node = %self.name(), "shutting down: stopping the actors");
        hand_over(self.services(), |service| !service.outlasts_actors(), actor_grace).await;
        self.system().finish_accepted_work(work_grace).await;
        self.finish_calls(actor_grace).await;
        let services = self.services();
        let _late = timeout(actor_grace, join_all(services.iter().map(|it| it.deliver_accepted()))).await;
        self.system().release_stopping_peers();
        if self.drivers().is_some() {
            // Their actors and tells may need this node's vote.
            let limit = work_grace.left().max(actor_grace);
            let _late = timeout(limit, self.system().wait_for_stopping_peers()).await;
        }
        tracing::info!(node = %self.name(), "shutting down: handing over to other nodes");
        hand_over(self.services(), |service| service.outlasts_actors(), grace).await;
        tracing::info!(node = %self.name(), "shutting down: flushing the log");
        if let Some(drivers) = self.any_drivers() {
            // What is not durable by then was not acknowledged either.
            let _late = timeout(grace, drivers.shutdown()).await;
            match timeout(grace, drivers.close()).await {
                Ok(Ok(())) => {}
                Ok(Err(fault)) => {
                    tracing::error!(node = %self.name(), %fault, "the log was not closed in order")
                }
                Err(_late) => tracing::error!(node = %self.name(), "the disk did not answer in time"),
            }
        }
    }

    #[boxed]
    async fn close_links(&self, grace: Duration) {
        tracing::info!(node = %self.name(), "shutting down: closing the links");
        self.system().close(grace).await;
        self.detach();
    }
}

async fn hand_over(mut services: Vec<Arc<dyn Service>>, is_due: fn(&dyn Service) -> bool, grace: Duration) {
    services.retain(|service| is_due(&**service));
    // Duties that no node takes over in time end with this one.
    let _late = timeout(grace, join_all(services.iter().map(|service| service.hand_over()))).await;
}
