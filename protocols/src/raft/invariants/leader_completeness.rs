//! Leader completeness: what was committed in a term is in the logs of the leaders of all later terms (Raft §5.4, Figure 3);
//! and what is committed stays as it is.

use crate::raft::Raft;
use crate::raft::invariants::commits::Commits;
use crate::raft::invariants::node_sample::NodeSample;
use crate::sim::{Invariant, StepView, Violation};
use crate::types::{LogIndex, Term};

const NAME: &str = "leader completeness";

/// Remembers what was committed, and what each node knew of it.
#[derive(Clone, Debug, Default)]
pub struct LeaderCompleteness {
    commits: Commits,
    led: Vec<Option<Term>>,
    seen: Vec<LogIndex>,
}

impl<A> Invariant<Raft, A> for LeaderCompleteness {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        self.led.resize(view.nodes.len(), None);
        self.seen.resize(view.nodes.len(), LogIndex::ZERO);
        let Some(sample) = NodeSample::of(view.node()) else { return Ok(()) };
        let leads = sample.leads.then_some(sample.term);
        if leads != std::mem::replace(&mut self.led[view.actor], leads) && leads.is_some() {
            self.check_leader(view, sample.term)?;
        }
        if self.seen[view.actor] != sample.commit {
            self.seen[view.actor] = sample.commit;
            self.commits.learn(NAME, view, sample)?;
            self.check_same(view, sample.commit)?;
        }
        Ok(())
    }
}

impl LeaderCompleteness {
    fn check_leader<A>(&self, view: &StepView<'_, Raft, A>, term: Term) -> Result<(), Violation> {
        let index = self.commits.last_before(term);
        self.check_entry(view, index, || format!("leads term {term}"))
    }

    fn check_same<A>(&self, view: &StepView<'_, Raft, A>, index: LogIndex) -> Result<(), Violation> {
        self.check_entry(view, index, || "takes it for committed".to_owned())
    }

    fn check_entry<A>(
        &self,
        view: &StepView<'_, Raft, A>,
        index: LogIndex,
        does: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        let (Some(commit), Some(machine)) = (self.commits.at(index), view.node().machine()) else {
            return Ok(());
        };
        let held = machine.term_at(index);
        let compacted = view.node().disk().written().base() >= index;
        if held == Some(commit.entry) || (held.is_none() && compacted) {
            return Ok(());
        }
        let details = format!(
            "{} and holds {held:?} at {index}, where {} was committed in {}",
            does(),
            commit.entry,
            commit.known
        );
        Err(view.violation(NAME, details))
    }
}
