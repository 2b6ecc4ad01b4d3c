//! [`Ask`]: a question to an actor, from before it is asked until its answer is there.
//!
//! To an actor of this node it goes without a box, a timer or a task: its message stands in the actor's mailbox, and there its deadline. Over
//! a link it is what [`Outgoing::ask`] makes of it.

use std::future::Future;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use synod_wire::error::{AskError, Cause};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::actor_wait::ActorWait;
use super::outgoing::Outgoing;
use super::route::Destination;
use crate::actor::catalogue::InterfaceKey;
use crate::actor::core::Core;
use crate::actor::mailbox::ask_table::{AskEvent, AskId};
use crate::actor::mailbox::item::LocalItem;
use crate::actor::mailbox::local_message::{LocalCall, known};
use crate::actor::offer::is_of_the_node;
use crate::actor::remote_message::RemoteMessage;
use crate::overload::{FirstCall, OpenCall, PossibleEffect, RequestMark};

const AGAIN: &str = "an ask was awaited again after its answer";

/// A question that is asked when it is awaited, from within a tokio runtime.
#[must_use = "an ask that is not awaited is not asked"]
pub struct Ask<M: RemoteMessage> {
    stage: AskStage<M>,
    deadline: Option<Duration>,
    effect: PossibleEffect,
    /// Set for the first call of an HTTP request.
    open_call: Option<Arc<OpenCall>>,
    /// Set while an `async fn` of an actor, or a loader, waits for the answer.
    wait: Option<ActorWait>,
}

/// How far it has come.
enum AskStage<M: RemoteMessage> {
    /// It was not awaited yet.
    Open(Arc<Destination>, Outgoing<M>),
    /// It is with an actor of this node.
    Here(PendingLocalAsk<M>),
    /// It waits for room, for a link, or for what comes over one.
    Elsewhere(Pin<Box<dyn Future<Output = Result<M::Result, AskError>> + Send>>),
    /// It was answered.
    Over,
}

/// Waits for an answer of an actor of this node; who drops it has given up.
struct PendingLocalAsk<M: RemoteMessage> {
    to: Arc<Destination>,
    /// `None` when it is over.
    ask: Option<AskId>,
    /// Where the answer comes, once the actor has begun with it.
    later: Option<oneshot::Receiver<M::Result>>,
}

impl<M: RemoteMessage> Ask<M> {
    pub(crate) fn new(to: Arc<Destination>, outgoing: Outgoing<M>) -> Self {
        Self {
            stage: AskStage::Open(to, outgoing),
            deadline: None,
            effect: PossibleEffect::NONE,
            open_call: None,
            wait: None,
        }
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
        let failed = logged(&to, M::ID);
        let core = to.core().map_err(failed)?;
        let limit = self.deadline.unwrap_or(core.settings.limits.ask_timeout);
        // The queue of a shard counts the calls to its entities.
        if const { !is_of_the_node(M::ID) } && to.entity().is_none() {
            if RequestMark::count_call().is_some() {
                self.open_call = open_first_call(core, outgoing.key);
            }
            if const { !M::IS_READ } {
                self.effect = PossibleEffect::begin();
            }
        }
        let local = to.local(outgoing.key).map_err(failed)?;
        if const { !is_of_the_node(M::ID) } {
            self.wait = ActorWait::begin(&to, M::ID);
        }
        let Some(local) = local else {
            let outgoing = Outgoing { open_call: self.open_call.clone(), ..outgoing };
            self.stage = AskStage::Elsewhere(Box::pin(async move {
                outgoing.ask(&to, limit).await.map_err(logged(&to, M::ID))
            }));
            return self.go_on(task);
        };
        let restriction =
            if const { is_of_the_node(M::ID) } { None } else { local.mailbox.offer.check_rules(M::ID)? };
        let item = outgoing.item(local.interface, restriction);
        match local.mailbox.push_ask(item, core.deadline_nearly(limit), task.waker()) {
            Ok(entered) => {
                core.expect(&local.mailbox, &entered);
                if let Some(open_call) = &self.open_call {
                    local.mailbox.allow_refusal(entered.ask, open_call, core.now());
                }
                self.stage = AskStage::Here(PendingLocalAsk::new(to, entered.ask));
                Poll::Pending
            }
            Err((item, Cause::MailboxFull)) => {
                self.stage =
                    AskStage::Elsewhere(Box::pin(ask_or_wait::<M>(to, item, limit, self.open_call.clone())));
                self.go_on(task)
            }
            Err((_, cause)) => Poll::Ready(Err(failed(AskError::not_executed(cause)))),
        }
    }

    fn go_on(&mut self, task: &mut Context<'_>) -> Poll<Result<M::Result, AskError>> {
        match &mut self.stage {
            AskStage::Here(waiting) => Pin::new(waiting).poll(task),
            AskStage::Elsewhere(asking) => asking.as_mut().poll(task),
            AskStage::Open(..) | AskStage::Over => panic!("{AGAIN}"),
        }
    }
}

