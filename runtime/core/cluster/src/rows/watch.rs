//! A stream of the encoded rows below a prefix, with an item after each change.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use synod_actors::retry::Backoff;
use tokio::time::sleep;

use crate::kv::KeyValue;
use crate::members::Cluster;
use crate::row_requests::list;
use crate::rows::changes::Changes;

/// The pauses after reads that failed.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(100), Duration::from_secs(1));

struct PrefixWatch {
    cluster: Cluster,
    prefix: String,
    changes: Changes,
    /// The last item.
    seen: Option<Vec<KeyValue>>,
}

/// Begins with the present rows, and ends with the node.
pub(super) fn watch(cluster: &Cluster, prefix: String) -> BoxStream<'static, Vec<KeyValue>> {
    let (changes, node) = (Changes::of(cluster.system(), cluster.map(), &prefix), cluster.clone());
    let watch = PrefixWatch { cluster: cluster.clone(), prefix, changes, seen: None };
    let rows = stream::unfold(watch, |mut watch| async { Some((watch.next().await, watch)) });
    rows.take_until(async move { node.ended().await }).boxed()
}

impl PrefixWatch {
    async fn next(&mut self) -> Vec<KeyValue> {
        loop {
            if self.seen.is_some() {
                self.changes.next().await;
            }
            let mut pauses = self.cluster.system().pauses(BACKOFF);
            let rows = loop {
                match list(self.cluster.map(), &self.prefix).await {
                    Ok(rows) => break rows,
                    Err(error) => {
                        tracing::debug!(prefix = self.prefix, %error, "cannot read the rows, retrying")
                    }
                }
                sleep(pauses.take()).await;
            };
            if self.seen.as_ref() != Some(&rows) {
                return self.seen.insert(rows).clone();
            }
        }
    }
}
