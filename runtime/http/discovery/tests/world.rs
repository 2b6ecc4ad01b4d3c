//! A simulated cluster for the tests of this crate: three voters, a member without a vote, and one without a directory.

use std::error::Error;
use std::time::Duration;

use synod::Node;
use synod::env::Env;
use synod::node::LogOptions;
use synod::services::members::{Cluster, Entry};
use synod::sim::{Boot, SimCluster};
use synod::transport::PeerName;
use synod_testkit::poll_every;

/// Those of them that a test names found the cluster. Other nodes join.
pub(crate) const VOTERS: [&str; 3] = ["a", "b", "c"];
/// `d` has no vote, and `e` has no directory either. The zone of each node is `zone-NAME`.
pub(crate) const NODES: [&str; 5] = ["a", "b", "c", "d", "e"];

pub(crate) type StartError = Box<dyn Error>;

/// Runs `test` on a cluster of these nodes. `start` runs on each member after each of its starts.
pub(crate) fn run<T: Clone + 'static, F: Future<Output = Result<T, StartError>> + 'static>(
    seed: u64,
    names: &[&str],
    start: impl Fn(Node) -> F + Clone + 'static,
    test: impl AsyncFnOnce(SimCluster<T>),
) {
    let start = move |boot| {
        let start = start.clone();
        async move { start(member(boot).await?).await }
    };
    SimCluster::run(seed, names, start, test);
}

/// Waits until a condition holds, and returns how long that took in virtual time.
pub(crate) async fn until(what: &str, limit: Duration, holds: impl AsyncFnMut() -> bool) -> Duration {
    poll_every(Duration::from_millis(10), limit, what, holds).await
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) fn peer(name: &str) -> PeerName {
    PeerName::new(name).expect("a proper name")
}

async fn member(boot: Boot) -> Result<Node, StartError> {
    let env = Env { disk: boot.env().disk.clone().filter(|_| boot.name() != "e"), ..boot.env().clone() };
    let node = boot.builder().env(env).log(LogOptions::sim()).start().await?;
    let mut entry = Entry::default();
    entry.profile.zone = format!("zone-{}", boot.name());
    if VOTERS.contains(&boot.name()) {
        let names = boot.names().iter().filter(|name| VOTERS.contains(&name.as_str()));
        entry.founders.voters = names.map(|name| peer(name)).collect();
    }
    Cluster::enter(&node, entry).await?;
    Ok(node)
}
