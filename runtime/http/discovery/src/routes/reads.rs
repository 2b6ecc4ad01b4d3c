//! The routes that read this node's mirror of the registry. They need no majority.

use std::sync::Arc;
use std::time::Duration;

use actix_web::web::Json;
use synod_http::{HttpError, HttpResult, RouteRequest};
use tokio::time::timeout;

use crate::registry::{RegisteredInstance, Registry, RegistryError};
use crate::routes::bodies::query;
use crate::routes::reports::{InstanceReport, ServiceCatalog, ServiceReport, ServiceSummary};

/// Maximum time for which a request waits for a change.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(60);
const WAIT_DEFAULT: Duration = Duration::from_secs(30);
/// Maximum wait at a node whose index is below the client's. The node may lag, or its index has fallen with a restart.
const WAIT_BEHIND: Duration = Duration::from_secs(1);
/// How long a request waits at a node that has not read the registry yet.
const SYNC_TIMEOUT: Duration = Duration::from_secs(1);
/// A wait ends this long before the request's deadline, so that the client gets the list and no error.
const ANSWER_TIME: Duration = Duration::from_millis(50);

/// The query of [`show`].
#[derive(Default)]
struct Selection {
    after: Option<u64>,
    wait: Option<Duration>,
    tags: Vec<String>,
    is_available: Option<bool>,
}

pub(super) async fn list(request: RouteRequest) -> HttpResult<Json<ServiceCatalog>> {
    query(&request, &[])?;
    let lists = synced(&request).await?.services();
    let readable = lists.iter().filter(|list| request.may_read(&format!("services/{}", list.service)));
    Ok(Json(ServiceCatalog { services: readable.map(|list| ServiceSummary::of(list)).collect() }))
}

pub(super) async fn show(request: RouteRequest) -> HttpResult<Json<ServiceReport>> {
    let (service, selection) = (request.parameter("service")?, Selection::of(&request)?);
    let mut follower = synced(&request).await?.follow(&service);
    if let Some(after) = selection.after {
        let most = if follower.present().index < after { WAIT_BEHIND } else { WAIT_MAX };
        let left = request.time_left().saturating_sub(ANSWER_TIME);
        let wait = selection.wait.unwrap_or(WAIT_DEFAULT).min(most).min(left);
        let changed = async {
            while follower.present().index <= after {
                follower.changed().await;
            }
        };
        // Without a change, the answer is the same list again.
        let _unchanged = timeout(wait, changed).await;
    }
    let list = follower.present();
    let selected = list.instances.iter().filter(|instance| selection.contains(instance));
    let instances = selected.map(|instance| InstanceReport::of(instance)).collect();
    Ok(Json(ServiceReport { service, index: list.index, instances }))
}

/// The node's registry, once it has read the rows. Before that, an empty list would make callers drop all instances.
pub(super) async fn synced(request: &RouteRequest) -> HttpResult<Arc<Registry>> {
    let registry = request.service::<Registry>()?;
    timeout(SYNC_TIMEOUT, registry.synced()).await.map_err(|_late| RegistryError::NotSynced)?;
    Ok(registry)
}

impl Selection {
    fn of(request: &RouteRequest) -> HttpResult<Self> {
        let mut selection = Self::default();
        for (name, value) in query(request, &["after", "wait_ms", "tag", "available"])? {
            let bad = |rule: &str| HttpError::bad_request(format!("bad {name}: {rule}"));
            let number = || value.parse::<u64>().map_err(|_| bad("it is no whole number"));
            let is_repeated = match name.as_str() {
                "after" => selection.after.replace(number()?).is_some(),
                "wait_ms" => selection.wait.replace(Duration::from_millis(number()?)).is_some(),
                "available" => {
                    let is_available = value.parse().map_err(|_| bad("use true or false"))?;
                    selection.is_available.replace(is_available).is_some()
                }
                "tag" => {
                    selection.tags.push(value);
                    false
                }
                _ => false,
            };
            if is_repeated {
                return Err(bad("it stands twice"));
            }
        }
        if selection.wait.is_some() && selection.after.is_none() {
            return Err(HttpError::bad_request("bad wait_ms: add after, with the index of the last answer"));
        }
        Ok(selection)
    }

    fn contains(&self, instance: &RegisteredInstance) -> bool {
        self.is_available.is_none_or(|wanted| instance.is_available() == wanted)
            && self.tags.iter().all(|tag| instance.tags.contains(tag))
    }
}
