//! [`Rows`]: the typed handle of one service's rows.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::scope::storing;
use synod_wire::{Form, decode, encode};
use tokio::time::Instant;

use crate::kv::{Consistency, KeyValue};
use crate::members::Cluster;
use crate::node::Node;
use crate::replicated::DEADLINE;
use crate::row_requests::list;
use crate::rows::error::RowsError;
use crate::rows::follow::{RowChange, follow};
use crate::rows::leadership;
use crate::rows::long_poll::EncodedRow;
use crate::rows::prefix::prefix_of;
use crate::rows::update_attempts::UpdateAttempts;
use crate::rows::update_queues::UpdateQueues;
use crate::rows::watch::watch;
use crate::service_error::ServiceError;

/// The rows of one service in the cluster's first map: values of `T` by key. Clones are the same.
///
/// It works on every member, also without a vote or a directory. Reads are linearizable, and each request has five seconds.
///
/// ```no_run
/// use futures_util::StreamExt;
/// use synod::prelude::*;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Quota { used: u32 }
///
/// async fn run(node: Node) -> Result<(), Box<dyn std::error::Error>> {
///     let quotas = node.rows::<Quota>("quotas")?;
///     quotas.update("ada", |quota| Some(Quota { used: quota.unwrap_or_default().used + 1 })).await?;
///     quotas.update("bob", |_| None).await?; // deletes
///
///     // One node at a time follows all rows.
///     let report = || async {
///         let mut changes = quotas.watch("");
///         while let Some(Ok(all)) = changes.next().await {
///             println!("{} users have a quota", all.len());
///         }
///     };
///     quotas.while_leader(report).await;
///     Ok(())
/// }
/// ```
///
/// A row is the key `synod/names/SERVICE/KEY` of the map, within the map's limits of 1,024 bytes for a key and 1 MiB for a value.
/// Backups contain it. Clients cannot write it, and their lists and watches leave it out unless the prefix begins with `synod/`.
/// They can read it, so store no secrets.
///
/// Values are MessagePack with field names. Give a new field `#[serde(default)]`. A version without that field drops it when it changes the row.
pub struct Rows<T> {
    cluster: Cluster,
    prefix: String,
    updates: Arc<UpdateQueues>,
    value: PhantomData<fn(T) -> T>,
}

impl Node {
    /// The rows of a service. Use one type for each name. Names that begin with `synod-` are meant for synod's own services.
    ///
    /// # Errors
    /// [`ServiceError::Name`] unless the name is 1 to 63 of a-z, 0-9 and inner hyphens. [`ServiceError::Settings`] on a node without a cluster, and for
    /// `actors`, `cluster`, `expiry`, `founded`, `founders`, `groups`, `leases`, `map` and `schedules`, which hold synod's own rows.
    pub fn rows<T: Serialize + DeserializeOwned>(&self, service: &str) -> Result<Rows<T>, ServiceError> {
        Ok(Rows {
            prefix: prefix_of(service)?,
            cluster: self.cluster()?,
            updates: UpdateQueues::of(self),
            value: PhantomData,
        })
    }
}

impl<T: Serialize + DeserializeOwned> Rows<T> {
    /// Reads a row.
    ///
    /// # Errors
    /// [`RowsError`]; a read changes nothing.
    pub async fn get(&self, key: &str) -> Result<Option<T>, RowsError> {
        let row = self.cluster.map().get(&self.full(key), Consistency::Linearizable).await?.value;
        row.map(|row| decoded(key, &row.value)).transpose()
    }

    /// Reads all rows whose keys begin with `prefix`. It reads in pages, so it may show only some of the changes made during the call.
    ///
    /// # Errors
    /// [`RowsError`], also if only one row does not fit `T`; a read changes nothing.
    pub async fn list(&self, prefix: &str) -> Result<BTreeMap<String, T>, RowsError> {
        decoded_all(self.prefix.len(), list(self.cluster.map(), &self.full(prefix)).await?)
    }

