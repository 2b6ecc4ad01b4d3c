//! Moves messages from an actor's mailbox to its handlers: a future in the actor's own context, a bounded number a turn.
//!
//! Between two turns the actor's timers, futures and its actix mailbox are polled, so that a flood starves nothing.
//! An actor of the program also stops when the handlers of its thread have used up their time, and then waits for the thread's next turn.
//! While such an actor is behind, an [`AskTriage`] decides about each ask. Otherwise a local message costs no reading of the clock of its own.

use std::cell::Cell;
use std::collections::VecDeque;
use std::future::pending;
use std::mem;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{self, Poll, Waker, ready};
use std::time::Duration;

use actix::fut::{ActorFuture, WrapFuture};
use actix::{Actor, ActorContext, ActorState, AsyncContext, Context};
use synod_protocols::Timestamp;
use synod_transport::{FlushThread, Lane};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Call, Decoder, Head, Load, SharedSlice, split_number};
use tokio::task::JoinHandle;

use super::factory::Scope;
use crate::actor::core::Core;
use crate::actor::handling::actor_type::ActorType;
use crate::actor::handling::dispatch::{DispatchContext, Entry, Panic, RemoteDelivery};
use crate::actor::handling::open_answers::OpenAnswers;
use crate::actor::interface::Remote;
use crate::actor::mailbox::ask_table::{AskEvent, AskId};
use crate::actor::mailbox::item::{LocalItem, MailboxItem, RemoteRun, Spent};
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::mailbox::triage::{AskTriage, WaitingAsk};
use crate::actor::sending::remote_request::alone;
use crate::env::{Clock, spawn_boxed};
use crate::links::Session;
use crate::overload::{CallWait, OverloadDetector, ThreadTurn};

/// How many messages are handled before others get their turn.
const TURN: usize = 64;
/// An actor reads the clock before its 1st, 2nd, 3rd, 5th and 9th message of a turn, and then once for so many.
const MESSAGES_PER_READING: usize = 8;

/// What outlives a restart.
pub(crate) struct PumpSource {
    /// What the actor's maker is given: node and mailbox.
    pub(crate) scope: Scope,
    /// What has been taken from the mailbox. During a turn it is the pump's.
    buffers: Cell<Option<Box<PumpBuffers>>>,
    /// Whether what comes to the mailbox wakes the actor's task: not while the actor waits for something else.
    pub(crate) listening: Cell<bool>,
    /// A handler of this actor panicked, and nothing of it may run any more.
    pub(crate) panicked: Cell<bool>,
    pub(crate) open: OpenAnswers,
}

/// What an actor needs that has had messages.
#[derive(Default)]
struct PumpBuffers {
    /// What has not been handled.
    batch: VecDeque<MailboxItem>,
    /// There is one from the first message of another node on.
    decoder: Option<Decoder>,
    /// On whose link answers may be held back.
    answered: Option<Arc<Session>>,
    /// There is one while the actor is behind.
    triage: Option<Box<AskTriage>>,
}

/// The future.
pub(crate) struct Pump<A: Actor<Context = Context<A>>> {
    source: Rc<PumpSource>,
    kind: Arc<ActorType<A>>,
    /// Ends when the thread has time for this actor again.
    pause: Option<JoinHandle<()>>,
}

struct PumpTurn<'a, A: Remote> {
    source: &'a PumpSource,
    kind: &'a ActorType<A>,
    buffers: Option<Box<PumpBuffers>>,
    /// What the asker of the last message is to be told.
    last: Option<(AskId, AskEvent)>,
    left: usize,
    spent: Spent,
    /// The clock is read again when `left` has fallen to this.
    next_reading: usize,
    /// Whether each message passes the triage.
    is_behind: bool,
}

impl PumpSource {
    pub(crate) fn new(scope: Scope) -> Self {
        Self {
            scope,
            buffers: Cell::default(),
            listening: Cell::new(false),
            panicked: Cell::new(false),
            open: OpenAnswers::default(),
        }
    }

