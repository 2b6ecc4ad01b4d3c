//! Signals to an actor, like Erlang's exit signals: stop, end at once, or fail with a child.
//! Also lists the actor's children, which have to end before it.
//!
//! Set from any thread and read by the actor's own. An actor to which nobody ever sent one keeps two words of them.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use parking_lot::Mutex;
use synod_protocols::Timestamp;

use crate::actor::failures::DeclaredActor;
use crate::actor::terminated::{BondEnded, Reason};
use crate::overload::OverloadDetector;
use crate::wait_graph::Waiter;

const STOP: u8 = 1;
const KILL: u8 = 2;
const LEAVING: u8 = 4;
const FALL: u8 = 8;
const ABANDONED: u8 = 16;
const OPEN_ANSWERS: u8 = 32;
const BEHIND: u8 = 64;

/// The signals to one actor.
#[derive(Default)]
pub struct Signals {
    /// Not there before somebody sent one.
    sent: OnceLock<Box<SentSignals>>,
}

#[derive(Default)]
struct SentSignals {
    /// What the state holds, so that who looks for nothing takes no lock.
    flags: AtomicU8,
    /// A [`Timestamp`]. Until then, the first calls of all nodes are refused if they have waited long.
    overloaded_until: AtomicU64,
    state: Mutex<State>,
    /// The place of an actor with an `async fn` in the wait-for graph.
    waiter: OnceLock<Arc<Waiter>>,
}

#[derive(Default)]
struct State {
    stop: Option<Reason>,
    kill: Option<Reason>,
    leaving: Option<Leaving>,
    /// Wakes the actor's task while its mailbox would not.
    task: Option<Waker>,
    /// From the eldest to the youngest.
    children: Vec<u64>,
    /// No child comes any more, until the actor is started again.
    childless: bool,
    /// Who hears of the ends of those to which the actor is bound.
    listener: Option<BondListener>,
    declaration: Option<DeclaredActor>,
    /// Set once a drain has asked the actor to stop.
    drain: Option<Reason>,
}

/// Passes on what an actor is to hear.
pub(crate) type BondListener = Box<dyn Fn(BondEnded) + Send>;

/// Why an actor that has begun to stop does so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leaving {
    pub(crate) reason: Reason,
    /// It was asked to; else it stops by itself.
    pub(crate) asked: bool,
}

impl Signals {
    /// Asks the actor to stop. It may refuse. The first reason stands.
    pub(crate) fn stop(&self, reason: Reason) {
        self.send(STOP, |state| {
            state.stop.get_or_insert(reason);
        });
    }

    /// Ends the actor, whatever it is at, as soon as its thread is free. The first reason stands.
    pub(crate) fn kill(&self, reason: Reason) {
        self.send(KILL, |state| {
            state.kill.get_or_insert(reason);
        });
    }

    /// Whether the actor is to stop: once for each time, for it may refuse. It is leaving then.
    pub(crate) fn take_stop(&self) -> bool {
        let Some(sent) = self.with(STOP) else { return false };
        let mut state = sent.state.lock();
        sent.flags.fetch_and(!STOP, Ordering::Relaxed);
        let Some(reason) = state.stop.take() else { return false };
        sent.set_leaving(&mut state, Leaving { reason, asked: true });
        true
    }

    /// Whether the actor is to stop.
    pub(crate) fn wants_stop(&self) -> bool {
        self.with(STOP).is_some()
    }

    /// Why the actor is to end at once, if it is.
    pub(crate) fn take_kill(&self) -> Option<Reason> {
        let sent = self.with(KILL)?;
        let mut state = sent.state.lock();
        sent.flags.fetch_and(!KILL, Ordering::Relaxed);
        state.kill.take()
    }

    /// A child of the actor may not be started again: the actor is to fall in its turn.
    pub(crate) fn fall(&self) {
        self.send(FALL, |_| {});
    }

    /// Whether the actor is to fall.
    pub(crate) fn take_fall(&self) -> bool {
        self.with(FALL).is_some_and(|sent| sent.flags.fetch_and(!FALL, Ordering::AcqRel) & FALL != 0)
    }

    /// Whether there is a signal that does not wait for the actor's own turn.
    pub(crate) fn is_urgent(&self) -> bool {
        self.with(KILL | FALL).is_some()
    }

