//! The answers to messages that came together. They leave together, or each as soon as it is given.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use tokio::sync::Notify;

use crate::persistence::call_result::CallResult;

/// Receives the answers to the bundles of one request.
#[derive(Debug, Default)]
pub(crate) struct FinishedBundles {
    /// Each with its position in the request.
    finished: RefCell<VecDeque<(u16, Vec<CallResult>)>>,
    /// The answers that do not wait for their bundles, each with its bundle's position and its place there.
    calls: RefCell<VecDeque<(u16, u16, CallResult)>>,
    /// How many are not finished.
    open: Cell<usize>,
    more: Notify,
}

/// The answers to one bundle. It is finished when this and all its tickets are dropped.
#[derive(Debug)]
pub(crate) struct ReplyBatch {
    /// `None` if each leaves alone.
    answers: Option<RefCell<Vec<CallResult>>>,
    tickets: Cell<usize>,
    request: Rc<FinishedBundles>,
    position: u16,
}

/// The place of one answer. Dropped without one, it says that this is not known.
#[derive(Debug)]
pub(crate) struct Ticket {
    batch: Rc<ReplyBatch>,
    place: usize,
}

impl FinishedBundles {
    /// Whether an answer can leave, or none will come.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_complete() || self.has_answers()
    }

    pub(crate) fn has_answers(&self) -> bool {
        !self.finished.borrow().is_empty() || !self.calls.borrow().is_empty()
    }

    /// Waits for [`FinishedBundles::is_ready`].
    pub(crate) async fn ready(&self) {
        while !self.is_ready() {
            self.more.notified().await;
        }
    }

    pub(crate) fn take(&self) -> Option<(u16, Vec<CallResult>)> {
        self.finished.borrow_mut().pop_front()
    }

    pub(crate) fn take_call(&self) -> Option<(u16, u16, CallResult)> {
        self.calls.borrow_mut().pop_front()
    }

    /// Whether every bundle is finished.
    pub(crate) fn is_complete(&self) -> bool {
        self.open.get() == 0
    }

    /// Waits for [`FinishedBundles::is_complete`].
    pub(crate) async fn complete(&self) {
        while !self.is_complete() {
            self.more.notified().await;
        }
    }
}

impl ReplyBatch {
    pub(crate) fn new(request: &Rc<FinishedBundles>, position: u16) -> Rc<Self> {
        Self::open(request, position, Some(RefCell::default()))
    }

    /// A batch whose answers do not wait for each other. A dropped ticket gives none.
    pub(crate) fn streamed(request: &Rc<FinishedBundles>, position: u16) -> Rc<Self> {
        Self::open(request, position, None)
    }

    fn open(
        request: &Rc<FinishedBundles>,
        position: u16,
        answers: Option<RefCell<Vec<CallResult>>>,
    ) -> Rc<Self> {
        request.open.update(|open| open + 1);
        Rc::new(Self { answers, tickets: Cell::new(0), request: request.clone(), position })
    }

    /// The place for the answer to the next message.
    pub(crate) fn ticket(self: &Rc<Self>) -> Ticket {
        if let Some(answers) = &self.answers {
            answers.borrow_mut().push(CallResult::Unknown);
        }
        Ticket { batch: self.clone(), place: self.tickets.replace(self.tickets.get() + 1) }
    }
}

impl Drop for ReplyBatch {
    fn drop(&mut self) {
        if let Some(answers) = &self.answers {
            self.request.finished.borrow_mut().push_back((self.position, answers.take()));
        }
        self.request.open.update(|open| open - 1);
        self.request.more.notify_one();
    }
}

impl Ticket {
    pub(crate) fn answer(self, answered: CallResult) {
        let ReplyBatch { answers, request, position, .. } = &*self.batch;
        if let Some(answers) = answers {
            answers.borrow_mut()[self.place] = answered;
        } else if let Ok(place) = u16::try_from(self.place) {
            request.calls.borrow_mut().push_back((*position, place, answered));
            request.more.notify_one();
        }
    }
}
