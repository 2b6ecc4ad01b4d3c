//! The mailbox of an actor: a queue bounded in messages and bytes. Any thread fills it, and one pump empties it.
//!
//! Not actix's mailbox, whose capacity does not bound. Here a full queue refuses messages of this node and says so; whoever can waits
//! for room. Messages of peers have room by the windows that they were granted, whatever waits here beside them.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::task::Waker;

use parking_lot::{Mutex, MutexGuard};
use synod_protocols::Timestamp;
use synod_transport::Peer;
use synod_wire::error::Cause;
use synod_wire::{FrameRow, FrameRows};

use super::ask_table::{AskEvent, AskId, AskTable, NewAsk};
use super::item::{LocalItem, MailboxItem, PushedFrames, RefusedItem, RemoteRun, Spent};
use super::signals::Signals;
use super::window_accounts::{AccountClosing, WindowAccounts, WindowUpdate};
use crate::actor::offer::{MailboxLimits, Offer};
use crate::actor::terminated::Reason;
use crate::links::{Session, WaitQueue};
use crate::overload::OpenCall;

/// As many deliveries wait in the memory in which they came. An actor that keeps up has fewer before it.
const WHOLE_MAX: usize = 8;

/// The queue of one actor.
pub struct Mailbox {
    /// The actor's slot and generation.
    pub actor: u64,
    pub offer: Arc<Offer>,
    /// What is wanted of the actor beside its messages.
    pub signals: Signals,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    queue: VecDeque<MailboxItem>,
    /// Messages and bytes in the queue and in the pump's hands.
    messages: u32,
    bytes: usize,
    /// Set while the actor waits for its next message.
    waker: Option<Waker>,
    /// Whether the actor had work at the last [`Mailbox::take_activity`], or got a local message since.
    was_active: bool,
    /// Whether the actor has taken a message since the last [`Mailbox::take_moving_backlog`].
    has_advanced: bool,
    /// How often the actor has taken messages. It wraps around.
    advances: u8,
    closed: Option<Cause>,
    /// Not there before there was one.
    known: Option<Box<MailboxSenders>>,
}

/// With whom the actor has to do.
#[derive(Default)]
struct MailboxSenders {
    /// What peers have sent.
    window_accounts: WindowAccounts,
    /// Who waits for room; not there before somebody did.
    line: Option<Arc<WaitQueue>>,
    /// Who waits for an answer.
    asks: AskTable,
}

impl Mailbox {
    pub(crate) fn new(actor: u64, offer: Arc<Offer>) -> Self {
        Self { actor, offer, signals: Signals::default(), state: Mutex::default() }
    }

    pub fn queued(&self) -> u32 {
        self.state.lock().messages
    }

    /// Whether a peer may call whatever the actor serves.
    pub(crate) fn is_open_to(&self, peer: &Peer) -> bool {
        self.offer.interfaces.iter().all(|offered| offered.is_for(peer))
    }

    /// Appends a message of this node; gives it back with the cause when it is refused.
    pub(crate) fn push(&self, item: LocalItem) -> Result<(), RefusedItem> {
        self.append_behind(item, |_, _| ())
    }

    /// As [`Mailbox::push`], for a message whose answer is awaited in this task, until then.
    pub(crate) fn push_ask(
        &self,
        item: LocalItem,
        deadline: Timestamp,
        task: &Waker,
    ) -> Result<NewAsk, RefusedItem> {
        self.append_behind(item, |state, item| state.enter(item, deadline, task))
    }

    /// Appends a message of this node as soon as there is room; gives it back with the cause when there will be none. A message
    /// whose sender gives up waiting is not appended.
    pub(crate) async fn push_or_wait(&self, item: LocalItem) -> Result<(), RefusedItem> {
        self.append_or_wait(item, |_, _| ()).await
    }

    /// As [`Mailbox::push_or_wait`], for a message whose answer is awaited until then.
    pub(crate) async fn push_ask_or_wait(
        &self,
        item: LocalItem,
        deadline: Timestamp,
    ) -> Result<NewAsk, RefusedItem> {
        // Whoever awaits the answer says in which task when he begins to.
        self.append_or_wait(item, |state, item| state.enter(item, deadline, Waker::noop())).await
    }

    /// Behind those who wait for room.
    fn append_behind<T>(
        &self,
        item: LocalItem,
        enter: impl FnOnce(&mut State, &mut LocalItem) -> T,
    ) -> Result<T, RefusedItem> {
        let state = self.state.lock();
        if state.line().is_some_and(|line| !line.is_empty()) {
            return Err((item, state.closed.unwrap_or(Cause::MailboxFull)));
        }
        self.append(state, item, enter)
    }