    /// Somebody has given up an ask, or waited for too long: from here on the actor looks for whoever asked before it begins.
    pub(crate) fn note_abandoned_ask(&self) {
        self.sent().flags.fetch_or(ABANDONED, Ordering::Release);
    }

    /// Whether anybody ever has.
    pub(crate) fn has_abandoned_asks(&self) -> bool {
        self.with(ABANDONED).is_some()
    }

    /// Asks wait long for the actor. Until its mailbox is empty, it examines each one before it begins.
    pub(crate) fn note_behind(&self) {
        self.sent().flags.fetch_or(BEHIND, Ordering::Release);
    }

    pub(crate) fn clear_behind(&self) {
        self.sent().flags.fetch_and(!BEHIND, Ordering::Release);
    }

    pub(crate) fn is_behind(&self) -> bool {
        self.with(BEHIND).is_some()
    }

    /// An ask has come whose sender finds the actor overloaded. That also holds for the asks that wait already.
    pub(crate) fn note_overload(&self, now: Timestamp) {
        self.sent().overloaded_until.store(now.after(OverloadDetector::WINDOW).0, Ordering::Relaxed);
        self.note_behind();
    }

    pub(crate) fn is_overloaded(&self, now: Timestamp) -> bool {
        self.sent.get().is_some_and(|sent| now.0 < sent.overloaded_until.load(Ordering::Relaxed))
    }

    pub(crate) fn note_open_answers(&self) {
        self.sent().flags.fetch_or(OPEN_ANSWERS, Ordering::Release);
    }

    pub(crate) fn clear_open_answers(&self) {
        if let Some(sent) = self.with(OPEN_ANSWERS) {
            sent.flags.fetch_and(!OPEN_ANSWERS, Ordering::Release);
        }
    }

    /// Whether a future that a handler returned still runs.
    pub(crate) fn has_open_answers(&self) -> bool {
        self.with(OPEN_ANSWERS).is_some()
    }

    pub(crate) fn set_waiter(&self, waiter: Arc<Waiter>) {
        self.sent().waiter.get_or_init(|| waiter);
    }

    pub fn waiter(&self) -> Option<Arc<Waiter>> {
        self.sent.get()?.waiter.get().cloned()
    }

    pub(crate) fn declare(&self, declaration: DeclaredActor) {
        self.sent().state.lock().declaration = Some(declaration);
    }

    pub(crate) fn declaration(&self) -> Option<DeclaredActor> {
        self.sent.get()?.state.lock().declaration.clone()
    }

    /// Notes that a drain asks the actor to stop. Returns `false` if one has done so before.
    pub(crate) fn note_drained(&self, reason: Reason) -> bool {
        self.sent().state.lock().drain.replace(reason).is_none()
    }

    /// Why a drain has asked the actor to stop.
    pub(crate) fn drained(&self) -> Option<Reason> {
        self.sent.get()?.state.lock().drain
    }

    /// The actor stops by itself, and says why.
    pub(crate) fn leave(&self, reason: Reason) {
        let sent = self.sent();
        sent.set_leaving(&mut sent.state.lock(), Leaving { reason, asked: false });
    }

    /// The actor goes on after all: what it was leaving for no longer counts.
    pub(crate) fn stay(&self) {
        self.take_leaving();
    }

    /// Why the actor that has stopped did so, if it was asked to or said it.
    pub(crate) fn take_leaving(&self) -> Option<Leaving> {
        let sent = self.with(LEAVING)?;
        let mut state = sent.state.lock();
        sent.flags.fetch_and(!LEAVING, Ordering::Relaxed);
        state.leaving.take()
    }

    /// Wakes this task with the next signal. Who keeps it looks for signals afterwards: one may have come before.
    pub(crate) fn keep(&self, task: &Waker) {
        let known = &mut self.sent().state.lock().task;
        if known.as_ref().is_none_or(|known| !known.will_wake(task)) {
            *known = Some(task.clone());
        }
    }

    /// The actor is no more: nothing wakes its task any longer, so that the task may go.
    pub(crate) fn close(&self) {
        // Dropped without the lock: it may be the last of its task.
        let _kept = self.sent.get().map(|sent| {
            let mut state = sent.state.lock();
            (state.task.take(), state.listener.take())
        });
    }

    /// The actor wants to hear of the ends of those to which it is bound.
    pub(crate) fn hear(&self, listener: BondListener) {
        let _before = self.sent().state.lock().listener.replace(listener);
    }