    /// Replaces a row atomically with the result of `change`, and returns that result. `None` is an absent row, so returning it deletes.
    ///
    /// `change` may run several times, for example after a conflict with another writer. No attempt begins after five seconds, and its read and its
    /// write have five seconds each. An unchanged value is not written. HTTP requests that wait for the same row on one node share one write.
    ///
    /// # Errors
    /// [`RowsError`]. If its outcome is unknown, the last result of `change` may be written once, also after the call.
    pub async fn update(
        &self,
        key: &str,
        mut change: impl FnMut(Option<T>) -> Option<T>,
    ) -> Result<Option<T>, RowsError> {
        let Ok(value) = self.try_update(key, |value| Ok::<_, Infallible>(change(value))).await?;
        Ok(value)
    }

    /// Like [`Rows::update`], but `change` may refuse. The row then stays as it is, and the inner result is the refusal.
    ///
    /// # Errors
    /// As [`Rows::update`].
    pub async fn try_update<E>(
        &self,
        key: &str,
        mut change: impl FnMut(Option<T>) -> Result<Option<T>, E>,
    ) -> Result<Result<Option<T>, E>, RowsError> {
        let until = Instant::now() + DEADLINE;
        let mut update = UpdateAttempts::new(&self.cluster, self.full(key));
        self.updates.enter(&mut update).await?;
        Ok(Self::attempt(update, until, key, |value, _| change(value)).await?.map(|(value, _)| value))
    }

    /// Like [`Rows::try_update`], with the log indexes that [`Rows::follow`] gives. `change` gets that of the row's last write, or 0 if it is absent.
    /// The result has that of this write, or the same one if nothing changed.
    #[doc(hidden)]
    pub async fn try_update_indexed<E>(
        &self,
        key: &str,
        change: impl FnMut(Option<T>, u64) -> Result<Option<T>, E>,
    ) -> Result<Result<(Option<T>, u64), E>, RowsError> {
        // In a shared write, several values would have one index.
        let update = UpdateAttempts::new(&self.cluster, self.full(key));
        Self::attempt(update, Instant::now() + DEADLINE, key, change).await
    }

    /// The result of [`Rows::list`] now, and again after each change. Changes that follow each other quickly may arrive as one.
    ///
    /// A node with the map's data sees a change at once. Any other node polls, at least once a second. Each item reads all rows below `prefix`.
    ///
    /// The stream waits while the map does not answer, and ends with the node. Its only error is [`RowsError::Decode`], after which it continues.
    pub fn watch(
        &self,
        prefix: &str,
    ) -> impl Stream<Item = Result<BTreeMap<String, T>, RowsError>> + Send + Unpin + use<T> {
        let prefix_bytes = self.prefix.len();
        watch(&self.cluster, self.full(prefix)).map(move |rows| decoded_all(prefix_bytes, rows))
    }

    /// All rows whose keys begin with `prefix`, and then the rows that changed. Use it instead of [`Rows::watch`] for many or large rows.
    ///
    /// A row never goes back to an earlier value, and its last change always arrives. Earlier ones are skipped if they shared a write with
    /// it, or after a gap, such as a long partition. A node without the map's data gets each change at once from a voter that also follows rows, and otherwise polls.
    ///
    /// The stream waits while the map does not answer, and ends with the node.
    pub fn follow(&self, prefix: &str) -> impl Stream<Item = Vec<RowChange<T>>> + Send + Unpin + use<T> {
        let prefix_bytes = self.prefix.len();
        let change = move |EncodedRow { key, value, index }| {
            let key = key.get(prefix_bytes..).unwrap_or_default().to_owned();
            RowChange { value: value.map(|value| decoded(&key, &value)).transpose(), key, index }
        };
        follow(&self.cluster, self.full(prefix)).map(move |rows| rows.into_iter().map(change).collect())
    }

