//! The cost of many keys at the level `quorum`: memory, the bytes of a repair, and the time of a refill.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::bench::figure::{Figure, Figures};
use crate::bench::kv::cluster::BenchCluster;
use crate::bench::kv::http::HttpClient;
use crate::bench::kv::load::value;
use crate::bench::store::client::{ContextWriter, body_of, create, wait_for, wait_until_ready};
use crate::failure::Failure;
use crate::output::note;

const STORE: &str = "size";
const CLIENTS: usize = 64;
const DIFFERENCES: u64 = 100;
/// The node that misses writes, and then loses its keys.
const VICTIM: usize = 2;

pub(super) async fn measure_size(
    cluster: &mut BenchCluster,
    keys: u64,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let name = format!("store_{keys}");
    create(cluster, STORE, r#"{"level":"quorum"}"#).await?;
    note(format_args!("writing {keys} keys"));
    let before = cluster.usage()?;
    write(cluster, 0..keys).await?;
    synchronise(cluster, keys).await?;
    let grown = cluster
        .usage()?
        .into_iter()
        .zip(before)
        .map(|(after, before)| after.resident_bytes - before.resident_bytes);
    figures.add(Figure::of(format!("{name}_memory"), "bytes", grown.map(|it| it / keys as f64).collect()))?;

    cluster.kill(VICTIM);
    write(cluster, keys..keys + DIFFERENCES).await?;
    // Until then the others would deliver the writes from their links' buffers.
    sleep(Duration::from_secs(1)).await;
    cluster.restart(VICTIM)?;
    synchronise(cluster, keys + DIFFERENCES).await?;
    figures.add(Figure::of(
        format!("{name}_repair_{DIFFERENCES}"),
        "bytes",
        vec![link_bytes(cluster).await?],
    ))?;

    cluster.kill(VICTIM);
    let directory = cluster.places[VICTIM].data().join("keys");
    std::fs::remove_dir_all(&directory).map_err(|error| Failure::at(&directory, "remove it", error))?;
    let began = Instant::now();
    cluster.restart(VICTIM)?;
    wait_until_ready(cluster, STORE, keys + DIFFERENCES).await?;
    figures.add(Figure::of(format!("{name}_refill"), "s", vec![began.elapsed().as_secs_f64()]))
}

/// Writes new keys through the nodes other than the victim.
async fn write(cluster: &BenchCluster, keys: Range<u64>) -> Result<(), Failure> {
    let writers = (0..CLIENTS).map(async |client| {
        let mut writer = ContextWriter::new(cluster.places[client % VICTIM].http, STORE);
        for key in keys.clone().skip(client).step_by(CLIENTS) {
            writer.write(&format!("key-{key:012}"), "-", value()).await?;
        }
        Ok::<_, Failure>(())
    });
    try_join_all(writers).await.map(drop)
}

async fn synchronise(cluster: &BenchCluster, keys: u64) -> Result<(), Failure> {
    let (node, path) = (cluster.places[VICTIM].http, format!("/stores/{STORE}?action=sync"));
    wait_for(node, "POST", &path, "", |synced| synced["missed"] == json!([])).await?;
    wait_until_ready(cluster, STORE, keys).await
}

/// All that the victim has sent and received since its start, for any purpose.
async fn link_bytes(cluster: &BenchCluster) -> Result<f64, Failure> {
    let metrics = body_of("/metrics", HttpClient::new(cluster.places[VICTIM].http).get("/metrics").await)?;
    let counter = |line: &str| {
        let (name, count) = line.split_once(' ')?;
        ["synod_link_bytes_sent_total", "synod_link_bytes_received_total"]
            .contains(&name)
            .then(|| count.parse::<f64>().ok())?
    };
    Ok(String::from_utf8_lossy(&metrics).lines().filter_map(counter).sum())
}
