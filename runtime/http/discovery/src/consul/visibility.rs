//! The part of the registry that a request sees: instances with an address, of services that its client may read.

use std::sync::Arc;
use std::time::Duration;

use synod_http::{HttpResult, RouteRequest};
use tokio::time::timeout;

use crate::registry::{InstanceList, RegisteredInstance, Registry, RegistryError};

/// How long a request waits for a node that has just started.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);

/// The node's registry once it has been read. An empty list from before that would make clients drop every instance.
pub(super) async fn synced_registry(request: &RouteRequest) -> HttpResult<Arc<Registry>> {
    let registry = request.service::<Registry>()?;
    timeout(SYNC_TIMEOUT, registry.synced()).await.map_err(|_| RegistryError::NotSynced)?;
    Ok(registry)
}

/// The key whose rights cover a service.
pub(super) fn key_of(service: &str) -> String {
    format!("services/{service}")
}

/// The lists of the services that the client may read.
pub(super) fn readable(request: &RouteRequest, registry: &Registry) -> Vec<Arc<InstanceList>> {
    let mut lists = registry.services();
    lists.retain(|list| request.may_read(&key_of(&list.service)));
    lists
}

/// The instances that an outside client can call. Actors have no address.
pub(super) fn addressed(list: &Arc<InstanceList>) -> impl Iterator<Item = &RegisteredInstance> {
    list.instances.iter().map(Arc::as_ref).filter(|instance| !instance.address.is_empty())
}
