//! The shares of this node's own calls that fail, for the cluster's verdict.

use crate::error::Cause;
use crate::telemetry::FailureShare;

#[derive(Default)]
pub(crate) struct CallOutcomes {
    pub(crate) entities: FailureShare,
    pub(crate) transactions: FailureShare,
    pub(crate) named: FailureShare,
    pub(crate) replicated: FailureShare,
}

impl CallOutcomes {
    /// A sentence for each kind of call of which a large share keeps failing.
    pub(crate) fn complaints(&self) -> Vec<String> {
        let kinds = [
            (&self.entities, "calls to entities"),
            (&self.transactions, "transactions"),
            (&self.named, "calls to singletons and named actors"),
            (&self.replicated, "requests to maps and state machines"),
        ];
        kinds.iter().filter_map(|(share, work)| share.complaint(work)).collect()
    }
}

impl FailureShare {
    /// Ignores messages that are refused for their content, which any client of a gateway can send.
    pub(crate) fn count_call(&self, failure: Option<Cause>) {
        match failure {
            None => self.succeeded(),
            Some(cause) if cause.is_passing() || cause == Cause::Panicked => self.failed(&cause),
            Some(_) => {}
        }
    }
}
