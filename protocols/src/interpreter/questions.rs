//! The questions that a machine has not answered, each with what the world needs to deliver the answer.

use std::collections::VecDeque;

use crate::types::Token;

/// So many more closed questions than open ones may stay in the queue.
const SPARE_MAX: usize = 64;

/// Open questions by token.
#[derive(Clone, Debug)]
pub struct Questions<A> {
    last: Token,
    /// Ordered by token. Most are answered in that order. The first is open, and others that were answered wait as `None`.
    asked: VecDeque<(Token, Option<A>)>,
    open: usize,
}

impl<A> Default for Questions<A> {
    fn default() -> Self {
        Self { last: Token::ZERO, asked: VecDeque::new(), open: 0 }
    }
}

impl<A> Questions<A> {
    /// Opens a question; its token was never used before.
    #[inline]
    pub fn ask(&mut self, asker: A) -> Token {
        self.last = self.last.next();
        self.asked.push_back((self.last, Some(asker)));
        self.open += 1;
        self.last
    }

    /// Opens a question under a token of the world's own, which was never used before.
    pub fn open(&mut self, token: Token, asker: A) {
        self.last = self.last.max(token);
        self.answer(token);
        self.asked.insert(self.position(token), (token, Some(asker)));
        self.open += 1;
    }

    /// Closes a question that is answered. `None` when no such question is open.
    #[inline]
    pub fn answer(&mut self, token: Token) -> Option<A> {
        let at = if self.asked.front()?.0 == token { 0 } else { self.position(token) };
        let asker = self.asked.get_mut(at).filter(|(asked, _)| *asked == token)?.1.take()?;
        self.open -= 1;
        while self.asked.pop_front_if(|(_, asker)| asker.is_none()).is_some() {}
        if self.asked.len() > 2 * self.open + SPARE_MAX {
            self.asked.retain(|(_, asker)| asker.is_some());
        }
        Some(asker)
    }

    /// Whether nobody waits for an answer.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open == 0
    }

    /// How many questions are open.
    #[must_use]
    pub fn len(&self) -> usize {
        self.open
    }

    /// Gives up all open questions: no answer will come.
    pub fn clear(&mut self) {
        (self.asked, self.open) = (VecDeque::new(), 0);
    }

    pub(super) fn shrink(&mut self) {
        self.asked.shrink_to_fit();
    }

    fn position(&self, token: Token) -> usize {
        self.asked.partition_point(|(asked, _)| *asked < token)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::prng::Prng;

    #[test]
    fn each_question_is_answered_once_in_any_order() {
        let (mut prng, mut questions, mut model) = (Prng::new(1), Questions::default(), BTreeMap::new());
        for asker in 0..5_000 {
            let last = questions.ask(asker);
            model.insert(last, asker);
            for _ in 0..prng.below(4) {
                let token = Token(last.0.saturating_sub(prng.below(40)));
                assert_eq!(questions.answer(token), model.remove(&token));
                assert_eq!(questions.is_empty(), model.is_empty());
            }
        }
    }

    #[test]
    fn a_question_that_stays_open_keeps_no_later_ones_in_memory() {
        let mut questions = Questions::default();
        let first = questions.ask(());
        for _ in 0..1_000 {
            let token = questions.ask(());
            assert_eq!(questions.answer(token), Some(()));
        }
        assert!(questions.asked.len() <= 2 + SPARE_MAX);
        assert_eq!(questions.answer(first), Some(()));
    }
}
