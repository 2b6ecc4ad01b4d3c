//! The tasks of the links, of which one runs at a time: on the links' own thread, or for a moment on another one.
//!
//! Whoever has just given them something to write, or waits for what arrives, and would have to wait for that thread to wake does that work
//! itself: the answer to one question then takes fewer changes of threads. Two threads are never at it at once, so everything happens
//! as if there were only one. What begins and ends links stays on theirs.

use std::collections::VecDeque;
use std::fmt;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use futures_util::task::AtomicWaker;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::oneshot;
use tokio::task::unconstrained;

/// How many tasks another thread carries on before it leaves the rest to the links' own: as many as a message needs, and up to so many while
/// that does not take [`LONG`].
const ROUNDS: (usize, usize) = (4, 12);
/// How long another thread does more than a message needs.
const LONG: Duration = Duration::from_micros(100);

pub(super) type TaskFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Which tasks another thread carries on: each kind also those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// Those that write, and quinn's own: nobody hears of them. Also where the caller holds locks.
    Writes,
    /// Those that read lanes, and hand over what they bring.
    Hears,
    /// All others.
    #[default]
    Home,
}

/// Says which thread does the work of one transport.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turn(Arc<TurnState>);

#[derive(Debug, Default)]
struct TurnState {
    /// Held by whoever is at it.
    work: Mutex<()>,
    /// Whether the links' own thread waits for that, which nobody may take from it.
    awaited: AtomicBool,
    /// Whether another thread than the links' own helps.
    helped: AtomicBool,
    help: Mutex<Help>,
}

#[derive(Debug, Default)]
struct Help {
    thread: Option<ThreadId>,
    part: Part,
    /// What was woken on that thread, and is to be done there.
    woken: VecDeque<Arc<Task>>,
}

/// A task.
struct Task {
    turn: Turn,
    part: Part,
    /// `None` when it is over.
    work: Mutex<Option<TaskFuture>>,
    /// Wakes it on the links' thread.
    home: AtomicWaker,
    /// Whether there is something to do, of which somebody knows.
    woken: AtomicBool,
    /// For its timers and sockets, wherever it runs.
    runtime: Handle,
}

/// The task as the links' thread has it. It ends with this, whoever else knows it.
pub(crate) struct TaskOwner(Arc<Task>);

impl Turn {
    /// Runs this on the links' thread, whose runtime that is, to its end; `None` if it panicked where somebody helped.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        runtime: &Runtime,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        let work = async { drop(done.send(work.await)) };
        runtime.block_on(async { TaskOwner::new(self, Part::Home, work).await });
        result.blocking_recv().ok()
    }

    /// Begins something, and does this part of what it gives the links' tasks to do here and now, unless another thread is at their work.
    pub(crate) fn carry_on(&self, part: Part, begin: impl FnOnce()) {
        if self.0.helped.swap(true, Ordering::SeqCst) {
            // Somebody helps already, or this thread does.
            return begin();
        }
        {
            let mut help = self.help();
            (help.thread, help.part) = (Some(thread::current().id()), part);
        }
        let (_rest, began) = (LeftoverGuard(self), Instant::now());
        begin();
        for round in 1..=ROUNDS.1 {
            let Some(task) = self.next() else { return };
            task.carry_on();
            if round >= ROUNDS.0 && began.elapsed() > LONG {
                return;
            }
        }
    }

    /// Waits until no other thread is at it.
    fn take(&self) -> MutexGuard<'_, ()> {
        match self.0.work.try_lock() {
            Ok(turn) => turn,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => {
                self.0.awaited.store(true, Ordering::Relaxed);
                let turn = self.0.work.lock().unwrap_or_else(PoisonError::into_inner);
                self.0.awaited.store(false, Ordering::Relaxed);
                turn
            }
        }
    }

    /// Leaves a task that was woken to this thread, if it helps.
    fn leave(&self, task: &Arc<Task>) -> bool {
        if !self.0.helped.load(Ordering::SeqCst) {
            return false;
        }
        let mut help = self.help();
        let here = task.part <= help.part && help.thread == Some(thread::current().id());
        if here {
            help.woken.push_back(task.clone());
        }
        here
    }

    fn next(&self) -> Option<Arc<Task>> {
        self.help().woken.pop_front()
    }

    fn help(&self) -> MutexGuard<'_, Help> {
        self.0.help.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Leaves what was not done to the links' thread.
