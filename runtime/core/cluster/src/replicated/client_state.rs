//! The leader and the sessions that all of a node's handles of one remote service share.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_protocols::NodeId;

use crate::replicated::routing::forward::Forward;
use crate::replicated::routing::leader_cache::LeaderCache;
use crate::replicated::session_pool::SessionPool;

/// Maximum number of services with a shared state. Each handle of a further one has its own.
const SERVICES_MAX: usize = 1_024;

/// The state of a caller without a replica.
#[derive(Clone)]
pub(crate) struct ClientState {
    pub(super) leader: Arc<LeaderCache>,
    pub(super) forward: Arc<dyn Forward>,
    pub(super) sessions: Arc<SessionPool>,
}

/// The states of one node, by the service's name and members.
#[derive(Default)]
pub(crate) struct ClientStates(Mutex<HashMap<(String, Vec<NodeId>), ClientState>>);

impl ClientState {
    /// There has to be at least one member. No other state in the cluster may have this `seed`.
    pub(crate) fn new(members: Vec<NodeId>, forward: Arc<dyn Forward>, seed: u64) -> Self {
        Self { leader: Arc::new(LeaderCache::new(members)), forward, sessions: SessionPool::new(seed) }
    }
}

impl ClientStates {
    /// The state of a service. The first call creates it.
    pub(crate) fn of(
        &self,
        service: &str,
        members: &[NodeId],
        create: impl FnOnce() -> ClientState,
    ) -> ClientState {
        let key = (service.to_owned(), members.to_vec());
        let mut states = self.0.lock();
        if states.len() >= SERVICES_MAX && !states.contains_key(&key) {
            return create();
        }
        states.entry(key).or_insert_with(create).clone()
    }
}
