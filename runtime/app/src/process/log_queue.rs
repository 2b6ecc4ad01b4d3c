//! A bounded queue of log lines, and the thread that writes them to standard error.
//!
//! A thread that logs never waits for a disk or a reader. Lines that cannot be written are counted, and the log says where they are missing.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::mem::take;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use synod::telemetry::Counter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// Maximum number of bytes that wait to be written.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long the thread waits before it tries a pipe again that another program has set to non-blocking.
const RETRY: Duration = Duration::from_millis(10);

/// The lines that wait to be written. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct LogQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    filled: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Line>,
    bytes: usize,
    /// Lines dropped since the last one that found room.
    gap: u64,
    /// Whether the thread has a line in its hands.
    writing: bool,
    dropped: u64,
    counter: Option<Counter>,
}

/// A line, and how many are missing before it.
#[derive(Default)]
struct Line {
    gap: u64,
    text: Vec<u8>,
}

impl LogQueue {
    /// Starts the thread that writes to `sink`.
    ///
    /// # Errors
    /// The operating system gave no thread.
    pub(crate) fn start(sink: impl Write + Send + 'static) -> io::Result<Self> {
        let lines = Self::default();
        let (queue, mut writer) =
            (lines.clone(), LineWriter { sink, is_cut: false, missing: 0, cause: None });
        thread::Builder::new().name("log".to_owned()).spawn(move || {
            loop {
                let line = queue.next();
                let lost = writer.write(&line);
                queue.done(lost);
            }
        })?;
        Ok(lines)
    }

    /// Takes a line, or counts it when there is no room.
    pub(crate) fn push(&self, text: &[u8]) {
        let mut queue = self.lock();
        if queue.bytes + text.len() > QUEUE_BYTES_MAX {
            queue.gap += 1;
            queue.drop_lines(1);
        } else {
            queue.bytes += text.len();
            let gap = take(&mut queue.gap);
            queue.waiting.push_back(Line { gap, text: text.to_vec() });
        }
        self.0.filled.notify_one();
    }

