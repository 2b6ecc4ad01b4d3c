//! The traits through which the gateway's own handlers use a node and its maps.
//!
//! Answers are local futures: a handler runs to its end on the thread that took its connection.

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::LocalBoxStream;
use futures_util::{FutureExt, StreamExt};
use synod::node::{Founders, GroupError, Listed, Node};
use synod::protocols::{LogIndex, NodeId};
use synod::services::entities::{Entities, Pools};
use synod::services::kv::{
    Call, Consistency, DeleteOutcome, Event, Expect, KeyValue, Kv, KvError, LeaseId, Put, PutOutcome, Range,
    Read, Txn, TxnOutcome, Versioned,
};
use synod::services::members::{ClusterMember, ClusterStatus, DepartureError};
use synod::services::registers::Registers;
use synod::services::replicated::{ReplicaCause, ReplicaError};
use synod::telemetry::Metrics;

use crate::backend::roster::{Members, Roster};
use crate::backend::status::Status;

/// What is answered later, or why it is not.
pub type Answer<T, E = KvError> = LocalBoxFuture<'static, Result<T, E>>;

/// A node, as HTTP shows it.
///
/// It gets no further methods: the handler of a new [`Route`](crate::Route) finds its service on the node.
pub trait Service: Send + Sync + 'static {
    /// The replicated map.
    fn map(&self) -> &dyn Map;

    /// How the node stands.
    ///
    /// # Errors
    /// The sentence says why the node cannot tell.
    fn status(&self) -> Answer<Status, String>;

    /// A backup of the node's state that contains everything acknowledged before.
    fn backup(&self, deadline: Duration) -> Answer<Backup>;

    /// Lets the node write a snapshot of its state; gives the last index it contains.
    fn snapshot(&self) -> Answer<LogIndex>;

    /// Who the members of the group are.
    ///
    /// # Errors
    /// The sentence says why the node cannot tell.
    fn members(&self) -> Answer<Members, String>;

    /// Leads the group to other members; gives the index from which it is done.
    fn change_members(&self, wanted: Roster, deadline: Duration) -> Answer<LogIndex, Unchanged>;

    /// Lets leadership be handed over, to the member of this name or to the one that is furthest along; gives the new leader.
    fn transfer(&self, to: Option<String>, deadline: Duration) -> Answer<String, Unchanged>;

    /// The same node with the map of another group, if there is one of the name.
    fn group(&self, name: String, deadline: Duration) -> Answer<Option<Arc<dyn Service>>, GroupError>;

    /// The groups beside the first map.
    fn groups(&self) -> Answer<Vec<Listed>, GroupError>;

    /// Makes a group, founded by the members of the first map unless others are named; says whether it was not there.
    fn add_group(
        &self,
        name: String,
        founders: Option<Founders>,
        deadline: Duration,
    ) -> Answer<(Listed, bool), GroupError>;

    /// Removes a group with everything in it, if it has that `index` where one is given; says whether there was one.
    fn remove_group(
        &self,
        name: String,
        index: Option<LogIndex>,
        deadline: Duration,
    ) -> Answer<bool, GroupError>;

    /// A store of registers, if this node reaches one of the name.
    fn registers(&self, _store: &str) -> Option<Registers> {
        None
    }

    /// The cluster's entities, if this node hosts or reaches them.
    fn entities(&self) -> Option<Arc<Entities>> {
        None
    }

    /// All pools of shards, if this node reaches them.
    fn pools(&self) -> Option<Arc<Pools>> {
        None
    }

    /// How the cluster stands, once its view is later than `after` or the time is up. By default it has no members.
    fn nodes(&self, _after: u64, _deadline: Duration) -> Answer<ClusterStatus, Infallible> {
        ready(Ok(ClusterStatus::default())).boxed_local()
    }

    /// Lets a running node leave the cluster.
    fn drain_node(&self, name: String) -> Answer<ClusterMember, DepartureError> {
        ready(Err(DepartureError::Unknown(name))).boxed_local()
    }

    /// Strikes off a node that is down.
    fn remove_node(&self, name: String) -> Answer<ClusterMember, DepartureError> {
        ready(Err(DepartureError::Unknown(name))).boxed_local()
    }

    /// Where the gateway counts, and what `/metrics` prints.
    fn metrics(&self) -> &Metrics;

    /// The node itself, whose services report their problems to `/readyz` and `/status`.
    fn node(&self) -> Option<Node> {
        None
    }
}

/// A change of members or of the leader that was refused or cut short, told by the names of nodes.
#[derive(Debug, thiserror::Error)]
#[error("{words}")]
pub struct Unchanged {
    /// What the group said, by the numbers of nodes.
    pub error: ReplicaError,
    words: String,
}

