//! The memory that a node takes for many keys of the map.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::sleep;

use crate::bench::figure::{Figure, Figures};
use crate::bench::kv::cluster::BenchCluster;
use crate::bench::kv::load::Writer;
use crate::failure::Failure;
use crate::output::note;

const CLIENTS: u32 = 256;
/// Long enough for the followers to apply all entries.
const CALM: Duration = Duration::from_secs(1);

/// Writes each key once. The figure has one result for each node.
///
/// # Errors
/// When a put fails, or a node has ended.
pub(crate) async fn measure_keys(
    cluster: &BenchCluster,
    keys: u32,
    value: &'static [u8],
    figures: &mut Figures,
) -> Result<(), Failure> {
    note(format_args!("writing {keys} keys"));
    let (node, kv) = cluster.client().await?;
    let clients = (0..CLIENTS).map(|client| {
        let mut writer = kv.clone();
        async move {
            for key in (client..keys).step_by(CLIENTS as usize) {
                Writer::put(&mut writer, &format!("key-{key:012}"), value).await?;
            }
            Ok::<(), Failure>(())
        }
    });
    try_join_all(clients).await?;
    sleep(CALM).await;
    let memory = cluster.usage()?.iter().map(|usage| usage.resident_bytes / f64::from(1 << 20)).collect();
    node.shutdown(Duration::from_secs(1)).await;
    figures.add(Figure::of("kv_node_memory", "MiB", memory))
}
