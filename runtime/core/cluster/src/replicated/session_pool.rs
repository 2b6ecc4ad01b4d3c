//! Sessions that a handle draws for its own requests, so that plain requests take effect once although they are retried.
//!
//! Each is a client of the session table with one request at a time. There are no more sessions than requests were ever under
//! way at once, so that they do not push others out of the table.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::overload::CallLoad;
use synod_protocols::ClientId;
use synod_protocols::log::SessionTag;
use synod_protocols::prng::Prng;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

/// Requests of one handle and its clones that may be under way.
pub(crate) const IN_FLIGHT: usize = 4096;

/// The number of a session's first request.
const FIRST: u64 = 1;

/// Minimum time between two early retries of one handle.
const EARLY_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The sessions of one handle.
pub(crate) struct SessionPool {
    state: Mutex<IdleSessions>,
    jitter_seed: AtomicU64,
    /// From the first command of an HTTP request on.
    load: OnceLock<Arc<CallLoad>>,
}

struct IdleSessions {
    idle: Vec<SessionTag>,
    prng: Prng,
    /// From the first request on.
    permits: Option<Arc<Semaphore>>,
    /// The queue of the requests that may retry before their pause has ended, from the first one on.
    early_retries: Option<Arc<tokio::sync::Mutex<()>>>,
}

/// The right to one request in a session; the session goes on with the next number when this is dropped.
pub(crate) struct PooledSession {
    pool: Arc<SessionPool>,
    tag: SessionTag,
    /// Whether it is about to begin with a command that changes nothing.
    is_beginning: bool,
    /// Whether its request has succeeded.
    is_confirmed: bool,
    _permit: OwnedSemaphorePermit,
}

impl SessionPool {
    /// Sessions whose ids follow from `seed`, which no other handle in the cluster may ever have.
    pub(crate) fn new(seed: u64) -> Arc<Self> {
        let state =
            IdleSessions { idle: Vec::new(), prng: Prng::new(seed), permits: None, early_retries: None };
        Arc::new(Self { state: Mutex::new(state), jitter_seed: seed.into(), load: OnceLock::new() })
    }

    /// Completes for one waiting request after the other, at a rate that costs the leader little.
    pub(crate) async fn early_retry(&self) {
        let queue = self.state.lock().early_retries.get_or_insert_default().clone();
        let _turn = queue.lock().await;
        sleep(EARLY_RETRY_INTERVAL).await;
    }

    /// The load of these sessions on their state machine.
    pub(crate) fn load(&self, machine: &'static str) -> &Arc<CallLoad> {
        self.load.get_or_init(|| CallLoad::new(machine))
    }

    /// That load, once an HTTP request has sent a command.
    pub(crate) fn known_load(&self) -> Option<&CallLoad> {
        self.load.get().map(Arc::as_ref)
    }

    /// A seed for the backoff of one request.
    pub(crate) fn jitter_seed(&self) -> u64 {
        self.jitter_seed.fetch_add(1, Ordering::Relaxed)
    }

    /// Takes a session, waiting until fewer than [`IN_FLIGHT`] are taken.
    pub(crate) async fn take(self: &Arc<Self>) -> PooledSession {
        let permits = self.state.lock().permits();
        let permit = permits.acquire_owned().await.expect("the semaphore is never closed");
        let mut state = self.state.lock();
        // The session used last goes first: few sessions stay in use while few requests are under way.
        let tag = state.idle.pop().unwrap_or_else(|| state.draw());
        drop(state);
        PooledSession {
            pool: Arc::clone(self),
            tag,
            is_beginning: false,
            is_confirmed: false,
            _permit: permit,
        }
    }
}

impl IdleSessions {
    fn permits(&mut self) -> Arc<Semaphore> {
        Arc::clone(self.permits.get_or_insert_with(|| Arc::new(Semaphore::new(IN_FLIGHT))))
    }

    fn draw(&mut self) -> SessionTag {
        SessionTag { client: ClientId(self.prng.next_u64()), sequence: FIRST }
    }
}

impl PooledSession {
    /// The tag of the one request.
    pub(crate) fn tag(&self) -> SessionTag {
        self.tag
    }

    /// Whether no request went through the session, so that the replicas do not know it.
    pub(crate) fn is_new(&self) -> bool {
        self.tag.sequence == FIRST
    }

    /// Its first request changes nothing: until that has succeeded, whoever has the session next sends the same again.
    pub(crate) fn begin(&mut self) {
        self.is_beginning = true;
    }

    /// Its request has succeeded, so the replicas know the session.
    pub(crate) fn confirm(&mut self) {
        self.is_confirmed = true;
    }

    /// Goes on to the next request.
    pub(crate) fn advance(&mut self) {
        self.is_beginning = false;
        self.tag.sequence += 1;
    }

    /// Starts the session anew, for the replicas have forgotten it.
    pub(crate) fn renew(&mut self) {
        self.tag = self.pool.state.lock().draw();
    }
}

impl Drop for PooledSession {
    fn drop(&mut self) {
        if self.is_confirmed || !self.is_new() {
            self.advance();
        } else if !self.is_beginning {
            // The replicas may not know the session, and would take its second request for one that has expired.
            self.renew();
        }
        self.pool.state.lock().idle.push(self.tag);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_session_goes_on_only_after_its_first_request_has_succeeded() {
        let pool = SessionPool::new(1);
        let failed = pool.take().await.tag();
        let mut session = pool.take().await;
        let first = session.tag();
        assert!(session.is_new() && first.client != failed.client);
        session.confirm();
        drop(session);
        assert_eq!(pool.take().await.tag(), SessionTag { sequence: 2, ..first });
        assert_eq!(pool.take().await.tag(), SessionTag { sequence: 3, ..first });
    }

    #[tokio::test]
    async fn a_lane_that_could_not_begin_begins_again() {
        let pool = SessionPool::new(1);
        let mut session = pool.take().await;
        let first = session.tag();
        session.begin();
        drop(session);
        let mut session = pool.take().await;
        assert_eq!((session.tag(), session.is_new()), (first, true), "no replica may know it");
        session.begin();
        session.advance();
        drop(session);
        assert_eq!(pool.take().await.tag(), SessionTag { sequence: 3, ..first });
    }
}
