//! What every handler shares.

use std::sync::Arc;

use actix_web::HttpRequest;
use synod::services::members::{ClusterMember, MemberState};
use tokio::sync::Semaphore;

use crate::config::Config;
use crate::fault::Fault;
use crate::guard::{Caller, Guard};
use crate::measures::Measures;
use crate::patience::Patience;
use crate::query;
use crate::readiness::CaughtUp;
use crate::rights::token_hash;
use crate::service::Service;
use crate::stopping::Stopping;
use crate::whose;

/// One node's gateway, as its handlers see it.
pub(crate) struct Gate {
    /// The node and the cluster's first map.
    pub(crate) first: Arc<dyn Service>,
    pub(crate) config: Config,
    /// Who may do what.
    pub(crate) guard: Guard,
    pub(crate) measures: Measures,
    pub(crate) caught_up: CaughtUp,
    pub(crate) stopping: Stopping,
    /// A place for each watch that there may be.
    pub(crate) watches: Arc<Semaphore>,
    pub(crate) paths: SpecialPaths,
}

/// The facts from the table of routes that the middleware needs before a request is routed.
pub(crate) struct SpecialPaths {
    /// The paths that need no token.
    pub(crate) open: Vec<String>,
    /// The patterns of the paths whose writes may have `If-Match` and `If-None-Match`.
    pub(crate) conditional: Vec<String>,
}

impl Gate {
    /// The map that a request is about: that of the group in its path, or the first one.
    pub(crate) async fn service(
        &self,
        request: &HttpRequest,
        patience: Patience,
    ) -> Result<Arc<dyn Service>, Fault> {
        let Some(name) = whose::group(request) else { return Ok(self.first.clone()) };
        let found = patience.wait(self.first.group(name.clone(), patience.left())).await?;
        found?.ok_or(Fault::NoGroup(name))
    }

    /// What a write and its retries have in common, and no request of another client has.
    pub(crate) async fn idempotency_key(
        &self,
        request: &HttpRequest,
        patience: Patience,
    ) -> Result<Option<String>, Fault> {
        let Some(key) = query::idempotency_key(request)? else { return Ok(None) };
        let caller = Caller::of(request)?;
        if let (Caller::Known(_), Some(cluster)) =
            (&caller, self.first.node().and_then(|node| node.cluster().ok()))
        {
            // Without a view, as right after a start, the node cannot tell which key the first attempt had.
            let mut views = cluster.views();
            patience.wait(async { views.wait_for(|view| !view.members.is_empty()).await.is_ok() }).await?;
        }
        Ok(Some(match caller {
            // The map's own hash is weak enough for one client to hit the key of another.
            Caller::Known(client) if !self.has_earlier_member() => {
                token_hash(&format!("{key}\n{}", client.name))
            }
            Caller::Known(_) | Caller::Anybody => key,
        }))
    }

    /// Whether a member runs a release in which all clients share their idempotency keys. A retry there has to find its first attempt.
    /// A member that is down counts as it was, so the answer changes only with an upgrade.
    pub(crate) fn has_earlier_member(&self) -> bool {
        let Some(cluster) = self.first.node().and_then(|node| node.cluster().ok()) else { return false };
        let is_earlier =
            |member: &ClusterMember| member.state != MemberState::Removed && member.version == "0.1.0";
        cluster.view().members.values().any(is_earlier)
    }
}
