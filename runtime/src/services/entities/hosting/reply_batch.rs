//! The answers to messages that came together, and leave together.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use tokio::sync::oneshot;

use crate::services::entities::routing::packing::{CallResult, put_answer};

/// Answers of one batch.
#[derive(Debug)]
pub(crate) struct ReplyBatch {
    answers: Vec<Option<CallResult>>,
    missing: usize,
    done: Option<oneshot::Sender<Bytes>>,
}

/// The place of one answer. Dropped without one, it says that this is not known.
#[derive(Debug)]
pub(crate) struct Ticket {
    batch: Rc<RefCell<ReplyBatch>>,
    place: usize,
}

impl ReplyBatch {
    /// A batch of so many messages, the place for each answer, and all answers once they are there.
    pub(crate) fn of(messages: usize) -> (Vec<Ticket>, oneshot::Receiver<Bytes>) {
        let (done, answers) = oneshot::channel();
        let batch = Self { answers: vec![None; messages], missing: messages, done: Some(done) };
        let batch = Rc::new(RefCell::new(batch));
        batch.borrow_mut().finish();
        ((0..messages).map(|place| Ticket { batch: Rc::clone(&batch), place }).collect(), answers)
    }

    fn answer(&mut self, place: usize, answered: CallResult) {
        if self.answers[place].is_none() {
            self.answers[place] = Some(answered);
            self.missing -= 1;
            self.finish();
        }
    }

    fn finish(&mut self) {
        if let Some(done) = self.done.take_if(|_| self.missing == 0) {
            let mut packed = BytesMut::new();
            self.answers.iter().flatten().for_each(|answered| put_answer(&mut packed, answered));
            // The sender of the messages may have given up.
            let _ = done.send(packed.freeze());
        }
    }
}

impl Ticket {
    pub(crate) fn answer(self, answered: CallResult) {
        self.batch.borrow_mut().answer(self.place, answered);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.batch.borrow_mut().answer(self.place, CallResult::Unknown);
    }
}
