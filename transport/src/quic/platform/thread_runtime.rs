//! Runs quinn's tasks and timers in production: on the links' thread, unless a thread that sends or waits takes them over.

use std::future::Future;
use std::io;
use std::net::UdpSocket;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime};
use tokio::runtime::Builder;
use tokio::time::{Sleep, sleep_until};

use crate::quic::platform::task::{Part, TaskOwner, Turn};

/// After how many tasks that thread looks at its socket, and at what other threads have woken, however much it has to do for large messages:
/// each may take some hundred microseconds, for which small ones wait.
const TASKS: u32 = 4;

/// What the transport's own thread runs.
pub(crate) fn build() -> io::Result<tokio::runtime::Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.event_interval(TASKS).global_queue_interval(TASKS).enable_all().build()
}

/// The runtime of the transport's own thread.
#[derive(Debug)]
pub(crate) struct ThreadRuntime(pub(crate) Turn);

/// A timer that is moved only when it would ring too late: a connection puts it off with every packet, and moving it costs as much as
/// ringing once for nothing.
#[derive(Debug)]
struct Timer {
    rings: Pin<Box<Sleep>>,
    due: Instant,
}

impl Runtime for ThreadRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer { rings: Box::pin(sleep_until(at.into())), due: at })
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        tokio::spawn(TaskOwner::new(&self.0, Part::Writes, future));
    }

    fn wrap_udp_socket(&self, _socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "an endpoint here keeps the socket it was given"))
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, at: Instant) {
        self.due = at;
        if at < self.rings.deadline().into_std() {
            self.rings.as_mut().reset(at.into());
        }
    }

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(Future::poll(self.rings.as_mut(), task));
            let due = self.due;
            if self.rings.deadline().into_std() >= due {
                return Poll::Ready(());
            }
            self.rings.as_mut().reset(due.into());
        }
    }
}
