//! [`Registry`]: the handle through which a program changes and reads the registry.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::actors::actor::CallRules;
use synod::internal::actors::overload::PossibleEffect;
use synod::services::ServiceError;
use synod_macros::boxed;
use tokio::time::timeout;

use crate::registry::check::Health;
use crate::registry::error::RegistryError;
use crate::registry::instance::Instance;
use crate::registry::list::{CatalogFollower, InstanceList, RegisteredInstance, ServiceFollower};
use crate::registry::local::LocalRegistry;
use crate::registry::mirror::Mirror;
use crate::registry::registration::IdSource;
use crate::registry::{heartbeats, monitor, presence, registration, saved, validation};

/// How long a search waits for an instance that was just registered at another node.
const FIND_TIMEOUT: Duration = Duration::from_millis(250);

/// The registry of a cluster's services, on one node. Clones are the same.
///
/// Reads come from this node's mirror and need no majority. A change is in that mirror when its call returns.
///
/// ```no_run
/// use std::time::Duration;
/// use synod_discovery::registry::{Check, Health, Instance, Registry};
///
/// async fn run(node: synod::Node) -> Result<(), Box<dyn std::error::Error>> {
///     let registry = Registry::start(&node).await?;
///     let check = Check::ttl(Duration::from_secs(10)).id("stock-1-alive");
///     registry.register(Instance::new("stock", "stock-1").at("10.0.0.7", 8080).check(check)).await?;
///     registry.heartbeat("stock-1-alive", Health::Passing, "").await?;
///
///     let mut stock = registry.follow("stock");
///     loop {
///         println!("{} instances are available", stock.changed().await.available().count());
///     }
/// }
/// ```
#[derive(Clone)]
pub struct Registry {
    pub(super) local: Arc<LocalRegistry>,
    /// The only service that this handle may change.
    only: Option<Arc<str>>,
}

impl Registry {
    /// Starts the registry on a member, or returns the one that runs. It does not wait for a majority.
    ///
    /// # Errors
    /// [`ServiceError`] on a node without a cluster, or one that is shutting down.
    #[boxed]
    pub async fn start(node: &Node) -> Result<Self, ServiceError> {
        if let Some(registry) = Self::of(node) {
            return Ok(registry);
        }
        let local = Arc::new(LocalRegistry::new(node)?);
        let server = heartbeats::serve(&local).await?;
        local.cluster.spawn_task(local.clone().follow());
        local.cluster.spawn_task(presence::keep(local.clone(), server));
        local.cluster.spawn_task(monitor::run(local.clone()));
        let registry = Self { local, only: None };
        node.add_service(Arc::new(registry.clone()));
        Ok(registry)
    }

    /// Saves the available instances from now on. After a restart without a majority, calls use the saved ones. Call it once.
    #[doc(hidden)]
    #[boxed]
    pub async fn keep_on_disk(&self) {
        saved::restore(&self.local).await;
        self.local.cluster.spawn_task(saved::keep(self.local.clone()));
    }

    /// Whether the node has the present instances, or saved ones.
    #[doc(hidden)]
    #[must_use]
    pub fn has_lists(&self) -> bool {
        let mirror = self.local.mirror.lock();
        mirror.is_synced() || mirror.restored.is_some()
    }

    /// The registry that was started on this node.
    #[must_use]
    pub fn of(node: &Node) -> Option<Self> {
        node.service::<Self>().map(|registry| (*registry).clone())
    }

    /// A handle that changes only instances of this service. For its changes, other instances do not exist.
    ///
    /// Use it after you have checked a client's right to a service, because an id may pass to another service meanwhile.
    #[must_use]
    pub fn restricted_to(&self, service: &str) -> Self {
        Self { local: self.local.clone(), only: Some(service.into()) }
    }

    /// Adds an instance, or replaces the one with its id. Maintenance and the health of checks with the same id and target stay.
    ///
    /// # Errors
    /// [`RegistryError`]. Repeating the call is safe.
    #[boxed]
    pub async fn register(&self, instance: Instance) -> Result<(), RegistryError> {
        self.register_with(instance, IdSource::Client).await
    }

    pub(crate) async fn register_with(&self, instance: Instance, id: IdSource) -> Result<(), RegistryError> {
        CallRules::check_write().or(Err(RegistryError::ReadOnly))?;
        let instance = validation::checked(instance, self.local.system.name().as_str())?;
        if !self.may_change(&instance.service) {
            return Err(RegistryError::Invalid(format!("this handle cannot change {:?}", instance.service)));
        }
        if instance.binding.is_some() && instance.port != 0 && self.only.is_none() {
            presence::displace(&self.local, &instance).await?;
        }
        registration::register(&self.local, &instance, id).await
    }