    pub(crate) fn core(&self) -> &Arc<Core> {
        &self.scope.system.core
    }

    pub(crate) fn mailbox(&self) -> &Arc<Mailbox> {
        &self.scope.mailbox
    }

    /// Takes nothing more, and gives back what waits.
    pub(crate) fn give_back(&self) {
        let taken = self.buffers.take().map(|buffers| buffers.batch);
        self.core().close(self.mailbox(), taken.into_iter().flatten());
    }

    /// Whether the next message has to wait for the end of an open future.
    pub(crate) fn is_saturated<A: Remote>(&self) -> bool {
        A::OPEN_FUTURES_MAX < usize::MAX && self.open.len() >= A::OPEN_FUTURES_MAX.max(1)
    }

    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.core().settings.env.clock
    }

    /// The terms of a local ask. `None` if its asker waits no more.
    fn local_ask(&self, ask: AskId, handled: usize) -> Option<WaitingAsk> {
        let (deadline, open_call) = self.mailbox().terms(ask)?;
        let wait = open_call.and_then(|call| call.refusable_wait());
        Some(self.waiting_ask(deadline.since(self.core().now()), wait, handled))
    }

    fn remote_ask(&self, call: &Call, received: Timestamp, handled: usize) -> WaitingAsk {
        let waited = self.core().now().since(received);
        let limit = call.deadline_ms.map_or(Duration::MAX, |left| Duration::from_millis(left.into()));
        let wait = wait_of(call).map(|sent| CallWait { waited: sent.waited + waited, ..sent });
        self.waiting_ask(limit.saturating_sub(waited), wait, handled)
    }

    /// `handled` counts the messages that the mailbox has not written off yet, with this one.
    fn waiting_ask(&self, left: Duration, wait: Option<CallWait>, handled: usize) -> WaitingAsk {
        let mailbox = self.mailbox();
        let is_overloaded = mailbox.signals.is_overloaded(self.core().now());
        let wait = wait.map(|wait| CallWait { is_overloaded: wait.is_overloaded || is_overloaded, ..wait });
        WaitingAsk { left, wait, is_last: mailbox.queued() as usize <= handled }
    }

    fn around(&self) -> DispatchContext<'_> {
        DispatchContext { core: self.core(), mailbox: self.mailbox(), open: &self.open }
    }
}

impl Drop for PumpSource {
    /// An actor that never came to life gives back what waited for it.
    fn drop(&mut self) {
        self.give_back();
    }
}

impl<A: Actor<Context = Context<A>>> Pump<A> {
    pub(crate) fn new(source: Rc<PumpSource>, kind: Arc<ActorType<A>>) -> Self {
        Self { source, kind, pause: None }
    }
}

impl<A: Remote> ActorFuture<A> for Pump<A> {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        actor: &mut A,
        ctx: &mut Context<A>,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        let Self { source, kind, pause } = self.get_mut();
        let mailbox = &**source.mailbox();
        // It is running, so it has refused to stop if it was asked to.
        mailbox.signals.stay();
        ready!(poll_pause(pause, task));
        // The node's own actors never wait for the program's.
        let next_reading = if mailbox.offer.is_of_the_node() { 0 } else { TURN };
        let is_behind = next_reading > 0 && mailbox.signals.is_behind();
        let buffers = source.buffers.take();
        let mut turn = PumpTurn {
            source,
            kind,
            buffers,
            last: None,
            left: TURN,
            spent: Spent::default(),
            next_reading,
            is_behind,
        };
        while !ctx.waiting() && turn.left > 0 {
            if mailbox.signals.take_stop() {
                ctx.stop();
                break;
            }
            if source.is_saturated::<A>() {
                mailbox.signals.keep(task.waker());
                if mailbox.signals.wants_stop() {
                    continue;
                }
                break;
            }
            if turn.is_empty() && !turn.pull(task.waker()) {
                if mailbox.signals.wants_stop() {
                    // It came before there was a waker to wake.
                    continue;
                }
                if turn.is_behind {
                    turn.catch_up();
                }
                source.listening.set(true);
                break;
            }
            if !turn.has_time() {
                begin_pause(pause, task);
                break;
            }
            if let Err(panic) = turn.run(actor, ctx) {
                turn.settle();
                turn.send_answers();
                if ctx.state() != ActorState::Running {
                    // It would not wait, and its `stopping` would be called.
                    resume_unwind(panic);
                }
                // actix keeps what the handler cancelled for a successor, whose futures have the same handles, unless its turn ends in
                // order. That it waits keeps all else of the actor from running.
                source.panicked.set(true);
                ctx.wait(pending::<()>().into_actor(actor));
                return Poll::Pending;
            }
        }
        turn.settle();
        if turn.left == 0 {
            // Its answers leave together with those of the next turn.
            task.waker().wake_by_ref();
            source.listening.set(true);
        } else {
            turn.send_answers();
        }
        Poll::Pending
    }
}

