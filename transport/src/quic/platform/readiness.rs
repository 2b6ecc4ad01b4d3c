//! Tracks whether the socket is readable, and chooses the thread that polls it. That is the links' thread, or a thread that sends one
//! request after another and would otherwise need a wake-up for each reply.
//!
//! Reads nothing. That is the endpoint's task, which runs where the word arrives.

use std::future::poll_fn;
use std::io;
use std::net::UdpSocket;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::quic::platform::task::{Part, Turn};
use crate::send::held_lanes::INLINE_BYTES;

/// How many exchanges a thread has had alone, each soon after the one before, when it is told of the next one.
const STREAK: u32 = 16;
/// What is soon.
const SOON: Duration = Duration::from_millis(3);
/// How often the links' thread looks whether the other one still listens.
const TICK: Duration = Duration::from_millis(1);
/// After how many ticks without an exchange of its own the other thread is told no longer.
const QUIET: u32 = 4;
/// After how many ticks in a row at which it did not keep up.
const LATE: u32 = 2;
/// How long nobody else is told after that.
const REST: Duration = Duration::from_secs(1);
/// The same after somebody could not be told.
const LONG_REST: Duration = Duration::from_secs(3_600);

#[derive(Debug)]
pub(crate) struct Readiness {
    state: Mutex<State>,
    /// Who reads, and does what follows from it.
    turn: Turn,
    /// For how many microseconds another thread has done so since the links' own looked.
    worked: AtomicU64,
    /// Told when another thread begins to listen.
    lent: Notify,
}

#[derive(Debug)]
struct State {
    /// `None` when the endpoint is gone.
    socket: Option<AsyncFd<UdpSocket>>,
    /// Whether something may wait, whatever the operating system says.
    more: bool,
    /// The endpoint's task.
    reader: Option<Waker>,
    /// Who is told in place of the links' thread.
    listener: Option<PollingThread>,
    listeners: u64,
    /// The thread that had the last exchange, when that was, and how many it has had so.
    alone: Option<(ThreadId, Instant, u32)>,
    /// Until when nobody else is told.
    rests: Option<Instant>,
    /// When the links' thread looked last.
    looked: Instant,
}

#[derive(Debug)]
struct PollingThread {
    thread: ThreadId,
    number: u64,
    task: Option<Waker>,
    /// Whether it has had an exchange, and was told of something, since the links' thread looked.
    asked: bool,
    heard: bool,
    quiet: u32,
    /// Ticks in a row at which it did not keep up; `LATE` when more comes than a thread should have to deal with that has other work.
    late: u32,
}

impl Readiness {
    /// Of this socket; within the runtime of the links' thread.
    pub(crate) fn new(socket: UdpSocket, turn: Turn) -> io::Result<Arc<Self>> {
        let state = State {
            socket: Some(watch(socket, Interest::READABLE)?),
            more: false,
            reader: None,
            listener: None,
            listeners: 0,
            alone: None,
            rests: None,
            looked: Instant::now(),
        };
        Ok(Arc::new(Self { state: Mutex::new(state), turn, worked: AtomicU64::new(0), lent: Notify::new() }))
    }

    /// Completes when something may wait. Whoever reads says what it was: see [`Readiness::has_read`].
    pub(crate) fn poll(&self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let state = &mut *self.state.lock();
        if std::mem::take(&mut state.more) {
            return Poll::Ready(Ok(()));
        }
        match &mut state.reader {
            Some(known) => known.clone_from(task.waker()),
            unknown => *unknown = Some(task.waker().clone()),
        }
        let Some(socket) = state.socket.as_ref().filter(|_| state.listener.is_none()) else {
            return Poll::Pending;
        };
        // Before it is read: what arrives from here on is told anew.
        ready!(socket.poll_read_ready(task))?.clear_ready();
        Poll::Ready(Ok(()))
    }

    /// So many bytes were read at once, and there may be more.
    pub(crate) fn has_read(&self, bytes: usize, more: bool) {
        let mut state = self.state.lock();
        state.more |= more;
        if let Some(listener) = state.listener.as_mut().filter(|_| bytes > INLINE_BYTES) {
            listener.late = LATE;
        }
    }

    /// Writes what is to be written once `wake` has woken whoever writes it, on this thread, unless the links' own is at work.
    pub(crate) fn write_here(&self, wake: &dyn Fn()) {
        self.turn.carry_on(Part::Writes, wake);
    }

    /// This thread waits for the answer to what it has just sent, and for nothing else: after some such exchanges it is told of what
    /// arrives, for as long as that goes on. Only on a thread whose runtime watches sockets.
    pub(crate) fn expect(self: &Arc<Self>) {
        let (thread, now) = (thread::current().id(), Instant::now());
        let mut state = self.state.lock();
        if let Some(listener) = &mut state.listener {
            listener.asked |= listener.thread == thread;
            return;
        }
        let streak = match state.alone {
            Some((known, last, streak)) if known == thread && now - last < SOON => streak + 1,
            _ => 1,
        };
        state.alone = Some((thread, now, streak));
        if streak < STREAK || state.rests.is_some_and(|until| now < until) {
            return;
        }
        let is_single = |runtime: &Handle| runtime.runtime_flavor() == RuntimeFlavor::CurrentThread;
        let Some(runtime) = Handle::try_current().ok().filter(is_single) else { return };
        // It panics where the runtime watches no sockets, as that of an arbiter may not.
        let watched = catch_unwind(AssertUnwindSafe(|| state.watch_here()));
        if !matches!(watched, Ok(Ok(()))) {
            state.rests = Some(now + if watched.is_err() { LONG_REST } else { REST });
            return;
        }
        state.listeners += 1;
        let number = state.listeners;
        state.listener =
            Some(PollingThread { thread, number, task: None, asked: true, heard: false, quiet: 0, late: 0 });
        // Before anything can go wrong here.
        self.lent.notify_one();
        drop(state);
        runtime.spawn(self.clone().listen(number));
    }

