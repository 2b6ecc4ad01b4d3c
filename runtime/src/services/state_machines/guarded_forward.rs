//! Lets the handle of a state machine send requests only once this node's program is known to encode them as the replicas do.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use synod_protocols::NodeId;
use synod_transport::PeerName;

use crate::actor::ActorSystem;
use crate::services::replicated::{Forward, LeaderAnswer, LeaderRequest, ReplicaCause, ReplicaError};

/// Whether the program may use the machine, or why not. Unset until the machine is founded, or the program is refused.
pub(super) type AdmissionResult = Arc<OnceLock<Result<(), String>>>;

pub(super) struct GuardedForward {
    pub(super) inner: Arc<dyn Forward>,
    pub(super) admission: AdmissionResult,
}

impl Forward for GuardedForward {
    fn ask(&self, to: NodeId, request: LeaderRequest, time_limit: Duration) -> LeaderAnswer {
        let cause = match self.admission.get() {
            Some(Ok(())) => return self.inner.ask(to, request, time_limit),
            Some(Err(reason)) => ReplicaCause::Forbidden(reason.clone()),
            // The handle tries again until its deadline.
            None => ReplicaCause::NoLeader,
        };
        Box::pin(ready(Err(ReplicaError::not_executed(cause))))
    }

    fn refuses_hollow(&self) -> Option<String> {
        self.inner.refuses_hollow()
    }

    fn node(&self) -> Option<(&ActorSystem, &BTreeMap<NodeId, PeerName>)> {
        self.inner.node()
    }

    fn name_of(&self, node: NodeId) -> Option<PeerName> {
        self.inner.name_of(node)
    }

    fn reaches(&self, node: NodeId) -> bool {
        self.inner.reaches(node)
    }
}