    async fn append_or_wait<T>(
        &self,
        item: LocalItem,
        enter: impl Fn(&mut State, &mut LocalItem) -> T,
    ) -> Result<T, RefusedItem> {
        let line = self.state.lock().known().line.get_or_insert_default().clone();
        let mut item = Some(item);
        let attempt = || match self.append(self.state.lock(), item.take()?, &enter) {
            Err((refused, Cause::MailboxFull)) => {
                item = Some(refused);
                None
            }
            done => Some(done),
        };
        line.wait(|| self.state.lock().room(self.offer.limits), attempt).await
    }

    fn append<T>(
        &self,
        mut state: MutexGuard<'_, State>,
        mut item: LocalItem,
        enter: impl FnOnce(&mut State, &mut LocalItem) -> T,
    ) -> Result<T, RefusedItem> {
        if let Some(cause) = state.refusal(self.offer.limits) {
            return Err((item, cause));
        }
        let entered = enter(&mut state, &mut item);
        state.was_active = true;
        state.messages += 1;
        state.bytes += item.size as usize;
        state.queue.push_back(MailboxItem::Local(item));
        wake(state);
        Ok(entered)
    }

    /// The answer to an ask has come elsewhere, or will be of no use.
    pub(crate) fn leave(&self, ask: AskId) {
        let _asker = self.state.lock().known().asks.leave(ask);
    }

    /// The asker gives up before his ask was begun: so that it is not, whoever handles messages looks for him from here on.
    pub(crate) fn give_up(&self, ask: AskId) {
        self.signals.note_abandoned_ask();
        self.leave(ask);
    }

    /// Whether the asker of a message that was not begun still waits.
    pub(crate) fn is_awaited(&self, ask: AskId) -> bool {
        !self.signals.has_abandoned_asks() || self.state.lock().known().asks.holds(ask)
    }

    /// The ask is the first call of an HTTP request.
    #[cold]
    pub(crate) fn allow_refusal(&self, ask: AskId, open_call: &Arc<OpenCall>, now: Timestamp) {
        if open_call.refusable_wait().is_some_and(|wait| wait.is_overloaded) {
            self.signals.note_overload(now);
        }
        self.state.lock().known().asks.allow_refusal(ask, open_call);
    }

    /// As [`AskTable::terms`].
    pub(crate) fn terms(&self, ask: AskId) -> Option<(Timestamp, Option<Arc<OpenCall>>)> {
        self.state.lock().known().asks.terms(ask)
    }

    /// Tells an asker what became of his ask.
    pub(crate) fn tell(&self, ask: AskId, event: AskEvent) {
        let told = self.state.lock().tell(Some((ask, event)));
        wake_asker(told);
    }

    /// What became of an ask, if its asker, who waits in this task, does not go on waiting for that.
    pub(crate) fn look(&self, ask: AskId, task: &Waker) -> Option<AskEvent> {
        self.state.lock().known().asks.look(ask, task)
    }

    /// Fails the asks that have waited for too long; gives when the next one will have.
    pub(crate) fn expire(&self, now: Timestamp) -> Option<Timestamp> {
        let (late, due) = self.state.lock().known().asks.expire(now);
        if !late.is_empty() {
            self.signals.note_behind();
            self.signals.note_abandoned_ask();
        }
        for (task, _unseen) in late {
            task.into_iter().for_each(Waker::wake);
        }
        due
    }

    /// Appends messages of a peer.
    pub(crate) fn push_rows(
        &self,
        session: &Arc<Session>,
        received: Timestamp,
        rows: Vec<FrameRow>,
    ) -> PushedFrames {
        let mut guard = self.state.lock();
        let state = &mut *guard;
        if let Some(cause) = state.closed {
            return PushedFrames::refusing(rows, cause);
        }
        let window_accounts = &mut state.known.get_or_insert_default().window_accounts;
        let opened = window_accounts.open(session, || self.offer.announced_window());
        let (taken, refused) = window_accounts.admit(session, rows, self.offer.limits.window());
        if !taken.is_empty() {
            let waits = state.queue.len() >= WHOLE_MAX;
            let messages = if waits { FrameRows::apart(taken) } else { FrameRows::new(taken) };
            state.messages += messages.len();
            state.bytes += messages.bytes();
            let run = RemoteRun { session: session.clone(), received, messages };
            state.queue.push_back(MailboxItem::Remote(Box::new(run)));
            wake(guard);
        }
        PushedFrames { opened, refused: (!refused.is_empty()).then_some((refused, Cause::MailboxFull)) }
    }

