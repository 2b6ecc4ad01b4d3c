//! Every token is answered exactly once, unless its process dies or its disk fails (the contract of commands).

use std::collections::BTreeSet;

use crate::raft::Raft;
use crate::sim::{Happening, Invariant, StepView, Violation};
use crate::types::Token;

const NAME: &str = "answered once";

/// Remembers the open questions of each node's process.
#[derive(Clone, Debug, Default)]
pub struct AnsweredOnce {
    open: Vec<(u64, BTreeSet<Token>)>,
}

impl<A> Invariant<Raft, A> for AnsweredOnce {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        self.open.resize(view.nodes.len(), (0, BTreeSet::new()));
        let (life, open) = &mut self.open[view.actor];
        if *life != view.node().life() {
            *life = view.node().life();
            open.clear();
        }
        for happening in view.happenings {
            if let Happening::Asked(token) = happening {
                open.insert(*token);
            }
        }
        for answer in view.answers {
            if !open.remove(&answer.token) {
                let details = format!("answers {:?}, which is not open: {:?}", answer.token, answer.reply);
                return Err(view.violation(NAME, details));
            }
        }
        Ok(())
    }

    fn finish(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        for (node, (life, open)) in view.nodes.iter().zip(&self.open) {
            let forgotten = open.first().filter(|_| node.is_well() && node.life() == *life);
            if let Some(token) = forgotten {
                let details = format!("node {} never answered {token:?}", node.id());
                return Err(Violation { invariant: NAME, at: view.now, node: Some(node.id()), details });
            }
        }
        Ok(())
    }
}
