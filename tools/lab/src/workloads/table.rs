//! The table of workloads.

use clap::Command;
use synod::protocols::sim::Report;
use synod_app::App;

use super::workload::Workload;
use crate::chaos::ChaosEntry;
use crate::failure::Failure;
use crate::sim::{self, SimEntry};

/// Workloads by name. A test can add its own, and run it as `synod sim` would.
pub struct Workloads(Vec<Workload>);

impl Workloads {
    /// The workloads of the command `synod`. The first for real processes is the default of `synod chaos`.
    pub fn builtin() -> Self {
        Self(vec![
            super::raft::workload(),
            super::nodes::workload(),
            super::map::workload(),
            super::registers::workload(),
            super::store::workload(),
            super::entities::workload(),
            super::byzantine::workload(),
            super::twins::workload(),
        ])
    }

    /// Adds a workload.
    ///
    /// # Panics
    /// If its name is taken.
    #[must_use]
    pub fn with(mut self, workload: Workload) -> Self {
        assert!(
            self.0.iter().all(|it| it.name != workload.name),
            "two workloads are named {}",
            workload.name
        );
        self.0.push(workload);
        self
    }

    /// Runs `synod sim NAME OPTIONS`, and returns the report instead of printing it. `--twice` repeats the seeds in this process.
    ///
    /// # Errors
    /// When the name or an option is unknown, a seed fails, or a seed runs differently the second time.
    pub fn simulate(&self, name: &str, options: &[&str]) -> Result<Report, Failure> {
        let (entries, line) = (self.sim_entries(), ["sim", name].into_iter().chain(options.iter().copied()));
        let arguments = sim::add_workloads(Command::new("sim"), &entries).try_get_matches_from(line);
        sim::choose(&arguments.map_err(Failure::of)?, &entries)?.check()
    }

    /// Adds a workload's set-up to a node that `synod chaos` starts.
    ///
    /// # Errors
    /// When no workload for real processes has the name.
    pub fn host(&self, name: &str, app: App) -> Result<App, Failure> {
        let found = self.chaos_entries().into_iter().find(|(other, _)| *other == name);
        let (_, entry) =
            found.ok_or_else(|| Failure::new(format!("`synod chaos` has no workload {name:?}")))?;
        Ok((entry.host)(app))
    }

    pub(crate) fn sim_entries(&self) -> Vec<(&'static str, &SimEntry)> {
        self.0.iter().filter_map(|it| Some((it.name, it.sim.as_ref()?))).collect()
    }

    pub(crate) fn chaos_entries(&self) -> Vec<(&'static str, &ChaosEntry)> {
        self.0.iter().filter_map(|it| Some((it.name, it.chaos.as_ref()?))).collect()
    }
}