struct LeftoverGuard<'a>(&'a Turn);

impl Drop for LeftoverGuard<'_> {
    fn drop(&mut self) {
        self.0.help().thread = None;
        while let Some(task) = self.0.next() {
            task.home.wake();
        }
        self.0.0.helped.store(false, Ordering::SeqCst);
    }
}

impl TaskOwner {
    /// A task of this runtime that does nothing before it is polled there.
    pub(crate) fn new(turn: &Turn, part: Part, work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Arc::new(Task {
            turn: turn.clone(),
            part,
            work: Mutex::new(Some(Box::pin(work))),
            home: AtomicWaker::new(),
            woken: AtomicBool::new(true),
            runtime: Handle::current(),
        }))
    }
}

impl Task {
    fn carry_on(self: &Arc<Self>) {
        if self.turn.0.awaited.load(Ordering::Relaxed) {
            return self.home.wake();
        }
        let _turn = match self.turn.0.work.try_lock() {
            Ok(turn) => turn,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => return self.home.wake(),
        };
        let _within = self.runtime.enter();
        // Within no budget: a task that has used up this thread's would be woken when this one has time.
        let polled =
            || pin!(unconstrained(poll_fn(|_| self.poll()))).poll(&mut Context::from_waker(Waker::noop()));
        // What panics is over, as it would be at home, and no business of whoever helps.
        if catch_unwind(AssertUnwindSafe(polled)).unwrap_or(Poll::Ready(())).is_ready() {
            self.home.wake();
        }
    }

    /// Does what is to do. Whoever calls it has the turn.
    fn poll(self: &Arc<Self>) -> Poll<()> {
        let mut work = self.work.lock().unwrap_or_else(PoisonError::into_inner);
        // Read as well as written: what was done before the wake is to be seen here.
        self.woken.swap(false, Ordering::SeqCst);
        // Taken out, so that nobody polls again what panicked.
        let Some(mut future) = work.take() else { return Poll::Ready(()) };
        let polled = future.as_mut().poll(&mut Context::from_waker(&Waker::from(self.clone())));
        if polled.is_pending() {
            *work = Some(future);
        }
        polled
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Task").field("woken", &self.woken).finish_non_exhaustive()
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        // Whoever woke it before has seen to it.
        if !self.woken.swap(true, Ordering::SeqCst) && !self.turn.leave(self) {
            self.home.wake();
        }
    }
}

impl Future for TaskOwner {
    type Output = ();

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<()> {
        self.0.home.register(task.waker());
        let _turn = self.0.turn.take();
        self.0.poll()
    }
}

