//! Gathers the operations of a handle into batches, so that one signature covers many.
//!
//! Each batch in flight has a session of its own. A retry sends the same signed bytes, which the group executes once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::client::peers::{BACKOFF, Peers, Refresh};
use crate::error::{BftCause, BftError};
use crate::protocol::{RequestVerdict, SignedRequest};

/// Maximum size of one encoded operation. With a full batch before it, it fits into a block.
const OPERATION_BYTES_MAX: usize = 512 << 10;
/// A batch takes no further operation beyond this size or number.
const BATCH_BYTES: usize = 256 << 10;
const BATCH_OPERATIONS: usize = 256;
/// More batches in flight would be smaller, and each costs signatures at every member.
const IN_FLIGHT: usize = 2;
/// Maximum size of the operations that wait. Each counts for `OVERHEAD` more.
const QUEUE_BYTES: usize = 32 << 20;
const OVERHEAD: usize = 256;

/// The way into the task that sends batches. The task ends with the last clone.
#[derive(Clone)]
pub(super) struct Batcher {
    queue: mpsc::UnboundedSender<QueuedOperation>,
    room: Arc<Semaphore>,
}

struct QueuedOperation {
    payload: Bytes,
    /// Set by the task when it signs the operation, or by the caller when it gives up. The first of them wins.
    is_taken: Arc<AtomicBool>,
    result: oneshot::Sender<Result<Bytes, BftError>>,
    _room: OwnedSemaphorePermit,
}

/// A session without a request in flight, and the sequence of its last one.
type IdleSession = (u64, u64);

impl Batcher {
    pub(super) fn start(peers: Arc<Peers>) -> Self {
        let (queue, receiver) = mpsc::unbounded_channel();
        let spawner = peers.system.env().spawner.clone();
        spawner.start_at(0, Box::new(move || drop(actix_rt::spawn(dispatch(peers, receiver)))));
        Self { queue, room: Arc::new(Semaphore::new(QUEUE_BYTES)) }
    }

    /// The result that f + 1 members have signed for an encoded operation.
    pub(super) async fn call(&self, payload: Bytes, deadline: Duration) -> Result<Bytes, BftError> {
        if payload.len() > OPERATION_BYTES_MAX {
            return Err(BftCause::TooLarge { size: payload.len(), limit: OPERATION_BYTES_MAX }.not_executed());
        }
        let room = self.room.clone().try_acquire_many_owned((payload.len() + OVERHEAD) as u32);
        let _room = room.map_err(|_full| BftCause::Busy.not_executed())?;
        let (is_taken, (result, answer)) = (Arc::<AtomicBool>::default(), oneshot::channel());
        // If the task has ended, this drops `result`.
        let _ = self.queue.send(QueuedOperation { payload, is_taken: is_taken.clone(), result, _room });
        let cause = match timeout(deadline, answer).await {
            Ok(Ok(result)) => return result,
            Ok(Err(_ended)) => BftCause::Stopped("the node has ended".to_owned()),
            Err(_late) => BftCause::Timeout,
        };
        Err(if is_taken.swap(true, Ordering::AcqRel) { cause.unknown() } else { cause.not_executed() })
    }
}

async fn dispatch(peers: Arc<Peers>, mut queue: mpsc::UnboundedReceiver<QueuedOperation>) {
    let (mut idle, mut in_flight) = (Vec::<IdleSession>::new(), FuturesUnordered::new());
    loop {
        tokio::select! {
            biased;
            Some(session) = in_flight.next() => idle.extend::<Option<IdleSession>>(session),
            first = queue.recv(), if in_flight.len() < IN_FLIGHT => {
                let Some(first) = first else { return };
                in_flight.push(send(&peers, idle.pop(), fill(first, &mut queue)));
            }
        }
    }
}

fn fill(
    first: QueuedOperation,
    queue: &mut mpsc::UnboundedReceiver<QueuedOperation>,
) -> Vec<QueuedOperation> {
    let (mut bytes, mut batch) = (first.payload.len(), vec![first]);
    while bytes < BATCH_BYTES
        && batch.len() < BATCH_OPERATIONS
        && let Ok(next) = queue.try_recv()
    {
        bytes += next.payload.len();
        batch.push(next);
    }
    batch
}

/// Answers the callers of a batch. Returns the session if it can go on.
async fn send(
    peers: &Peers,
    idle: Option<IdleSession>,
    mut batch: Vec<QueuedOperation>,
) -> Option<IdleSession> {
    if while_awaited(&mut batch, is_listed(peers)).await != Some(true) {
        fail(batch, &BftCause::NotListed.not_executed());
        return idle;
    }
    let (session, last) = match idle {
        Some(idle) => idle,
        None => (peers.new_session().await, 0),
    };
    batch.retain(|operation| {
        !operation.result.is_closed() && !operation.is_taken.swap(true, Ordering::AcqRel)
    });
    if batch.is_empty() {
        return Some((session, last));
    }
    let payloads = batch.iter().map(|operation| operation.payload.clone()).collect();
    let request = SignedRequest::new(&peers.id, &peers.key, session, last + 1, payloads);
    let accepted = match while_awaited(&mut batch, peers.submit(&request)).await? {
        Ok(accepted) => accepted,
        Err(cause) => {
            // A member that has the request can still get it ordered.
            fail(batch, &cause.unknown());
            return None;
        }
    };
    let RequestVerdict::Executed(results) = accepted.verdict else {
        fail(batch, &BftCause::SessionExpired.unknown());
        return None;
    };
    for (operation, result) in batch.into_iter().zip(results) {
        // The caller may have given up.
        let _ = operation.result.send(Ok(result));
    }
    if accepted.epoch > peers.committee().epoch() {
        peers.refresh().await;
    }
    Some((session, last + 1))
}

/// Whether the current committee lists this client. Waits until enough members answer to tell.
async fn is_listed(peers: &Peers) -> bool {
    let mut pauses = BACKOFF.pauses(peers.system.env().seed);
    while !peers.committee().clients().contains(&peers.key.public_key()) {
        match peers.refresh().await {
            Refresh::Advanced => {}
            Refresh::Current => return false,
            Refresh::Unanswered => sleep(pauses.take()).await,
        }
    }
    true
}

/// `None` once all callers have given up.
async fn while_awaited<T>(batch: &mut [QueuedOperation], work: impl Future<Output = T>) -> Option<T> {
    let abandoned = async {
        for operation in batch {
            operation.result.closed().await;
        }
    };
    tokio::select! {
        biased;
        done = work => Some(done),
        () = abandoned => None,
    }
}

fn fail(batch: Vec<QueuedOperation>, error: &BftError) {
    for operation in batch {
        let _ = operation.result.send(Err(error.clone()));
    }
}