impl<A: Remote> PumpTurn<'_, A> {
    fn goes_on(&mut self, ctx: &Context<A>) -> bool {
        !ctx.waiting() && !self.source.is_saturated::<A>() && self.has_time()
    }

    /// Whether the turn has room for a further message.
    #[inline]
    fn has_time(&mut self) -> bool {
        self.left > self.next_reading || (self.left > 0 && self.read_clock())
    }

    fn read_clock(&mut self) -> bool {
        let has_time = ThreadTurn::current().allows_messages(self.source.clock());
        if has_time {
            let handled = TURN - self.left;
            self.next_reading = self.left.saturating_sub(handled.clamp(1, MESSAGES_PER_READING));
        }
        has_time
    }

    /// Handles what was taken, until the turn is over or the actor waits. What is left stays for the next one.
    fn run(&mut self, actor: &mut A, ctx: &mut Context<A>) -> Result<(), Panic> {
        while !self.is_empty() && self.goes_on(ctx) {
            let Some(item) = self.buffers.as_mut().and_then(|buffers| buffers.batch.pop_front()) else {
                break;
            };
            match item {
                MailboxItem::Local(item) => self.local(actor, ctx, item)?,
                MailboxItem::Remote(mut run) => {
                    let (mut handled, mut load) = (Ok(()), Load::default());
                    let RemoteRun { session, received, messages } = &mut *run;
                    while handled.is_ok() && messages.len() > 0 && self.goes_on(ctx) {
                        let Some(frame) = messages.next() else { break };
                        load += Load::of(frame.bytes.len());
                        handled = self.remote(actor, ctx, session, *received, frame);
                    }
                    self.came_from(session, load);
                    if run.messages.len() > 0 {
                        self.buffers.get_or_insert_default().batch.push_front(MailboxItem::Remote(run));
                    }
                    handled?;
                }
            }
        }
        Ok(())
    }

    fn local(&mut self, actor: &mut A, ctx: &mut Context<A>, item: LocalItem) -> Result<(), Panic> {
        self.count(item.size as usize);
        let table = &self.kind.tables[usize::from(item.interface)];
        let entry = &table[usize::from(item.message)];
        if self.is_behind && !self.admit_local(entry.named_ask.id, item.ask) {
            return Ok(());
        }
        if let Some((ask, event)) = (entry.local)(actor, ctx, &self.source.around(), item)? {
            if self.is_empty() {
                // It goes with the look for more.
                self.last = Some((ask, event));
            } else {
                self.source.mailbox().tell(ask, event);
            }
        }
        Ok(())
    }

    fn remote(
        &mut self,
        actor: &mut A,
        ctx: &mut Context<A>,
        session: &Arc<Session>,
        received: Timestamp,
        frame: SharedSlice<'_>,
    ) -> Result<(), Panic> {
        self.count(frame.bytes.len());
        let Ok((head, size)) = Head::peek(frame.bytes) else {
            unreachable!("the demultiplexer has read this header")
        };
        let body = frame.after(size);
        let (Head::Tell(call) | Head::Ask(_, call)) = &head else {
            unreachable!("the demultiplexer queues tells and asks only")
        };
        if let Head::Ask(correlation, _) = &head
            && session.cancelled.take(*correlation)
        {
            self.fall_behind();
            self.source.core().counters.cancelled.inc();
            return Ok(());
        }
        // Of each anew: the handlers before it may have taken long.
        if call.deadline_ms.is_some_and(|left| is_late(left, received, self.source.core().now())) {
            let error = AskError::not_executed(Cause::Timeout);
            self.source.core().refuse(session, &head, &body.keep(), error);
            self.fall_behind();
            return Ok(());
        }
        let source = self.source;
        let Some(entry) = entry_of(self.kind, call.message) else {
            source.core().refuse(session, &head, &body.keep(), AskError::not_executed(Cause::Unsupported));
            return Ok(());
        };
        if (self.is_behind || call.reserved.is_some())
            && let Err(cause) = self.admit_remote(entry.named_ask.id, &head, received)
        {
            source.core().refuse(session, &head, &body.keep(), AskError::not_executed(cause));
            return Ok(());
        }
        let decoder = &mut self.buffers.get_or_insert_default().decoder;
        let decoder = decoder.get_or_insert_with(|| Decoder::new(source.core().clone()));
        (entry.remote)(actor, ctx, &source.around(), decoder, RemoteDelivery { session, head, body })
    }

    /// Returns whether the message is to be handled. Otherwise its ask has failed.
    #[cold]
    fn admit_local(&mut self, id: &'static str, ask: Option<AskId>) -> bool {
        let Some(ask) = ask else { return self.triage(id, None).is_ok() };
        // Its entry drops an ask that is not awaited.
        let Some(waiting) = self.source.local_ask(ask, self.spent.messages) else { return true };
        let Err(cause) = self.triage(id, Some(waiting)) else { return true };
        self.source.mailbox().tell(ask, AskEvent::Failed(AskError::not_executed(cause)));
        false
    }

    #[inline(never)]
    fn admit_remote(&mut self, id: &'static str, head: &Head, received: Timestamp) -> Result<(), Cause> {
        let ask = match head {
            Head::Ask(_, call) if self.is_behind || wait_of(call).is_some() => {
                Some(self.source.remote_ask(call, received, self.spent.messages))
            }
            _ => None,
        };
        let wait = ask.and_then(|ask| ask.wait);
        if wait.is_some_and(|it| it.is_overloaded || it.waited >= OverloadDetector::WAIT_OVERLOADED) {
            self.fall_behind();
        }
        if self.is_behind { self.triage(id, ask) } else { Ok(()) }
    }

    fn triage(&mut self, id: &'static str, ask: Option<WaitingAsk>) -> Result<(), Cause> {
        // Refusals are quick, so the messages before this one say nothing about its time.
        self.next_reading = self.left;
        let now = self.source.clock().work_time();
        self.buffers.get_or_insert_default().triage.get_or_insert_default().admit(id, ask, now)
    }

    /// An ask of another node has waited long.
    #[cold]
    fn fall_behind(&mut self) {
        let mailbox = self.source.mailbox();
        if !mailbox.offer.is_of_the_node() {
            mailbox.signals.note_behind();
            self.is_behind = true;
        }
    }

    /// The mailbox is empty.
    #[cold]
    fn catch_up(&mut self) {
        self.source.mailbox().signals.clear_behind();
        let now = self.source.clock().work_time();
        if let Some(buffers) = &mut self.buffers {
            buffers.triage.take_if(|triage| !triage.note_idle(now));
        }
    }

    fn is_empty(&self) -> bool {
        self.buffers.as_ref().is_none_or(|buffers| buffers.batch.is_empty())
    }

    fn count(&mut self, bytes: usize) {
        self.left -= 1;
        self.spent.messages += 1;
        self.spent.bytes += bytes;
    }

    /// Sends the answers that were held back until nothing more was to answer.
    fn send_answers(&mut self) {
        if let Some(session) = self.buffers.as_mut().and_then(|buffers| buffers.answered.take()) {
            let hand = if self.left == TURN - 1 { alone() } else { FlushThread::Own };
            session.link().flush(Lane::for_target(self.source.mailbox().actor), hand);
        }
    }

    /// What was handled came over this link.
    fn came_from(&mut self, session: &Arc<Session>, load: Load) {
        let answered = &mut self.buffers.get_or_insert_default().answered;
        if !answered.as_ref().is_some_and(|known| Arc::ptr_eq(known, session)) {
            self.send_answers();
            self.buffers.get_or_insert_default().answered = Some(session.clone());
        }
        if let Some((known, before)) = &mut self.spent.from
            && Arc::ptr_eq(known, session)
        {
            *before += load;
            return;
        }
        if self.spent.from.is_some() {
            self.settle();
        }
        self.spent.from = Some((session.clone(), load));
    }

    /// Takes what waits; `false` when nothing does. Frees the room of messages of this node that were handled; what came over a link is
    /// written off once a turn, so that its sender hears of much at once.
    fn pull(&mut self, waker: &Waker) -> bool {
        let here = self.spent.from.is_none().then(|| mem::take(&mut self.spent));
        let take = |queue: &mut _| mem::swap(queue, &mut self.buffers.get_or_insert_default().batch);
        self.source.mailbox().pull(take, here.unwrap_or_default(), self.last.take(), waker)
    }

    /// Frees the room of what was handled, and lets its sender know when it is time.
    fn settle(&mut self) {
        if self.spent.is_nothing() {
            return;
        }
        let (core, mailbox) = (self.source.core(), self.source.mailbox());
        if let Some((_, load)) = &self.spent.from {
            core.counters.waiting.dec_by(i64::from(load.messages));
        }
        if let Some(update) = mailbox.settle(mem::take(&mut self.spent)) {
            core.grant(mailbox.actor, update);
        }
    }
}