    /// Tells it; gives back what it does not want to hear.
    pub(crate) fn tell(&self, ended: BondEnded) -> Result<(), BondEnded> {
        let Some(sent) = self.sent.get() else { return Err(ended) };
        match &sent.state.lock().listener {
            Some(listener) => {
                listener(ended);
                Ok(())
            }
            None => Err(ended),
        }
    }

    /// Enters a child; `false` when the actor takes none: it has ended, or is being started again.
    pub(crate) fn adopt(&self, child: u64) -> bool {
        let mut state = self.sent().state.lock();
        if !state.childless {
            state.children.push(child);
        }
        !state.childless
    }

    /// A child is no more.
    pub(crate) fn release(&self, child: u64) {
        self.send(0, |state| state.children.retain(|known| *known != child));
    }

    /// The children, from the eldest to the youngest.
    pub(crate) fn children(&self) -> Vec<u64> {
        self.sent.get().map(|sent| sent.state.lock().children.clone()).unwrap_or_default()
    }

    /// The last child that was entered.
    pub(crate) fn youngest(&self) -> Option<u64> {
        self.sent.get()?.state.lock().children.last().copied()
    }

    /// Takes no more children; `true` when there are none.
    pub(crate) fn close_family(&self) -> bool {
        let mut state = self.sent().state.lock();
        state.childless = true;
        state.children.is_empty()
    }

    /// Takes children again. Those before are gone, and what they wanted with them.
    pub(crate) fn open_family(&self) {
        if let Some(sent) = self.sent.get() {
            sent.flags.fetch_and(!FALL, Ordering::AcqRel);
            sent.state.lock().childless = false;
        }
    }

    fn send(&self, flag: u8, enter: impl FnOnce(&mut State)) {
        let sent = self.sent();
        let mut state = sent.state.lock();
        enter(&mut state);
        let task = state.task.clone();
        sent.flags.fetch_or(flag, Ordering::Release);
        drop(state);
        if let Some(task) = task {
            task.wake();
        }
    }

    /// What was sent, if one of these signals is among it.
    fn with(&self, flags: u8) -> Option<&SentSignals> {
        self.sent.get().map(|sent| &**sent).filter(|sent| sent.flags.load(Ordering::Acquire) & flags != 0)
    }

    fn sent(&self) -> &SentSignals {
        self.sent.get_or_init(Box::default)
    }
}

impl SentSignals {
    fn set_leaving(&self, state: &mut State, leaving: Leaving) {
        state.leaving = Some(leaving);
        self.flags.fetch_or(LEAVING, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;
    use std::task::Wake;

    use super::*;

    #[test]
    fn the_first_reason_stands_and_is_given_once() {
        let signals = Signals::default();
        assert!(!signals.take_stop());
        signals.stop(Reason::Shutdown);
        signals.stop(Reason::Stopped);
        assert!(signals.take_stop() && !signals.take_stop());
        assert_eq!(signals.take_leaving(), Some(Leaving { reason: Reason::Shutdown, asked: true }));
        assert_eq!(signals.take_leaving(), None);
        signals.kill(Reason::Bonded);
        signals.kill(Reason::Killed);
        assert_eq!([signals.take_kill(), signals.take_kill()], [Some(Reason::Bonded), None]);
    }

    #[test]
    fn who_goes_on_has_no_reason_to_leave() {
        let signals = Signals::default();
        signals.leave(Reason::Exit(7));
        signals.stay();
        assert_eq!(signals.take_leaving(), None);
    }

    #[test]
    fn a_task_that_is_kept_is_woken_by_each_signal_until_the_end() {
        struct Count(AtomicU32);
        impl Wake for Count {
            fn wake(self: Arc<Self>) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
        let (signals, count) = (Signals::default(), Arc::new(Count(AtomicU32::new(0))));
        signals.stop(Reason::Stopped);
        signals.keep(&count.clone().into());
        signals.kill(Reason::Killed);
        signals.stop(Reason::Stopped);
        assert_eq!(count.0.load(Ordering::Relaxed), 2);
        signals.close();
        signals.kill(Reason::Killed);
        assert_eq!(count.0.load(Ordering::Relaxed), 2);
        assert_eq!(Arc::strong_count(&count), 1, "the task is let go");
    }
}
