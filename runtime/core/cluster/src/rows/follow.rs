//! A stream of the rows that changed below a prefix. It lists all rows only at the start and after a gap.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use synod_actors::retry::Backoff;
use synod_protocols::prng::Prng;
use synod_wire::address::stable_hash;
use tokio::time::{Instant, sleep};

use crate::kv::{Consistency, KvError, RANGE_BYTES, Range};
use crate::members::Cluster;
use crate::row_requests::PAGE;
use crate::rows::error::RowsError;
use crate::rows::long_poll;
use crate::rows::long_poll::{EncodedRow, PollReply, PollRows};

/// The pauses after polls and lists that failed.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(50), Duration::from_secs(1));
/// After polls have failed for this long, the rows are listed. Voters of an earlier version answer no poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// A row that was written or deleted. [`Rows::follow`](super::Rows::follow) gives these.
#[derive(Debug)]
#[non_exhaustive]
pub struct RowChange<T> {
    /// The row's key within its service.
    pub key: String,
    /// The new value, `None` for a deleted row, or [`RowsError::Decode`].
    pub value: Result<Option<T>, RowsError>,
    /// The log index of the write. For a deletion it is that index or a later one.
    pub index: u64,
}

struct RowFollower {
    cluster: Cluster,
    prefix: String,
    rng: Prng,
    /// The index of the last write of each row that the stream has given.
    given: BTreeMap<String, u64>,
    /// The last key of each page of the last list, and the log index that the page reflects.
    pages: Vec<(String, u64)>,
    /// The log index that the last list reflects for the keys after its pages.
    listed: u64,
    /// Where the next poll begins. `None` before the first list.
    next: Option<u64>,
}

/// Begins with all present rows, and ends with the node.
pub(crate) fn follow(cluster: &Cluster, prefix: String) -> BoxStream<'static, Vec<EncodedRow>> {
    let rng = Prng::fork(cluster.system().env().seed, stable_hash(prefix.as_bytes()));
    let (given, pages, node) = (BTreeMap::new(), Vec::new(), cluster.clone());
    let follower = RowFollower { cluster: cluster.clone(), prefix, rng, given, pages, listed: 0, next: None };
    let rows = stream::unfold(follower, |mut follower| async { Some((follower.next().await, follower)) });
    rows.take_until(async move { node.ended().await }).boxed()
}

impl RowFollower {
    async fn next(&mut self) -> Vec<EncodedRow> {
        let is_first = self.next.is_none();
        if is_first {
            long_poll::serve(&self.cluster).await;
        }
        let (mut pauses, mut answered) = (self.cluster.system().pauses(BACKOFF), Instant::now());
        loop {
            let reply = match self.next {
                Some(from) => {
                    let poll = PollRows { prefix: self.prefix.clone(), from };
                    long_poll::poll(&self.cluster, poll, &mut self.rng).await
                }
                None => PollReply::Compacted,
            };
            let rows = match reply {
                PollReply::Changes { rows, next } => {
                    (self.next, answered) = (Some(next), Instant::now());
                    pauses.reset();
                    let rows = self.unlisted(rows);
                    if rows.is_empty() {
                        continue;
                    }
                    Some(rows)
                }
                PollReply::Unavailable if answered.elapsed() < POLL_TIMEOUT => None,
                PollReply::Unavailable | PollReply::Compacted => {
                    let failed = |error: &KvError| tracing::debug!(%error, "cannot list the rows, retrying");
                    self.list().await.inspect_err(failed).ok()
                }
            };
            match rows {
                Some(rows) if is_first || !rows.is_empty() => return self.give(rows),
                Some(_) | None => sleep(pauses.take()).await,
            }
        }
    }

    /// Lists all rows, and returns how they differ from those given. Polls go on from the first page's index.
    async fn list(&mut self) -> Result<Vec<EncodedRow>, KvError> {
        let (mut present, mut pages) = (BTreeMap::new(), Vec::<(String, u64)>::new());
        let listed = loop {
            let after = pages.last().map(|(key, _)| key.clone());
            let range = Range { prefix: self.prefix.clone(), after, limit: PAGE };
            let page = self.cluster.map().range(range, Consistency::Linearizable).await?;
            let Some(last) = page.value.last() else { break page.index.0 };
            pages.push((last.key.clone(), page.index.0));
            // A page that no limit cut is the last. An empty one may never come while keys are added at the end.
            let bytes: usize = page.value.iter().map(|row| row.key.len() + row.value.len()).sum();
            let is_last = page.value.len() < PAGE && bytes < RANGE_BYTES / 2;
            present.extend(page.value.into_iter().map(|row| (row.key, (row.value, row.index.0))));
            if is_last {
                break page.index.0;
            }
        };
        let deleted = self.given.keys().filter(|key| !present.contains_key(*key));
        let mut rows: Vec<EncodedRow> =
            deleted.map(|key| EncodedRow { key: key.clone(), value: None, index: listed }).collect();
        let written = present.into_iter().filter(|(key, (_, index))| self.given.get(key) != Some(index));
        rows.extend(written.map(|(key, (value, index))| EncodedRow { key, value: Some(value), index }));
        self.next = Some(pages.first().map_or(listed, |(_, index)| *index) + 1);
        (self.pages, self.listed) = (pages, listed);
        Ok(rows)
    }

    /// Drops the changes that a later page of the last list contained, so that no row goes back in time.
    fn unlisted(&self, mut rows: Vec<EncodedRow>) -> Vec<EncodedRow> {
        rows.retain(|row| {
            let page = self.pages.get(self.pages.partition_point(|(last, _)| *last < row.key));
            row.index > page.map_or(self.listed, |(_, index)| *index)
        });
        rows
    }

    fn give(&mut self, rows: Vec<EncodedRow>) -> Vec<EncodedRow> {
        for row in &rows {
            match row.value {
                Some(_) => self.given.insert(row.key.clone(), row.index),
                None => self.given.remove(&row.key),
            };
        }
        rows
    }
}