impl<A: Remote> Drop for PumpTurn<'_, A> {
    /// What is left stays for the next turn, or for a successor.
    fn drop(&mut self) {
        if let Some((ask, event)) = self.last.take() {
            self.source.mailbox().tell(ask, event);
        }
        // Left over only where something panicked that no handler is.
        self.settle();
        self.source.buffers.set(self.buffers.take());
    }
}

/// Lines up for a later turn of the thread.
#[cold]
pub(crate) fn begin_pause(pause: &mut Option<JoinHandle<()>>, task: &mut task::Context<'_>) {
    *pause = Some(spawn_boxed(ThreadTurn::current().next()));
    if poll_pause(pause, task).is_ready() {
        task.waker().wake_by_ref();
    }
}

/// Ready if there is no pause, or its turn has come.
#[inline]
pub(crate) fn poll_pause(pause: &mut Option<JoinHandle<()>>, task: &mut task::Context<'_>) -> Poll<()> {
    if let Some(waiting) = pause {
        // It fails only when the thread ends.
        let _ended = ready!(Pin::new(waiting).poll(task));
        *pause = None;
        ThreadTurn::current().begin();
    }
    Poll::Ready(())
}

/// Whether the asker has given up before the message's turn came.
fn is_late(left_ms: u32, received: Timestamp, now: Timestamp) -> bool {
    now.since(received).as_millis() > u128::from(left_ms)
}

/// The sender's part of the wait, if the ask is the first call of an HTTP request.
fn wait_of(call: &Call) -> Option<CallWait> {
    call.reserved.as_ref()?.wait.map(CallWait::decode)
}

fn entry_of<A: Actor<Context = Context<A>>>(kind: &ActorType<A>, number: u32) -> Option<&Entry<A>> {
    let (interface, message) = split_number(number);
    let position = kind.offer.interfaces.iter().position(|offered| offered.number == interface)?;
    kind.tables[position].get(usize::from(message))
}
