//! The calls that the handlers of one transaction have included. No I/O.
//!
//! They have the positions after the caller's calls, in the order of their handlers' positions. So the calls before a position depend only on
//! the handlers before it, whatever the order in which the shards have run them.

use serde::{Deserialize, Serialize};

use crate::model::transaction_call::{Inclusion, TransactionCall};

/// By position. Each inclusion has a call.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct IncludedCalls(Vec<Inclusion>);

impl IncludedCalls {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// By position.
    pub(crate) fn calls(&self) -> impl Iterator<Item = &TransactionCall> {
        self.0.iter().flat_map(|it| &it.calls)
    }

    pub(crate) fn calls_mut(&mut self) -> impl Iterator<Item = &mut TransactionCall> {
        self.0.iter_mut().flat_map(|it| &mut it.calls)
    }

    /// About how many bytes they add to a chain.
    pub(crate) fn size(&self) -> usize {
        self.0.iter().map(Inclusion::size).sum()
    }

    /// Whether a handler has included the call at this position.
    pub(crate) fn contains(&self, position: u8) -> bool {
        self.calls().next().is_some_and(|first| first.position <= position)
    }

    /// The position of the caller's call that has led to the one at `position`.
    pub(crate) fn origin_of(&self, position: u8) -> u8 {
        let has = |it: &Inclusion, position| it.calls.iter().any(|call| call.position == position);
        self.0.iter().rev().fold(position, |position, it| if has(it, position) { it.by } else { position })
    }

    /// The ids that the handler at this position got when it last included calls.
    pub(crate) fn ids_of(&self, position: u8) -> &[u64] {
        self.by(position).map_or(&[], |it| &it.ids)
    }

    /// Whether a handler has included the same calls as in its last run.
    pub(crate) fn agrees_with(&self, inclusion: &Inclusion) -> bool {
        let known = self.by(inclusion.by).map_or(&[][..], |it| &it.calls);
        known.len() == inclusion.calls.len() && known.iter().zip(&inclusion.calls).all(|(a, b)| a.is_same(b))
    }

    /// Replaces the calls of one handler, drops all that those have included, and numbers the calls anew. The caller has `given` calls.
    pub(crate) fn replace(&mut self, given: usize, new: Inclusion) {
        let mut known = std::mem::take(&mut self.0);
        let replaced = new.by;
        known.retain(|it| it.by != replaced);
        known.extend(Some(new).filter(|it| !it.calls.is_empty()));
        // For each position, that of the same call so far.
        let mut former = Vec::from_iter((0..given as u8).map(Some));
        let mut position = 0;
        while let Some(&was) = former.get(position) {
            if let Some(at) = known.iter().position(|it| Some(it.by) == was) {
                let mut inclusion = known.swap_remove(at);
                inclusion.by = position as u8;
                for call in &mut inclusion.calls {
                    let old = std::mem::replace(&mut call.position, former.len() as u8);
                    former.push((was != Some(replaced)).then_some(old));
                }
                self.0.push(inclusion);
            }
            position += 1;
        }
    }

    /// The copy for the links that have these calls. Of the inclusions of other handlers, they need only the positions.
    pub(crate) fn for_links_of(&self, remaining: &[TransactionCall]) -> Self {
        let position_of = |call: &TransactionCall| TransactionCall {
            position: call.position,
            ..TransactionCall::default()
        };
        let needed = |inclusion: &Inclusion| {
            if remaining.iter().any(|call| call.position == inclusion.by) {
                return inclusion.clone();
            }
            Inclusion {
                by: inclusion.by,
                calls: inclusion.calls.iter().map(position_of).collect(),
                ids: Vec::new(),
            }
        };
        Self(self.0.iter().map(needed).collect())
    }

    fn by(&self, position: u8) -> Option<&Inclusion> {
        self.0.iter().find(|it| it.by == position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inclusion(by: u8, entities: &str) -> Inclusion {
        let call = |entity: char| TransactionCall { entity: entity.into(), ..TransactionCall::default() };
        Inclusion { by, calls: entities.chars().map(call).collect(), ids: Vec::new() }
    }

    /// Each included call of a transaction with two calls of its own: its entity, position and origin.
    fn after(replacements: &[(u8, &str)]) -> String {
        let mut included = IncludedCalls::default();
        for &(by, entities) in replacements {
            included.replace(2, inclusion(by, entities));
            assert!(included.agrees_with(&inclusion(by, entities)));
            assert!(!included.agrees_with(&inclusion(by, "z")));
            assert!(!included.contains(1));
        }
        let show = |it: &TransactionCall| {
            format!("{}{}:{}", it.entity, it.position, included.origin_of(it.position))
        };
        Vec::from_iter(included.calls().map(show)).join(" ")
    }

    #[test]
    fn positions_do_not_depend_on_the_order_in_which_handlers_have_run() {
        let expected = "a2:0 b3:0 c4:1 d5:0 e6:1";
        assert_eq!(after(&[(0, "ab"), (1, "c"), (3, "d"), (4, "e")]), expected);
        assert_eq!(after(&[(1, "c"), (2, "e"), (0, "ab"), (3, "d")]), expected);
    }

    #[test]
    fn a_replaced_call_takes_its_own_inclusions_along() {
        let known = [(0, "ab"), (1, "c"), (3, "d"), (4, "e")];
        assert_eq!(after(&[&known[..], &[(0, "f")]].concat()), "f2:0 c3:1 e4:1");
        assert_eq!(after(&[&known[..], &[(1, "")]].concat()), "a2:0 b3:0 d4:0");
    }
}
