//! Connects an HTTP request with its calls: whether one may have had an effect, and whether an overloaded shard may refuse the first.
//!
//! A request that has made any other call is never refused, because that would stop it halfway.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use crate::scope::{AnyRequest, replace_request, request};

/// What a request and the queues of its calls know of each other.
#[derive(Debug, Default)]
pub struct RequestMark {
    allows_refusal: AtomicBool,
    has_met_overload: AtomicBool,
    was_refused: AtomicBool,
    calls: AtomicUsize,
    /// The number of calls that may have had an effect.
    effects: AtomicUsize,
}

/// Restores the thread's previous request.
struct RequestGuard(Option<AnyRequest>);

impl RequestMark {
    /// Counts the calls that `work` makes. Also returns what became of them.
    pub async fn around<F: Future + Unpin>(mut work: F) -> (F::Output, Arc<Self>) {
        let mark = Arc::new(Self::default());
        let output = poll_fn(|task| {
            let _guard = RequestGuard(replace_request(Some(mark.clone())));
            Pin::new(&mut work).poll(task)
        });
        (output.await, mark)
    }

    /// The mark of the request that this thread polls.
    #[must_use]
    #[inline]
    pub fn current() -> Option<Arc<Self>> {
        request()?.downcast().ok()
    }

    /// Lets an overloaded shard refuse the request's first call.
    pub fn allow_refusal(&self) {
        self.allows_refusal.store(true, Relaxed);
    }

    /// The request has passed a port that is overloaded. The port limits its open calls, so a shard's queue cannot see the growth.
    pub fn note_overloaded_port(&self) {
        self.has_met_overload.store(true, Relaxed);
    }

    /// Whether the request's only call was refused.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        self.was_refused.load(Relaxed) && self.is_refusable()
    }

    /// Whether one of the request's calls has had an effect, or may still have one.
    #[must_use]
    pub fn may_have_had_effect(&self) -> bool {
        self.effects.load(Relaxed) > 0
    }

    pub(super) fn add_effect(&self) {
        self.effects.fetch_add(1, Relaxed);
    }

    pub(super) fn remove_effect(&self) {
        self.effects.fetch_sub(1, Relaxed);
    }

    /// Counts a call of the current request. Returns its mark if this is the first one.
    #[inline]
    pub(crate) fn count_call() -> Option<Arc<Self>> {
        Self::current().filter(|mark| mark.calls.fetch_add(1, Relaxed) == 0)
    }

    pub(crate) fn is_refusable(&self) -> bool {
        self.allows_refusal.load(Relaxed) && self.calls.load(Relaxed) == 1
    }

    pub(crate) fn has_met_overload(&self) -> bool {
        self.has_met_overload.load(Relaxed)
    }

    pub(crate) fn note_refusal(&self) {
        self.was_refused.store(true, Relaxed);
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        replace_request(self.0.take());
    }
}
