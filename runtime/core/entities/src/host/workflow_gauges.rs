//! The gauges of workflows and idempotency keys in the shards that a host owns. Paused workflows are also a problem of the node.

use std::future::ready;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use synod_cluster::node::{Node, Problem, ProblemKind, Service};
use synod_telemetry::{Gauge, GaugeFamily};

use crate::naming::pool::PoolName;
use crate::persistence::table::counts::SideCounts;

/// Those of one pool.
pub(crate) struct WorkflowGauges {
    pool: PoolName,
    /// In the order of [`SideCounts::by_state`].
    gauges: [Gauge; 5],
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
        let gauges = Arc::new(Self { pool: pool.clone(), gauges });
        node.add_service(gauges.clone());
        gauges
    }

    /// Replaces the share of one region.
    pub(crate) fn replace(&self, share: &mut SideCounts, new: SideCounts) {
        let old = std::mem::replace(share, new).by_state();
        for ((gauge, old), new) in self.gauges.iter().zip(old).zip(new.by_state()) {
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
        let text = format!("{subject} paused: `synod workflows list --state paused` says why");
        let problem = Problem::new("workflows", self.pool.label(&text));
        Box::pin(ready(vec![problem.of_kind(ProblemKind::FailingSteps)]))
    }
}
