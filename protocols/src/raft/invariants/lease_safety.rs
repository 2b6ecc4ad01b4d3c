//! Lease safety: no node has a lease once a later term has had a leader (dissertation §6.4.1).
//!
//! The check of clients' histories finds such a lease only if a read meets it after a write of the later leader, which is rare.

use crate::raft::Raft;
use crate::raft::invariants::node_sample::NodeSample;
use crate::sim::{Invariant, StepView, Violation};
use crate::types::Term;

/// Remembers the latest term that has had a leader.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaseSafety {
    latest: Term,
}

impl<A> Invariant<Raft, A> for LeaseSafety {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        let Some(sample) = NodeSample::of(view.node()).filter(|sample| sample.leads) else { return Ok(()) };
        if sample.term == self.latest {
            return Ok(());
        }
        self.latest = self.latest.max(sample.term);
        for node in view.nodes {
            let Some((machine, now)) = node.machine().zip(node.local_time(view.now)) else { continue };
            if machine.term < self.latest && machine.has_lease(now) {
                let (id, term, latest) = (node.id(), machine.term, self.latest);
                let details = format!("{id} has a lease in term {term}, and term {latest} has had a leader");
                return Err(view.violation("lease safety", details));
            }
        }
        Ok(())
    }
}
