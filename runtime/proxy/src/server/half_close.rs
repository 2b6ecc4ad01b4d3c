//! Tells an HTTP/1 client that has closed only its sending side from one that has left.
//!
//! Both send the same FIN, but a write to the second fails. So the first bytes of a late response are written ahead of it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

use crate::message::framing::ByteStream;
use crate::server::activity::Activity;

/// The beginning of every response.
const PREFIX: &[u8] = b"HTTP/1.";
/// The pause before each of the first checks, and before later ones.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
const FIRST_CHECKS: u32 = 4;
const LATER_INTERVAL: Duration = Duration::from_secs(1);

/// The state of a connection after the end of its client's bytes.
pub(super) struct HalfClose {
    timer: Pin<Box<Sleep>>,
    checks: u32,
    /// The connection's count at that end.
    bytes_written: u64,
    /// The number of bytes that were written ahead, and that hyper has still to hand over.
    ahead: usize,
}

impl HalfClose {
    pub(super) fn new(activity: &Activity) -> Self {
        Self {
            timer: Box::pin(sleep(FIRST_INTERVAL)),
            checks: 0,
            bytes_written: activity.bytes_written.get(),
            ahead: 0,
        }
    }

    /// Ready once the client has left.
    pub(super) fn poll_left(
        &mut self,
        stream: &mut dyn ByteStream,
        activity: &Activity,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(self.timer.as_mut().poll(context));
            self.checks += 1;
            let pause = if self.checks < FIRST_CHECKS { FIRST_INTERVAL } else { LATER_INTERVAL };
            self.timer.as_mut().reset(Instant::now() + pause);
            if activity.is_write_blocked.get() {
                continue;
            }
            let awaits_response = activity.awaits_response.get();
            // A client that closes in the middle of a silent stream cannot be tested.
            if !awaits_response && activity.bytes_written.get() == self.bytes_written {
                return Poll::Ready(Ok(()));
            }
            // Without TLS, an empty write shows whether an earlier one has failed.
            let next = PREFIX.get(self.ahead..=self.ahead).filter(|_| awaits_response && self.checks > 1);
            if let Poll::Ready(count) = Pin::new(&mut *stream).poll_write(context, next.unwrap_or_default()) {
                self.ahead += count?;
            }
        }
    }

    /// How many of the next `count` bytes were written ahead, if any.
    pub(super) fn skip(&mut self, count: usize) -> Option<usize> {
        let skipped = self.ahead.min(count);
        self.ahead -= skipped;
        (skipped > 0).then_some(skipped)
    }
}
