//! Collects the log of a simulation.

use std::fmt::{Debug, Write};
use std::sync::{Arc, Mutex, OnceLock};

use tokio::time::Instant;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// What nodes log at the default level: a line for each event, with the seconds since the first one and its fields.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Vec<String>>>, OnceLock<Instant>);

struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        write!(self.0, " {}={value:?}", field.name()).expect("a text takes everything");
    }
}

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::INFO
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let seconds = self.1.get_or_init(Instant::now).elapsed().as_secs_f64();
        let mut line = Line(format!("{seconds:7.2} {}", event.metadata().level()));
        event.record(&mut line);
        self.0.lock().expect("no test panics here").push(line.0);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

impl Log {
    /// Collects the events of this thread during `run`.
    pub(crate) fn capture<T>(&self, run: impl FnOnce() -> T) -> T {
        // With a single dispatcher in the process, a test on another thread that reaches a line first turns it off for all threads.
        let (dispatch, _second) = (Dispatch::new(self.clone()), Dispatch::new(self.clone()));
        tracing::dispatcher::with_default(&dispatch, run)
    }

    /// The lines that hold all of these.
    pub(crate) fn lines(&self, parts: &[&str]) -> Vec<String> {
        let lines = self.0.lock().expect("no test panics here");
        lines.iter().filter(|line| parts.iter().all(|part| line.contains(part))).cloned().collect()
    }
}
