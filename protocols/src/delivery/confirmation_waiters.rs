//! Callers that wait for messages to be confirmed.

use std::collections::BTreeMap;

use crate::delivery::numbers::Sequence;
use crate::types::Token;

/// How many may wait.
const AWAITED_MAX: usize = 1 << 16;

/// The questions that wait for a confirmation, by message and asker.
#[derive(Clone, Debug, Default)]
pub(super) struct ConfirmationWaiters(BTreeMap<(Sequence, u64), Token>);

impl ConfirmationWaiters {
    pub(super) fn is_full(&self) -> bool {
        self.0.len() >= AWAITED_MAX
    }

    /// Keeps a question; gives back one of the same asker whose place it takes.
    pub(super) fn insert(&mut self, sequence: Sequence, asker: u64, token: Token) -> Option<Token> {
        self.0.insert((sequence, asker), token)
    }

    /// Takes a question out.
    pub(super) fn remove(&mut self, sequence: Sequence, asker: u64) -> Option<Token> {
        self.0.remove(&(sequence, asker))
    }

    /// Takes the questions about one message out.
    pub(super) fn take(&mut self, sequence: Sequence) -> Vec<Token> {
        let mut tokens = Vec::new();
        while let Some((&key, _)) = self.0.range((sequence, 0)..=(sequence, u64::MAX)).next() {
            tokens.extend(self.0.remove(&key));
        }
        tokens
    }
}
