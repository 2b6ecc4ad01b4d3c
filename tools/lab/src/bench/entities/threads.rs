//! The threads of the hosts: how many they have, and how their work is spread.

use std::num::NonZeroUsize;
use std::process::Command;

use clap::Args;
use synod::node::NodeBuilder;

use crate::bench::entities::memory::HOSTS;
use crate::bench::usage::thread_times;
use crate::failure::Failure;
use crate::processes::Children;

#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct ThreadOptions {
    /// Number of threads for actors on each host. Default: the number of cores.
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
    /// Number of those threads that run consensus. Default: a quarter of them, and at least 1.
    #[arg(long, value_name = "N")]
    drivers: Option<NonZeroUsize>,
}

impl ThreadOptions {
    /// Passes them on to a host.
    pub(crate) fn add_to(self, command: &mut Command) {
        command.args(self.threads.map(|threads| format!("--threads={threads}")));
        command.args(self.drivers.map(|drivers| format!("--drivers={drivers}")));
    }

    pub(crate) fn apply(self, node: NodeBuilder) -> NodeBuilder {
        let node = self.threads.into_iter().fold(node, NodeBuilder::places);
        self.drivers.into_iter().fold(node, NodeBuilder::raft_drivers)
    }
}

/// Runs `work`. Also gives, for each host, the busiest thread's percentage of its processor time meanwhile.
pub(crate) async fn with_busiest_threads<T>(
    children: &Children,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<(T, Vec<f64>), Failure> {
    let times = || -> Result<Vec<_>, Failure> {
        (0..usize::from(HOSTS)).map(|host| thread_times(children.pid(host))).collect()
    };
    let before = times()?;
    let (result, mut shares) = (work.await?, Vec::new());
    for (before, after) in before.iter().zip(times()?) {
        let grown = after
            .iter()
            .map(|(thread, time)| time.saturating_sub(before.get(thread).copied().unwrap_or_default()));
        let seconds: Vec<f64> = grown.map(|time| time.as_secs_f64()).collect();
        let (most, all) = (seconds.iter().copied().fold(0.0, f64::max), seconds.iter().sum::<f64>());
        shares.push(if all > 0.0 { 100.0 * most / all } else { 0.0 });
    }
    Ok((result, shares))
}
