//! The memory that hosts take for many sleeping workflows, kept results or idempotency keys.

use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use crate::bench::figure::{Figure, Figures};
use crate::bench::usage::Usage;
use crate::failure::Failure;
use crate::output::note;
use crate::processes::Children;

/// Nodes that host entities. Each has a replica of every shard.
pub(crate) const HOSTS: u16 = 3;
/// Long enough for each waiting function to be dropped, and for records to go to the disk.
const CALM: Duration = Duration::from_secs(3);
const UNDER_WAY: usize = 1_024;
const PROGRESS_RECORDS: u32 = 250_000;
/// How long a request is repeated.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The memory of all hosts.
pub(crate) fn resident_bytes(children: &Children) -> Result<f64, Failure> {
    let usage = |host| Usage::of(&children.pid(host).to_string()).map(|usage| usage.resident_bytes);
    (0..usize::from(HOSTS)).map(usage).sum()
}

/// Stores `count` records with `store`, which must be safe to repeat, and gives the memory of one record on one replica.
///
/// The first half also fills buffers and logs, so a second figure has only the growth in the second half.
pub(crate) async fn measure_memory<T, E: Display>(
    name: &str,
    count: u32,
    store: impl AsyncFn(u32) -> Result<T, E>,
    children: &Children,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let fill = async |numbers: Range<u32>| {
        let began = Instant::now();
        let stores = stream::iter(numbers).map(|number| {
            if number.is_multiple_of(PROGRESS_RECORDS) {
                note(format_args!("storing records: {number} of {count}"));
            }
            store_with_retries(&store, number)
        });
        stores.buffer_unordered(UNDER_WAY).try_collect::<()>().await?;
        let took = began.elapsed();
        sleep(CALM).await;
        Ok::<_, Failure>((took, resident_bytes(children)?))
    };
    let (before, half) = (resident_bytes(children)?, count / 2);
    let (first, between) = fill(0..half).await?;
    let (second, after) = fill(half..count).await?;
    let each = |bytes: f64, records: u32| bytes / f64::from(records) / f64::from(HOSTS);
    for (suffix, unit, value) in [
        ("stored", "records/s", f64::from(count) / (first + second).as_secs_f64()),
        ("host_memory", "MiB", after / f64::from(HOSTS) / f64::from(1 << 20)),
        ("replica_memory", "bytes", each(after - before, count)),
        ("replica_memory_second_half", "bytes", each(after - between, count - half)),
    ] {
        figures.add(Figure::of(format!("{name}_{suffix}"), unit, vec![value]))?;
    }
    Ok(())
}

/// These requests have the node's timeout for asks, which a busy host can miss.
async fn store_with_retries<T, E: Display>(
    store: &impl AsyncFn(u32) -> Result<T, E>,
    number: u32,
) -> Result<(), Failure> {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = store(number).await {
        if Instant::now() > deadline {
            return Err(Failure::new(format!("cannot store record {number}: {error}")));
        }
        sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}
