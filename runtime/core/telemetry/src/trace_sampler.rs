//! Decides which requests from outside the cluster are traced, before any span exists.

use std::sync::atomic::{AtomicU64, Ordering};

use synod_protocols::prng::Prng;

use super::trace_context::TraceContext;
use super::trace_span::TraceSpan;

/// The sampling of one node that exports traces.
#[derive(Debug)]
pub struct TraceSampler {
    share: f64,
    trusts_callers: bool,
    seed: u64,
    draws: AtomicU64,
}

impl TraceSampler {
    /// Samples this share of all requests, from 0 to 1, whatever their callers ask for.
    #[must_use]
    pub const fn new(share: f64, seed: u64) -> Self {
        Self { share, trusts_callers: false, seed, draws: AtomicU64::new(0) }
    }

    /// Follows the decision of a caller that sends one.
    #[must_use]
    pub fn trusting_callers(self) -> Self {
        Self { trusts_callers: true, ..self }
    }

    /// The span of an HTTP request with this `traceparent`, if it is sampled. A malformed header counts as none.
    pub fn request(&self, header: Option<&[u8]>, name: impl FnOnce() -> String) -> Option<TraceSpan> {
        let caller = header.and_then(TraceContext::parse);
        let is_sampled = match caller {
            Some((_, is_sampled)) if self.trusts_callers => is_sampled,
            Some(_) | None => self.draw(),
        };
        is_sampled.then(|| TraceSpan::request(caller.map(|(parent, _)| parent), &name()))?
    }

    /// Whether the trace that a client's message carries goes on.
    pub fn follows_client(&self) -> bool {
        self.trusts_callers || self.draw()
    }

    /// It does not depend on the id of the trace, which the caller chooses.
    fn draw(&self) -> bool {
        Prng::fork(self.seed, self.draws.fetch_add(1, Ordering::Relaxed)).chance(self.share)
    }
}
