//! The messages between nodes about the members of their cluster.

use std::collections::{BTreeMap, BTreeSet};

use actix::Message;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};
use synod_protocols::NodeId;
use synod_transport::PeerName;

use crate::members::fencing::row::KnownFences;
use crate::members::fencing::state::FitnessReport;
use crate::members::view::{ClusterMember, View};
use crate::node::Founders;

/// Asks for the members. The answer comes when there is a later view than `after`, or after some seconds.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "MembersReply")]
#[wire(id = "synod.members.Ask")]
pub(crate) struct AskMembers {
    pub(crate) after: u64,
    /// The node that asks.
    pub(crate) name: String,
}

/// Like [`AskMembers`], but the answer has only the members that changed after the view `after`.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "ViewChanges")]
#[wire(id = "synod.members.AskChanges")]
pub(crate) struct AskViewChanges {
    pub(crate) after: u64,
}

/// Asks a voter whether a key of the first map was last written at `index`.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "bool")]
#[wire(id = "synod.members.ConfirmRow")]
pub(crate) struct ConfirmRow {
    pub(crate) key: String,
    pub(crate) index: u64,
}

/// Tells which members a node cannot reach: all of them, each time.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "synod.members.Report")]
pub(crate) struct ReportUnreachable {
    /// The node that tells it.
    pub(crate) name: String,
    pub(crate) unreachable: Vec<String>,
}

/// Asks which of these members run steadily. The receiver answers for itself, and asks those that it has links to. Version 0.2 lacks it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "BTreeSet<NodeId>")]
#[wire(id = "synod.members.FindSteady")]
pub(crate) struct FindSteady {
    pub(crate) nodes: BTreeSet<NodeId>,
}

/// Reports a member's broken links, bad disk and delays. Version 0.2 lacks it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "KnownFences")]
#[wire(id = "synod.members.ReportFitness")]
pub(crate) struct ReportFitness {
    pub(crate) report: FitnessReport,
    /// Whether the receiver is to pass it on to the voters.
    pub(crate) is_relayed: bool,
}

interface!(
    // A node that the others took for dead has to learn that, and to come back.
    #[in_quarantine]
    pub(crate) Members = "synod.members" {
        AskMembers, ReportUnreachable, AskViewChanges, ConfirmRow, FindSteady, ReportFitness
    }
);

/// What a node knows of the members.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct MembersReply {
    /// The number of the view.
    pub(crate) number: u64,
    pub(crate) members: BTreeMap<String, ClusterMember>,
    /// Who founded the first map.
    pub(crate) founders: MapMembers,
    /// Who holds the first map now.
    pub(crate) core: MapMembers,
    /// Who leads it.
    pub(crate) leader: Option<String>,
    /// Where the node that answers reaches the one that asks.
    pub(crate) seen_at: Option<String>,
    /// Which members each node cannot reach.
    pub(crate) unreachable: BTreeMap<String, Vec<String>>,
}

/// How a view differs from an earlier one.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct ViewChanges {
    /// The number of the view.
    pub(crate) number: u64,
    /// How many members it has. It shows that rows were deleted.
    pub(crate) count: u64,
    pub(crate) changed: BTreeMap<String, ClusterMember>,
    /// Who holds the first map now.
    pub(crate) core: MapMembers,
    /// Who leads it.
    pub(crate) leader: Option<String>,
    /// Version 0.2 neither sends nor reads this.
    #[serde(default)]
    pub(crate) fences: KnownFences,
}

/// The members of the first map, by duty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) struct MapMembers {
    pub(crate) voters: Vec<String>,
    pub(crate) witnesses: Vec<String>,
}

impl MembersReply {
    /// The view it tells of.
    pub(crate) fn view(&self) -> View {
        let member = |(name, member): (&String, &ClusterMember)| Some((PeerName::new(name)?, member.clone()));
        View { number: self.number, members: self.members.iter().filter_map(member).collect() }
    }
}

impl ViewChanges {
    /// The later one of `before` and the view that this tells of. `None` if `before` has members that are forgotten by now.
    pub(crate) fn applied_to(self, before: &View) -> Option<View> {
        let mut view = before.clone();
        if self.number <= before.number {
            return Some(view);
        }
        let changed = self.changed.into_iter();
        view.number = self.number;
        view.members.extend(changed.filter_map(|(name, member)| Some((PeerName::new(&name)?, member))));
        (view.members.len() as u64 == self.count).then_some(view)
    }
}

impl MapMembers {
    /// The same as a configuration has it.
    pub(crate) fn founders(&self) -> Founders {
        let names = |names: &[String]| names.iter().filter_map(|name| PeerName::new(name)).collect();
        Founders { voters: names(&self.voters), witnesses: names(&self.witnesses) }
    }

    /// Whether `node` is the only member.
    pub(crate) fn is_only(&self, node: &PeerName) -> bool {
        self.voters == [node.as_str()] && self.witnesses.is_empty()
    }

    pub(crate) fn of(founders: &Founders) -> Self {
        let names = |names: &[PeerName]| names.iter().map(ToString::to_string).collect();
        Self { voters: names(&founders.voters), witnesses: names(&founders.witnesses) }
    }
}
