//! Counts the calls of an HTTP request that may have changed something, so that its failure has a true outcome.
//!
//! A call counts from its start. Only an answer that proves that it changed nothing takes it back.

use std::cell::Cell;
use std::sync::Arc;

use synod_wire::error::Outcome;

use crate::overload::request_mark::RequestMark;

thread_local! {
    /// The number of calls that this thread has begun.
    static BEGUN: Cell<u64> = const { Cell::new(0) };
}

/// One call that may change something. If you drop it, its request has had an effect.
#[derive(Debug)]
pub struct PossibleEffect(Option<Arc<RequestMark>>);

impl PossibleEffect {
    /// For a call that does not count, because it only reads or its caller counts it.
    pub const NONE: Self = Self(None);

    /// Counts a call of the request that this thread polls.
    #[inline]
    pub fn begin() -> Self {
        BEGUN.set(BEGUN.get() + 1);
        Self(RequestMark::current().inspect(|request| request.add_effect()))
    }

    /// The number of such calls that this thread has begun. It shows whether a handler has told or published.
    #[inline]
    #[must_use]
    pub fn begun_on_thread() -> u64 {
        BEGUN.get()
    }

    /// The call has changed nothing, and never will.
    #[inline]
    pub fn rule_out(self) {
        if let Some(request) = self.0 {
            request.remove_effect();
        }
    }

    /// The call has failed with this outcome.
    #[inline]
    pub fn fail(self, outcome: Outcome) {
        match outcome {
            Outcome::NotExecuted => self.rule_out(),
            Outcome::Unknown => {}
        }
    }

    pub(crate) const fn is_of_request(&self) -> bool {
        self.0.is_some()
    }
}
