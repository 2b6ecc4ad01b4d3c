//! Waits for the changes of rows from a log index on: at this node's replica of the first map, or at a voter's.

use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use serde::{Deserialize, Serialize};
use synod_macros::{Remote, Wire, interface};
use synod_protocols::LogIndex;
use synod_protocols::prng::Prng;
use tokio::time::timeout;

use crate::kv::{Consistency, Kv, KvCause, KvError, Range, receives_entries};
use crate::members::Cluster;

/// How long a poll waits for a change. A replica that is cut off meanwhile is noticed after it.
const LONG_POLL: Duration = Duration::from_secs(2);
/// How long a voter may take to answer.
const TIMEOUT: Duration = Duration::from_secs(3);
/// A reply ends with the first log index that takes it past this size.
const REPLY_BYTES: usize = 256 << 10;

/// Asks for the changes below a prefix.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "PollReply")]
#[wire(id = "synod.rows.Poll")]
pub(super) struct PollRows {
    pub(super) prefix: String,
    /// The first log index of interest.
    pub(super) from: u64,
}

/// The answer to [`PollRows`].
#[derive(Debug, Serialize, Deserialize, Wire)]
pub(super) enum PollReply {
    /// All changes before the log index `next`, in order.
    Changes { rows: Vec<EncodedRow>, next: u64 },
    /// The history no longer begins so early.
    Compacted,
    /// The replica does not receive changes now, or does not answer.
    Unavailable,
}

/// A key of the map after a write or a deletion.
#[derive(Debug, Serialize, Deserialize, Wire)]
pub(crate) struct EncodedRow {
    pub(crate) key: String,
    pub(crate) value: Option<Bytes>,
    pub(crate) index: u64,
}

interface!(RowsApi = "synod.rows" { PollRows });

/// Answers the polls of nodes without the map's data.
#[derive(Remote)]
#[remote(RowsApi)]
struct RowsServer(Kv);

impl Actor for RowsServer {
    type Context = Context<Self>;
}

impl Handler<PollRows> for RowsServer {
    type Result = ResponseFuture<PollReply>;

    fn handle(&mut self, poll: PollRows, _: &mut Context<Self>) -> Self::Result {
        let map = self.0.clone();
        Box::pin(async move { poll_here(&map, &poll).await })
    }
}

/// Lets other nodes poll this one. Every call but the first finds the name taken.
pub(super) async fn serve(cluster: &Cluster) {
    let (system, map) = (cluster.system(), cluster.map().clone());
    if let Err(error) = system.spawn(name_on(system.name().as_str()), move || RowsServer(map.clone())).await {
        tracing::trace!(%error, "starts no further server of rows");
    }
}

/// Polls this node's replica if it receives changes, and otherwise a voter.
pub(super) async fn poll(cluster: &Cluster, poll: PollRows, rng: &mut Prng) -> PollReply {
    let reply = poll_here(cluster.map(), &poll).await;
    if !matches!(reply, PollReply::Unavailable) {
        return reply;
    }
    let (system, voters) = (cluster.system(), cluster.local.linked_voters());
    let Some(last) = voters.len().checked_sub(1) else { return reply };
    let voter = voters[usize::try_from(rng.between(0, last as u64)).unwrap_or_default()].as_str();
    system.named_on::<RowsApi>(voter, &name_on(voter)).ask(poll).deadline(TIMEOUT).await.unwrap_or(reply)
}

fn name_on(node: &str) -> String {
    format!("synod/rows/{node}")
}

async fn poll_here(map: &Kv, poll: &PollRows) -> PollReply {
    if !map.status().await.is_ok_and(|status| receives_entries(&status)) {
        return PollReply::Unavailable;
    }
    match changes(map, poll).await {
        Ok(reply) => reply,
        Err(KvError { cause: KvCause::Compacted { .. } | KvCause::Slow { .. }, .. }) => PollReply::Compacted,
        Err(_) => PollReply::Unavailable,
    }
}

async fn changes(map: &Kv, poll: &PollRows) -> Result<PollReply, KvError> {
    let mut events = map.watch(&poll.prefix, Some(LogIndex(poll.from)))?;
    let mut event = timeout(LONG_POLL, events.next()).await.ok().flatten();
    // Every change up to this index is in the stream by now. It lets a quiet prefix keep up with the history.
    let nothing = Range { prefix: String::new(), after: None, limit: 0 };
    let applied = map.range(nothing, Consistency::Stale).await?.index.0;
    let (mut rows, mut bytes, mut next) = (Vec::new(), 0, poll.from);
    while let Some(change) = event.take().or_else(|| events.next().now_or_never().flatten()).transpose()? {
        if bytes > REPLY_BYTES && change.index.0 >= next {
            return Ok(PollReply::Changes { rows, next });
        }
        next = change.index.0 + 1;
        bytes += change.key.len() + change.value.as_ref().map_or(0, Bytes::len);
        rows.push(EncodedRow { key: change.key, value: change.value, index: change.index.0 });
    }
    Ok(PollReply::Changes { rows, next: next.max(applied + 1) })
}
