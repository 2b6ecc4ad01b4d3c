//! The list of groups: rows of the cluster's first map.
//!
//! A group that is taken out leaves one row for each node, which that node deletes when nothing of the group is left on it. So a node
//! that was down hears of it too, and nothing is ever removed because something is missing from the list.
//!
//! A node whose log replaces a lost one has a row that names the present one. What comes into the list after that row was never on the
//! lost disk: the log had its name before the row was written, and nobody runs a group that is not in the list.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_protocols::raft::Restoration;
use synod_protocols::{LogIndex, StoreId};
use synod_transport::PeerName;
use synod_wire::{Form, decode, encode};

use crate::groups::error::GroupError;
use crate::kv::{
    Call, Compare, Consistency, Expect, KeyValue, Kv, KvCause, KvError, Operation, Put, PutOutcome, Txn,
    Versioned,
};
use crate::node::{Founders, KV};
use crate::row_requests;

const LISTED: &str = "synod/groups/listed/";
const ENDED: &str = "synod/groups/ended/";
const LOGS: &str = "synod/groups/logs/";
/// The groups that have had a leader. Clients that list keys do not see these rows.
pub const FOUNDED: &str = "synod/names/founded/";
const ROW_LIMIT: usize = 1 << 20;

/// A group in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// Who has founded it. Who its members are by now it knows itself.
    pub founders: Founders,
    /// The index at which the first map took it into the list: a later group of the same name has another one.
    pub index: LogIndex,
}

/// The list, in the first map.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    first: Kv,
}

#[derive(Serialize, Deserialize)]
struct GroupRow {
    voters: Vec<String>,
    witnesses: Vec<String>,
}

impl Listed {
    /// The name under which nodes run the group as a replicated service. It is never used again, whatever groups come later.
    #[must_use]
    pub fn service(&self) -> String {
        format!("{KV}/{}/{}", self.name, self.index)
    }

    /// Where it stands in the first map.
    #[doc(hidden)]
    pub fn key(name: &str) -> String {
        format!("{LISTED}{name}")
    }

    /// Reads its row.
    #[doc(hidden)]
    pub fn read(name: &str, value: &[u8], index: LogIndex) -> Option<Self> {
        let row: GroupRow = decode(value, ROW_LIMIT).ok()?;
        let names = |names: &[String]| names.iter().map(|name| PeerName::new(name)).collect::<Option<_>>();
        let founders = Founders { voters: names(&row.voters)?, witnesses: names(&row.witnesses)? };
        Some(Self { name: name.to_owned(), founders, index })
    }

    /// The step that writes its row.
    #[doc(hidden)]
    pub fn row(&self) -> Result<Operation, GroupError> {
        Ok(Operation::Put { key: Self::key(&self.name), value: written(&self.founders)?, lease: None })
    }

    /// The steps after which the list has a group of the same name that `founder` alone has founded, and `founder` removes what it has of this
    /// one.
    #[doc(hidden)]
    pub fn refounded(&self, founder: &PeerName) -> Result<[Operation; 2], GroupError> {
        let founders = Founders { voters: vec![founder.clone()], witnesses: Vec::new() };
        let listed = Self { founders, ..self.clone() }.row()?;
        let key = ended(founder, &self.service());
        Ok([listed, Operation::Put { key, value: Bytes::new(), lease: None }])
    }
}

impl Directory {
    pub(super) const fn new(first: Kv) -> Self {
        Self { first }
    }

    /// Takes a group into the list; with whether it was not there.
    pub(super) async fn add(
        &self,
        name: &str,
        founders: &Founders,
        call: Call,
    ) -> Result<(Listed, bool), GroupError> {
        let put = Put { expect: Expect::Absent, ..Put::new(Listed::key(name), written(founders)?) };
        match self.first.put(put, call).await? {
            PutOutcome::Created { index } | PutOutcome::Replaced { index } => {
                Ok((Listed { name: name.to_owned(), founders: founders.clone(), index }, true))
            }
            PutOutcome::Conflict { present: Some(Versioned { value, index }), .. } => {
                match Listed::read(name, &value, index) {
                    Some(group) if group.founders == *founders => Ok((group, false)),
                    // A restore or recovery has given it other founders than the program did.
                    Some(group) if Restoration::parts(LogIndex(index.0 - 1), index) => Ok((group, false)),
                    _ => Err(GroupError::Taken(name.to_owned())),
                }
            }
            // It was removed while its row was looked at once more.
            PutOutcome::Conflict { present: None, .. } => Err(KvError::not_executed(KvCause::Busy).into()),
        }
    }

    /// Takes a group out of the list and tells each of `nodes` to remove it; says whether the list was as `group` has it.
    pub(super) async fn remove(
        &self,
        group: &Listed,
        nodes: &BTreeSet<PeerName>,
        call: Call,
    ) -> Result<bool, KvError> {
        let key = Listed::key(&group.name);
        let told =
            |node| Operation::Put { key: ended(node, &group.service()), value: Bytes::new(), lease: None };
        let compare = vec![Compare { key: key.clone(), expect: Expect::Index(group.index) }];
        let deleted = [key, format!("{FOUNDED}{}", group.service())].map(|key| Operation::Delete { key });
        let then = deleted.into_iter().chain(nodes.iter().map(told)).collect();
        let outcome = self.first.txn(Txn { compare, then, otherwise: Vec::new() }, call).await?;
        Ok(outcome.succeeded)
    }

