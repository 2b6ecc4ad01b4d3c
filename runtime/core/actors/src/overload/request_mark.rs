//! Connects an HTTP request with its calls: whether one may have had an effect, and whether the first may be refused under overload.
//!
//! A request that has made any other call is never refused, because that would stop it halfway.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

thread_local! {
    /// The mark of the request that this thread polls.
    static CURRENT: RefCell<Option<Arc<RequestMark>>> = const { RefCell::new(None) };
}

/// What a request and the queues of its calls know of each other.
#[derive(Debug, Default)]
pub struct RequestMark {
    allows_refusal: AtomicBool,
    has_met_overload: AtomicBool,
    was_refused: AtomicBool,
    calls: AtomicUsize,
    /// The number of calls that may have had an effect.
    effects: AtomicUsize,
    /// A hash of the first call's receiver, if another node may refuse that call. Otherwise 0.
    first_receiver: AtomicU64,
    /// Whether a later call has gone to the same receiver.
    is_followed: AtomicBool,
    /// Whether one of its loaders has a place in a cache's limit, or waits for one.
    is_loading: AtomicBool,
}

/// A call that may be refused, for as long as its request makes no further call.
#[derive(Clone)]
pub struct FirstCall {
    request: Arc<RequestMark>,
    /// The request's number of calls when this one began. Reads of services are not counted.
    calls: usize,
}

/// Restores the thread's previous request.
pub struct RequestGuard(Option<Arc<RequestMark>>);

impl RequestMark {
    /// Counts the calls that `work` makes. Also returns what became of them.
    pub async fn around<F: Future + Unpin>(mut work: F) -> (F::Output, Arc<Self>) {
        let mark = Arc::new(Self::default());
        let output = poll_fn(|task| {
            let _guard = RequestGuard(CURRENT.replace(Some(mark.clone())));
            Pin::new(&mut work).poll(task)
        });
        (output.await, mark)
    }

    /// The mark of the request that this thread polls.
    #[must_use]
    #[inline]
    pub fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok()?
    }

    /// Lets an overloaded part of the cluster refuse the request's first call.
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

    /// Whether the only call of the request that this thread polls was refused.
    #[must_use]
    pub fn is_current_refused() -> bool {
        Self::current().is_some_and(|request| request.is_refused())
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
    pub fn count_call() -> Option<Arc<Self>> {
        Self::current().filter(|mark| mark.calls.fetch_add(1, Relaxed) == 0)
    }

    pub fn is_refusable(&self) -> bool {
        self.allows_refusal.load(Relaxed) && self.calls.load(Relaxed) <= 1
    }

    pub fn has_met_overload(&self) -> bool {
        self.has_met_overload.load(Relaxed)
    }

    pub fn note_refusal(&self) {
        self.was_refused.store(true, Relaxed);
    }

    /// Makes the next call of this thread refusable, because it passes on a first call from another node.
    pub fn enter_relayed() -> RequestGuard {
        let mark = Arc::new(Self { allows_refusal: true.into(), ..Self::default() });
        RequestGuard(CURRENT.replace(Some(mark)))
    }

    /// The current request sends a message other than its first to the receiver with this hash.
    #[inline]
    pub fn note_later_message(receiver: impl FnOnce() -> u64) {
        let Some(mark) = Self::current() else { return };
        let first = mark.first_receiver.load(Relaxed);
        if first != 0 && first == receiver() {
            mark.is_followed.store(true, Relaxed);
        }
    }
}

impl FirstCall {
    /// The call that this thread begins, if it is the first of its request. It has not begun a `PossibleEffect`.
    pub fn before_effect() -> Option<Self> {
        Self::with_effects(0)
    }

    /// As [`FirstCall::before_effect`], for a call that has begun its own `PossibleEffect`.
    pub fn after_effect() -> Option<Self> {
        Self::with_effects(1)
    }

    fn with_effects(own: usize) -> Option<Self> {
        let request = RequestMark::current()?;
        let is_first = request.is_refusable() && request.effects.load(Relaxed) <= own;
        is_first.then(|| Self { calls: request.calls.load(Relaxed), request })
    }

    pub fn is_refusable(&self) -> bool {
        self.request.calls.load(Relaxed) == self.calls
    }

    pub fn request(&self) -> &RequestMark {
        &self.request
    }

    /// The call goes to the receiver with this hash, whose node decides about a refusal.
    pub fn note_receiver(&self, receiver: u64) {
        self.request.first_receiver.store(receiver, Relaxed);
    }

    /// Whether to send the call again after that node has refused it: the request has made further calls since it left.
    ///
    /// It is not repeated behind a later message to the same receiver, because that would change their order.
    pub fn needs_repeat(&self) -> bool {
        !self.is_refusable() && !self.request.is_followed.load(Relaxed)
    }

    /// Returns `false` if another loader of the request has begun and not ended.
    pub(super) fn begin_loading(&self) -> bool {
        !self.request.is_loading.swap(true, Relaxed)
    }

    pub(super) fn end_loading(&self) {
        self.request.is_loading.store(false, Relaxed);
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        CURRENT.replace(self.0.take());
    }
}
