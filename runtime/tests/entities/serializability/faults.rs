//! The cluster of the sweep, and what goes wrong in it. Clients use the core, which hosts nothing and never dies.

use std::time::Duration;

use synod::node::RaftConfig;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::members::Cluster;
use tokio::time::sleep;

use super::list::{List, ListApi};
use crate::entities::pool_site::{CORE, Site};
use crate::entities::world::budgeted;
use crate::setup::{Disturbance, disturb};
use crate::sim_nodes::named;

/// The first three found the pool `default`, and the last three the pool `far`. Each hosts both.
pub(super) const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
const FAULTS: u32 = 6;

pub(super) async fn start_hosts(site: &Site) {
    for name in HOSTS {
        start_host(site, name).await;
    }
}

async fn start_host(site: &Site, name: &str) {
    let raft = RaftConfig { snapshot_entries: 50, keep_entries: 10, ..RaftConfig::default() };
    let node = site.builder(name, site.env(name), &[CORE]).raft(raft).start().await.unwrap();
    Cluster::join(&node).await.unwrap();
    let near = Kinds::default().entity::<List>().with::<List, ListApi>("near@team");
    let far = Kinds::default().with::<List, ListApi>("far");
    for (pool, founders, kinds, shards) in [("default", &HOSTS[..3], near, 3), ("far", &HOSTS[1..], far, 2)] {
        let idle = Duration::from_millis(300);
        let options = EntityOptions { shards, idle, memory_bytes: 0, ..EntityOptions::default() };
        node.host_pool(pool, founders, budgeted(kinds, site.simulation.seed()), options).await.unwrap();
    }
    site.insert(name, node);
}

/// One disk is lost at most, so no acknowledged write may be.
pub(super) async fn inject_faults(site: &Site) {
    let (mut rng, mut drained) = (Prng::fork(site.simulation.seed(), 77), None);
    let (pools, lost_at) = (site.node(CORE).reach_pools().all().await, rng.below(2 * u64::from(FAULTS)));
    for fault in 0..u64::from(FAULTS) {
        let name = *rng.pick(&HOSTS).unwrap();
        if rng.chance(0.5) {
            let (pool, host) = drained.unwrap_or((rng.pick(&pools).unwrap(), *rng.pick(&HOSTS).unwrap()));
            if drained.take().is_some() {
                pool.undrain(host).await.unwrap();
            } else {
                drained = pool.drain(host).await.ok().map(|_| (pool, host));
            }
        }
        sleep(rng.duration(Duration::from_millis(300), Duration::from_millis(2_500))).await;
        let lasts = rng.duration(Duration::from_millis(100), Duration::from_millis(2_500));
        let how = match rng.below(10) {
            _ if fault == lost_at => Err(vec![name]),
            0..2 => Ok(Disturbance::Partition),
            2 => Ok(Disturbance::OneWay),
            3 => Ok(Disturbance::Pause),
            4 => Ok(Disturbance::Weather),
            5 => Err(HOSTS.to_vec()),
            _ => Err(vec![name]),
        };
        match how {
            Ok(how) => {
                disturb(&site.simulation, &mut rng, named(name), how, lasts).await;
                sleep(lasts).await;
                site.simulation.weather(NetworkConfig::calm());
            }
            Err(victims) => {
                victims.iter().for_each(|name| site.kill(name));
                assert!(fault != lost_at || site.erase_disk(name));
                sleep(lasts).await;
                for name in victims {
                    start_host(site, name).await;
                }
            }
        }
    }
}
