//! A lease belongs to the client or node that was granted it. Records the owner, and refuses the lease to others.
//!
//! Leases of programs, of earlier versions and of nodes without a token file have no owner, and clients share them.

use actix_web::HttpRequest;
use futures_util::future::try_join_all;
use synod::protocols::LogIndex;
use synod::services::kv::{
    Compare, Consistency, Expect, KvCause, KvError, LeaseId, LeaseOwner, Operation, OperationResult, Put,
    Read, Txn,
};

use crate::auth::authenticator;
use crate::auth::authenticator::Caller;
use crate::auth::clients::Need;
use crate::backend::service::Map;
use crate::fault::Fault;
use crate::request::deadline::Deadline;

/// The leases of one map, as one request sees them.
pub(crate) struct LeaseOwners<'a> {
    request: &'a HttpRequest,
    map: &'a dyn Map,
    deadline: Deadline,
}

impl<'a> LeaseOwners<'a> {
    pub(crate) fn new(request: &'a HttpRequest, map: &'a dyn Map, deadline: Deadline) -> Self {
        Self { request, map, deadline }
    }

    /// Records the caller as the owner of a lease that was just granted.
    pub(crate) async fn record(&self, lease: LeaseId) -> Result<(), Fault> {
        let Caller::Known(client) = Caller::of(self.request)? else { return Ok(()) };
        let row = LeaseOwner::Client(client.name.clone()).put(lease);
        match self.map.put(row, None, self.deadline.call(None)).await {
            // The retry of a grant may come after the lease has ended.
            Ok(_) | Err(KvError { cause: KvCause::LeaseUnknown, .. }) => Ok(()),
            Err(error) => Err(KvError::unknown(error.cause).into()),
        }
    }

    /// Checks that the caller may keep these leases alive, and write keys with them.
    pub(crate) async fn check_use(&self, leases: &[LeaseId]) -> Result<(), Fault> {
        let check = async |lease| match (self.read(lease).await?.value, Caller::of(self.request)?) {
            (Some(LeaseOwner::Node(node)), _) => Err(of_node(lease, &node)),
            (Some(LeaseOwner::Client(owner)), Caller::Known(client)) if owner != client.name => {
                Err(Fault::Forbidden(format!(
                    "the lease {} belongs to another client: {} needs a lease of its own",
                    lease.0, client.name
                )))
            }
            _ => Ok(()),
        };
        try_join_all(leases.iter().copied().map(check)).await.map(drop)
    }

    /// Checks that the caller may end a lease. `false` if the lease was never granted: a node may get its number at any moment.
    pub(crate) async fn check_end(&self, lease: LeaseId) -> Result<bool, Fault> {
        let Read { value: recorded, index } = self.read(lease).await?;
        let owner = match recorded {
            Some(owner) => Some(owner),
            None => self.mark_shared(lease).await?,
        };
        match (owner, Caller::of(self.request)?) {
            // A lease has the index of its grant as its number. One that has ended may be named by a retry, which gets its first answer.
            (None, _) => Ok(LogIndex(lease.0) <= index),
            (Some(LeaseOwner::Node(node)), _) => Err(of_node(lease, &node)),
            (Some(LeaseOwner::Client(owner)), Caller::Known(client)) if owner == client.name => Ok(true),
            // Its keys vanish, whichever they are.
            (Some(_), _) => authenticator::check(self.request, [Need::Write("")]).map(|()| true),
        }
    }

    async fn read(&self, lease: LeaseId) -> Result<Read<Option<LeaseOwner>>, Fault> {
        let row = self.map.get(LeaseOwner::key(lease), Consistency::Linearizable, self.deadline.left());
        let Read { value, index } = self.deadline.wait(row).await??;
        if let Some(row) = value {
            return Ok(Read { value: Some(LeaseOwner::from_value(&row.value)), index });
        }
        // The time to live of some keys. No client has the empty name.
        let marker = self.map.get(lease.expiry_key(), Consistency::Linearizable, self.deadline.left());
        let marker = self.deadline.wait(marker).await??.value;
        Ok(Read { value: marker.map(|_| LeaseOwner::Client(String::new())), index })
    }

    /// Keeps a node from relying on a lease that it has not recorded yet. Gives the owner, or `None` if there is no such lease.
    async fn mark_shared(&self, lease: LeaseId) -> Result<Option<LeaseOwner>, Fault> {
        let Put { key, value, lease, .. } = LeaseOwner::Shared.put(lease);
        let txn = Txn {
            compare: vec![Compare { key: key.clone(), expect: Expect::Absent }],
            then: vec![Operation::Put { key: key.clone(), value, lease }],
            otherwise: vec![Operation::Get { key }],
        };
        match self.map.txn(txn, self.deadline.call(None)).await {
            Ok(outcome) => Ok(Some(match outcome.results.first() {
                Some(OperationResult::Get(Some(row))) => LeaseOwner::from_value(&row.value),
                _ => LeaseOwner::Shared,
            })),
            Err(KvError { cause: KvCause::LeaseUnknown, .. }) => Ok(None),
            Err(KvError { cause: KvCause::LeaseFull, .. }) => Ok(Some(LeaseOwner::Shared)),
            // The lease itself has not changed.
            Err(error) => Err(KvError::not_executed(error.cause).into()),
        }
    }
}

fn of_node(LeaseId(lease): LeaseId, node: &str) -> Fault {
    Fault::Forbidden(format!(
        "the lease {lease} holds the locks, singletons and names of the node {node}: clients can use their own leases only"
    ))
}