impl Unchanged {
    /// Tells `error` with nodes called as `name` says.
    #[must_use]
    pub fn new(error: ReplicaError, name: impl Fn(NodeId) -> String) -> Self {
        let words = match &error.cause {
            ReplicaCause::Members(unfit) => unfit.told(name),
            ReplicaCause::Successor(reason) => reason.told(name),
            _ => error.to_string(),
        };
        Self { error, words }
    }
}

/// A backup that is being taken.
pub struct Backup {
    /// The last entry whose effect it contains.
    pub index: LogIndex,
    /// How many bytes it has.
    pub length: u64,
    /// Its bytes.
    pub pieces: LocalBoxStream<'static, io::Result<Bytes>>,
}

/// The replicated map, as HTTP uses it.
pub trait Map: Send + Sync + 'static {
    /// Writes a key, which vanishes after `ttl` where that is given. The error says whether the write may have taken place.
    fn put(&self, put: Put, ttl: Option<Duration>, call: Call) -> Answer<PutOutcome>;

    /// Grants a lease that runs out so long after it was granted or last kept alive.
    fn grant(&self, ttl: Duration, call: Call) -> Answer<LeaseId>;

    /// Puts off the end of a lease by its whole time to live.
    fn keep_alive(&self, lease: LeaseId, call: Call) -> Answer<()>;

    /// Ends a lease; its keys vanish.
    fn revoke(&self, lease: LeaseId, call: Call) -> Answer<()>;

    /// Deletes a key. The error says whether the deletion may have taken place.
    fn delete(&self, key: String, expect: Expect, call: Call) -> Answer<DeleteOutcome>;

    /// Does several steps as one, if conditions hold. The error says whether it may have been done.
    fn txn(&self, txn: Txn, call: Call) -> Answer<TxnOutcome>;

    /// Reads a key.
    fn get(
        &self,
        key: String,
        consistency: Consistency,
        deadline: Duration,
    ) -> Answer<Read<Option<Versioned>>>;

    /// Reads keys in order.
    fn range(
        &self,
        range: Range,
        consistency: Consistency,
        deadline: Duration,
    ) -> Answer<Read<Vec<KeyValue>>>;

    /// Tells every change of keys that begin with `prefix` from the index `from` on, or from the next change on.
    ///
    /// # Errors
    /// With the cause `Compacted` when the history from there on is no longer held.
    fn watch(
        &self,
        prefix: &str,
        from: Option<LogIndex>,
    ) -> Result<LocalBoxStream<'static, Result<Event, KvError>>, KvError>;
}

impl Map for Kv {
    fn put(&self, put: Put, ttl: Option<Duration>, call: Call) -> Answer<PutOutcome> {
        let kv = self.clone();
        async move {
            match ttl {
                Some(ttl) => kv.put_for(put, ttl, call).await,
                None => kv.put(put, call).await,
            }
        }
        .boxed_local()
    }

    fn grant(&self, ttl: Duration, call: Call) -> Answer<LeaseId> {
        let kv = self.clone();
        async move { kv.grant(ttl, call).await }.boxed_local()
    }

    fn keep_alive(&self, lease: LeaseId, call: Call) -> Answer<()> {
        let kv = self.clone();
        async move { kv.keep_alive(lease, call).await }.boxed_local()
    }

    fn revoke(&self, lease: LeaseId, call: Call) -> Answer<()> {
        let kv = self.clone();
        async move { kv.revoke(lease, call).await }.boxed_local()
    }

    fn delete(&self, key: String, expect: Expect, call: Call) -> Answer<DeleteOutcome> {
        let kv = self.clone();
        async move { kv.delete(&key, expect, call).await }.boxed_local()
    }

    fn txn(&self, txn: Txn, call: Call) -> Answer<TxnOutcome> {
        let kv = self.clone();
        async move { kv.txn(txn, call).await }.boxed_local()
    }

    fn get(
        &self,
        key: String,
        consistency: Consistency,
        deadline: Duration,
    ) -> Answer<Read<Option<Versioned>>> {
        let kv = self.clone();
        async move { kv.get_within(deadline, &key, consistency).await }.boxed_local()
    }

    fn range(
        &self,
        range: Range,
        consistency: Consistency,
        deadline: Duration,
    ) -> Answer<Read<Vec<KeyValue>>> {
        let kv = self.clone();
        async move { kv.range_within(deadline, range, consistency).await }.boxed_local()
    }

    fn watch(
        &self,
        prefix: &str,
        from: Option<LogIndex>,
    ) -> Result<LocalBoxStream<'static, Result<Event, KvError>>, KvError> {
        Ok(Self::watch(self, prefix, from)?.boxed_local())
    }
}
