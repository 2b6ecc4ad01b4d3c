//! The owner of a lease, stored in a reserved row that ends with the lease.
//!
//! The map does not read these rows, so replicas of earlier versions apply them too. Requests of clients are checked before they are proposed.

use std::collections::BTreeSet;

use crate::kv::command::{Answer, Command, Query};
use crate::kv::model::{LeaseId, Operation, Put};
use crate::kv::plain_put::PlainPut;
use crate::state_machine::{ClientCheck, Objection, decode_command};

const OWNER_KEYS: &str = "synod/names/leases/";

/// The owner of a lease. A lease without an owner's row is shared.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaseOwner {
    /// The node of this name. Its locks, singletons and names depend on the lease.
    Node(String),
    /// The HTTP client of this name.
    Client(String),
    /// Nobody. The row keeps a node from relying on a lease that a client is about to end.
    Shared,
}

impl LeaseOwner {
    /// The key of the row that names the owner of a lease.
    #[must_use]
    pub fn key(LeaseId(lease): LeaseId) -> String {
        format!("{OWNER_KEYS}{lease}")
    }

    /// The owner that the value of such a row names.
    #[must_use]
    pub fn from_value(value: &[u8]) -> Self {
        match String::from_utf8_lossy(value).split_once(' ') {
            Some(("node", name)) => Self::Node(name.to_owned()),
            Some(("client", name)) => Self::Client(name.to_owned()),
            _ => Self::Shared,
        }
    }

    /// The write that records this owner for as long as the lease lasts.
    #[must_use]
    pub fn put(&self, lease: LeaseId) -> Put {
        let value = match self {
            Self::Node(name) => format!("node {name}"),
            Self::Client(name) => format!("client {name}"),
            Self::Shared => "shared".to_owned(),
        };
        Put { lease: Some(lease), ..Put::new(Self::key(lease), value) }
    }
}

/// Keeps a client of the cluster from the leases of nodes. `None` if the command names no lease.
pub(super) fn client_check(command: &[u8]) -> Option<ClientCheck<Query, Answer>> {
    if PlainPut::read(command).is_some() {
        return None;
    }
    let mut leases: BTreeSet<LeaseId> = match decode_command(command)? {
        Command::KeepAlive(lease) | Command::Revoke(lease) => [lease].into(),
        Command::Put(put) => put.lease.into_iter().collect(),
        Command::Txn(txn) => txn.then.iter().chain(&txn.otherwise).filter_map(lease_of).collect(),
        Command::Delete { .. } | Command::Grant { .. } | Command::PutFor { .. } => return None,
    };
    // The blank command names it, and no lease has it.
    leases.remove(&LeaseId(0));
    let keys: Vec<String> = leases.into_iter().map(LeaseOwner::key).collect();
    (!keys.is_empty()).then_some((Query::Several(keys), refuse_leases_of_nodes))
}

const fn lease_of(operation: &Operation) -> Option<LeaseId> {
    match operation {
        Operation::Put { lease, .. } => *lease,
        Operation::Delete { .. } | Operation::Get { .. } => None,
    }
}

fn refuse_leases_of_nodes(answer: Answer) -> Result<(), Objection> {
    let Answer::Several(rows) = answer else { return Err(Objection::Unreadable) };
    rows.into_iter().flatten().try_for_each(|row| match LeaseOwner::from_value(&row.value) {
        LeaseOwner::Node(node) => Err(Objection::Forbidden(format!("the lease belongs to the node {node}"))),
        LeaseOwner::Client(_) | LeaseOwner::Shared => Ok(()),
    })
}
