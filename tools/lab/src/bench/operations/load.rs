//! Runs clients of one operation in a closed loop, and measures them once the load is steady.

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use synod::sim::SimCluster;
use tokio::time::{Instant, sleep};

use crate::bench::operations::shop::{ShopClient, ShopOperation};

pub(crate) const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The name and unit of each of the [`OperationCosts`].
pub(crate) const COSTS: [(&str, &str); 5] = [
    ("mean", "ms"),
    ("p99", "ms"),
    ("rounds", "rounds"),
    ("syncs", "syncs/op"),
    ("datagrams", "datagrams/op"),
];

/// The resolution of virtual time. The simulator rounds the delays of its network and disks up to it.
const TICK: Duration = Duration::from_millis(1);
const WARM_UP_TIME_MIN: Duration = Duration::from_millis(40);
const WARM_UP_OPERATIONS_MIN: u32 = 40;
/// The length of a measurement, as a multiple of its warm-up.
const MEASURED_LENGTH: u32 = 3;

pub(crate) type OperationCosts = [f64; COSTS.len()];

/// Returns when all operations have ended, or one has failed.
pub(crate) async fn measure_costs(
    cluster: &SimCluster,
    shop: &ShopClient,
    measured: ShopOperation,
    clients: u32,
) -> Result<OperationCosts, Box<dyn Error>> {
    let (latencies, is_over) = (RefCell::new(Vec::<Duration>::new()), Cell::new(false));
    let client = async |operation: ShopOperation| -> Result<(), Box<dyn Error>> {
        while !is_over.get() {
            let began = Instant::now();
            shop.perform(operation).await?;
            if operation == measured {
                latencies.borrow_mut().push(began.elapsed());
            }
            // A read of a local shard takes no virtual time.
            if matches!(operation, ShopOperation::Read | ShopOperation::ReadBesideWriters) {
                sleep(TICK).await;
            }
        }
        Ok(())
    };
    let collect = async |length: u32| {
        let operations = length * WARM_UP_OPERATIONS_MIN.max(2 * clients);
        sleep(length * WARM_UP_TIME_MIN).await;
        while latencies.borrow().len() < operations as usize {
            sleep(TICK).await;
        }
        latencies.take()
    };
    let observer = async {
        collect(1).await;
        let (began, before) = (Instant::now(), syncs_and_datagrams(cluster).await?);
        let mut times = collect(MEASURED_LENGTH).await;
        let after = syncs_and_datagrams(cluster).await?;
        is_over.set(true);
        times.sort_unstable();
        let (count, syncs, datagrams) = (times.len() as f64, after.0 - before.0, after.1 - before.1);
        let mean = times.iter().sum::<Duration>().as_secs_f64() / count;
        let p99 = times[times.len() * 99 / 100].as_millis() as f64;
        let rounds = mean * syncs / NODES.len() as f64 / began.elapsed().as_secs_f64();
        Ok::<_, Box<dyn Error>>([mean * 1e3, p99, rounds, syncs / count, datagrams / count])
    };
    let writers = if measured == ShopOperation::ReadBesideWriters { clients } else { 0 };
    let all =
        (0..clients + writers).map(|it| client(if it < clients { measured } else { ShopOperation::Event }));
    let (costs, _) = try_join(observer, try_join_all(all)).await?;
    Ok(costs)
}

/// The sums of all nodes since their start.
async fn syncs_and_datagrams(cluster: &SimCluster) -> Result<(f64, f64), Box<dyn Error>> {
    let mut syncs = 0.0;
    for name in NODES {
        let text = cluster.node(name).await.metrics().render_only(|metric| metric == "synod_log_syncs");
        let count = text.lines().find_map(|line| line.strip_prefix("synod_log_syncs_total "));
        syncs += count.ok_or("a node lacks the metric synod_log_syncs")?.parse::<f64>()?;
    }
    Ok((syncs, cluster.simulation().trace().packets().count as f64))
}
