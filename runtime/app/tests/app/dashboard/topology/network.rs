//! A simulated cluster whose paths a test cuts. `a`, `b` and `c` vote.

use std::error::Error;
use std::time::Duration;

use synod::Node;
use synod::node::LogOptions;
use synod::services::members::{Cluster, Entry, MemberState};
use synod::sim::{Boot, SimCluster};
use synod::transport::PeerName;
use synod_dashboard::topology;
use synod_testkit::poll_every;
use tokio::time::sleep;

/// Runs `test` once all nodes are up and linked. Each letter is a node, and those of `older` lack the topology.
pub(super) fn run(names: &str, older: &'static str, test: impl AsyncFnOnce(&SimCluster)) {
    let names: Vec<&str> = names.split_inclusive(|_: char| true).collect();
    let start = move |boot| member(boot, older);
    SimCluster::run(7, &names, start, async |cluster| {
        for name in &names {
            let node = cluster.node(name).await;
            until("all are up", async || {
                let view = node.cluster().unwrap().view();
                let up = view.members.values().filter(|member| member.state == MemberState::Up).count();
                up == names.len() && node.system().members().len() + 1 == up
            })
            .await;
        }
        test(&cluster).await;
    });
}

/// Cuts the path from the first letter of each word to the second.
pub(super) fn cut_paths(cluster: &SimCluster, paths: &str) {
    for path in paths.split(' ') {
        cluster.simulation().cut_path(&peer(&path[..1]), &peer(&path[1..]));
    }
}

/// Cuts both directions, and waits until the links have ended.
pub(super) async fn cut_links(cluster: &SimCluster, links: &str) {
    cut_paths(cluster, links);
    cut_paths(cluster, &links.chars().rev().collect::<String>());
    sleep(Duration::from_secs(5)).await;
}

pub(super) async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    poll_every(Duration::from_millis(100), Duration::from_secs(30), what, holds).await;
}

pub(super) fn peer(name: &str) -> PeerName {
    PeerName::new(name).expect("a proper name")
}

async fn member(boot: Boot, older: &str) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().log(LogOptions::sim()).start().await?;
    let mut entry = Entry::default();
    if "abc".contains(boot.name()) {
        entry.founders.voters = ["a", "b", "c"].map(peer).into();
    }
    Cluster::enter(&node, entry).await?;
    if !older.contains(boot.name()) {
        topology::start(&node).await?;
    }
    Ok(node)
}