    /// Removes an instance, at any node. Returns whether there was one.
    ///
    /// # Errors
    /// [`RegistryError`]. Repeating the call is safe.
    #[boxed]
    pub async fn deregister(&self, id: &str) -> Result<bool, RegistryError> {
        validation::registered_id(id)?;
        CallRules::check_write().or(Err(RegistryError::ReadOnly))?;
        registration::deregister(&self.local, id, self.only.as_deref()).await
    }

    /// Reports the health of a check with a time to live, and starts that time again. `output` is cut to 512 bytes.
    ///
    /// A heartbeat that changes nothing stays in the monitor's memory, and needs no majority.
    ///
    /// # Errors
    /// [`RegistryError::NoCheck`] if the instance has to register again, and [`RegistryError::Invalid`] for an active check.
    #[boxed]
    pub async fn heartbeat(&self, check_id: &str, health: Health, output: &str) -> Result<(), RegistryError> {
        CallRules::check_write().or(Err(RegistryError::ReadOnly))?;
        self.local.await_sync().await?;
        let instance = self.find_by_check(check_id).await.filter(|it| self.may_change(&it.service));
        let instance = instance.ok_or_else(|| RegistryError::NoCheck(check_id.to_owned()))?;
        heartbeats::send(&self.local, &instance, check_id, health, validation::one_line(output)).await?;
        PossibleEffect::begin();
        Ok(())
    }

    /// Takes an instance out of service with a reason, or puts it back with `None`. It is critical meanwhile, and its checks go on.
    ///
    /// # Errors
    /// [`RegistryError`]. Repeating the call is safe.
    #[boxed]
    pub async fn set_maintenance(&self, id: &str, reason: Option<&str>) -> Result<(), RegistryError> {
        validation::registered_id(id)?;
        let reason = reason.map(validation::one_line);
        let changed = self.local.update(id, |row, _| {
            let row = row.filter(|row| self.may_change(&row.instance.service));
            let mut row = row.ok_or_else(|| RegistryError::NoInstance(id.to_owned()))?;
            row.maintenance.clone_from(&reason);
            Ok(Some(row))
        });
        changed.await
    }

    /// The list of each service that has an instance, in the order of their names.
    #[must_use]
    pub fn services(&self) -> Vec<Arc<InstanceList>> {
        self.local.mirror.lock().lists()
    }

    /// The instances of a service. The list is empty for an unknown name, and incomplete before [`synced`](Self::synced).
    #[must_use]
    pub fn instances(&self, service: &str) -> Arc<InstanceList> {
        self.local.mirror.lock().list(service)
    }

    /// The instance with this id.
    #[must_use]
    pub fn instance(&self, id: &str) -> Option<Arc<RegisteredInstance>> {
        self.local.mirror.lock().instance(id).cloned()
    }

    /// The instance that has the check with this id.
    #[must_use]
    pub fn instance_by_check(&self, check_id: &str) -> Option<Arc<RegisteredInstance>> {
        self.local.mirror.lock().instance_by_check(check_id).cloned()
    }

    /// Like [`instance`](Self::instance), but waits up to 250 ms for one that was just registered at another node.
    #[boxed]
    pub async fn find(&self, id: &str) -> Option<Arc<RegisteredInstance>> {
        self.find_by(|mirror| mirror.instance(id).cloned()).await
    }

    /// Like [`instance_by_check`](Self::instance_by_check), but waits as [`find`](Self::find) does.
    #[boxed]
    pub async fn find_by_check(&self, check_id: &str) -> Option<Arc<RegisteredInstance>> {
        self.find_by(|mirror| mirror.instance_by_check(check_id).cloned()).await
    }

    /// The member that runs the checks of an instance, as this node sees it. `None` if the instance needs no monitor.
    #[must_use]
    pub fn monitor_of(&self, id: &str) -> Option<String> {
        let mirror = self.local.mirror.lock();
        mirror.monitor_of(mirror.instance(id)?).map(|monitor| monitor.process.node.clone())
    }

    /// Follows the list of a service, which need not exist yet.
    #[must_use]
    pub fn follow(&self, service: &str) -> ServiceFollower {
        self.local.mirror.lock().follow(service)
    }

    /// Follows the changes of all services.
    #[must_use]
    pub fn follow_catalog(&self) -> CatalogFollower {
        self.local.mirror.lock().follow_catalog()
    }

    /// Whether this node has read the registry since its start. Until then lists may be empty, so do not pass them on.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.local.mirror.lock().is_synced()
    }

    /// Completes when [`is_synced`](Self::is_synced). That needs a majority once.
    pub async fn synced(&self) {
        self.local.until(|mirror| mirror.is_synced().then_some(())).await;
    }

    async fn find_by<T>(&self, find: impl FnMut(&Mirror) -> Option<T>) -> Option<T> {
        timeout(FIND_TIMEOUT, self.local.until(find)).await.ok()
    }

    fn may_change(&self, service: &str) -> bool {
        self.only.as_deref().is_none_or(|only| only == service)
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("node", self.local.system.name()).finish_non_exhaustive()
    }
}
