//! Collects the answers to a shard's sends. They wake nobody, because the log records them with the next change or tick.

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::task::unconstrained;

use crate::routing::outbox_sender::SendCompletion;

/// Those of one tenure.
#[derive(Default)]
pub(crate) struct ArrivedSends {
    awaited: FuturesUnordered<LocalBoxFuture<'static, Option<u64>>>,
    numbers: Vec<u64>,
}

impl ArrivedSends {
    pub(crate) fn watch(&self, number: u64, answer: SendCompletion) {
        self.awaited.push(Box::pin(answer.map(move |answer| answer.ok().map(|_| number))));
    }

    /// The messages that were answered, which the log does not say yet.
    pub(crate) fn numbers(&mut self) -> &mut Vec<u64> {
        while !self.awaited.is_empty()
            && let Some(Some(number)) = unconstrained(self.awaited.next()).now_or_never()
        {
            self.numbers.extend(number);
        }
        &mut self.numbers
    }
}
