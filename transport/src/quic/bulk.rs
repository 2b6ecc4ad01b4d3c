//! Bulk streams: one bidirectional QUIC stream each, a header first and then bytes until its end. Back comes one byte for every 32 KiB
//! that were read, by which the sender keeps ahead of the receiver by no more than the path needs.
//!
//! QUIC's own window of a stream cannot be that short, for it is the lanes' too, which need a long one to be fast; and whatever is on its way
//! stands before the small messages that leave after it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quinn::{Connection, RecvStream, SendStream, VarInt};
use tokio::time::Instant;

use crate::contract::{BulkReceiver, BulkSender, LinkError};
use crate::metrics::{Counters, add};

/// How many bytes the receiver has read when it says so.
const STEP: usize = 32 << 10;

/// How far a sender keeps ahead of the receiver where the path is short, in bytes; and how fast the longest path is that is kept full, in bytes a
/// microsecond.
const ALONE: (usize, usize) = (128 << 10, 1_000);

/// The same beside small messages, which wait behind whatever is on its way.
const BESIDE: (usize, usize) = (48 << 10, 100);

/// The least that is sent at once, in bytes. With what the receiver has read and not told yet, it is within the shortest window.
const LEAST: usize = BESIDE.0 - STEP;

/// How long it is looked at whether small messages flow, and how many batches of them are a flow: one ask at a time makes more on a slow machine,
/// and what large messages bring with them is less.
const FLOW_INTERVAL: Duration = Duration::from_millis(10);
const FLOW: i64 = 10;

/// How a stream says that it was given up before its end.
const GIVEN_UP: VarInt = VarInt::from_u32(1);

/// What is said of so many steps.
const STEPS: [u8; 16] = [0; 16];

/// The most that one `read` gives, in bytes.
const READ_MAX: usize = 256 << 10;

/// Whether small messages flow beside the large ones of a link, over whichever link: one thread does the work of all.
#[derive(Debug)]
pub(crate) struct Traffic {
    counters: Arc<Counters>,
    seen: Mutex<Seen>,
}

#[derive(Debug)]
struct Seen {
    at: Instant,
    batches: i64,
    flows: bool,
}

/// Opens a bulk stream and sends its header.
pub(crate) async fn open_bulk(
    connection: Connection,
    traffic: Arc<Traffic>,
    header: Bytes,
) -> Result<Box<dyn BulkSender>, LinkError> {
    let (stream, progress) = connection.open_bi().await.map_err(|_| LinkError::Closed)?;
    let counters = traffic.counters.clone();
    let mut sender = QuicBulkSender { connection, traffic, stream, progress, ahead: 0, finished: false };
    let mut start = Vec::with_capacity(4 + header.len());
    // Bounded by `bulk_header_bytes_max`, which is below the stream's window.
    start.extend_from_slice(&(header.len() as u32).to_le_bytes());
    start.extend_from_slice(&header);
    sender.stream.write_chunk(start.into()).await.map_err(broken)?;
    add(&counters.bulk_out, 1);
    Ok(Box::new(sender))
}

/// Why a bulk stream of a peer did not begin.
pub(crate) enum BeginError {
    /// The stream or its connection ended first.
    Stream,
    /// The header claims this many bytes, more than the limit.
    Oversized(usize),
}

/// Reads the header; the claimed length is checked before memory is taken.
pub(crate) async fn begin(
    progress: SendStream,
    mut stream: RecvStream,
    header_max: usize,
) -> Result<(Bytes, Box<dyn BulkReceiver>), BeginError> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await.map_err(|_| BeginError::Stream)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > header_max {
        return Err(BeginError::Oversized(length));
    }
    let mut header = vec![0; length];
    stream.read_exact(&mut header).await.map_err(|_| BeginError::Stream)?;
    Ok((header.into(), Box::new(QuicBulkReceiver { stream, progress, untold: 0 })))
}

struct QuicBulkSender {
    connection: Connection,
    traffic: Arc<Traffic>,
    stream: SendStream,
    progress: RecvStream,
    /// How many bytes were written of which the receiver has not said that it read them.
    ahead: usize,
    finished: bool,
}

impl QuicBulkSender {
    async fn write_pieces(&mut self, mut chunk: Bytes) -> Result<(), LinkError> {
        while !chunk.is_empty() {
            let pace = if self.traffic.flows() { BESIDE } else { ALONE };
            let room = window(pace, self.connection.min_rtt()).saturating_sub(self.ahead);
            if room < LEAST {
                self.hear().await?;
                continue;
            }
            let piece = chunk.split_to(chunk.len().min(room));
            let size = piece.len();
            self.stream.write_chunk(piece).await.map_err(broken)?;
            self.ahead += size;
        }
        Ok(())
    }

