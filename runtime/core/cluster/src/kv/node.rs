//! The key-value maps of a node, as its programs start and reach them.

use synod_macros::boxed;

use crate::kv::handle::Kv;
use crate::kv::limits::KvLimits;
use crate::kv::map::Map;
use crate::node::Node;
use crate::replicated::{Group, ProgramChecks};
use crate::service_error::ServiceError;

impl Node {
    /// Starts this node's replica of an ordered key-value map.
    ///
    /// # Errors
    /// As [`Node::replicated`].
    pub async fn kv(
        &self,
        name: &str,
        members: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Kv, ServiceError> {
        self.kv_by(name, &Group::of(members)).await
    }

    /// Starts this node's replica of an ordered key-value map whose group is given as to [`Node::replicated_by`].
    ///
    /// # Errors
    /// As [`Node::replicated`].
    #[boxed]
    pub async fn kv_by(&self, name: &str, group: &Group) -> Result<Kv, ServiceError> {
        Ok(Kv::new(
            self.start_recorded_replica(name, group, Map::default(), ProgramChecks::default()).await?,
            KvLimits::default(),
        ))
    }

    /// A replicated key-value map that other nodes run.
    ///
    /// # Errors
    /// As [`Node::remote`].
    pub fn remote_kv(
        &self,
        name: &str,
        members: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Kv, ServiceError> {
        Ok(Kv::remote(self.remote(name, members)?, KvLimits::default()))
    }
}
