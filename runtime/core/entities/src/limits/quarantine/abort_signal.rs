//! Delays an abort of the process until the watchdog has recorded its cause. A stack overflow and a failed allocation abort too.
//!
//! The handler of `SIGABRT` writes to two pipes. The first wakes a thread. The second is full, so the aborting thread waits there.
//! The woken thread neither allocates nor takes a lock, so the process ends whatever locks the aborting one holds.

use std::io::{self, PipeReader, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};
use std::time::Duration;

use rustix::io::ioctl_fionbio;
use signal_hook::SigId;
use signal_hook::consts::SIGABRT;
use signal_hook::low_level::{emulate_default_handler, pipe, unregister};

/// How often the end is considered, and the maximum number of times. One more interval lets the log and the first map get the incident.
const WAIT: (Duration, u32) = (Duration::from_millis(100), 30);
/// The time for the watchdogs of other nodes in this process.
const OTHERS_WAIT: Duration = Duration::from_secs(1);

/// An abort waits until this is dropped, for three seconds at most.
pub(super) struct AbortDelay {
    /// Only the thread has another reference.
    is_aborting: Arc<AtomicBool>,
    actions: Vec<SigId>,
}

impl AbortDelay {
    /// An abort unparks `watchdog`. That has little time if a second thread overflows its stack, because `SIGSEGV` then ends the process.
    pub(super) fn new(watchdog: Thread) -> Self {
        let mut delay = Self { is_aborting: Arc::default(), actions: Vec::new() };
        if let Err(error) = delay.install(watchdog) {
            tracing::warn!(%error, "cannot catch aborts, so work that aborts this node is not set aside");
        }
        delay
    }

    pub(super) fn is_aborting(&self) -> bool {
        self.is_aborting.load(Ordering::SeqCst)
    }

    #[expect(clippy::disallowed_methods, reason = "only nodes with real threads catch aborts")]
    fn install(&mut self, watchdog: Thread) -> io::Result<()> {
        let ((woken, wake), (unread, mut full)) = (io::pipe()?, io::pipe()?);
        let is_aborting = self.is_aborting.clone();
        let end = move || end_after_abort(woken, unread, &is_aborting, &watchdog);
        thread::Builder::new().name("aborts".to_owned()).spawn(end)?;
        self.actions.push(pipe::register(SIGABRT, wake)?);
        self.actions.push(pipe::register(SIGABRT, full.try_clone()?)?);
        ioctl_fionbio(&full, true)?;
        while full.write(&[0; 512]).is_ok() {}
        Ok(ioctl_fionbio(&full, false)?)
    }
}

impl Drop for AbortDelay {
    fn drop(&mut self) {
        // This waits for running handlers. It closes the pipes, which ends the thread.
        if !self.is_aborting() {
            self.actions.drain(..).rev().for_each(|action| _ = unregister(action));
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "it has a thread of its own")]
fn end_after_abort(
    mut woken: PipeReader,
    mut full: PipeReader,
    is_aborting: &Arc<AtomicBool>,
    watchdog: &Thread,
) -> io::Result<()> {
    woken.read_exact(&mut [0])?;
    is_aborting.store(true, Ordering::SeqCst);
    watchdog.unpark();
    for _ in (0..WAIT.1).take_while(|_| Arc::strong_count(is_aborting) > 1) {
        thread::sleep(WAIT.0);
    }
    thread::sleep(WAIT.0);
    // `abort` ends the process once the handler returns. A signal from outside does not.
    let _drained = full.read(&mut [0; 1 << 16]);
    thread::sleep(OTHERS_WAIT);
    emulate_default_handler(SIGABRT)
}
