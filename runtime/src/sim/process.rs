//! One simulated operating-system process: a node's tasks in a local set that can be paused and killed.
//!
//! Not a node: whatever the program is given to do, it does here.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures_util::FutureExt;
use synod_actors::overload::ThreadTurn;
use tokio::task::{AbortHandle, LocalSet};
use tokio::time::{Sleep, sleep};

use crate::sim::wake_delay::WakeDelay;

/// Lets the running handler take `time` in a simulation, as if it computed for so long. On a real node it does nothing.
///
/// A simulated node has one thread, so all its actors, routes and timers wait. The time passes when the node has run
/// the tasks that are ready, so the handler itself sees no change of the clock.
///
/// ```
/// fn render_invoice() {
///     #[cfg(test)]
///     synod::sim::spend(std::time::Duration::from_millis(5));
/// }
/// ```
pub fn spend(time: Duration) {
    ThreadTurn::current().debt.update(|debt| debt.saturating_add(time));
}

/// A living process; dropping it kills it.
pub(crate) struct Process {
    switch: Rc<Switch>,
    abort: AbortHandle,
}

#[derive(Default)]
struct Switch {
    paused: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// Polls the local set unless the process is paused or busy.
struct PausableTasks {
    local: LocalSet,
    switch: Rc<Switch>,
    turn: Rc<ThreadTurn>,
    /// Ends when the time of its handlers has passed.
    busy: Option<Pin<Box<Sleep>>>,
}

impl Process {
    /// Starts a process; `main` runs in it, and everything it spawns locally.
    pub(crate) fn start(wake_delay: WakeDelay, main: impl Future<Output = ()> + 'static) -> Self {
        let local = LocalSet::new();
        // Boxed, so that Tokio's code for a task is compiled once.
        local.spawn_local(main.boxed_local());
        let switch = Rc::new(Switch::default());
        let body = PausableTasks { local, switch: switch.clone(), turn: Rc::default(), busy: None };
        let abort = tokio::task::spawn_local(wake_delay.apply(body)).abort_handle();
        Self { switch, abort }
    }

    /// Stops polling, as `SIGSTOP` does; time goes on.
    pub(crate) fn pause(&self) {
        self.switch.paused.set(true);
    }

    /// Polls again.
    pub(crate) fn resume(&self) {
        self.switch.paused.set(false);
        if let Some(waker) = self.switch.waker.borrow_mut().take() {
            waker.wake();
        }
    }

    /// Whether the process is paused.
    pub(crate) fn is_paused(&self) -> bool {
        self.switch.paused.get()
    }
}

impl Switch {
    /// Keeps whom to wake when the process goes on.
    fn remember(&self, waker: &Waker) {
        let mut known = self.waker.borrow_mut();
        match &mut *known {
            Some(known) => known.clone_from(waker),
            None => *known = Some(waker.clone()),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.abort.abort();
    }
}

impl Future for PausableTasks {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.switch.remember(context.waker());
        if self.switch.paused.get() {
            return Poll::Pending;
        }
        if let Some(busy) = &mut self.busy {
            ready!(busy.as_mut().poll(context));
            self.busy = None;
        }
        let outer = ThreadTurn::replace_current(self.turn.clone());
        let polled = Pin::new(&mut self.local).poll(context);
        ThreadTurn::replace_current(outer);
        // Tokio's timers count whole milliseconds, so the rest stays a debt.
        let debt = self.turn.debt.get();
        let due = Duration::new(debt.as_secs(), debt.subsec_millis() * 1_000_000);
        if !due.is_zero() {
            self.turn.debt.set(debt - due);
            self.busy = Some(Box::pin(sleep(due)));
        }
        polled
    }
}
