//! A program that reads the document `prices`, on simulated nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde::Deserialize;
use synod::Node;
use synod::node::{Founders, Profile};
use synod::services::members::{Cluster, Entry, MemberState, View};
use synod::sim::{Boot, SimCluster};
use synod::transport::PeerName;
use synod_discovery::config::{ConfigCentre, Document, DocumentFormat, LiveConfig, WriteOptions};
use tokio::time::sleep;

use super::failing_disk::FailingDisk;

pub(super) const NAME: &str = "prices";
pub(super) const VOTERS: [&str; 3] = ["a", "b", "c"];
/// The last two have no vote, and are in the zone `west`.
pub(super) const ALL: [&str; 5] = ["a", "b", "c", "joiner", "diskless"];
pub(super) const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Default, Deserialize)]
pub(super) struct Prices {
    pub(super) discount: u64,
}

#[derive(Clone)]
pub(super) struct Shop {
    pub(super) node: Node,
    pub(super) centre: ConfigCentre,
    pub(super) prices: LiveConfig<Prices>,
    pub(super) is_disk_full: Arc<AtomicBool>,
}

pub(super) type Shops = SimCluster<Shop>;
/// The versions that each node's program has seen, over all its starts. 0 is the default.
pub(super) type Seen = Rc<RefCell<BTreeMap<String, Vec<u64>>>>;

/// Runs `test` once all nodes are members, except `newcomer`, which starts after half a minute.
pub(super) fn run(seed: u64, names: &[&str], test: impl AsyncFnOnce(Shops, Seen)) {
    let (seen, all) = (Seen::default(), names.iter().filter(|it| **it != "newcomer").collect::<Vec<_>>());
    let shared = seen.clone();
    let test = async move |shops: Shops| {
        for name in &all {
            let mut views = shops.node(name).await.node.cluster().unwrap().views();
            let up = |view: &_| up_members(view) == all.len();
            views.wait_for(up).await.unwrap();
        }
        test(shops, seen).await;
    };
    SimCluster::run(seed, names, move |boot| start(boot, shared.clone()), test);
}

fn up_members(view: &Arc<View>) -> usize {
    view.members.values().filter(|member| member.state == MemberState::Up).count()
}

/// A node called `idle…` reads another document.
async fn start(boot: Boot, seen: Seen) -> Result<Shop, Box<dyn Error>> {
    let (name, mut env) = (boot.name().to_owned(), boot.env().clone());
    if name == "newcomer" {
        sleep(30 * SECOND).await;
    }
    let (disk, is_disk_full) = (env.disk.filter(|_| name != "diskless"), Arc::<AtomicBool>::default());
    env.disk = disk.map(|disk| Arc::new(FailingDisk { disk, is_full: is_disk_full.clone() }) as _);
    let node = boot.builder().env(env).start().await?;
    let is_voter = VOTERS.contains(&name.as_str());
    let voters = boot.names().iter().filter(|it| is_voter && VOTERS.contains(&it.as_str()));
    let founders =
        Founders { voters: voters.filter_map(|it| PeerName::new(it)).collect(), witnesses: Vec::new() };
    let profile = Profile { zone: if is_voter { "east" } else { "west" }.into(), ..Profile::default() };
    Cluster::enter(&node, Entry { founders, profile, ..Entry::default() }).await?;
    let centre = ConfigCentre::start(&node).await?;
    let document = if name.starts_with("idle") { "other" } else { NAME };
    let prices = centre.subscribe_with(document, Prices::default(), validate).await?;
    // As at a node without the program, any version can be stored.
    centre.check_writes(document, |_| Ok(()));
    let mut changes = prices.clone();
    actix_rt::spawn(async move {
        loop {
            let version = changes.version().unwrap_or(0);
            seen.borrow_mut().entry(name.clone()).or_default().push(version);
            seen.borrow_mut().values_mut().for_each(Vec::dedup);
            if changes.changed().await.is_none() {
                return;
            }
        }
    });
    Ok(Shop { node, centre, prices, is_disk_full })
}

fn validate(prices: &Prices) -> Result<(), String> {
    assert_ne!(prices.discount, 666, "a check that panics");
    if prices.discount <= 100 {
        Ok(())
    } else {
        Err(format!("a discount of {} % is too much", prices.discount))
    }
}

pub(super) fn toml(text: &str) -> Document {
    Document::new(DocumentFormat::Toml, text).unwrap()
}

/// The program refuses more than 100.
pub(super) fn discount(percent: u64) -> Document {
    toml(&format!("discount = {percent}"))
}

impl Shop {
    /// Releases a discount to all nodes, and gives its version.
    pub(super) async fn put(&self, percent: u64) -> u64 {
        self.centre.put(NAME, discount(percent), WriteOptions::new()).await.unwrap().version
    }

    pub(super) async fn problems(&self) -> String {
        let problems = self.node.problems().await.into_iter().filter(|it| it.service == "config");
        problems.map(|it| it.text).collect::<Vec<_>>().join("; ")
    }

    pub(super) fn has_metric(&self, name: &str, value: u64) -> bool {
        self.node.metrics().render().contains(&format!("{name}{{document=\"prices\"}} {value}\n"))
    }
}

/// The discounts in force on these nodes after a second.
pub(super) async fn discounts(shops: &Shops, names: &[&str]) -> Vec<u64> {
    sleep(SECOND).await;
    let mut all = Vec::new();
    for name in names {
        all.push(shops.node(name).await.prices.get().discount);
    }
    all
}
