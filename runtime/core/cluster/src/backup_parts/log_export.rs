//! A node's answers to a continuous backup: it pins its logs, and exports their entries.

use std::io;
use std::time::Duration;

use actix::{Context, Handler, MessageResult, ResponseFuture};
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, stream};
use synod_protocols::raft::Raft;
use synod_protocols::{LogIndex, Protocol};
use synod_storage::{Store, put_segment_record};
use synod_wire::address::MachineId;
use tokio::time::{Instant, sleep};

use crate::backup_parts::exports::{ExportServer, Exports};
use crate::backup_parts::messages::{EntriesAnswer, OpenEntries, PinLogs};
use crate::backup_parts::pin_upkeep::pin_logs;
use crate::node::{BackupPart, Node};

/// How long a replica may take to get and sync the marked entry. Then another one is asked.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The size of one read. Commits wait for it, and it fits into one piece of an export.
const READ_BYTES: usize = 192 << 10;

impl Handler<PinLogs> for ExportServer {
    type Result = MessageResult<PinLogs>;

    fn handle(&mut self, request: PinLogs, _: &mut Context<Self>) -> Self::Result {
        MessageResult(Node::around(&self.system).map(|node| pin_logs(&node, request)).unwrap_or_default())
    }
}

impl Handler<OpenEntries> for ExportServer {
    type Result = ResponseFuture<Option<EntriesAnswer>>;

    fn handle(&mut self, request: OpenEntries, _: &mut Context<Self>) -> Self::Result {
        let node = Node::around(&self.system);
        Box::pin(async move { open(&node?, request).await })
    }
}

/// `None` if the replica does not run here, or is behind.
async fn open(node: &Node, request: OpenEntries) -> Option<EntriesAnswer> {
    let (after, upto) = (LogIndex(request.after), LogIndex(request.upto));
    let (replica, until) = (node.replicas().replica(&request.service)?, Instant::now() + CATCH_UP_TIMEOUT);
    loop {
        let status = replica.status().await.ok()?;
        // Beyond either index, the disk may still have entries of a deposed leader.
        if status.commit.min(status.durable_index) >= upto {
            break;
        }
        if Instant::now() >= until {
            return None;
        }
        sleep(POLL_INTERVAL).await;
    }
    let (store, machine) = (node.drivers()?.store(), MachineId::of(Raft::NAME, &request.service));
    if after < upto && checksum_at(store, machine, after.next()).await.is_none() {
        return Some(EntriesAnswer::Dropped);
    }
    if request.checksum != 0
        && checksum_at(store, machine, after).await.is_some_and(|it| it != request.checksum)
    {
        return Some(EntriesAnswer::Diverged);
    }
    let checksum = checksum_at(store, machine, upto).await.unwrap_or(0);
    let part = BackupPart::new("", records(store.clone(), machine, after, upto));
    node.service::<Exports>()?.insert(request.id, request.slot, vec![part]);
    Some(EntriesAnswer::Opened { checksum })
}

/// `None` if the log lacks the entry.
async fn checksum_at(store: &Store, machine: MachineId, index: LogIndex) -> Option<u32> {
    let entries = store.entries(machine, index, index, 1).await.ok()?;
    entries.first().map(|(_, record)| crc32c::crc32c(record))
}

/// The records after `after`, as a segment has them.
fn records(
    store: Store,
    machine: MachineId,
    after: LogIndex,
    upto: LogIndex,
) -> impl Stream<Item = io::Result<Bytes>> {
    stream::try_unfold((store, after), move |(store, after)| async move {
        if after >= upto {
            return Ok(None);
        }
        let entries =
            store.entries(machine, after.next(), upto, READ_BYTES).await.map_err(io::Error::other)?;
        let Some(&(last, _)) = entries.last() else {
            return Err(io::Error::other(format!("its log no longer has entry {}", after.next())));
        };
        let mut data = BytesMut::new();
        for (_, record) in &entries {
            put_segment_record(record, &mut data);
        }
        Ok(Some((data.freeze(), (store, last))))
    })
}
