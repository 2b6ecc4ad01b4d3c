//! The messages whose handlers have returned a future that still runs. Each one completes, or fails at its sender.
//!
//! The actor's supervisor delivers them. The node's own actors have none, because a shutdown must not wait for their long polls.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use synod_wire::Head;
use synod_wire::error::{AskError, Cause};

use super::deferred::{Answering, Executor};
use crate::actor::core::Core;
use crate::actor::mailbox::ask_table::{AskEvent, AskId};
use crate::actor::mailbox::queue::Mailbox;
use crate::env::spawn_boxed;
use crate::links::Session;

/// The open answers of one actor. They take one word until the first comes.
#[derive(Default)]
pub(crate) struct OpenAnswers(RefCell<Option<Box<FuturesUnordered<OpenAnswer>>>>);

/// The sender of a message, which learns of its failure.
pub(super) enum Requester {
    LocalTell(&'static str),
    LocalAsk(AskId),
    /// With the body of a tell.
    Remote(Arc<Session>, Head, Bytes),
}

/// What became of open answers. The greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AnswerProgress {
    Nothing,
    Ended,
    /// A future of the present instance of the actor panicked.
    Panicked,
}

struct OpenAnswer {
    core: Arc<Core>,
    mailbox: Arc<Mailbox>,
    requester: Requester,
    answering: Answering,
    executor: Executor,
    /// The actor has restarted or ended since the message.
    is_orphan: bool,
}

impl OpenAnswers {
    pub(super) fn add(
        &self,
        core: &Arc<Core>,
        mailbox: &Arc<Mailbox>,
        requester: Requester,
        (answering, executor): (Answering, Executor),
    ) {
        if let Requester::Remote(session, Head::Ask(..), _) = &requester {
            session.shares.asks.add(1);
        }
        mailbox.signals.note_open_answers();
        let (core, mailbox) = (core.clone(), mailbox.clone());
        self.push(OpenAnswer { core, mailbox, requester, answering, executor, is_orphan: false });
    }

    pub(crate) fn len(&self) -> usize {
        self.0.borrow().as_ref().map_or(0, |all| all.len())
    }

    /// Delivers the answers that are ready.
    pub(crate) fn poll(&self, mailbox: &Mailbox, task: &mut Context<'_>) -> AnswerProgress {
        let mut progress = AnswerProgress::Nothing;
        if let Some(all) = &mut *self.0.borrow_mut() {
            while let Poll::Ready(Some(one)) = all.poll_next_unpin(task) {
                progress = progress.max(one);
            }
        }
        if self.len() == 0 {
            mailbox.signals.clear_open_answers();
        }
        progress
    }

    /// Fails the answers that needed the actor's context, which runs no more. The others go on.
    pub(crate) fn end_context(&self, cause: Cause) {
        for mut answer in self.take() {
            answer.is_orphan = true;
            match ((&mut answer).now_or_never(), answer.executor) {
                (Some(_), _) => {}
                (None, Executor::Context) => answer.fail(cause),
                (None, Executor::Task | Executor::Unknown) => self.push(answer),
            }
        }
    }

    /// Fails all answers.
    pub(crate) fn cancel(&self) {
        for answer in self.take() {
            answer.fail(Cause::Cancelled);
        }
    }

    /// Lets the answers of an actor that has ended go on in tasks of their own.
    pub(crate) fn detach(&self) {
        for answer in self.take() {
            let core = answer.core.clone();
            core.shutdown.detached_answers.fetch_add(1, Relaxed);
            spawn_boxed(answer.map(move |_| {
                core.shutdown.detached_answers.fetch_sub(1, Relaxed);
            }));
        }
    }

    fn push(&self, answer: OpenAnswer) {
        self.0.borrow_mut().get_or_insert_default().push(answer);
    }

    fn take(&self) -> impl Iterator<Item = OpenAnswer> + use<> {
        self.0.take().into_iter().flat_map(|all| *all)
    }
}

impl OpenAnswer {
    fn fail(&self, cause: Cause) {
        let error = AskError::unknown(cause);
        self.core.shutdown.unfinished.fetch_add(1, Relaxed);
        match &self.requester {
            Requester::LocalTell(id) => self.core.local_dead_letter(self.mailbox.actor, id, error),
            Requester::LocalAsk(ask) => self.mailbox.tell(*ask, AskEvent::Failed(error)),
            Requester::Remote(session, head, body) => self.core.refuse(session, head, body, error),
        }
    }
}

impl Future for OpenAnswer {
    type Output = AnswerProgress;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<AnswerProgress> {
        let cause = match catch_unwind(AssertUnwindSafe(|| self.answering.poll_unpin(task))) {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(Some(()))) => return Poll::Ready(AnswerProgress::Ended),
            Ok(Poll::Ready(None)) if self.executor != Executor::Task => Cause::Cancelled,
            Ok(Poll::Ready(None)) | Err(_) => Cause::Panicked,
        };
        self.fail(cause);
        let restarts = cause == Cause::Panicked && !self.is_orphan;
        Poll::Ready(if restarts { AnswerProgress::Panicked } else { AnswerProgress::Ended })
    }
}

impl Drop for OpenAnswer {
    fn drop(&mut self) {
        if let Requester::Remote(session, Head::Ask(..), _) = &self.requester {
            session.shares.asks.give(1);
        }
    }
}
