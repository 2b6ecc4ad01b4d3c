//! Counts a read of a shared connection once, although a page opens all its reads again whenever one of them changes.
//!
//! Each new read counts as a request to its route. A connection without a new read counts as one, so that reopening is limited too.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::OnceCell;

/// Those of one connection's request.
#[derive(Default)]
pub(super) struct CarriedCounts(RefCell<Vec<Rc<FirstCount>>>);

/// One read of that request.
#[derive(Clone, Copy)]
pub(super) struct CarriedRead<'a> {
    pub(super) name: &'a str,
    pub(super) path: &'a str,
    pub(super) counts: &'a CarriedCounts,
}

/// Whether the node has admitted the same read of the same client before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadNovelty {
    New,
    Reopened,
}

/// The count under one limit that all reopened reads share with the first new one.
#[derive(Default)]
struct FirstCount {
    limit: String,
    has_new_read: Cell<bool>,
    result: OnceCell<Result<(), Duration>>,
}

impl CarriedCounts {
    /// Runs `counting`, unless another read's count covers this one. `limit` names the route and the client whose rate it is.
    pub(super) async fn count(
        &self,
        limit: String,
        novelty: ReadNovelty,
        counting: impl Future<Output = Result<(), Duration>>,
    ) -> Result<(), Duration> {
        let first = self.first_count(limit);
        if novelty == ReadNovelty::New && first.has_new_read.replace(true) {
            return counting.await;
        }
        *first.result.get_or_init(|| counting).await
    }

    fn first_count(&self, limit: String) -> Rc<FirstCount> {
        let mut all = self.0.borrow_mut();
        if let Some(first) = all.iter().find(|it| it.limit == limit) {
            return first.clone();
        }
        let first = Rc::new(FirstCount { limit, ..FirstCount::default() });
        all.push(first.clone());
        first
    }
}
