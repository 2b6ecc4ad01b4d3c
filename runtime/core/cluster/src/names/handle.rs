//! [`ActorNames`]: finds actors by their names in the cluster, from a node or a client.

use std::sync::Arc;

use synod_actors::actor::{ActorRef, ActorSystem, Interface};

use crate::kv::Kv;
use crate::names::error::NameError;
use crate::names::follower::NamedActors;
use crate::names::row::NameLocation;
use crate::names::shared_followers::SharedFollowers;
use crate::node::Node;

/// The names of a cluster's actors. Clones are the same.
#[derive(Clone)]
pub struct ActorNames {
    system: ActorSystem,
    map: Kv,
    followers: Arc<SharedFollowers>,
}

impl ActorNames {
    /// The names as a client finds them. `map` is the cluster's first map, which has to be open to clients.
    ///
    /// Keep it or a clone of it, because its handles share their state through it.
    #[must_use]
    pub fn new(system: ActorSystem, map: Kv) -> Self {
        Self { system, map, followers: Arc::default() }
    }

    /// The actor that was registered under this name by this interface. Asks the first map only.
    ///
    /// # Errors
    /// [`NameError::Map`].
    pub async fn find<I: Interface>(&self, name: &str) -> Result<Option<ActorRef<I>>, NameError> {
        Ok(NameLocation::Actor(name.to_owned()).read(&self.system, &self.map).await?.pop())
    }

    /// The actor that has this name, now and later: requests go to its successor when it has moved.
    ///
    /// # Errors
    /// [`NameError::Map`].
    pub async fn actor<I: Interface>(&self, name: &str) -> Result<NamedActors<I>, NameError> {
        Ok(self.followers.handle(&self.system, &self.map, NameLocation::Actor(name.to_owned())).await?)
    }

    /// The members of a group, now and later. A change on another node shows a moment later, also in a new handle.
    ///
    /// # Errors
    /// [`NameError::Map`].
    pub async fn group<I: Interface>(&self, name: &str) -> Result<NamedActors<I>, NameError> {
        Ok(self.followers.handle(&self.system, &self.map, NameLocation::Group(name.to_owned())).await?)
    }
}

impl Node {
    /// The names of the cluster's actors.
    ///
    /// # Errors
    /// [`NameError::NoCluster`].
    pub fn names(&self) -> Result<ActorNames, NameError> {
        let map = self.cluster()?.map().clone();
        Ok(ActorNames { system: self.system().clone(), map, followers: SharedFollowers::of(self) })
    }
}
