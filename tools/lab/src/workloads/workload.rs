//! One row of the table of workloads.

use synod::sim::Outcome;

use crate::chaos::ChaosEntry;
use crate::sim::{NodeProgram, SimEntry};

/// A set-up, clients, faults and a checker under one name: for simulation, for real processes, or for both.
pub struct Workload {
    pub(super) name: &'static str,
    pub(super) sim: Option<SimEntry>,
    pub(super) chaos: Option<ChaosEntry>,
}

impl Workload {
    /// A workload on simulated whole nodes. `about` is its line in `synod sim --help`.
    ///
    /// `run` runs one seed with [`synod::sim::SimCluster::run`] or [`synod::sim::simulate`]. An error or a panic fails the seed.
    pub fn simulated(
        name: &'static str,
        about: &'static str,
        run: fn(u64) -> Outcome<Result<(), String>>,
    ) -> Self {
        Self::new(name).with_sim(NodeProgram(run).entry(about))
    }

    pub(super) fn new(name: &'static str) -> Self {
        Self { name, sim: None, chaos: None }
    }

    pub(super) fn with_sim(self, entry: SimEntry) -> Self {
        Self { sim: Some(entry), ..self }
    }

    pub(super) fn with_chaos(self, entry: ChaosEntry) -> Self {
        Self { chaos: Some(entry), ..self }
    }
}
