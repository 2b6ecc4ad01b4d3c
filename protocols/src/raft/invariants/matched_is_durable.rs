//! A leader's match indexes are durable on its peers. A peer acknowledges only durable writes, and an acknowledgement counts only for the
//! log that it describes (Raft §5.3; RT-22, RT-23).
//!
//! Holds as long as the peer's disk has not gone on to a later term, whose leader may replace what was acknowledged.

use std::collections::BTreeMap;

use crate::raft::Raft;
use crate::raft::invariants::durable_ballot::ballot;
use crate::raft::invariants::durable_quorum::holds;
use crate::raft::state::RoleState;
use crate::sim::{Invariant, StepView, Violation};
use crate::types::{LogIndex, NodeId, Term};

/// Remembers what each leader believed of each peer in which term.
#[derive(Clone, Debug, Default)]
pub struct MatchedIsDurable {
    believed: Vec<BTreeMap<NodeId, (Term, LogIndex)>>,
}

impl<A> Invariant<Raft, A> for MatchedIsDurable {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        self.believed.resize_with(view.nodes.len(), BTreeMap::new);
        let Some(machine) = view.node().machine() else { return Ok(()) };
        let RoleState::Leader(lead) = &machine.standing else { return Ok(()) };
        let believed = &mut self.believed[view.actor];
        for (&peer, progress) in &lead.progress {
            let belief = (machine.term, progress.matched);
            if progress.matched == LogIndex::ZERO || believed.insert(peer, belief) == Some(belief) {
                continue;
            }
            let Some(node) = view.nodes.iter().find(|node| node.id() == peer) else { continue };
            let known = progress.member.store.or(progress.heard);
            let (Some(image), Some(term)) = (node.durable_on(known), machine.term_at(progress.matched))
            else {
                continue;
            };
            if ballot(image).0 <= machine.term && !holds(image, progress.matched, term) {
                let details = format!(
                    "believes that {peer} holds {} of term {term}, whose disk holds {} to {}",
                    progress.matched,
                    image.base().next(),
                    image.last_index(),
                );
                return Err(view.violation("acknowledged is durable", details));
            }
        }
        Ok(())
    }
}
