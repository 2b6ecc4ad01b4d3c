//! The requests to stop a process in order: a signal, or the end of standard input if the parent process holds it open.

use std::io::{self, Read};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::failure::Failure;
use crate::signals::Signals;

/// How long after the first request others belong to it: `timeout`, supervisors and parents that forward Ctrl-C send several at once.
const REPEAT_WINDOW: Duration = Duration::from_secs(2);

/// The exit code of a command that was told to end at once, as a shell gives it for SIGINT.
const INTERRUPTED: i32 = 130;

/// The ends that are listened for.
pub struct Ends {
    signals: Signals,
    holder: Option<oneshot::Receiver<()>>,
}

/// Whether the process ends when its standard input does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// Standard input means nothing.
    Ignored,
    /// Whoever holds the other end keeps the process alive.
    Held,
}

impl Ends {
    /// Listens from here on.
    ///
    /// # Errors
    /// As the operating system says.
    pub fn listen(input: Input) -> io::Result<Self> {
        let signals = Signals::catch()?;
        let holder = match input {
            Input::Ignored => None,
            Input::Held => Some(watch_input()?),
        };
        Ok(Self { signals, holder })
    }

    /// Waits for the next end and says what it was.
    pub async fn next(&mut self) -> &'static str {
        let Some(holder) = &mut self.holder else { return self.signals.next().await };
        tokio::select! {
            signal = self.signals.next() => signal,
            _ = holder => {
                self.holder = None;
                "the end of standard input"
            }
        }
    }

    /// Waits for an end that insists: one that comes when the end in order has been under way for `REPEAT_WINDOW`.
    pub async fn insisted(&mut self) -> &'static str {
        let begun = Instant::now();
        loop {
            let reason = self.next().await;
            if begun.elapsed() >= REPEAT_WINDOW {
                return reason;
            }
        }
    }
}

/// Waits for signals on a thread of its own, so that a command can wait for them and for time. Whoever insists ends the process,
/// whatever holds it up.
///
/// # Errors
/// As the operating system says.
pub fn stop_requests() -> Result<Receiver<&'static str>, Failure> {
    stop_requests_with(Input::Ignored)
}

/// As [`stop_requests`], and the end of standard input may be a request too.
#[expect(clippy::disallowed_methods, reason = "child processes end with their standard input")]
pub fn stop_requests_with(input: Input) -> Result<Receiver<&'static str>, Failure> {
    let failed = |error| Failure::new(format!("cannot catch signals: {error}"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let mut ends = runtime.block_on(async { Ends::listen(input) }).map_err(failed)?;
    let (sender, receiver) = mpsc::channel();
    let listen = move || {
        runtime.block_on(async {
            // A command that is past listening ends already.
            let _ = sender.send(ends.next().await);
            ends.insisted().await;
            std::process::exit(INTERRUPTED);
        });
    };
    thread::Builder::new().name("signals".to_owned()).spawn(listen).map_err(failed)?;
    Ok(receiver)
}

fn watch_input() -> io::Result<oneshot::Receiver<()>> {
    let (sender, receiver) = oneshot::channel();
    // Reading standard input blocks and cannot be given up, so it has a thread that nobody waits for.
    thread::Builder::new().name("stdin".to_owned()).spawn(move || {
        let mut rest = [0; 64];
        let mut input = io::stdin().lock();
        while input.read(&mut rest).is_ok_and(|size| size > 0) {}
        // An error means that the process ends already.
        let _ = sender.send(());
    })?;
    Ok(receiver)
}
