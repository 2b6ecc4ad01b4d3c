//! The durable queues to which a node sends, as its disk names them: a node that starts delivers what they hold, whoever opens them later.
//!
//! Not what they hold: that is in the log of each queue's machine. A queue is named before its sender accepts anything.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::delivery::ProducerOptions;
use synod_storage::{Log, Write, WriteFault};
use synod_wire::address::MachineId;
use synod_wire::{Form, decode, encode};
use tokio::sync::oneshot;

/// The longest entry that is read, in bytes.
const ENTRY_BYTES: usize = 1 << 20;

/// A queue, and how it was opened last.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct QueueCatalogEntry {
    pub(crate) queue: String,
    pub(crate) options: ProducerOptions,
}

/// The queues that the disk names, once in the life of a process. One that cannot be read, by a later version perhaps, is left out and logged.
pub(crate) fn read(log: &Log) -> Vec<QueueCatalogEntry> {
    let read = |body: &Bytes| {
        let entry = decode::<QueueCatalogEntry>(body, ENTRY_BYTES);
        entry.inspect_err(|error| tracing::error!(%error, "the name of a durable queue cannot be read")).ok()
    };
    log.recover(machine()).cells.iter().filter_map(|(_, body)| read(body)).collect()
}

/// Names a queue.
///
/// # Errors
/// [`WriteFault`]: the disk does not name it.
pub(super) async fn enter(log: &Log, key: MachineId, entry: &QueueCatalogEntry) -> Result<(), WriteFault> {
    let mut body = bytes::BytesMut::new();
    encode(entry, Form::Named, &mut body).expect("a derived Serialize of plain data does not refuse");
    let (done, written) = oneshot::channel();
    let write = Write::Cell { key: key.0, body: body.freeze() };
    // Who asked may have lost interest.
    log.write(vec![(machine(), vec![write])], move |result| drop(done.send(result)));
    written.await.unwrap_or(Err(WriteFault::Failed))
}

/// Whose cells name the queues.
fn machine() -> MachineId {
    MachineId::of("queues", "durable")
}