impl Drop for TaskOwner {
    fn drop(&mut self) {
        let work = self.0.work.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(work);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Notify;
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
    use tokio::task::{JoinHandle, yield_now};

    use super::*;

    /// A task that says on which thread it was woken, and ends when nobody listens.
    fn telling(turn: &Turn) -> (TaskOwner, Arc<Notify>, UnboundedReceiver<ThreadId>) {
        let (wake, (sender, told)) = (Arc::new(Notify::new()), unbounded_channel());
        (TaskOwner::new(turn, Part::Hears, tell(wake.clone(), sender)), wake, told)
    }

    async fn tell(wake: Arc<Notify>, sender: UnboundedSender<ThreadId>) {
        loop {
            wake.notified().await;
            if sender.send(thread::current().id()).is_err() {
                return;
            }
        }
    }

    async fn begun(home: TaskOwner) -> JoinHandle<()> {
        let home = tokio::spawn(home);
        yield_now().await;
        home
    }

    /// Wakes on another thread, and carries on there what that gives to do; gives the thread.
    fn elsewhere(turn: &Turn, wake: &Arc<Notify>) -> ThreadId {
        let (turn, wake) = (turn.clone(), wake.clone());
        thread::spawn(move || {
            turn.carry_on(Part::Hears, || wake.notify_one());
            thread::current().id()
        })
        .join()
        .unwrap()
    }

    #[tokio::test]
    async fn whoever_helps_does_what_they_have_woken_and_the_rest_is_done_at_home() {
        let turn = Turn::default();
        let (home, wake, mut told) = telling(&turn);
        let _home = begun(home).await;
        let helper = elsewhere(&turn, &wake);
        assert_eq!(told.try_recv(), Ok(helper), "done before the thread of the links had its turn");
        wake.notify_one();
        assert_eq!(told.recv().await, Some(thread::current().id()));
    }

    #[tokio::test]
    async fn whoever_helps_does_also_what_follows_from_it() {
        let turn = Turn::default();
        let (home, wake, mut told) = telling(&turn);
        let _home = begun(home).await;
        let begin = Arc::new(Notify::new());
        let begun_by = begin.clone();
        let first = TaskOwner::new(&turn, Part::Writes, async move {
            begun_by.notified().await;
            wake.notify_one();
        });
        let first = begun(first).await;
        let helper = elsewhere(&turn, &begin);
        assert_eq!(told.try_recv(), Ok(helper));
        first.await.expect("it ended where it was helped");
    }

    #[tokio::test]
    async fn whoever_writes_hears_nothing() {
        let turn = Turn::default();
        let (home, wake, mut told) = telling(&turn);
        let _home = begun(home).await;
        let (helps, woken) = (turn.clone(), wake.clone());
        thread::spawn(move || helps.carry_on(Part::Writes, || woken.notify_one())).join().unwrap();
        assert!(told.try_recv().is_err());
        assert_eq!(told.recv().await, Some(thread::current().id()));
    }

    #[tokio::test]
    async fn what_another_thread_is_at_is_left_to_the_links() {
        let turn = Turn::default();
        let (home, wake, mut told) = telling(&turn);
        let _home = begun(home).await;
        let held = turn.0.work.lock().unwrap();
        elsewhere(&turn, &wake);
        drop(held);
        assert!(told.try_recv().is_err(), "two were at it");
        assert_eq!(told.recv().await, Some(thread::current().id()));
    }

    #[tokio::test]
    async fn a_task_that_goes_on_waking_itself_keeps_nobody_who_helps() {
        let (turn, begin) = (Turn::default(), Arc::new(Notify::new()));
        let told = begin.clone();
        let home = TaskOwner::new(&turn, Part::Writes, async move {
            told.notified().await;
            loop {
                yield_now().await;
            }
        });
        let home = begun(home).await;
        elsewhere(&turn, &begin);
        home.abort();
    }

    #[tokio::test]
    async fn it_ends_with_its_home_and_its_home_with_it() {
        let turn = Turn::default();
        let (home, wake, told) = telling(&turn);
        let home = begun(home).await;
        drop(told);
        elsewhere(&turn, &wake);
        home.await.expect("it ended where it was helped");
        let (home, wake, mut told) = telling(&turn);
        begun(home).await.abort();
        assert_eq!(told.recv().await, None, "all that it held is gone, though somebody may wake it");
        elsewhere(&turn, &wake);
    }

    #[tokio::test]
    async fn a_panic_ends_the_task_and_not_whoever_helps() {
        let (turn, wake) = (Turn::default(), Arc::new(Notify::new()));
        let told = wake.clone();
        let home = TaskOwner::new(&turn, Part::Writes, async move {
            told.notified().await;
            panic!("as the test wants it");
        });
        let home = begun(home).await;
        elsewhere(&turn, &wake);
        home.await.expect("its home ends in order");
    }
}