impl<M: RemoteMessage> Future for Ask<M> {
    type Output = Result<M::Result, AskError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let answered = if let AskStage::Open(..) = this.stage
            && let AskStage::Open(to, outgoing) = mem::replace(&mut this.stage, AskStage::Over)
        {
            this.begin(to, outgoing, task)
        } else {
            this.go_on(task)
        };
        if answered.is_ready() {
            this.stage = AskStage::Over;
            if let (Some(wait), Poll::Ready(Ok(_))) = (this.wait.take(), &answered) {
                wait.succeed();
            }
            if let (Some(open_call), Poll::Ready(Err(error))) = (this.open_call.take(), &answered) {
                open_call.note_error(*error, this.deadline);
            }
        }
        if let Poll::Ready(Err(error)) = &answered {
            mem::replace(&mut this.effect, PossibleEffect::NONE).fail(error.outcome);
        }
        answered
    }
}

/// No message is polled where it stands.
impl<M: RemoteMessage> Unpin for Ask<M> {}

impl<M: RemoteMessage> PendingLocalAsk<M> {
    fn new(to: Arc<Destination>, ask: AskId) -> Self {
        Self { to, ask: Some(ask), later: None }
    }
}

impl<M: RemoteMessage> Future for PendingLocalAsk<M> {
    type Output = Result<M::Result, AskError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { to, ask, later } = self.get_mut();
        let (Some(id), Some(local)) = (*ask, to.settled()) else { panic!("{AGAIN}") };
        let answered = loop {
            if let Some(later) = later
                && let Poll::Ready(answer) = Pin::new(later).poll(task)
            {
                local.mailbox.leave(id);
                break answer.map_err(|_| AskError::unknown(Cause::Cancelled));
            }
            match local.mailbox.look(id, task.waker()) {
                None => return Poll::Pending,
                Some(AskEvent::Failed(fault)) => break Err(fault),
                Some(AskEvent::Answered(call) | AskEvent::Begun(call)) => match *known::<M>(call) {
                    LocalCall::Answer(answer) => break Ok(answer),
                    LocalCall::Later(receiver) => *later = Some(receiver),
                    LocalCall::Message(_) | LocalCall::WithContext(_) | LocalCall::Nothing => {
                        unreachable!("it was handled")
                    }
                },
            }
        };
        *ask = None;
        Poll::Ready(answered.map_err(logged(to, M::ID)))
    }
}

impl<M: RemoteMessage> Drop for PendingLocalAsk<M> {
    fn drop(&mut self) {
        let (Some(ask), Some(local)) = (self.ask, self.to.settled()) else { return };
        match self.later {
            Some(_) => local.mailbox.leave(ask),
            None => local.mailbox.give_up(ask),
        }
    }
}

/// Asks as soon as there is room.
pub(super) async fn ask_or_wait<M: RemoteMessage>(
    to: Arc<Destination>,
    item: LocalItem,
    limit: Duration,
    open_call: Option<Arc<OpenCall>>,
) -> Result<M::Result, AskError> {
    let ask = enter_or_wait(&to, item, limit, open_call).await?;
    PendingLocalAsk::<M>::new(to, ask).await
}

async fn enter_or_wait(
    to: &Destination,
    item: LocalItem,
    limit: Duration,
    open_call: Option<Arc<OpenCall>>,
) -> Result<AskId, AskError> {
    let (core, local) = (to.core()?, to.settled().ok_or(AskError::not_executed(Cause::NoSuchActor))?);
    let id = item.call.id();
    let entering = local.mailbox.push_ask_or_wait(item, core.deadline(limit));
    let entered = match timeout(limit, OpenCall::wait(open_call.as_deref(), Duration::MAX, entering)).await {
        Ok(Some(entered)) => entered.map_err(|(_, cause)| cause),
        Ok(None) | Err(_) => Err(Cause::MailboxFull),
    };
    let entered = entered.map_err(|cause| logged(to, id)(AskError::not_executed(cause)))?;
    core.expect(&local.mailbox, &entered);
    if let Some(open_call) = &open_call {
        local.mailbox.allow_refusal(entered.ask, open_call, core.now());
    }
    Ok(entered.ask)
}

/// `None` unless the current request may be refused.
#[inline(never)]
fn open_first_call(core: &Core, key: fn() -> InterfaceKey) -> Option<Arc<OpenCall>> {
    let call = FirstCall::before_effect()?;
    Some(Arc::new(core.interface_loads.open(key().name, call)))
}

/// Logs the actor and the message, for which an error has no room. Asks of all types share this closure.
#[inline]
fn logged(to: &Destination, id: &'static str) -> impl Fn(AskError) -> AskError + Copy {
    move |error| {
        log_failure(to, id, error);
        error
    }
}

#[cold]
fn log_failure(to: &Destination, id: &str, error: AskError) {
    if error.cause == Cause::Unbound {
        return tracing::warn!(actor = %to, id, error = format_args!("{error:#}"), "a call cannot be awaited here");
    }
    // The manual names this target.
    tracing::debug!(target: "synod::actor::sending::ask", actor = %to, id, error = format_args!("{error:#}"), "an ask has failed");
}
