//! [`Forward`]: the interface through which a node sends requests to the leader.
//!
//! Not tied to actors: whoever carries the requests implements [`Forward`], and gives them to the leader's [`Replica`](crate::services::replicated::Replica).

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;

use crate::actor::ActorSystem;
use crate::services::replicated::error::{ReplicaCause, ReplicaError};
use crate::services::replicated::membership::change::Change;
use crate::services::replicated::membership::unfit::Unfit;
use crate::services::replicated::proof::Proof;
use crate::services::replicated::request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};

/// What a replica answers, or why it does not.
pub type LeaderAnswer = BoxFuture<'static, Result<LeaderReply, ReplicaError>>;

type ForwardFuture<T> = BoxFuture<'static, Result<T, ReplicaError>>;

/// Carries requests to the replica of the same service on another node.
pub trait Forward: Send + Sync + 'static {
    /// Asks the replica on `to`, and waits for `time_limit` at most. Implement this method.
    ///
    /// The default serves programs of release 815b648, which implement five hidden methods instead. Their defaults call this one.
    fn ask(&self, to: NodeId, request: LeaderRequest, time_limit: Duration) -> LeaderAnswer {
        match request {
            LeaderRequest::Execute(request) => {
                Box::pin(self.execute(to, request, time_limit).map_ok(LeaderReply::Executed))
            }
            LeaderRequest::Query(query) => {
                Box::pin(self.query(to, query, time_limit).map_ok(LeaderReply::Queried))
            }
            LeaderRequest::Change(change) => {
                Box::pin(self.change(to, change, time_limit).map_ok(LeaderReply::Index))
            }
            LeaderRequest::Transfer(successor) => {
                Box::pin(self.transfer(to, successor, time_limit).map_ok(LeaderReply::Leader))
            }
            LeaderRequest::ReadIndex(proof) => {
                Box::pin(self.read_index(to, proof, time_limit).map_ok(LeaderReply::Index))
            }
        }
    }

    #[doc(hidden)]
    fn execute(&self, to: NodeId, request: Execute, time_limit: Duration) -> ForwardFuture<Executed> {
        Box::pin(self.ask(to, LeaderRequest::Execute(request), time_limit).map(|reply| reply?.executed()))
    }

    #[doc(hidden)]
    fn query(&self, to: NodeId, query: Ask, time_limit: Duration) -> ForwardFuture<Queried> {
        Box::pin(self.ask(to, LeaderRequest::Query(query), time_limit).map(|reply| reply?.queried()))
    }

    #[doc(hidden)]
    fn change(&self, to: NodeId, change: Change, time_limit: Duration) -> ForwardFuture<LogIndex> {
        Box::pin(self.ask(to, LeaderRequest::Change(change), time_limit).map(|reply| reply?.index()))
    }

    #[doc(hidden)]
    fn transfer(&self, to: NodeId, successor: Option<NodeId>, time_limit: Duration) -> ForwardFuture<NodeId> {
        Box::pin(self.ask(to, LeaderRequest::Transfer(successor), time_limit).map(|reply| reply?.leader()))
    }

    #[doc(hidden)]
    fn read_index(&self, to: NodeId, proof: Proof, time_limit: Duration) -> ForwardFuture<LogIndex> {
        Box::pin(self.ask(to, LeaderRequest::ReadIndex(proof), time_limit).map(|reply| reply?.index()))
    }

    /// The name of a member that would stop at a command in which an option holds nothing: its version cannot read that. `None` if none is known.
    fn refuses_hollow(&self) -> Option<String> {
        None
    }

    /// The node that carries the requests, and the members that it was told of. `None` if no node carries them.
    fn node(&self) -> Option<(&ActorSystem, &BTreeMap<NodeId, PeerName>)> {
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
        let Some((system, _)) = self.node().filter(|_| is_work) else { return };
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
