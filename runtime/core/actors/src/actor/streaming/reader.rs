//! The reading end of a stream, without the type of its items.
//!
//! A task beside it renews the lease, pulls one batch ahead, and closes the source when the reader is dropped.

use std::future::pending;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use synod_wire::error::Cause;
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};
use tokio::time::{Instant, sleep};

use super::batch::StreamBatch;
use super::error::StreamError;
use super::source::{LEASE, Producer, StreamAddress, StreamSource};
use crate::actor::core::Core;
use crate::actor::system::ActorSystem;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// The pause before a pull is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A stream as it travels: where to pull, or why it could not be opened.
pub(super) type EncodedStream = Result<StreamAddress, StreamError>;

pub(super) struct StreamReader {
    pub(super) core: Arc<Core>,
    address: StreamAddress,
    stage: watch::Sender<ReaderStage>,
    batches: mpsc::Receiver<StreamBatch>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReaderStage {
    Unread,
    Reading,
    /// It was encoded, so the source has to outlive it.
    PassedOn,
}

impl StreamReader {
    /// Starts a source, and gives its reader.
    pub(super) fn open(
        system: &ActorSystem,
        parent: Option<u64>,
        producer: Producer,
    ) -> Result<Self, StreamError> {
        let (of_source, of_reader) = (permit(&system.core)?, permit(&system.core)?);
        let address = StreamSource::spawn(system, parent, producer, of_source)?;
        Ok(Self::start(system.core.clone(), address, of_reader))
    }

    /// The reader of a stream that has arrived in a message or an answer.
    pub(super) fn decoded(encoded: EncodedStream) -> Result<Self, StreamError> {
        let address = encoded?;
        let core = address.source.core().cloned().ok_or(StreamError::broken(Cause::Unbound))?;
        let permit = permit(&core)?;
        Ok(Self::start(core, address, permit))
    }

    /// The address for the next reader. `None` if this one has begun to read.
    pub(super) fn pass_on(&self) -> Option<StreamAddress> {
        if *self.stage.borrow() == ReaderStage::Reading {
            return None;
        }
        self.stage.send_replace(ReaderStage::PassedOn);
        Some(self.address.clone())
    }

    pub(super) fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<StreamBatch> {
        if *self.stage.borrow() != ReaderStage::Reading {
            self.stage.send_replace(ReaderStage::Reading);
        }
        let batch = ready!(self.batches.poll_recv(task));
        // Without its last batch, the task ends only with its node.
        Poll::Ready(batch.unwrap_or(StreamBatch::failed(StreamError::broken(Cause::Stopped))))
    }

    fn start(core: Arc<Core>, address: StreamAddress, permit: OwnedSemaphorePermit) -> Self {
        let (stage, seen_stage) = watch::channel(ReaderStage::Unread);
        let (sender, batches) = mpsc::channel(1);
        let place = ActorSystem::around(core.clone()).next_place();
        core.run(place, serve(address.clone(), seen_stage, sender, permit));
        Self { core, address, stage, batches }
    }
}

fn permit(core: &Core) -> Result<OwnedSemaphorePermit, StreamError> {
    core.stream_permits.clone().try_acquire_owned().map_err(|_| {
        if core.warnings.lock().is_new("streams", "limit", core.now()) {
            let streams_max = core.settings.limits.streams_max;
            tracing::warn!(node = %core.name(), streams_max, "this node has too many open streams, and refuses further ones");
        }
        StreamError::broken(Cause::MailboxFull)
    })
}

/// The task of one reader.
async fn serve(
    address: StreamAddress,
    mut stage: watch::Receiver<ReaderStage>,
    batches: mpsc::Sender<StreamBatch>,
    _permit: OwnedSemaphorePermit,
) {
    tokio::select! {
        biased;
        () = batches.closed() => {}
        () = renew_lease(&address) => {}
        () = pull_all(&address, &mut stage, &batches) => {}
    }
    let is_passed_on = *stage.borrow() == ReaderStage::PassedOn;
    if !is_passed_on {
        // If this is lost, the lease ends the source.
        let _lost = address.source.close(address.secret).tell().await;
    }
}

async fn renew_lease(address: &StreamAddress) {
    loop {
        // At once, because the stream may have waited in a mailbox for most of its lease.
        let _lost = address.source.renew(address.secret).tell().await;
        sleep(RENEWAL_INTERVAL).await;
    }
}

/// Completes after the last batch.
async fn pull_all(
    address: &StreamAddress,
    stage: &mut watch::Receiver<ReaderStage>,
    batches: &mpsc::Sender<StreamBatch>,
) {
    let is_dropped = stage.wait_for(|stage| *stage == ReaderStage::Reading).await.is_err();
    if is_dropped {
        return pending().await;
    }
    for number in 0.. {
        let Ok(room) = batches.reserve().await else { return };
        let batch = pull(address, number).await;
        let is_last = batch.end.is_some();
        room.send(batch);
        if is_last {
            return;
        }
    }
}

/// Asks for a batch until it has items or the end. Gives up when the source has not answered for a lease.
async fn pull(address: &StreamAddress, number: u64) -> StreamBatch {
    let mut answered = Instant::now();
    loop {
        let left = LEASE.saturating_sub(answered.elapsed());
        match address.source.pull(address.secret, number).deadline(left).await {
            Ok(batch) if batch.is_empty() => answered = Instant::now(),
            Ok(batch) => return batch,
            Err(error) if may_recover(error.cause) && answered.elapsed() + RETRY_PAUSE < LEASE => {
                sleep(RETRY_PAUSE).await;
            }
            Err(error) => return StreamBatch::failed(StreamError::broken(error.cause)),
        }
    }
}

/// Whether the same source may answer a later pull.
const fn may_recover(cause: Cause) -> bool {
    let is_gone =
        matches!(cause, Cause::NoSuchActor | Cause::Stopped | Cause::StaleIncarnation | Cause::Quarantined);
    cause.is_passing() && !is_gone
}
