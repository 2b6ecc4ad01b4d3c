//! The signals of a command that runs until it is stopped. `docs/reference/configuration.md` has the table.

use std::fs::{self, File};
use std::future::pending;
use std::io;

use rustix::process::Signal as Number;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Signals that other servers take as a request, or that a full file sends: caught, so that they do not end the process.
const HARMLESS: [Number; 3] = [Number::USR1, Number::USR2, Number::XFSZ];

/// The signals that ask for an end in order, caught from the moment this exists.
pub(crate) struct Signals {
    interrupt: Caught,
    terminate: Caught,
    hangup: Caught,
}

/// The signals that ask a node to read its certificate, key and authorities again, caught from the moment this exists.
pub struct ReloadSignals {
    user: Caught,
    hangup: Caught,
}

/// A signal that is waited for; none if it means nothing here.
struct Caught(Option<Signal>);

impl Signals {
    /// Catches them.
    ///
    /// # Errors
    /// As the operating system says; then they are not caught.
    pub(crate) fn catch() -> io::Result<Self> {
        for signal in HARMLESS {
            Caught::new(signal)?;
        }
        let (interrupt, terminate) = (Caught::new(Number::INT)?, Caught::new(Number::TERM)?);
        let hangup = Caught::new(Number::HUP)?;
        Ok(Self { interrupt, terminate, hangup: if has_terminal() { hangup } else { Caught(None) } })
    }

    /// The name of the next one.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            () = self.interrupt.next() => "SIGINT",
            () = self.terminate.next() => "SIGTERM",
            () = self.hangup.next() => "SIGHUP",
        }
    }
}

impl ReloadSignals {
    /// For a node in a program that owns the signals.
    pub const NONE: Self = Self { user: Caught(None), hangup: Caught(None) };

    /// Catches them.
    ///
    /// # Errors
    /// As the operating system says; then they are not caught.
    pub fn catch() -> io::Result<Self> {
        let hangup = if has_terminal() { Caught(None) } else { Caught::new(Number::HUP)? };
        Ok(Self { user: Caught::new(Number::USR1)?, hangup })
    }

    /// Waits for the next one.
    pub async fn next(&mut self) {
        tokio::select! {
            () = self.user.next() => {}
            () = self.hangup.next() => {}
        }
    }
}

impl Caught {
    /// Catches a signal, unless this process was started with it ignored, as `nohup` and `trap '' INT` do.
    fn new(number: Number) -> io::Result<Self> {
        if is_ignored(number) {
            return Ok(Self(None));
        }
        signal(SignalKind::from_raw(number.as_raw())).map(Some).map(Self)
    }

    async fn next(&mut self) {
        let Some(signal) = &mut self.0 else { return pending().await };
        // It gives `None` only when the runtime ends, and this task with it.
        signal.recv().await;
    }
}

/// Whether the process belongs to a terminal, whose end sends SIGHUP. Other processes get SIGHUP only on purpose.
fn has_terminal() -> bool {
    File::open("/dev/tty").is_ok()
}

/// Only Linux tells without unsafe code; elsewhere every signal is caught.
fn is_ignored(number: Number) -> bool {
    let status = fs::read("/proc/self/status").unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default();
    mask >> (number.as_raw() - 1) & 1 == 1
}
