//! The behaviour that all programs of the family share, without storage.

use std::collections::{BTreeMap, BTreeSet};

use synod::prelude::*;

/// The events of one payment. So a hall's state is saved after a few payments.
pub(crate) const INSTALMENTS: u32 = 23;

#[derive(Clone, Debug, Wire, Serialize, Deserialize)]
pub(crate) enum Step {
    Look,
    /// The cents of each instalment.
    Pay(u32),
    /// The tens are the seat's row, and the ones its number.
    Sell(u32),
    /// Sets a reminder with this name.
    Remind(String),
    /// Sets the unique value.
    Name(String),
}

/// The answer to each step.
#[derive(Debug, Wire, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) cents: u32,
    pub(crate) nick: String,
    /// Each seat with its number of sales, sorted.
    pub(crate) sales: Vec<(u32, u32)>,
    /// The reminders that have arrived.
    pub(crate) rings: u32,
    /// The instalments that a program with this field has taken. `None` from any other program.
    pub(crate) tips: Option<u32>,
    /// The same for the sales, in a field of the rows.
    pub(crate) stamps: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    pub(super) cents: u32,
    pub(super) nick: String,
    reminders: u32,
    sales: BTreeMap<u32, u32>,
    tips: u32,
    stamps: u32,
}

#[derive(Debug)]
pub(super) struct HallModel {
    /// Several after a step with an unknown outcome.
    pub(super) states: BTreeSet<State>,
    rings: u32,
}

impl HallModel {
    pub(super) fn new() -> Self {
        Self { states: BTreeSet::from([State::default()]), rings: 0 }
    }

    /// Panics unless one of the states explains the answer.
    pub(super) fn answered(&mut self, step: &Step, view: &View) {
        let [tip, stamp] = [view.tips, view.stamps].map(|field| u32::from(field.is_some()));
        let next = self.states.iter().map(|state| state.after(step, tip, stamp));
        let states = BTreeSet::from_iter(next.filter(|state| state.explains(view)));
        assert!(!states.is_empty() && view.rings >= self.rings, "{step:?} gave {view:?} after {self:?}");
        *self = Self { states, rings: view.rings };
    }

    /// Any program may have executed the step, or none.
    pub(super) fn in_doubt(&mut self, step: &Step) {
        for state in self.states.clone() {
            self.states.extend([state.after(step, 0, 0), state.after(step, 1, 1)]);
        }
    }

    pub(super) fn has_all_reminders(&self) -> bool {
        self.states.iter().any(|state| state.reminders == self.rings)
    }
}

impl State {
    fn after(&self, step: &Step, tip: u32, stamp: u32) -> Self {
        let mut next = self.clone();
        match step {
            Step::Look => {}
            Step::Pay(cents) => {
                next.cents += INSTALMENTS * cents;
                next.tips += INSTALMENTS * tip;
            }
            Step::Sell(seat) => {
                *next.sales.entry(*seat).or_default() += 1;
                next.stamps += stamp;
            }
            Step::Remind(_) => next.reminders += 1,
            Step::Name(nick) => next.nick.clone_from(nick),
        }
        next
    }

    fn explains(&self, view: &View) -> bool {
        (self.cents, &self.nick) == (view.cents, &view.nick)
            && Vec::from_iter(self.sales.clone()) == view.sales
            && view.rings <= self.reminders
            && view.tips.is_none_or(|tips| tips == self.tips)
            && view.stamps.is_none_or(|stamps| stamps == self.stamps)
    }
}
