//! The node, the settings and the limits that every handler uses.

use std::sync::Arc;

use actix_web::HttpRequest;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::auth::authenticator::Authenticator;
use crate::backend::service::Service;
use crate::config::Config;
use crate::fault::Fault;
use crate::overload::{AdmissionTicket, LoadShedder};
use crate::request::deadline::Deadline;
use crate::request::group_path;
use crate::state::metrics::HttpMetrics;
use crate::state::readiness::CaughtUp;
use crate::state::shutdown::ShutdownSignal;

/// One node's gateway, as its handlers see it.
pub(crate) struct GatewayState {
    /// The node and the cluster's first map.
    pub(crate) first: Arc<dyn Service>,
    pub(crate) config: Config,
    /// Who may do what.
    pub(crate) authenticator: Authenticator,
    pub(crate) metrics: HttpMetrics,
    pub(crate) caught_up: CaughtUp,
    pub(crate) stopping: ShutdownSignal,
    /// A place for each watch that there may be.
    pub(crate) watches: Arc<Semaphore>,
    /// `None` without a node.
    pub(crate) shedder: Option<Arc<LoadShedder>>,
    pub(crate) paths: SpecialPaths,
}

/// The facts from the table of routes that the middleware needs before a request is routed.
pub(crate) struct SpecialPaths {
    /// The paths that need no token.
    pub(crate) open: Vec<String>,
    /// The patterns of the paths whose writes may have `If-Match` and `If-None-Match`.
    pub(crate) conditional: Vec<String>,
}

impl GatewayState {
    /// The map that a request is about: that of the group in its path, or the first one.
    pub(crate) async fn service(
        &self,
        request: &HttpRequest,
        deadline: Deadline,
    ) -> Result<Arc<dyn Service>, Fault> {
        let Some(name) = group_path::group(request) else { return Ok(self.first.clone()) };
        let found = deadline.wait(self.first.group(name.clone(), deadline.left())).await?;
        found?.ok_or(Fault::NoGroup(name))
    }

    /// Waits until a request to an entity or a workflow may run. That leaves it at least half of its time.
    pub(crate) async fn admit(
        &self,
        route: &'static str,
        deadline: Deadline,
    ) -> Result<Option<AdmissionTicket>, Fault> {
        let (Some(shedder), Some(node)) = (&self.shedder, self.first.node()) else { return Ok(None) };
        let admitted = timeout(deadline.left() / 2, shedder.admit(&node, &|| route.to_owned())).await;
        admitted.inspect_err(|_| shedder.count_refusal()).ok().flatten().map(Some).ok_or(Fault::Overloaded)
    }
}
