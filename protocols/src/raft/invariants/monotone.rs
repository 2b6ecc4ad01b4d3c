//! Monotonicity of a process's term, commit index and applied index, of its vote within a term, and of the ballot on its disk (Raft §5.1,
//! Figure 2).

use crate::raft::Raft;
use crate::raft::invariants::durable_ballot::ballot;
use crate::raft::invariants::node_sample::NodeSample;
use crate::sim::{Happening, Invariant, StepView, Violation};
use crate::types::{LogIndex, NodeId, StoreId, Term};

const NAME: &str = "monotone";

/// Remembers each node's last numbers and the last ballot on its disk.
#[derive(Clone, Debug, Default)]
pub struct Monotone {
    processes: Vec<Option<NodeSample>>,
    ballots: Vec<(Term, Option<NodeId>)>,
    stores: Vec<StoreId>,
}

impl<A> Invariant<Raft, A> for Monotone {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        self.processes.resize(view.nodes.len(), None);
        self.ballots.resize(view.nodes.len(), (Term::ZERO, None));
        self.stores.resize(view.nodes.len(), StoreId::ZERO);
        let store = view.node().store();
        if std::mem::replace(&mut self.stores[view.actor], store) != store {
            // Another disk has promised nothing.
            self.ballots[view.actor] = (Term::ZERO, None);
        }
        let after = NodeSample::of(view.node());
        let before = std::mem::replace(&mut self.processes[view.actor], after);
        let started = before.map(|before| before.life) != after.map(|after| after.life);
        if started || view.happenings.contains(&Happening::Durable) {
            self.check_disk(view)?;
        }
        let Some(after) = after else { return Ok(()) };
        let kept = match before {
            Some(before) if !started => process_kept(before, after),
            _ => ballot_kept(self.ballots[view.actor], (after.term, after.vote)),
        };
        if kept {
            return Ok(());
        }
        Err(view.violation(NAME, format!("went from {before:?} to {after:?}")))
    }
}

impl Monotone {
    fn check_disk<A>(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        let after = ballot(view.node().disk().durable());
        let before = std::mem::replace(&mut self.ballots[view.actor], after);
        if ballot_kept(before, after) {
            return Ok(());
        }
        Err(view.violation(NAME, format!("its disk went from ballot {before:?} to {after:?}")))
    }
}

fn process_kept(before: NodeSample, after: NodeSample) -> bool {
    ballot_kept((before.term, before.vote), (after.term, after.vote))
        && after.commit >= before.commit
        && after.applied >= before.applied
        && (after.applied <= after.commit || after.applied == LogIndex::ZERO)
}

fn ballot_kept(before: (Term, Option<NodeId>), after: (Term, Option<NodeId>)) -> bool {
    after.0 > before.0 || after.0 == before.0 && (before.1.is_none() || after.1 == before.1)
}
