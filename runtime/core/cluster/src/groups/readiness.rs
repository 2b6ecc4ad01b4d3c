//! Holds up a node's readiness until it has caught up in the groups that existed at its start.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;

use crate::node::{Problem, ProblemKind, Service};
use crate::replicated::CatchUp;

pub(super) struct GroupReadiness {
    pub(super) catch_up: Arc<CatchUp>,
    /// The services in the first list that the node has read. Set once they have started.
    pub(super) services: OnceLock<BTreeSet<String>>,
}

impl Service for GroupReadiness {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(async move {
            let Some(services) = self.services.get() else {
                let text = "this node has not started its groups yet: it needs a leader of the first map";
                return Err(Problem::new("groups", text).of_kind(ProblemKind::CopyBehind));
            };
            self.catch_up.readiness(&|service| services.contains(service)).await
        })
    }
}