    /// Waits until the receiver has read more.
    async fn hear(&mut self) -> Result<(), LinkError> {
        match self.progress.read_chunk(READ_MAX, true).await.map_err(broken)? {
            Some(steps) => {
                self.ahead = self.ahead.saturating_sub(steps.bytes.len() * STEP);
                Ok(())
            }
            None => Err(LinkError::Broken("the receiver gave up".to_owned())),
        }
    }
}

/// How many bytes are on their way at most, on a path with this round trip.
fn window((ahead, rate): (usize, usize), round_trip: Duration) -> usize {
    ahead.max(round_trip.as_micros() as usize * rate)
}

impl Traffic {
    pub(crate) fn new(counters: Arc<Counters>) -> Self {
        let seen = Seen { at: Instant::now(), batches: batches(&counters), flows: false };
        Self { counters, seen: Mutex::new(seen) }
    }

    /// Whether small messages flow, as far as was seen last.
    fn flows(&self) -> bool {
        let mut seen = self.seen.lock();
        let passed = seen.at.elapsed();
        if passed >= FLOW_INTERVAL {
            let batches = batches(&self.counters);
            let looks = (passed.as_millis() / FLOW_INTERVAL.as_millis()) as i64;
            *seen = Seen { at: Instant::now(), batches, flows: batches - seen.batches >= FLOW * looks };
        }
        seen.flows
    }
}

/// How many batches were written to lanes and read from them, without the three that a large message may have there: its place, the word that it
/// has come, and the room that it leaves.
fn batches(counters: &Counters) -> i64 {
    let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed) as i64;
    read(&counters.batches_out) + read(&counters.batches_in)
        - 3 * (read(&counters.bulk_out) + read(&counters.bulk_in))
}

impl BulkSender for QuicBulkSender {
    fn write(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(self.write_pieces(chunk))
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(async move {
            self.stream.finish().map_err(broken)?;
            self.finished = true;
            match self.stream.stopped().await {
                Ok(None) => Ok(()),
                Ok(Some(_)) => Err(LinkError::Broken("the receiver gave up".to_owned())),
                Err(error) => Err(broken(error)),
            }
        })
    }
}

impl Drop for QuicBulkSender {
    /// quinn ends a stream that is dropped as if all had been sent; a part must not pass for the whole.
    fn drop(&mut self) {
        if !self.finished {
            // Fails when the stream is closed already: then there is nothing to give up.
            let _ = self.stream.reset(GIVEN_UP);
        }
    }
}

/// Dropping it stops the stream, which is quinn's doing.
struct QuicBulkReceiver {
    stream: RecvStream,
    progress: SendStream,
    /// How many bytes were read and not told yet.
    untold: usize,
}

impl QuicBulkReceiver {
    /// Says how much was read. Given up at any point and begun again, it says no more and no less.
    async fn tell(&mut self) {
        while self.untold >= STEP {
            let steps = (self.untold / STEP).min(STEPS.len());
            match self.progress.write(&STEPS[..steps]).await {
                Ok(said) => self.untold -= said * STEP,
                // A sender that has sent everything does not listen any longer. What is wrong otherwise, reading shows.
                Err(_) => self.untold = 0,
            }
        }
    }
}

impl BulkReceiver for QuicBulkReceiver {
    fn read(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, LinkError>> {
        Box::pin(async move {
            self.tell().await;
            let chunk = self.stream.read_chunk(READ_MAX, true).await.map_err(broken)?;
            self.untold += chunk.as_ref().map_or(0, |chunk| chunk.bytes.len());
            Ok(chunk.map(|chunk| chunk.bytes))
        })
    }
}

fn broken(error: impl std::fmt::Display) -> LinkError {
    LinkError::Broken(error.to_string())
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_messages_are_no_flow_and_small_ones_are_until_they_end() {
        let counters = Arc::<Counters>::default();
        let traffic = Traffic::new(counters.clone());
        for (bulk, small, flows) in
            [(10, 0, false), (1, 1, false), (0, 20, true), (3, 20, true), (3, 0, false)]
        {
            add(&counters.bulk_out, bulk);
            add(&counters.batches_out, bulk + small / 2);
            add(&counters.batches_in, 2 * bulk + small - small / 2);
            advance(2 * FLOW_INTERVAL).await;
            assert_eq!(traffic.flows(), flows, "{bulk} large ones, {small} small ones");
        }
    }
}