    /// One group, if it is in the list.
    pub(super) async fn find(&self, name: &str) -> Result<Option<Listed>, KvError> {
        let row = self.first.get(&Listed::key(name), Consistency::Linearizable).await?.value;
        Ok(row.and_then(|row| Listed::read(name, &row.value, row.index)))
    }

    /// All groups, in the order of their names.
    pub(super) async fn groups(&self) -> Result<Vec<Listed>, KvError> {
        let rows = self.rows(LISTED).await?;
        Ok(rows.iter().filter_map(|(name, row)| Listed::read(name, &row.value, row.index)).collect())
    }

    /// The services of the groups that have had a leader since the first map was founded, restored or recovered.
    pub(super) async fn founded(&self) -> Result<BTreeSet<String>, KvError> {
        let rows = self.rows(FOUNDED).await?;
        let index = self.first.get(FOUNDED, Consistency::Linearizable).await?.index;
        let present = rows.into_iter().filter(|(_, row)| !Restoration::parts(row.index, index));
        Ok(present.map(|(service, _)| service).collect())
    }

    /// Notes that a group has had a leader, unless it was removed.
    pub(super) async fn mark_founded(&self, group: &Listed, call: Call) -> Result<(), KvError> {
        let compare = vec![Compare { key: Listed::key(&group.name), expect: Expect::Index(group.index) }];
        let key = format!("{FOUNDED}{}", group.service());
        let then = vec![Operation::Put { key, value: Bytes::new(), lease: None }];
        self.first.txn(Txn { compare, then, otherwise: Vec::new() }, call).await.map(drop)
    }

    /// The services of which a node still has to remove what it has.
    pub(super) async fn ended(&self, node: &PeerName) -> Result<Vec<String>, KvError> {
        let rows = self.rows(&ended(node, "")).await?;
        Ok(rows.into_iter().map(|(service, _)| service).filter(|service| is_of_group(service)).collect())
    }

    /// Says that a node has removed what it had of a service.
    pub(super) async fn forget(&self, node: &PeerName, service: &str) -> Result<(), KvError> {
        self.first.delete(&ended(node, service), Expect::Any, Call::default()).await.map(drop)
    }

    /// The index from which on the first map knows the present log of a node, which it is told if it does not; `None` while it takes
    /// no writes.
    pub(super) async fn knows_log(&self, node: &PeerName, log: StoreId) -> Result<Option<LogIndex>, KvError> {
        let (key, value) = (format!("{LOGS}{node}"), Bytes::from(log.to_string()));
        let row = self.first.get(&key, Consistency::Linearizable).await?.value;
        if let Some(row) = row.filter(|row| row.value == value) {
            return Ok(Some(row.index));
        }
        let put = Put::new(key, value);
        match self.first.put(put, Call::default()).await {
            Ok(PutOutcome::Created { index } | PutOutcome::Replaced { index }) => Ok(Some(index)),
            Ok(PutOutcome::Conflict { .. }) | Err(_) => Ok(None),
        }
    }

    /// All rows below `prefix`, with what follows it in their keys.
    async fn rows(&self, prefix: &str) -> Result<Vec<(String, KeyValue)>, KvError> {
        let rows = row_requests::list(&self.first, prefix).await?;
        Ok(rows.into_iter().map(|row| (row.key[prefix.len()..].to_owned(), row)).collect())
    }
}

/// All groups of a cluster, in the order of their names.
pub async fn listed_groups(first: &Kv) -> Result<Vec<Listed>, KvError> {
    Directory::new(first.clone()).groups().await
}

/// Whether a service was that of a group in the list. A row about another one is nobody's order: to remove a service is for good.
pub fn is_of_group(service: &str) -> bool {
    let group = service.strip_prefix(KV).and_then(|rest| rest.strip_prefix('/')?.rsplit_once('/'));
    group.is_some_and(|(name, index)| !name.is_empty() && index.parse::<u64>().is_ok())
}

fn ended(node: &PeerName, service: &str) -> String {
    format!("{ENDED}{node}/{service}")
}

fn written(founders: &Founders) -> Result<Bytes, GroupError> {
    let names = |names: &[PeerName]| names.iter().map(ToString::to_string).collect();
    let row = GroupRow { voters: names(&founders.voters), witnesses: names(&founders.witnesses) };
    let mut value = BytesMut::new();
    encode(&row, Form::Named, &mut value).map_err(|error| GroupError::Founders(error.to_string()))?;
    Ok(value.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_but_a_group_is_removed_by_the_list() {
        let group = Listed { name: "orders".into(), founders: Founders::default(), index: LogIndex(7) };
        assert!(is_of_group(&group.service()));
        for other in ["kv", "kv/", "kv/7", "kv/orders", "kv/orders/", "kv//7", "orders/7", "kvx/orders/7"] {
            assert!(!is_of_group(other), "{other}");
        }
    }
}