    /// Frees the room of messages of this node that were taken out, and lets everything that waits be taken; `false` when nothing
    /// does, and `waker` will be woken when something comes. Tells the asker of the last message on the way what became of it.
    pub(crate) fn pull(
        &self,
        take: impl FnOnce(&mut VecDeque<MailboxItem>),
        spent: Spent,
        last: Option<(AskId, AskEvent)>,
        waker: &Waker,
    ) -> bool {
        let mut state = self.state.lock();
        let update = state.spend(spent, self.offer.limits);
        debug_assert!(update.is_none(), "what came over a link is settled");
        let told = state.tell(last);
        let waits = !state.queue.is_empty();
        if waits {
            take(&mut state.queue);
        } else if state.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            state.waker = Some(waker.clone());
        }
        drop(state);
        wake_asker(told);
        waits
    }

    /// Frees the room of what was taken out; gives what a peer is to be told of it.
    pub(crate) fn settle(&self, spent: Spent) -> Option<WindowUpdate> {
        self.state.lock().spend(spent, self.offer.limits)
    }

    /// Whether something of a link waits.
    pub(crate) fn holds(&self, session: &Arc<Session>) -> bool {
        self.state.lock().known.as_ref().is_some_and(|known| known.window_accounts.holds(session))
    }

    /// Keeps account of a link no longer, if nothing of it waits.
    pub(crate) fn forget(&self, session: &Arc<Session>) -> AccountClosing {
        self.state
            .lock()
            .known
            .as_mut()
            .map_or(AccountClosing::Nothing, |known| known.window_accounts.close(session))
    }

    /// A link has ended; gives whether there was an account of it.
    pub(crate) fn part(&self, session: &Arc<Session>) -> bool {
        self.state.lock().known.as_mut().is_some_and(|known| known.window_accounts.part(session))
    }

    /// Whether the actor waits for its next message, and has no open answer.
    pub fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.messages == 0 && state.waker.is_some() && !self.signals.has_open_answers()
    }

    /// Whether the actor had work at any moment since the last call.
    pub(crate) fn take_activity(&self) -> bool {
        let is_active = !self.is_idle();
        mem::replace(&mut self.state.lock().was_active, is_active) || is_active
    }

    /// How many messages wait, if the actor has taken one since the last call. Otherwise 0.
    pub(crate) fn take_moving_backlog(&self) -> u32 {
        let mut state = self.state.lock();
        if mem::take(&mut state.has_advanced) { state.messages } else { 0 }
    }

    /// A number that changes when the actor takes messages.
    pub fn advances(&self) -> u8 {
        self.state.lock().advances
    }

    /// The actor waits for its restart, and is idle unless it has messages.
    pub(crate) fn park(&self, task: &Waker) {
        self.state.lock().waker = Some(task.clone());
    }

    /// Refuses further messages. Those that wait stay for the actor.
    pub(crate) fn seal(&self) {
        self.state.lock().refuse(Cause::Stopped);
    }

    /// Asks the actor to stop; what waits is given back by whoever closes the mailbox.
    pub fn stop(&self, reason: Reason) {
        self.signals.stop(reason);
        wake(self.state.lock());
    }

    /// A child of the actor may not be started again.
    pub(crate) fn fall(&self) {
        self.signals.fall();
        wake(self.state.lock());
    }

    /// Ends the actor without asking it; what waits is given back by whoever closes the mailbox.
    pub fn kill(&self, reason: Reason) {
        self.signals.kill(reason);
        wake(self.state.lock());
    }

    /// Takes nothing more; gives what waited, and what peers are to be told.
    pub(crate) fn close(&self, cause: Cause) -> (VecDeque<MailboxItem>, Vec<WindowUpdate>) {
        let mut state = self.state.lock();
        state.refuse(cause);
        state.waker = None;
        let updates = state.known.as_mut().map(|known| known.window_accounts.end());
        (mem::take(&mut state.queue), updates.unwrap_or_default())
    }
}

impl State {
    fn refuse(&mut self, cause: Cause) {
        self.closed.get_or_insert(cause);
        if let Some(line) = self.line() {
            line.admit(usize::MAX);
        }
    }

    fn known(&mut self) -> &mut MailboxSenders {
        self.known.get_or_insert_default()
    }

    fn line(&self) -> Option<&WaitQueue> {
        self.known.as_ref()?.line.as_deref()
    }

    fn enter(&mut self, item: &mut LocalItem, deadline: Timestamp, task: &Waker) -> NewAsk {
        let entered = self.known().asks.enter(deadline, task);
        item.ask = Some(entered.ask);
        entered
    }

    fn tell(&mut self, told: Option<(AskId, AskEvent)>) -> Option<Result<Option<Waker>, AskEvent>> {
        let (ask, event) = told?;
        Some(self.known().asks.tell(ask, event))
    }

    fn refusal(&self, limits: MailboxLimits) -> Option<Cause> {
        // A mailbox that holds nothing takes one message of any size: who may send it was bounded before.
        let full =
            self.messages as usize >= limits.messages || (self.bytes >= limits.bytes && self.messages > 0);
        self.closed.or(full.then_some(Cause::MailboxFull))
    }

