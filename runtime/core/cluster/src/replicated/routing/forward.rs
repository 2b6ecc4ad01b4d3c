//! [`Forward`]: the interface through which a node sends requests to the leader.
//!
//! It does not depend on actors. A carrier of requests implements [`Forward`], and passes them to the leader's [`Replica`](crate::replicated::Replica).

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use futures_util::future::BoxFuture;
use synod_actors::actor::ActorSystem;
use synod_protocols::NodeId;
use synod_transport::PeerName;

use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::membership::unfit::Unfit;
use crate::replicated::request::{LeaderReply, LeaderRequest};

/// What a replica answers, or why it does not.
pub type LeaderAnswer = BoxFuture<'static, Result<LeaderReply, ReplicaError>>;

/// Carries requests to the replica of the same service on another node.
pub trait Forward: Send + Sync + 'static {
    /// Asks the replica on `to`, and waits for `time_limit` at most.
    fn ask(&self, to: NodeId, request: LeaderRequest, time_limit: Duration) -> LeaderAnswer;

    /// The node that carries the requests. `None` if no node carries them.
    fn node(&self) -> Option<&ActorSystem> {
        None
    }

    /// The name of a node, if it is known here.
    fn name_of(&self, _node: NodeId) -> Option<PeerName> {
        None
    }

    /// Whether another node can be reached just now, as far as is known here.
    fn reaches(&self, _node: NodeId) -> bool {
        true
    }

    /// Lets nodes that are to vote find the newcomers among them; says who does not reach whom.
    fn introduce(
        &self,
        _voters: BTreeSet<NodeId>,
        _newcomers: BTreeSet<NodeId>,
    ) -> BoxFuture<'static, Result<(), Unfit>> {
        Box::pin(ready(Ok(())))
    }
}

impl dyn Forward {
    /// Counts the outcome of a read or write for the node's share of failures. A caller's own mistakes do not count.
    pub(crate) fn count(&self, request: &LeaderRequest, failure: Option<&ReplicaError>) {
        use ReplicaCause::{NoSpace, Stopped, Timeout};
        let is_work = !matches!(request, LeaderRequest::Change(_) | LeaderRequest::Transfer(_));
        let Some(system) = self.node().filter(|_| is_work) else { return };
        let share = &system.core.outcomes.replicated;
        match failure {
            None => share.succeeded(),
            Some(it) if it.is_passing() || matches!(it.cause, NoSpace | Stopped | Timeout) => {
                share.failed(&format_args!("the error \"{}\"", it.cause));
            }
            Some(_) => {}
        }
    }
}
