//! Elected only by a durable quorum: when a leader takes office, a quorum of the disks of its configuration hold a vote for it in its
//! term, or have moved on to a later term (Raft §5.2, Figure 2: a vote is on stable storage before it is given).

use crate::quorum::Tally;
use crate::raft::Raft;
use crate::raft::invariants::durable_ballot::ballot;
use crate::raft::invariants::durable_quorum::named;
use crate::raft::invariants::node_sample::NodeSample;
use crate::sim::{Invariant, StepView, Violation};
use crate::types::Term;

/// Remembers in which term each node was last seen to lead.
#[derive(Clone, Debug, Default)]
pub struct DurableElection {
    led: Vec<Option<Term>>,
}

impl<A> Invariant<Raft, A> for DurableElection {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        self.led.resize(view.nodes.len(), None);
        let leads = NodeSample::of(view.node()).filter(|sample| sample.leads).map(|sample| sample.term);
        if std::mem::replace(&mut self.led[view.actor], leads) == leads {
            return Ok(());
        }
        let Some(term) = leads else { return Ok(()) };
        let leader = Some(view.node().id());
        let Some(machine) = view.node().machine() else { return Ok(()) };
        let membership = machine.membership();
        let gave = |voter| {
            let node = view.nodes.iter().find(|node| node.id() == voter)?;
            let (at, vote) = named(node, membership).map(ballot)?;
            Some(at > term || at == term && vote == leader)
        };
        if membership.quorum().tally(gave) == Tally::Won {
            return Ok(());
        }
        let voters: Vec<_> =
            membership.voters().into_iter().filter(|&voter| gave(voter) == Some(true)).collect();
        let details = format!("leads term {term} by the votes of {voters:?}, no quorum of {membership:?}");
        Err(view.violation("durable election", details))
    }
}