    /// Runs a task while this node leads the first map. It drops the task when the node loses that role, and starts a new one when it leads again.
    ///
    /// Returns the output of the first task that completes, or `None` when the node shuts down. A node without a vote never starts the task.
    ///
    /// This is no lock: a leader that is cut off or paused may still run its task after the next one has begun. Decide inside [`Rows::update`],
    /// or use a [singleton task](Node::singleton_task), which has a fencing token.
    pub async fn while_leader<F: Future>(&self, mut task: impl FnMut() -> F) -> Option<F::Output> {
        loop {
            let term = leadership::gained(&self.cluster).await?;
            tokio::select! {
                biased;
                () = leadership::lost(&self.cluster, term) => {}
                output = task() => return Some(output),
            }
        }
    }

    /// Repeats the update until it counts, or no attempt may begin any more.
    async fn attempt<E>(
        mut update: UpdateAttempts,
        until: Instant,
        key: &str,
        mut change: impl FnMut(Option<T>, u64) -> Result<Option<T>, E>,
    ) -> Result<Result<(Option<T>, u64), E>, RowsError> {
        while Instant::now() < until {
            let (stored, written) = update.read().await?;
            let present = stored.map(|stored| decoded(key, &stored)).transpose()?;
            // Not the stored bytes, which may have fields of a later version.
            let before = encoded(key, present.as_ref())?;
            let index = written.map_or(0, |index| index.0);
            let changed = match change(present, index) {
                Ok(value) => Some((encoded(key, value.as_ref())?, value)),
                Err(_) if update.has_read_a_batch() => None,
                Err(refusal) => return Ok(Err(refusal)),
            };
            match changed {
                Some((after, value)) if after != before => {
                    if let Some(index) = update.write(after).await? {
                        return Ok(Ok((value, index.0)));
                    }
                }
                Some((_, value)) if !update.has_read_a_batch() => return Ok(Ok((value, index))),
                // An answer without a write must not rest on a value that may never be written.
                Some(_) | None => update.leave_queue().await,
            }
        }
        Err(RowsError::Contended { key: key.to_owned() })
    }

    fn full(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }
}

fn decoded<T: DeserializeOwned>(key: &str, value: &[u8]) -> Result<T, RowsError> {
    decode(value, usize::MAX)
        .map_err(|error| RowsError::Decode { key: key.to_owned(), reason: error.to_string() })
}

/// The values by their keys, without the service's prefix.
fn decoded_all<T: DeserializeOwned>(
    prefix_bytes: usize,
    rows: Vec<KeyValue>,
) -> Result<BTreeMap<String, T>, RowsError> {
    let entry = |mut row: KeyValue| {
        let key = row.key.split_off(prefix_bytes);
        decoded(&key, &row.value).map(|value| (key, value))
    };
    rows.into_iter().map(entry).collect()
}

/// Refuses a value that does not read back: no update could repair its row.
fn encoded<T: Serialize + DeserializeOwned>(
    key: &str,
    value: Option<&T>,
) -> Result<Option<Bytes>, RowsError> {
    let Some(value) = value else { return Ok(None) };
    let refused = |reason: String| RowsError::Encode { key: key.to_owned(), reason };
    let mut bytes = BytesMut::new();
    storing(|| encode(value, Form::Named, &mut bytes)).map_err(|error| refused(error.to_string()))?;
    decode::<T>(&bytes, usize::MAX).map_err(|error| refused(error.to_string()))?;
    Ok(Some(bytes.freeze()))
}

impl<T> Clone for Rows<T> {
    fn clone(&self) -> Self {
        Self {
            cluster: self.cluster.clone(),
            prefix: self.prefix.clone(),
            updates: self.updates.clone(),
            value: PhantomData,
        }
    }
}

impl<T> fmt::Debug for Rows<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Rows").field(&self.prefix).finish()
    }
}
