//! The questions and reports. They travel as JSON, which is the form of a service's status, and lets later versions add fields.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use synod::actix::Message;
use synod::internal::cluster::cluster_facts::NodeDelays;
use synod::internal::telemetry::{LoadRanking, NodeLoad};
use synod::{Wire, interface};

use crate::recording::counts::NamedFigures;
use crate::recording::events::EventKind;
use crate::recording::problems::OpenProblem;
use crate::recording::samples::Steps;
use crate::recording::subjects::Subject;

/// The name of the actor on each node.
pub(super) const ACTOR: &str = "synod/dashboard";
/// The key in a report of statuses whose value lists the program's own services.
pub(crate) const OWN_SERVICES: &str = "";

/// The limits shrink with the number of members, so that all reports together stay small.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Question {
    /// Gives a [`HealthReport`].
    Health,
    /// Gives a `SampleReport`.
    Samples(Steps),
    /// Gives a [`GroupReport`] for each replica, with lags.
    Groups,
    /// Gives a [`GroupReport`] for each shard of a pool, with its entities.
    Shards { pool: String },
    /// Gives a [`FigureReport`].
    Figures { subjects: Vec<Subject>, rows_max: usize },
    /// Gives the status of each service by its name.
    Statuses {
        bytes_max: usize,
        /// Whether the report also has [`OWN_SERVICES`]. Nodes of release 0.4.0 neither ask for that nor answer it.
        #[serde(default)]
        lists_own: bool,
    },
    /// Gives a list of `ObservedEvent`.
    Events { kind: Option<EventKind>, count: usize },
    /// Gives a [`LoadReport`].
    Load { rows_max: usize },
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LoadReport {
    /// Its sums of asks are those of one second.
    pub(crate) load: NodeLoad,
    pub(crate) delays: NodeDelays,
    pub(crate) cores_used: Option<f64>,
    pub(crate) cores: Option<usize>,
    pub(crate) cpu_limit: Option<f64>,
}

impl LoadReport {
    /// Shortens the tables whose rows name kinds, ids, routes or callers.
    pub(crate) fn keep_names(&mut self, rows_max: usize) {
        let NodeLoad { entities, methods, routes, callers, .. } = &mut self.load;
        LoadRanking::Time.sort(routes);
        LoadRanking::Calls.sort(callers);
        for rows in [entities, methods, routes, callers] {
            rows.truncate(rows_max);
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HealthReport {
    pub(crate) uptime_ms: u64,
    pub(crate) problems: Vec<OpenProblem>,
    pub(crate) replicas: usize,
    pub(crate) leads: usize,
    pub(crate) per_second: f64,
    /// The term and leader of the node's replica of the first map.
    pub(crate) first_map: Option<(u64, Option<String>)>,
    pub(crate) leaderless_since_ms: Option<u64>,
    /// The members of the first map whose vote does not count. Only dashboards of release 8216cee read it.
    pub(crate) uncounted: BTreeSet<String>,
    /// The members that the node's probes do not reach, and since when.
    pub(crate) unreachable: BTreeMap<String, u64>,
}

/// One replica.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GroupReport {
    pub(crate) name: String,
    /// The pool and the number.
    pub(crate) shard: Option<(String, u32)>,
    pub(crate) term: u64,
    pub(crate) leader: Option<String>,
    pub(crate) has_stopped: bool,
    /// From the leader: the commit index, and the entries that each member lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) progress: Option<(u64, BTreeMap<String, u64>)>,
    /// From the host of a shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) load: Option<ShardLoad>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ShardLoad {
    pub(crate) entities: u64,
    pub(crate) awake: u64,
    pub(crate) handled: u64,
}

pub(crate) type FigureReport = BTreeMap<Subject, BTreeMap<String, NamedFigures>>;

/// A [`Question`] in JSON. The answer is the report in JSON, or `None` if the node does not know the question.
#[derive(Clone, Serialize, Deserialize, Wire)]
#[wire(id = "synod.dashboard.AskReport")]
pub(super) struct AskDashboard {
    pub(super) question: String,
}

impl Message for AskDashboard {
    type Result = Option<String>;
}

interface!(pub(super) DashboardApi = "synod.dashboard" { AskDashboard });

impl GroupReport {
    /// The most recent knowledge about a group is that of the replica with the highest rank.
    pub(crate) const fn rank(&self) -> (bool, u64, bool, bool) {
        (!self.has_stopped, self.term, self.leader.is_some(), self.progress.is_some() || self.load.is_some())
    }
}
