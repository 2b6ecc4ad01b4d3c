//! The clients of `calls` for one target. Their breakers and balancers belong to the node, so they outlast a change of the routes.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use hyper::StatusCode;
use parking_lot::Mutex;
use serde_json::Value;
use synod::Node;
use synod::internal::actors::actor::UntypedRef;
use synod::internal::entities::GatewayAccess;
use synod::node::TrialCopy;
use synod_discovery::calls::{CallOptions, ClientError, Dependency, ServiceClient};
use tokio::time::Instant;

use crate::document::route::{ProxyRoute, WeightedTarget};
use crate::document::target::RouteTarget;
use crate::message::error::ProxyError;

/// Each is made when a request first needs it.
#[derive(Default)]
pub(crate) struct TargetClients {
    balanced: OnceLock<ServiceClient>,
    single: OnceLock<Dependency>,
    /// The actor that was last found by its name.
    pub(super) found: Mutex<Option<UntypedRef>>,
    /// The last answer of the hosts of its kind, and when it came.
    pub(super) access: Mutex<Option<(Instant, GatewayAccess)>>,
    /// When the last question to them ended. It is locked during one.
    pub(super) access_asked: tokio::sync::Mutex<Option<Instant>>,
    /// The last schemas of its kind or actor.
    pub(crate) schemas: Mutex<Option<Arc<Value>>>,
    /// When a request last fetched them. It is locked meanwhile.
    pub(super) schemas_asked: tokio::sync::Mutex<Option<Instant>>,
    /// The last OpenAPI document, and when it was made.
    pub(crate) openapi: tokio::sync::Mutex<Option<(Instant, Bytes)>>,
}

/// One request to one target of its route.
#[derive(Clone, Copy)]
pub(crate) struct RouteCall<'a> {
    pub(crate) node: &'a Node,
    pub(crate) route: &'a ProxyRoute,
    /// Of all targets of the route.
    pub(crate) clients: &'a [TargetClients],
    pub(crate) position: usize,
    pub(crate) options: CallOptions,
}

impl TargetClients {
    /// The client that chooses among the target's instances.
    pub(crate) fn balanced(&self, node: &Node, to: &WeightedTarget) -> Result<&ServiceClient, ProxyError> {
        // The lookup of a service allocates, so it is done only until the client exists.
        if self.balanced.get().is_none()
            && matches!(&to.target, RouteTarget::Http(http) if http.service.is_none())
            && node.service::<TrialCopy>().is_some()
        {
            let message =
                "a copy for trying calls no fixed address: register an instance, and route to its service";
            return Err(ProxyError::new(StatusCode::BAD_GATEWAY, "trial_copy", message));
        }
        made_once(&self.balanced, || match to.target {
            RouteTarget::Actor(_) => {
                ServiceClient::of_actors(node, &to.callee, to.policy.clone().scope(&to.scope))
            }
            RouteTarget::Http(_)
            | RouteTarget::Entity(_)
            | RouteTarget::Index(_)
            | RouteTarget::Answer(_)
            | RouteTarget::File(_)
            | RouteTarget::SignIn
            | RouteTarget::OpenApi(_)
            | RouteTarget::LiveReads => {
                ServiceClient::new(node, &to.callee, to.policy.clone().scope(&to.scope))
            }
        })
    }
}

impl<'a> RouteCall<'a> {
    pub(super) fn balanced(self) -> Result<&'a ServiceClient, ProxyError> {
        self.clients[self.position].balanced(self.node, &self.route.targets[self.position])
    }

    /// The client of a target that is not in the registry.
    pub(super) fn single(self) -> Result<&'a Dependency, ProxyError> {
        let to = &self.route.targets[self.position];
        made_once(&self.clients[self.position].single, || {
            Dependency::new(self.node, &to.callee, to.policy.clone().scope(&to.scope))
        })
    }
}

fn made_once<T>(cell: &OnceLock<T>, make: impl FnOnce() -> Result<T, ClientError>) -> Result<&T, ProxyError> {
    if let Some(client) = cell.get() {
        return Ok(client);
    }
    let client =
        make().map_err(|error| ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_client", error))?;
    Ok(cell.get_or_init(|| client))
}