    /// Sees to it that the links' thread is told again when the other one is silent or does not come; on the links' thread.
    pub(crate) async fn supervise(self: Arc<Self>) {
        loop {
            self.lent.notified().await;
            while !self.is_back() {
                sleep(TICK).await;
            }
        }
    }

    /// The endpoint is gone, and its address is to be free.
    pub(crate) fn close(&self) {
        let (socket, listener) = {
            let mut state = self.state.lock();
            (state.socket.take(), state.listener.take())
        };
        drop(socket);
        wake(listener);
    }

    /// Has the endpoint's task read on this thread, as long as it is this one that is told.
    async fn listen(self: Arc<Self>, number: u64) {
        poll_fn(|task| {
            loop {
                match self.hear(number, task) {
                    None => return Poll::Ready(()),
                    Some(Poll::Pending) => return Poll::Pending,
                    Some(Poll::Ready(reader)) => {
                        let began = Instant::now();
                        self.turn.carry_on(Part::Hears, || reader.into_iter().for_each(Waker::wake));
                        self.worked.fetch_add(began.elapsed().as_micros() as u64, Ordering::Relaxed);
                    }
                }
            }
        })
        .await;
    }

    /// Completes with whoever is to read; `None` when another thread is told.
    fn hear(&self, number: u64, task: &mut Context<'_>) -> Option<Poll<Option<Waker>>> {
        let state = &mut *self.state.lock();
        let listener = state.listener.as_mut().filter(|listener| listener.number == number)?;
        match &mut listener.task {
            Some(known) => known.clone_from(task.waker()),
            unknown => *unknown = Some(task.waker().clone()),
        }
        match state.socket.as_ref()?.poll_read_ready(task) {
            Poll::Pending => return Some(Poll::Pending),
            Poll::Ready(Ok(mut ready)) => ready.clear_ready(),
            // This thread's runtime ends.
            Poll::Ready(Err(_)) => return None,
        }
        (listener.heard, state.more) = (true, true);
        Some(Poll::Ready(state.reader.clone()))
    }

    fn is_back(&self) -> bool {
        let mut state = self.state.lock();
        let worked = Duration::from_micros(self.worked.swap(0, Ordering::Relaxed));
        if !state.is_left_alone(worked) {
            return state.listener.is_none();
        }
        if state.watch_here().is_err() {
            // There are too many open files, or watched ones: until there is room, it is read at each look.
            state.more = true;
            let reader = state.reader.clone();
            drop(state);
            reader.into_iter().for_each(Waker::wake);
            return false;
        }
        let (listener, reader) = (state.listener.take(), state.reader.clone());
        drop(state);
        wake(listener);
        reader.into_iter().for_each(Waker::wake);
        true
    }
}

impl State {
    /// Has this thread told of what arrives, and no other.
    fn watch_here(&mut self) -> io::Result<()> {
        if let Some(socket) = &self.socket {
            self.socket = Some(watch(socket.get_ref().try_clone()?, Interest::READABLE)?);
        }
        Ok(())
    }

    /// Whether there is a listener that has no use for it, does not come, or has done nothing but the links' work since the last look:
    /// two threads do better then.
    fn is_left_alone(&mut self, worked: Duration) -> bool {
        let (Some(socket), Some(listener)) = (&self.socket, &mut self.listener) else { return false };
        let passed = std::mem::replace(&mut self.looked, Instant::now()).elapsed();
        let (asked, heard) = (std::mem::take(&mut listener.asked), std::mem::take(&mut listener.heard));
        listener.quiet = if asked { 0 } else { listener.quiet + 1 };
        let waits = !heard && socket.get_ref().peek_from(&mut [0]).is_ok();
        listener.late = match listener.late {
            LATE.. => LATE,
            late if waits || worked > passed / 10 * 9 => late + 1,
            _ => 0,
        };
        if listener.late >= LATE {
            self.rests = Some(Instant::now() + REST);
        }
        listener.late >= LATE || listener.quiet >= QUIET
    }
}

/// Tells a listener that it is none any longer.
fn wake(listener: Option<PollingThread>) {
    if let Some(task) = listener.and_then(|listener| listener.task) {
        task.wake();
    }
}

#[expect(
    deprecated,
    reason = "what took its place is unsafe, for types whose descriptor may change; this one's does not"
)]
pub(crate) fn watch(socket: UdpSocket, interest: Interest) -> io::Result<AsyncFd<UdpSocket>> {
    AsyncFd::with_interest(socket, interest)
}
