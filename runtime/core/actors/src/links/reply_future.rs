//! The future of one request over a link.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use synod_protocols::Timestamp;

use crate::links::requests::pending::NewRequest;
use crate::links::requests::reply::ReplyResult;
use crate::links::session::Session;

/// The request; dropped, it is withdrawn.
pub(crate) struct ReplyFuture {
    session: Arc<Session>,
    correlation: u64,
    over: bool,
}

impl ReplyFuture {
    /// Enters a request. `None` when the link is gone.
    pub(crate) fn enter(session: &Arc<Session>, deadline: Timestamp) -> Option<(Self, NewRequest)> {
        let entered = session.pending.enter(deadline)?;
        Some((Self { session: session.clone(), correlation: entered.correlation, over: false }, entered))
    }

    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.session
    }

    /// What the peer calls the request.
    pub(crate) fn correlation(&self) -> u64 {
        self.correlation
    }

    /// Takes the request back; `true` when it had not been answered.
    pub(crate) fn withdraw(&mut self) -> bool {
        let over = std::mem::replace(&mut self.over, true);
        !over && self.session.pending.withdraw(self.correlation)
    }
}

impl Future for ReplyFuture {
    type Output = ReplyResult;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<ReplyResult> {
        let polled = self.session.pending.poll(self.correlation, task);
        self.over = polled.is_ready();
        polled
    }
}

impl Drop for ReplyFuture {
    fn drop(&mut self) {
        self.withdraw();
    }
}
