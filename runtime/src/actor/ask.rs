//! [`Ask`]: a question to an actor, from before it is asked until its answer is there.
//!
//! To an actor of this node it goes without a box, a timer or a task: its message stands in the actor's feed, and there its deadline. Over
//! a link it is what [`Outgoing::ask`] makes of it.

use std::future::Future;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::asks::{AskId, News};
use super::item::LocalItem;
use super::message::{LocalCall, known};
use super::outgoing::Outgoing;
use super::remote_message::RemoteMessage;
use super::route::Destination;
use crate::error::{AskError, Cause};

const AGAIN: &str = "an ask was awaited again after its answer";

/// A question that is asked when it is awaited, from within a tokio runtime.
#[must_use = "an ask that is not awaited is not asked"]
pub struct Ask<M: RemoteMessage> {
    stage: Stage<M>,
    deadline: Option<Duration>,
}

/// How far it has come.
enum Stage<M: RemoteMessage> {
    /// It was not awaited yet.
    Open(Arc<Destination>, Outgoing<M>),
    /// It is with an actor of this node.
    Here(Waiting<M>),
    /// It waits for room, for a link, or for what comes over one.
    Elsewhere(Pin<Box<dyn Future<Output = Result<M::Result, AskError>> + Send>>),
    /// It was answered.
    Over,
}

/// Waits for an answer of an actor of this node; who drops it has given up.
struct Waiting<M: RemoteMessage> {
    to: Arc<Destination>,
    /// `None` when it is over.
    ask: Option<AskId>,
    /// Where the answer comes, once the actor has begun with it.
    later: Option<oneshot::Receiver<M::Result>>,
}

impl<M: RemoteMessage> Ask<M> {
    pub(super) fn new(to: Arc<Destination>, outgoing: Outgoing<M>) -> Self {
        Self { stage: Stage::Open(to, outgoing), deadline: None }
    }

    /// Waits at most this long for the answer.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Asks; ready when that has failed.
    fn begin(
        &mut self,
        to: Arc<Destination>,
        outgoing: Outgoing<M>,
        task: &mut Context<'_>,
    ) -> Poll<Result<M::Result, AskError>> {
        let failed = |error| logged::<M>(&to, error);
        let core = to.core().map_err(failed)?;
        let limit = self.deadline.unwrap_or(core.settings.limits.ask_timeout);
        let Some(local) = to.local(outgoing.key).map_err(failed)? else {
            self.stage = Stage::Elsewhere(Box::pin(async move {
                outgoing.ask(&to, limit).await.map_err(|error| logged::<M>(&to, error))
            }));
            return self.go_on(task);
        };
        let item = outgoing.item(local.interface);
        match local.feed.push_ask(item, core.deadline_nearly(limit), task.waker()) {
            Ok(entered) => {
                core.expect(&local.feed, &entered);
                self.stage = Stage::Here(Waiting::new(to, entered.ask));
                Poll::Pending
            }
            Err((item, Cause::MailboxFull)) => {
                self.stage = Stage::Elsewhere(Box::pin(ask_patiently::<M>(to, item, limit)));
                self.go_on(task)
            }
            Err((_, cause)) => Poll::Ready(Err(failed(AskError::not_executed(cause)))),
        }
    }

    fn go_on(&mut self, task: &mut Context<'_>) -> Poll<Result<M::Result, AskError>> {
        match &mut self.stage {
            Stage::Here(waiting) => Pin::new(waiting).poll(task),
            Stage::Elsewhere(asking) => asking.as_mut().poll(task),
            Stage::Open(..) | Stage::Over => panic!("{AGAIN}"),
        }
    }
}

impl<M: RemoteMessage> Future for Ask<M> {
    type Output = Result<M::Result, AskError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let answered = if let Stage::Open(..) = this.stage
            && let Stage::Open(to, outgoing) = mem::replace(&mut this.stage, Stage::Over)
        {
            this.begin(to, outgoing, task)
        } else {
            this.go_on(task)
        };
        if answered.is_ready() {
            this.stage = Stage::Over;
        }
        answered
    }
}

/// No message is polled where it stands.
impl<M: RemoteMessage> Unpin for Ask<M> {}

impl<M: RemoteMessage> Waiting<M> {
    fn new(to: Arc<Destination>, ask: AskId) -> Self {
        Self { to, ask: Some(ask), later: None }
    }
}

impl<M: RemoteMessage> Future for Waiting<M> {
    type Output = Result<M::Result, AskError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { to, ask, later } = self.get_mut();
        let (Some(id), Some(local)) = (*ask, to.settled()) else { panic!("{AGAIN}") };
        let answered = loop {
            if let Some(later) = later
                && let Poll::Ready(answer) = Pin::new(later).poll(task)
            {
                local.feed.leave(id);
                break answer.map_err(|_| AskError::unknown(Cause::Cancelled));
            }
            match local.feed.look(id, task.waker()) {
                None => return Poll::Pending,
                Some(News::Failed(fault)) => break Err(fault),
                Some(News::Answered(call) | News::Begun(call)) => match *known::<M>(call) {
                    LocalCall::Answer(answer) => break Ok(answer),
                    LocalCall::Later(receiver) => *later = Some(receiver),
                    LocalCall::Message(_) | LocalCall::Nothing => unreachable!("it was handled"),
                },
            }
        };
        *ask = None;
        Poll::Ready(answered.map_err(|error| logged::<M>(to, error)))
    }
}

impl<M: RemoteMessage> Drop for Waiting<M> {
    fn drop(&mut self) {
        let (Some(ask), Some(local)) = (self.ask, self.to.settled()) else { return };
        match self.later {
            Some(_) => local.feed.leave(ask),
            None => local.feed.give_up(ask),
        }
    }
}

/// Asks as soon as there is room.
async fn ask_patiently<M: RemoteMessage>(
    to: Arc<Destination>,
    item: LocalItem,
    limit: Duration,
) -> Result<M::Result, AskError> {
    let (core, local) = (to.core()?, to.settled().ok_or(AskError::not_executed(Cause::NoSuchActor))?);
    let entering = local.feed.push_ask_patiently(item, core.deadline(limit));
    let entered = match timeout(limit, entering).await {
        Ok(entered) => entered.map_err(|(_, cause)| cause),
        Err(_) => Err(Cause::MailboxFull),
    };
    let entered = entered.map_err(|cause| logged::<M>(&to, AskError::not_executed(cause)))?;
    core.expect(&local.feed, &entered);
    Waiting::<M>::new(to, entered.ask).await
}

/// Logs the actor and the message, for which the error has no room.
#[cold]
fn logged<M: RemoteMessage>(to: &Destination, error: AskError) -> AskError {
    log_failure(to, M::ID, error);
    error
}

fn log_failure(to: &Destination, id: &str, error: AskError) {
    tracing::debug!(actor = %to, id, error = format_args!("{error:#}"), "an ask has failed");
}
