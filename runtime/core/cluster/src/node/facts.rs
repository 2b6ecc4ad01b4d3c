//! The facts that a service reports about data which it keeps in several copies. The verdict follows from them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

const FIRST_MAP: &str = "the first map";

/// What one node knows about one replicated thing, such as a group, a shard or a store.
///
/// A copy counts only if its own node reports it as [`CopyState::Current`], and no other node reports worse of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct CopySet {
    /// The service, as in [`Problem::service`](crate::node::Problem::service).
    pub service: String,
    /// What a sentence calls it, such as `the store carts`. It must be the same on all nodes.
    pub name: String,
    /// Orders the reports of the nodes. `quorums`, `witnesses` and `others` count only in those of the highest epoch.
    pub epoch: (u64, u64),
    /// Sets of members, each with the number of them that reads and writes need. Empty if this node does not know them.
    pub quorums: BTreeSet<(BTreeSet<String>, usize)>,
    /// The members that vote and hold no data.
    pub witnesses: BTreeSet<String>,
    /// The state of this node's copy, if it has one.
    pub own: Option<CopyState>,
    /// What this node knows against the copies of other members, as a leader does.
    pub others: BTreeMap<String, CopyState>,
    /// Whether this node may hold acknowledged writes that no other node has. It must then keep its disk.
    pub has_last_copy: bool,
    /// The command that makes a [`CopyState::Lost`] copy count again. `NODE` stands for the member.
    pub replace_command: Option<String>,
    /// A sentence on what to do if a quorum is lost for good.
    pub recovery_advice: Option<String>,
    /// Tells apart things of one name.
    #[doc(hidden)]
    pub variant: u64,
    /// The pool, if it is a shard.
    #[doc(hidden)]
    pub pool: Option<String>,
    /// The name of the state machine, if this node's replica was found with another state than its leader.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differing_machine: Option<String>,
    /// The nodes that should have a copy by the placement, whether or not they vote.
    #[doc(hidden)]
    #[serde(skip)]
    pub expected: BTreeSet<String>,
}

/// The state of one copy, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CopyState {
    /// It has caught up, and counts for its quorums.
    Current,
    /// It counts for its quorums, but its group has no leader.
    Leaderless,
    /// It is starting, lagging or being filled, and will count without an operator.
    Behind,
    /// Its node lost the data. It counts again only after [`CopySet::replace_command`].
    Lost,
    /// Its disk was set back, so it lacks writes that it acknowledged.
    Reverted,
    /// Its disk has no room.
    Full,
    /// It has stopped.
    #[serde(other)]
    Failed,
}

impl CopySet {
    /// The thing `name` of `service`, of which nothing is known yet.
    pub fn new(service: impl Into<String>, name: impl Into<String>) -> Self {
        Self { service: service.into(), name: name.into(), ..Self::default() }
    }

    /// Adds a set of members of which `needed` must work. A joint configuration has two, a ring one for each set of owners.
    pub fn add_quorum(&mut self, members: impl IntoIterator<Item = impl ToString>, needed: usize) {
        self.quorums.insert((members.into_iter().map(|member| member.to_string()).collect(), needed));
    }

    #[doc(hidden)]
    pub fn add_majority(&mut self, members: BTreeSet<String>) {
        let needed = members.len() / 2 + 1;
        self.quorums.insert((members, needed));
    }

    #[doc(hidden)]
    pub fn of_first_map() -> Self {
        Self {
            replace_command: Some("synod member replace NODE".to_owned()),
            recovery_advice: Some("If most voters are lost for good, see `synod recover --help`.".to_owned()),
            ..Self::new("cluster", FIRST_MAP)
        }
    }

    #[doc(hidden)]
    pub fn is_first_map(&self) -> bool {
        self.name == FIRST_MAP
    }

    #[doc(hidden)]
    pub fn of_shard(pool: &str, shard: u32) -> Self {
        Self {
            pool: Some(pool.to_owned()),
            ..Self::new("shards", format!("shard {shard} of the pool {pool}"))
        }
    }
}
