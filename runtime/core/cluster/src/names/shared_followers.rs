//! Lets all handles of one name share their follower, so that a route can get its handle for each request.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::{ActorSystem, Interface};
use tokio::time::timeout;

use crate::kv::{Kv, KvError};
use crate::names::follower::{GroupLoad, NamedActors};
use crate::names::row::NameLocation;
use crate::node::{Node, Service};

/// A follower stays for at least this time after its last handle was made.
const RETENTION: Duration = Duration::from_secs(10);
/// Maximum number of followers that stay without a handle.
const RETAINED_MAX: usize = 1_024;

/// The followers of one node, or of one client's names.
#[derive(Default)]
pub(super) struct SharedFollowers {
    by_name: Mutex<HashMap<(TypeId, NameLocation), SharedName>>,
    /// How many names this node has bound. A handle that is made after a binding shows it.
    bindings: AtomicU64,
    /// Each retained follower holds a reference.
    retained: Arc<()>,
}

/// The state of one name and interface.
struct SharedName {
    /// A [`GroupLoad`]. It lives as long as any handle.
    load: Weak<dyn Any + Send + Sync>,
    /// A [`RetainedFollower`].
    follower: Option<Weak<dyn Any + Send + Sync>>,
}

struct RetainedFollower<I> {
    actors: NamedActors<I>,
    /// The node's number of bindings before the first read.
    bindings: u64,
    was_used: AtomicBool,
}

impl Service for SharedFollowers {}

impl SharedFollowers {
    pub(super) fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            // If two threads add one, both find the first.
            node.add_service(Arc::new(Self::default()));
            node.service().expect("it was added")
        })
    }

    /// Call it when a row of this node's names is written.
    pub(super) fn note_binding(&self) {
        self.bindings.fetch_add(1, Ordering::SeqCst);
    }

    /// A handle of the name. It reads the map only if no follower knows an actor of that name, or if this node has bound a name since.
    pub(super) async fn handle<I: Interface>(
        &self,
        system: &ActorSystem,
        map: &Kv,
        place: NameLocation,
    ) -> Result<NamedActors<I>, KvError> {
        let key = (TypeId::of::<I>(), place);
        let bindings = self.bindings.load(Ordering::SeqCst);
        if let Some(follower) = self.retained::<I>(&key)
            && follower.bindings == bindings
            && !follower.actors.present().is_empty()
        {
            follower.was_used.store(true, Ordering::Relaxed);
            return Ok(follower.actors.clone());
        }
        let load = self.load::<I>(system, &key);
        let actors = NamedActors::follow(system, map, key.1.clone(), load).await?;
        if !actors.present().is_empty() && Arc::strong_count(&self.retained) <= RETAINED_MAX {
            let follower = RetainedFollower { actors: actors.clone(), bindings, was_used: false.into() };
            self.retain(system, &key, Arc::new(follower));
        }
        Ok(actors)
    }

    fn retained<I: Interface>(&self, key: &(TypeId, NameLocation)) -> Option<Arc<RetainedFollower<I>>> {
        self.by_name.lock().get(key)?.follower.as_ref()?.upgrade()?.downcast().ok()
    }

    fn load<I: Interface>(&self, system: &ActorSystem, key: &(TypeId, NameLocation)) -> Arc<GroupLoad<I>> {
        let mut by_name = self.by_name.lock();
        if let Some(load) = by_name.get(key).and_then(|name| name.load.upgrade()?.downcast().ok()) {
            return load;
        }
        // Only now and then, because it visits all names.
        if by_name.len().is_power_of_two() {
            by_name.retain(|_, name| name.load.strong_count() > 0);
        }
        // Another first turn each time, or rare requests would all go to one member.
        let load = Arc::new(GroupLoad::new(system.core.jitter_seed.fetch_add(1, Ordering::Relaxed)));
        let erased: Arc<dyn Any + Send + Sync> = load.clone();
        by_name.insert(key.clone(), SharedName { load: Arc::downgrade(&erased), follower: None });
        load
    }

    fn retain<I: Interface>(
        &self,
        system: &ActorSystem,
        key: &(TypeId, NameLocation),
        follower: Arc<RetainedFollower<I>>,
    ) {
        let erased: Arc<dyn Any + Send + Sync> = follower.clone();
        if let Some(name) = self.by_name.lock().get_mut(key) {
            name.follower = Some(Arc::downgrade(&erased));
        }
        let counted = self.retained.clone();
        let core = system.core.clone();
        system.core.run(0, async move {
            while timeout(RETENTION, core.shutdown.closed.wait()).await.is_err()
                && follower.was_used.swap(false, Ordering::Relaxed)
            {}
            drop(counted);
        });
    }
}
