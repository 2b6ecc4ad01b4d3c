//! Agrees on the founders of a state machine: the voters at the time when most of them have declared it.
//!
//! The founders of the cluster would not do, because they may have left by then.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_protocols::StoreId;
use synod_protocols::raft::Restoration;
use synod_wire::{decode, encode_body};

use crate::kv::{Consistency, Read};
use crate::members::Cluster;
use crate::node::Node;
use crate::replicated::Group;
use crate::row_requests::compare_and_set;

/// Below the prefix of groups, whose rows a recovery carries over.
pub const MACHINE_KEYS: &str = "synod/names/founded/machines/";
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The value of a machine's row. It no longer changes once it has voters. New fields go last and have defaults.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct MachineFounders {
    /// The voters and witnesses that declared it before the founding, each with its log.
    declared: BTreeMap<String, StoreId>,
    pub(super) voters: BTreeSet<String>,
    witnesses: BTreeSet<String>,
}

impl MachineFounders {
    /// Reads the row, and adds this node's declaration if that counts. `None` means to try again.
    pub(super) async fn declare(cluster: &Cluster, name: &str) -> Option<Self> {
        let (map, key) = (cluster.map(), format!("{MACHINE_KEYS}{name}"));
        let Read { value: row, index } = map.get(&key, Consistency::Linearizable).await.ok()?;
        // A row from before a restore names the nodes of another cluster.
        let before = match row.as_ref().filter(|row| !Restoration::parts(row.index, index)) {
            Some(row) => decode(&row.value, usize::MAX).ok()?,
            None => Self::default(),
        };
        if !before.voters.is_empty() {
            return Some(before);
        }
        let status = Some(cluster.status().await).filter(|it| it.leader.is_some())?;
        let [voters, witnesses]: [BTreeSet<String>; 2] =
            [status.voters, status.witnesses].map(|names| names.iter().map(ToString::to_string).collect());
        let (electors, own, mut next) = (&voters | &witnesses, cluster.system().name(), before.clone());
        if electors.contains(own.as_str()) {
            next.declared.insert(own.to_string(), cluster.node()?.log_identity().ok()?);
            if 2 * electors.iter().filter(|it| next.declared.contains_key(*it)).count() > electors.len() {
                (next.voters, next.witnesses) = (voters, witnesses);
            }
        }
        let write =
            compare_and_set(map, &key, row.map(|row| row.index), Some(encode_body(&next)), WRITE_TIMEOUT);
        (next == before || write.await.ok()?).then_some(next)
    }

    /// The group as `node` starts it. Unless it is a founder, it waits to be added.
    pub(super) fn group(&self, node: &Node, cluster: &Cluster) -> Group {
        let (mut group, name) = (Group::of(&self.voters), node.name().to_string());
        group.is_younger_than_log =
            node.log_identity().is_ok_and(|log| self.declared.get(&name) == Some(&log));
        if self.voters.contains(&name) || self.witnesses.contains(&name) {
            group.witnesses(&self.witnesses)
        } else if cluster.founders().witnesses.contains(node.name()) {
            // A witness never stands for election, so its own list of founders decides nothing.
            group.witnesses(self.witnesses.iter().chain([&name]))
        } else {
            group.witnesses(&self.witnesses).others([name])
        }
    }
}
