//! Shares a thread between the program's handlers and the node's own work, such as Raft's heartbeats.
//!
//! Tokio runs up to 61 tasks before it looks at timers, however long they take. A *turn* is the time between two such looks.
//! Handlers count their time here. Once they have used up a turn, further work waits in line, and each later turn admits one waiter.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use synod_protocols::Timestamp;
use tokio::sync::Mutex;
use tokio::task::yield_now;

use crate::env::{Clock, spawn_boxed};
use crate::overload::cut_senders::CutSenders;

thread_local! {
    /// The account of this thread, or of the simulated process that it polls.
    static CURRENT: RefCell<Rc<ThreadTurn>> = RefCell::default();
}

/// After handlers have run for so long, the thread looks at its timers and links.
pub const TURN: Duration = Duration::from_millis(10);

/// The account of one thread, or of one simulated process.
#[derive(Default)]
pub struct ThreadTurn {
    used: Cell<Duration>,
    /// Tokio's mutex is fair. Each waiter holds a reference.
    line: Rc<Mutex<()>>,
    /// Until when `used` includes the running actor. `None` if its task has had no message since it was polled.
    measured_until: Cell<Option<Timestamp>>,
    pub cut_senders: RefCell<CutSenders>,
    /// Simulated work whose time has not passed yet.
    pub debt: Cell<Duration>,
}

/// Adds the time of some work to the thread's turn.
pub struct WorkTimer {
    pub turn: Rc<ThreadTurn>,
    /// The end of the last lap.
    pub last: Timestamp,
}

impl ThreadTurn {
    #[inline]
    pub fn current() -> Rc<Self> {
        // A thread that is ending gets an empty account.
        CURRENT.try_with(|current| current.borrow().clone()).unwrap_or_default()
    }

    /// Sets the account of this thread, and gives the previous one. Each simulated process has its own.
    pub fn replace_current(turn: Rc<Self>) -> Rc<Self> {
        CURRENT.replace(turn)
    }

    /// How long handlers have run in this turn. Up to [`TURN`] of it may stem from earlier ones.
    pub fn used(&self) -> Duration {
        self.used.get()
    }

    /// How many tasks wait for a turn.
    pub fn waiting(&self) -> usize {
        Rc::strong_count(&self.line) - 1
    }

    /// Completes at the start of a turn, after the tasks that have waited longer. Spawn it, because it holds up the line if it is not polled.
    pub fn next(self: Rc<Self>) -> impl Future<Output = ()> {
        let line = self.line.clone();
        async move {
            let _first = line.lock().await;
            yield_now().await;
            self.begin();
        }
    }

    /// Gives the caller a whole turn. It has waited for [`ThreadTurn::next`].
    pub(crate) fn begin(&self) {
        self.used.set(Duration::ZERO);
    }

    /// Counts the time of the running actor since the previous call, and returns whether it may handle further messages.
    #[inline]
    pub(crate) fn allows_messages(self: &Rc<Self>, clock: &dyn Clock) -> bool {
        let now = clock.work_time_lately();
        if let Some(before) = self.measured_until.replace(Some(now)).filter(|before| now > *before) {
            self.charge(now.since(before));
        }
        self.used.get() < TURN
    }

    /// The running actor's task has nothing more to do.
    #[inline]
    pub(crate) fn end_messages(self: &Rc<Self>, clock: &dyn Clock) {
        if self.measured_until.get().is_some() {
            self.allows_messages(clock);
            self.measured_until.set(None);
        }
    }

    fn charge(self: &Rc<Self>, time: Duration) {
        self.used.update(|used| used + time);
        if self.used.get() >= TURN && self.waiting() == 0 {
            // Only a waiter notices when the next turn begins.
            spawn_boxed(self.clone().next());
        }
    }
}

impl WorkTimer {
    pub fn start(clock: &dyn Clock) -> Self {
        Self { turn: ThreadTurn::current(), last: clock.work_time_lately() }
    }

    /// Counts the time since the previous lap, and returns it. A real clock advances in steps of some milliseconds.
    pub fn lap(&mut self, clock: &dyn Clock) -> Duration {
        let now = clock.work_time_lately();
        if now <= self.last {
            return Duration::ZERO;
        }
        let time = now.since(self.last);
        self.last = now;
        self.turn.charge(time);
        time
    }
}
