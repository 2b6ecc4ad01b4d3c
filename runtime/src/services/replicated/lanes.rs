//! Sessions that a handle draws for its own requests, so that plain requests take effect once although they are retried.
//!
//! A lane is a client of the session table with one request at a time. There are no more lanes than requests were ever under
//! way at once, so that they do not push others out of the table.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use synod_protocols::ClientId;
use synod_protocols::log::SessionTag;
use synod_protocols::prng::Prng;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests of one handle and its clones that may be under way.
pub(crate) const IN_FLIGHT: usize = 4096;

/// The number of a lane's first request.
const FIRST: u64 = 1;

/// The lanes of one handle.
pub(crate) struct Lanes {
    pool: Mutex<Pool>,
    /// From the first request on.
    permits: OnceLock<Arc<Semaphore>>,
    jitter_seed: AtomicU64,
}

struct Pool {
    idle: Vec<SessionTag>,
    prng: Prng,
}

/// The right to one request in a lane; the lane goes on with the next number when this is dropped.
pub(crate) struct Lane {
    lanes: Arc<Lanes>,
    tag: SessionTag,
    /// Whether it is about to begin with a command that changes nothing.
    is_beginning: bool,
    _permit: OwnedSemaphorePermit,
}

impl Lanes {
    /// Lanes whose ids follow from `seed`, which no other handle in the cluster may ever have.
    pub(crate) fn new(seed: u64) -> Arc<Self> {
        let pool = Pool { idle: Vec::new(), prng: Prng::new(seed) };
        Arc::new(Self { pool: Mutex::new(pool), permits: OnceLock::new(), jitter_seed: seed.into() })
    }

    /// A seed for the backoff of one request.
    pub(crate) fn jitter_seed(&self) -> u64 {
        self.jitter_seed.fetch_add(1, Ordering::Relaxed)
    }

    /// Takes a lane, waiting until fewer than [`IN_FLIGHT`] are taken.
    pub(crate) async fn take(self: &Arc<Self>) -> Lane {
        let permits = self.permits.get_or_init(|| Arc::new(Semaphore::new(IN_FLIGHT)));
        let permit = Arc::clone(permits).acquire_owned().await.expect("the semaphore is never closed");
        let mut pool = self.pool.lock();
        // The lane used last goes first: few lanes stay in use while few requests are under way.
        let tag = pool.idle.pop().unwrap_or_else(|| pool.draw());
        drop(pool);
        Lane { lanes: Arc::clone(self), tag, is_beginning: false, _permit: permit }
    }
}

impl Pool {
    fn draw(&mut self) -> SessionTag {
        SessionTag { client: ClientId(self.prng.next_u64()), sequence: FIRST }
    }
}

impl Lane {
    /// The tag of the one request.
    pub(crate) fn tag(&self) -> SessionTag {
        self.tag
    }

    /// Whether no request went through the lane, so that the replicas do not know it.
    pub(crate) fn is_new(&self) -> bool {
        self.tag.sequence == FIRST
    }

    /// Its first request changes nothing: until that has succeeded, whoever has the lane next sends the same again.
    pub(crate) fn begin(&mut self) {
        self.is_beginning = true;
    }

    /// Goes on to the next request.
    pub(crate) fn advance(&mut self) {
        self.is_beginning = false;
        self.tag.sequence += 1;
    }

    /// Starts the lane anew, for the replicas have forgotten it.
    pub(crate) fn renew(&mut self) {
        self.tag = self.lanes.pool.lock().draw();
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        if !self.is_beginning {
            self.advance();
        }
        self.lanes.pool.lock().idle.push(self.tag);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_lane_that_could_not_begin_begins_again() {
        let lanes = Lanes::new(1);
        let mut lane = lanes.take().await;
        let first = lane.tag();
        lane.begin();
        drop(lane);
        let mut lane = lanes.take().await;
        assert_eq!((lane.tag(), lane.is_new()), (first, true), "no replica may know it");
        lane.begin();
        lane.advance();
        drop(lane);
        assert_eq!(lanes.take().await.tag(), SessionTag { sequence: 3, ..first });
    }
}