    /// How many may try to append one: all when there is nothing to wait for any longer.
    fn room(&self, limits: MailboxLimits) -> usize {
        match self.refusal(limits) {
            None => limits.messages - self.messages as usize,
            Some(Cause::MailboxFull) => 0,
            Some(_) => usize::MAX,
        }
    }

    fn spend(&mut self, spent: Spent, limits: MailboxLimits) -> Option<WindowUpdate> {
        if spent.is_nothing() {
            return None;
        }
        let Spent { messages, bytes, from } = spent;
        self.has_advanced = true;
        self.advances = self.advances.wrapping_add(1);
        self.messages -= messages as u32;
        self.bytes -= bytes;
        if let Some(line) = self.line() {
            line.admit(self.room(limits));
        }
        let (session, load) = from?;
        self.known().window_accounts.spend(&session, load, limits.window())
    }
}

/// Wakes the pump if it sleeps. Not under the lock: waking another thread takes longer than all that is done under it, and the pump
/// looks into its mailbox at once.
fn wake(mut state: MutexGuard<'_, State>) {
    let waker = state.waker.take();
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// Wakes whoever is to be woken with what became of his ask. Not under the lock: he may be anybody, and so may an answer that nobody awaits.
fn wake_asker(told: Option<Result<Option<Waker>, AskEvent>>) {
    if let Some(Ok(Some(task))) = told {
        task.wake();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::actor::Parked;
    use crate::actor::mailbox::local_message::LocalMessage;

    struct Nothing;

    impl LocalMessage for Nothing {
        fn id(&self) -> &'static str {
            "nothing"
        }
    }

    fn mailbox(messages: usize) -> Mailbox {
        let limits = MailboxLimits { messages, bytes: 100 };
        Mailbox::new(1, Arc::new(Offer::new(Vec::new(), limits)))
    }

    fn item(size: u32) -> LocalItem {
        LocalItem { interface: 0, message: 0, size, ask: None, call: Box::new(Nothing) }
    }

    #[test]
    fn room_is_bounded_in_messages_and_bytes_until_it_is_spent() {
        let mailbox = mailbox(3);
        let cause = |size| mailbox.push(item(size)).err().map(|(_, cause)| cause);
        assert_eq!(cause(500), None, "an empty feed takes one message of any size");
        assert_eq!(cause(1), Some(Cause::MailboxFull));
        assert!(mailbox.pull(VecDeque::clear, Spent::default(), None, Waker::noop()));
        assert_eq!(cause(1), Some(Cause::MailboxFull), "what is taken and not handled still counts");
        mailbox.settle(Spent { messages: 1, bytes: 500, from: None });
        assert_eq!([cause(1), cause(1), cause(1), cause(1)], [None, None, None, Some(Cause::MailboxFull)]);
        assert_eq!(mailbox.close(Cause::Stopped).0.len(), 3);
        assert_eq!(cause(1), Some(Cause::Stopped));
    }

    #[test]
    fn what_was_given_up_or_is_late_is_not_awaited() {
        let mailbox = mailbox(3);
        let ask = |deadline| {
            let entered = mailbox.push_ask(item(1), Timestamp(deadline), Waker::noop());
            entered.ok().expect("there is room").ask
        };
        let (late, abandoned, kept) = (ask(10), ask(20), ask(20));
        assert!([late, abandoned, kept].into_iter().all(|ask| mailbox.is_awaited(ask)));
        mailbox.expire(Timestamp(10));
        assert!(!mailbox.is_awaited(late) && mailbox.is_awaited(abandoned));
        assert!(matches!(mailbox.look(late, Waker::noop()), Some(AskEvent::Failed(_))));
        mailbox.give_up(abandoned);
        assert_eq!([late, abandoned, kept].map(|ask| mailbox.is_awaited(ask)), [false, false, true]);
    }

    #[test]
    fn whoever_waits_for_room_gets_it_before_whoever_comes_and_hears_of_the_end() {
        let mailbox = mailbox(1);
        assert!(mailbox.push(item(1)).is_ok());
        let (mut first, mut second) =
            (Box::pin(mailbox.push_or_wait(item(1))), Box::pin(mailbox.push_or_wait(item(1))));
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        mailbox.settle(Spent { messages: 1, bytes: 1, from: None });
        assert!(mailbox.push(item(1)).is_err(), "others were there before");
        let mut third = Parked::new(mailbox.push_or_wait(item(1)));
        assert!(third.poll().is_pending(), "also when it is ready to wait");
        drop(third);
        assert!((&mut first).now_or_never().is_some_and(|pushed| pushed.is_ok()));
        assert!((&mut second).now_or_never().is_none());
        mailbox.close(Cause::Stopped);
        let refused = (&mut second).now_or_never().and_then(Result::err);
        assert_eq!(refused.map(|(_, cause)| cause), Some(Cause::Stopped));
    }
}
