//! Prunes the texts that later answers rule out.
//!
//! The next answer of a `get` that an order has not taken in yet begins with what the object holds now, or with the text of a `put`
//! that still comes before it. What holds neither leads nowhere, however many appends are tried after it.

use crate::sim::check::encoded_op::EncodedOp;
use crate::sim::check::mask::Mask;
use crate::sim::check::search::plan::{Cursor, Plan, Tracking};
use crate::sim::check::search::unknown_counts::UnknownCounts;
use crate::sim::check::symbols::{Text, Texts};

/// An answered read of a text.
#[derive(Debug)]
struct TextRead {
    slot: u32,
    /// The numbers of its events.
    invoked: usize,
    returned: usize,
    seen: Text,
    /// The position of the last one that is invoked before this one returns.
    reach: usize,
}

/// What becomes of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextOutcome {
    /// An answer may begin with it.
    Read,
    /// It is replaced before anybody reads it.
    Replaced,
    /// Some answer can no longer be explained.
    Lost,
}

/// The reads of texts in the order of their returns, and the texts written in the order of their invocations.
#[derive(Debug, Default)]
pub(crate) struct Lookahead {
    looks: Vec<TextRead>,
    writes: Vec<(usize, Text)>,
}

impl Lookahead {
    /// What lies ahead in a plan.
    pub(crate) fn of(plan: &Plan) -> Self {
        let mut lookahead = Self::default();
        for planned in &plan.operations {
            match planned.op {
                EncodedOp::ReadText(Some(seen)) => {
                    let Tracking::Slot { slot, deadline } = planned.place else { continue };
                    let (invoked, returned) = (planned.invoked, plan.place(deadline));
                    lookahead.looks.push(TextRead { slot, invoked, returned, seen, reach: 0 });
                }
                EncodedOp::WriteText(text) => lookahead.writes.push((planned.invoked, text)),
                _ => {}
            }
        }
        lookahead.looks.sort_by_key(|look| look.returned);
        lookahead.find_reaches();
        lookahead
    }

    fn find_reaches(&mut self) {
        let invocations = self.looks.iter().enumerate().map(|(position, look)| (look.invoked, position));
        let mut invocations: Vec<(usize, usize)> = invocations.collect();
        invocations.sort_unstable();
        let (mut passed, mut reach) = (0, 0);
        for look in &mut self.looks {
            while let Some((_, position)) = invocations.get(passed).filter(|(at, _)| *at < look.returned) {
                reach = reach.max(*position);
                passed += 1;
            }
            look.reach = reach;
        }
    }

    /// What becomes of the text that is held by an order that has taken these in where the cursor stands.
    pub(crate) fn prospect(
        &self,
        plan: &Plan,
        texts: &Texts,
        cursor: &Cursor,
        (taken, spent): (&Mask, &UnknownCounts),
        held: Text,
    ) -> TextOutcome {
        let here = cursor.events();
        let behind = self.looks.partition_point(|look| look.returned < here);
        let waits = |look: &&TextRead| look.invoked >= here || !taken.has(look.slot);
        let Some(next) = self.looks[behind..].iter().find(waits) else {
            return TextOutcome::Read;
        };
        if texts.begins(next.seen, held) {
            return TextOutcome::Read;
        }
        if !self.is_replaced(plan, texts, cursor, (taken, spent), next) {
            return TextOutcome::Lost;
        }
        // Others may be answered before it is replaced.
        let mut others = self.looks[behind..=next.reach].iter().filter(waits);
        if others.any(|look| look.invoked < next.returned && texts.begins(look.seen, held)) {
            TextOutcome::Read
        } else {
            TextOutcome::Replaced
        }
    }

    /// Whether a text may be written that an answer begins with.
    fn is_replaced(
        &self,
        plan: &Plan,
        texts: &Texts,
        cursor: &Cursor,
        (taken, spent): (&Mask, &UnknownCounts),
        next: &TextRead,
    ) -> bool {
        let here = cursor.events();
        let known = cursor.open(taken).map(|(_, operation)| operation);
        let mut open = known.chain(cursor.perhaps(plan, spent)).map(|operation| &plan.operations[operation]);
        if open
            .any(|planned| matches!(planned.op, EncodedOp::WriteText(text) if texts.begins(next.seen, text)))
        {
            return true;
        }
        let from = self.writes.partition_point(|(invoked, _)| *invoked < here);
        let mut coming = self.writes[from..].iter().take_while(|(invoked, _)| *invoked < next.returned);
        coming.any(|(_, text)| texts.begins(next.seen, *text))
    }
}
