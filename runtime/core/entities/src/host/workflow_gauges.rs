//! The gauges of workflows and idempotency keys in the shards that a host owns. Paused workflows are also a problem of the node.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::entity_name::id_of;
use synod_cluster::node::{Node, Problem, ProblemKind, Service};
use synod_telemetry::{Gauge, GaugeFamily};

use crate::model::workflow_steps::name::WorkflowName;
use crate::naming::pool::PoolName;
use crate::persistence::side_records::SideRecord;
use crate::persistence::table::counts::SideCounts;
use crate::persistence::table::record_table::RecordTable;

/// Those of one pool.
pub(crate) struct WorkflowGauges {
    pool: PoolName,
    /// In the order of [`SideCounts::by_state`].
    gauges: [Gauge; 5],
    /// One paused workflow of each shard that has any.
    paused: Mutex<BTreeSet<WorkflowName>>,
}

/// The part of one region.
#[derive(Default)]
pub(crate) struct WorkflowShare {
    counts: SideCounts,
    paused: Option<WorkflowName>,
}

impl WorkflowShare {
    pub(crate) fn of(table: &RecordTable) -> Self {
        let counts = table.counts().side();
        let [_, _, paused, ..] = counts.by_state();
        let first = || table.names_in_memory(SideRecord::Paused.prefix(), None).next();
        Self { counts, paused: (paused > 0).then(first).flatten().map(WorkflowName::of_record) }
    }
}

impl WorkflowGauges {
    pub(crate) fn new(
        node: &Node,
        pool: &PoolName,
        workflows: &GaugeFamily,
        keys: &GaugeFamily,
    ) -> Arc<Self> {
        let of_state = |state: &str| {
            workflows.get_or_create_owned(&vec![("pool", pool.to_string()), ("state", state.to_owned())])
        };
        let keys = keys.get_or_create_owned(&vec![("pool", pool.to_string())]);
        let gauges = [of_state("running"), of_state("waiting"), of_state("paused"), of_state("ended"), keys];
        let gauges = Arc::new(Self { pool: pool.clone(), gauges, paused: Mutex::default() });
        node.add_service(gauges.clone());
        gauges
    }

    /// Replaces the share of one region.
    pub(crate) fn replace(&self, share: &mut WorkflowShare, new: WorkflowShare) {
        let old = std::mem::replace(share, new);
        if old.paused != share.paused {
            let mut paused = self.paused.lock();
            paused.retain(|name| Some(name) != old.paused.as_ref());
            paused.extend(share.paused.clone());
        }
        for ((gauge, old), new) in self.gauges.iter().zip(old.counts.by_state()).zip(share.counts.by_state())
        {
            gauge.inc_by(i64::from(new) - i64::from(old));
        }
    }
}

impl Service for WorkflowGauges {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let [_, _, paused, ..] = &self.gauges;
        let subject = match paused.get() {
            ..=0 => return Box::pin(ready(Vec::new())),
            1 => "1 workflow is".to_owned(),
            count => format!("{count} workflows are"),
        };
        let example = |name: &WorkflowName| {
            format!(", such as {:?} of the entity {} {:?}", name.id(), name.kind(), id_of(name.entity()))
        };
        let example = self.paused.lock().first().map(example).unwrap_or_default();
        let text = format!("{subject} paused{example}: `synod workflows list --state paused` says why");
        let problem = Problem::new("workflows", self.pool.label(&text));
        Box::pin(ready(vec![problem.of_kind(ProblemKind::FailingSteps)]))
    }
}