    /// Waits until every line is written, or until none has been for so long.
    pub(crate) fn flush(&self, patience: Duration) {
        let mut queue = self.lock();
        while queue.writing || !queue.is_empty() {
            let waited = self.0.written.wait_timeout(queue, patience);
            let (next, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
            if timeout.timed_out() {
                return;
            }
            queue = next;
        }
    }

    /// Counts dropped lines in a metric from here on, those before included.
    pub(crate) fn count_in(&self, counter: Counter) {
        let mut queue = self.lock();
        counter.inc_by(queue.dropped);
        queue.counter = Some(counter);
    }

    fn next(&self) -> Line {
        let queue = self.0.filled.wait_while(self.lock(), |queue| queue.is_empty());
        let mut queue = queue.unwrap_or_else(PoisonError::into_inner);
        queue.writing = true;
        // Without a line behind the gap, the gap itself is worth one.
        let line = queue.waiting.pop_front();
        let line = line.unwrap_or_else(|| Line { gap: take(&mut queue.gap), text: Vec::new() });
        queue.bytes -= line.text.len();
        line
    }

    fn done(&self, lost: u64) {
        let mut queue = self.lock();
        queue.writing = false;
        queue.drop_lines(lost);
        self.0.written.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// As a subscriber writes: one call for each line.
impl Write for LogQueue {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.push(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Queue {
    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.gap == 0
    }

    fn drop_lines(&mut self, count: u64) {
        self.dropped += count;
        if let Some(counter) = &self.counter {
            counter.inc_by(count);
        }
    }
}

/// Writes lines as long as the sink takes them.
struct LineWriter<W> {
    sink: W,
    /// Whether the last line was cut off.
    is_cut: bool,
    /// Lines that are missing and of which the log does not tell yet.
    missing: u64,
    /// Why the last one could not be written.
    cause: Option<io::Error>,
}

impl<W: Write> LineWriter<W> {
    /// Writes a line, after a note if some are missing before it. Gives how many were lost.
    fn write(&mut self, line: &Line) -> u64 {
        self.missing += line.gap;
        match self.try_write(&line.text) {
            Ok(()) => 0,
            Err(error) => {
                self.cause = Some(error);
                let lost = u64::from(!line.text.is_empty());
                self.missing += lost;
                lost
            }
        }
    }

    fn try_write(&mut self, text: &[u8]) -> io::Result<()> {
        if self.is_cut {
            self.put(b"\n")?;
            self.is_cut = false;
        }
        if self.missing > 0 {
            let cause = match &self.cause {
                Some(error) => error.to_string(),
                None => "its reader was too slow".to_owned(),
            };
            let note = format!("{} lines of the log are missing here: {cause}", self.missing);
            self.put(stamped(&note).as_bytes())?;
            (self.missing, self.cause) = (0, None);
        }
        self.put(text)
    }

    fn put(&mut self, text: &[u8]) -> io::Result<()> {
        let mut rest = text;
        while !rest.is_empty() {
            match self.sink.write(rest) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => rest = &rest[written..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(RETRY),
                Err(error) => {
                    self.is_cut |= rest.len() < text.len();
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

/// A warning that looks like those of the subscriber.
fn stamped(text: &str) -> String {
    let mut time = String::new();
    // Writing to a String does not fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    format!("{time}  WARN synod::log: {text}\n")
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{self, SyncSender};

    use super::*;

    const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);

    /// A disk with limited room.
    #[derive(Clone, Default)]
    struct Disk(Arc<Mutex<(usize, Vec<u8>)>>);

    impl Disk {
        fn give(&self, room: usize) {
            self.0.lock().unwrap().0 = room;
        }

        fn text(&self) -> String {
            String::from_utf8(self.0.lock().unwrap().1.clone()).unwrap()
        }
    }

    impl Write for Disk {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            let (room, held) = &mut *self.0.lock().unwrap();
            let taken = text.len().min(*room);
            *room -= taken;
            held.extend(&text[..taken]);
            if taken == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(taken) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_full_disk_costs_lines_and_the_log_says_how_many() {
        let (disk, counter) = (Disk::default(), Counter::default());
        let lines = LogQueue::start(disk.clone()).unwrap();
        let push = |text: &str| {
            lines.push(text.as_bytes());
            lines.flush(FLUSH_TIMEOUT);
        };
        disk.give(9);
        push("first\n");
        push("cut off\n");
        push("lost\n");
        lines.count_in(counter.clone());
        push("lost too\n");
        assert_eq!((disk.text().as_str(), counter.get()), ("first\ncut", 3));
        disk.give(1000);
        push("last\n");
        push("after\n");
        let text = disk.text();
        let told: Vec<&str> = text.lines().collect();
        assert!(told[2].contains("WARN synod::log: 3 lines of the log are missing here: "), "{text}");
        assert_eq!([told[1], told[3], told[4]], ["cut", "last", "after"], "{text}");
    }

    /// A pipe whose reader starts later.
    struct Pipe(SyncSender<String>);

    impl Write for Pipe {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            self.0.send(String::from_utf8_lossy(text).into_owned()).map_err(io::Error::other)?;
            Ok(text.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_reader_that_does_not_read_holds_nobody_up() {
        let (pipe, reader) = mpsc::sync_channel(0);
        let lines = LogQueue::start(Pipe(pipe)).unwrap();
        let long = [vec![b'.'; QUEUE_BYTES_MAX / 4 - 1], vec![b'\n']].concat();
        for _ in 0..20 {
            lines.push(&long);
        }
        lines.flush(Duration::ZERO);
        let (mut whole, mut missing) = (0, 0);
        while whole + missing < 20 {
            let line = reader.recv_timeout(FLUSH_TIMEOUT).unwrap();
            match line.split_once(" lines of the log are missing here") {
                Some((count, _)) => missing += count.rsplit(' ').next().unwrap().parse::<u64>().unwrap(),
                None => whole += 1,
            }
        }
        assert!(whole >= 4 && missing > 0, "{whole} whole, {missing} missing");
        lines.push(b"after\n");
        assert_eq!(reader.recv_timeout(FLUSH_TIMEOUT).unwrap(), "after\n");
    }
}
