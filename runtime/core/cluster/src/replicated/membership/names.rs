//! The names of a group's members. Protocol machines use only their numbers.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use synod_actors::links::Links;
use synod_protocols::NodeId;
use synod_protocols::raft::Membership;
use synod_transport::PeerName;

use crate::node::KV;

/// How the names of the groups of shards begin.
pub const SHARD_GROUPS: &str = "synod/entities/";
/// How the names of the state machines begin whose members follow the voters.
pub const VOTER_MACHINES: &str = "synod/machines/";

/// The names of one replica, its service and its group's members.
#[derive(Clone, Default)]
pub struct Names {
    /// The service.
    pub service: Arc<str>,
    /// The node of this replica.
    pub node: Arc<str>,
    /// All members that this node was told of.
    pub members: Arc<BTreeMap<NodeId, PeerName>>,
    /// Where those stand that came later.
    pub(crate) links: Arc<Links>,
}

impl Names {
    /// The name of a member; its number, if nobody has told it.
    #[must_use]
    pub fn of(&self, member: NodeId) -> String {
        self.find(member).map_or_else(|| member.to_string(), |name| name.to_string())
    }

    /// The name of a node that is a member, or has been linked with this one.
    pub(crate) fn find(&self, node: NodeId) -> Option<PeerName> {
        self.members.get(&node).cloned().or_else(|| self.links.name_of(node))
    }
}

/// The pool and number of the shard, if the service is one.
pub(crate) fn shard_of(service: &str) -> Option<(&str, u32)> {
    let rest = service.strip_prefix(SHARD_GROUPS)?;
    let (pool, number) = rest.rsplit_once('/').unwrap_or(("default", rest));
    Some((pool, number.parse().ok()?))
}

/// Whether the service re-adds a member with a new disk without an operator.
pub(crate) fn readds_members(service: &str) -> bool {
    service.starts_with(SHARD_GROUPS) || service.starts_with(VOTER_MACHINES)
}

/// The name of the listed group, if the service is one.
pub(crate) fn group_of(service: &str) -> Option<&str> {
    Some(service.strip_prefix(KV)?.strip_prefix('/')?.rsplit_once('/')?.0)
}

/// The sorted names of the members in an encoded configuration. A member whose name is unknown appears by its number.
pub fn member_names(configuration: &[u8], find: impl Fn(NodeId) -> Option<PeerName>) -> Vec<String> {
    let membership = Membership::decode(configuration);
    let name = |member: &NodeId| find(*member).map_or_else(|| member.to_string(), |name| name.to_string());
    let mut names: Vec<String> = membership.iter().flat_map(|it| it.members().keys()).map(name).collect();
    names.sort();
    names
}

impl fmt::Debug for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, node, members, links: _ } = self;
        f.debug_struct("Names")
            .field("service", service)
            .field("node", node)
            .field("members", members)
            .finish_non_exhaustive()
    }
}
