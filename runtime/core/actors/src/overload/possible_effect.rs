//! Counts the calls of an HTTP request that may have changed something, so that its failure has a true outcome.
//!
//! A call counts from its start. Only an answer that proves that it changed nothing takes it back.

use std::sync::Arc;

use synod_wire::error::Outcome;
use synod_wire::scope::count_write;

use crate::overload::request_mark::RequestMark;

/// One call that may change something. If you drop it, its request has had an effect.
#[derive(Debug)]
pub struct PossibleEffect(Option<Arc<RequestMark>>);

impl PossibleEffect {
    /// For a call that does not count, because it only reads or its caller counts it.
    pub const NONE: Self = Self(None);

    /// Counts a call of the request that this thread polls.
    #[inline]
    pub fn begin() -> Self {
        count_write();
        Self(RequestMark::current().inspect(|request| request.add_effect()))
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
