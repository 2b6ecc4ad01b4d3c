//! The shares of this node's own calls that fail, for the cluster's verdict.

use synod_telemetry::FailureShare;

#[derive(Default)]
pub struct CallOutcomes {
    pub(crate) entities: FailureShare,
    pub transactions: FailureShare,
    pub(crate) named: FailureShare,
    pub replicated: FailureShare,
}

impl CallOutcomes {
    /// A sentence for each kind of call of which a large share keeps failing.
    pub fn complaints(&self) -> Vec<String> {
        let kinds = [
            (&self.entities, "calls to entities"),
            (&self.transactions, "transactions"),
            (&self.named, "calls to singletons and named actors"),
            (&self.replicated, "requests to maps and state machines"),
        ];
        kinds.iter().filter_map(|(share, work)| share.complaint(work)).collect()
    }
}
