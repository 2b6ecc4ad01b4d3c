//! The output of a child process. A thread reads it as it comes, so a full pipe never blocks the child.

use std::io::{BufRead, BufReader, Read};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Instant;

use crate::TIMEOUT;

/// Standard output or standard error of a [`Process`](crate::Process). As an iterator it waits for each line.
pub struct Capture {
    shared: Arc<(Mutex<Received>, Condvar)>,
    next_line: usize,
}

#[derive(Default)]
struct Received {
    /// With their line ends.
    lines: Vec<String>,
    is_closed: bool,
}

impl Capture {
    pub(crate) fn start(pipe: Option<impl Read + Send + 'static>) -> Self {
        let shared = Arc::<(Mutex<Received>, Condvar)>::default();
        let capture = Self { shared: shared.clone(), next_line: 0 };
        std::thread::spawn(move || {
            let (received, changed) = &*shared;
            if let Some(mut pipe) = pipe.map(BufReader::new) {
                let mut line = Vec::new();
                while pipe.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
                    received.lock().unwrap().lines.push(String::from_utf8_lossy(&line).into_owned());
                    changed.notify_all();
                    line.clear();
                }
            }
            received.lock().unwrap().is_closed = true;
            changed.notify_all();
        });
        capture
    }

    /// Waits for the next line for which `select` returns a value.
    #[track_caller]
    pub fn wait_for<T>(&mut self, what: &str, mut select: impl FnMut(&str) -> Option<T>) -> T {
        let start = Instant::now();
        while let Some(line) = self.read_line(start, what) {
            if let Some(found) = select(&line) {
                return found;
            }
        }
        panic!("the output ended without: {what}");
    }

    /// Waits for the next line that contains `text`.
    #[track_caller]
    pub fn line_with(&mut self, text: &str) -> String {
        self.wait_for(text, |line| line.contains(text).then(|| line.to_owned()))
    }

    /// Waits for the next line that contains `text`, and returns what follows `text` in it.
    #[track_caller]
    pub fn after(&mut self, text: &str) -> String {
        self.wait_for(text, |line| Some(line.split_once(text)?.1.to_owned()))
    }

    /// All lines that have arrived, from the first one.
    pub fn so_far(&self) -> String {
        self.shared.0.lock().unwrap().lines.concat()
    }

    /// Waits for the end of the output, and returns all of it.
    #[track_caller]
    pub fn whole(&self) -> String {
        self.wait_for_index(usize::MAX, Instant::now(), "the end of the output").lines.concat()
    }

    pub(crate) fn tail(&self, count: usize) -> String {
        let lines = &self.shared.0.lock().unwrap().lines;
        lines[lines.len().saturating_sub(count)..].concat()
    }

    #[track_caller]
    fn read_line(&mut self, start: Instant, what: &str) -> Option<String> {
        let mut line = self.wait_for_index(self.next_line, start, what).lines.get(self.next_line)?.clone();
        line.truncate(line.trim_end_matches('\n').len());
        self.next_line += 1;
        Some(line)
    }

    #[track_caller]
    fn wait_for_index(&self, index: usize, start: Instant, what: &str) -> MutexGuard<'_, Received> {
        let ((received, changed), left) = (&*self.shared, TIMEOUT.saturating_sub(start.elapsed()));
        let is_pending = |it: &mut Received| it.lines.len() <= index && !it.is_closed;
        let (received, wait) =
            changed.wait_timeout_while(received.lock().unwrap(), left, is_pending).unwrap();
        if wait.timed_out() {
            // A panic under the lock would poison it.
            drop(received);
            panic!("not within {TIMEOUT:?}: {what}");
        }
        received
    }
}

impl Iterator for Capture {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        self.read_line(Instant::now(), "another line of output")
    }
}
