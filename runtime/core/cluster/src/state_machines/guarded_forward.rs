//! Lets the handle of a state machine send requests only once this node's program is known to encode them as the replicas do.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_protocols::NodeId;
use synod_transport::PeerName;

use crate::replicated::{AdmissionResult, Forward, LeaderAnswer, LeaderRequest, Suspension};

pub(super) struct GuardedForward {
    pub(super) inner: Arc<dyn Forward>,
    pub(super) admission: AdmissionResult,
}

impl Forward for GuardedForward {
    fn ask(&self, to: NodeId, request: LeaderRequest, time_limit: Duration) -> LeaderAnswer {
        match Suspension::of_admission(&self.admission) {
            None => self.inner.ask(to, request, time_limit),
            Some(suspension) => Box::pin(ready(Err(suspension.into_error()))),
        }
    }

    fn node(&self) -> Option<&ActorSystem> {
        self.inner.node()
    }

    fn name_of(&self, node: NodeId) -> Option<PeerName> {
        self.inner.name_of(node)
    }

    fn reaches(&self, node: NodeId) -> bool {
        self.inner.reaches(node)
    }
}
