//! The log of a node: lines on standard error, filtered by `SYNOD_LOG`. `log_queue` writes them.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::ffi::OsStr;
use std::io::IsTerminal;
use std::panic::{self, PanicHookInfo};
use std::thread;
use std::time::Duration;

use synod::node::Node;
use synod_commands::failure::Failure;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

use crate::process::log_queue::LogQueue;
use crate::process::trace_export::TraceExport;

const VARIABLE: &str = "SYNOD_LOG";
const DEFAULT: &str = "info";
/// How the names of the crates begin that log something.
const CRATES: [&str; 6] = ["synod", "actix", "quinn", "rustls", "tokio", "mio"];
/// Maximum time without progress that the end of the process waits for its last lines to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for a panic, which may end the process at once.
const PANIC_FLUSH_TIMEOUT: Duration = Duration::from_millis(20);

/// The log of this process, and the export of its traces. Dropping it writes what still waits.
pub(crate) struct Log(LogQueue, Option<TraceExport>);

/// Logs to standard error from here on, panics included. Once for each process.
///
/// # Errors
/// When the variable cannot be understood, or there is no thread that could write.
pub(crate) fn start(program: &str, traces: Option<TraceExport>) -> Result<Log, Failure> {
    let filter = filter(std::env::var_os(VARIABLE).as_deref(), program)?;
    let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let failed = |error: &dyn std::fmt::Display| Failure::new(format!("cannot log: {error}"));
    let lines = LogQueue::start(std::io::stderr()).map_err(|error| failed(&error))?;
    let (writer, panics) = (lines.clone(), lines.clone());
    let format = tracing_subscriber::fmt::layer()
        .with_writer(move || writer.clone())
        .with_ansi(std::io::stderr().is_terminal() && !is_plain)
        // It would tell of them with `eprintln!`, which waits and panics.
        .log_internal_errors(false);
    let registry = tracing_subscriber::registry();
    let installed = match &traces {
        // The variable filters the lines, and not the traces.
        Some(traces) => registry.with(traces.layer().and_then(format.with_filter(filter))).try_init(),
        None => registry.with(format).with(filter).try_init(),
    };
    installed.map_err(|error| failed(&error))?;
    panic::set_hook(Box::new(move |info| {
        panics.push(told(info).as_bytes());
        panics.flush(PANIC_FLUSH_TIMEOUT);
    }));
    Ok(Log(lines, traces))
}

impl Log {
    /// Counts the lines that are lost among a node's metrics, and lets the node trace its requests.
    pub(crate) fn attach(&self, node: &Node) {
        let help = "Lines of the log that could not be written";
        self.0.count_in(node.metrics().counter("synod_log_lines_dropped", help));
        self.1.iter().for_each(|traces| traces.attach(node));
    }

    /// Writes the lines that wait.
    pub(crate) fn flush(&self) {
        self.0.flush(FLUSH_TIMEOUT);
    }

    /// Writes how the command ended as its last line, so that nobody else has to wait for standard error.
    pub(crate) fn end(mut self, program: &str, result: Result<(), Failure>) -> Result<(), Failure> {
        // Its end may log a warning.
        self.1 = None;
        result.map_err(|failure| {
            self.0.push(format!("{program}: {failure}\n").as_bytes());
            failure.already_told()
        })
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.flush();
    }
}

/// A panic, in the words of the standard library.
fn told(info: &PanicHookInfo<'_>) -> String {
    let (thread, trace) = (thread::current(), Backtrace::capture());
    let trace = match trace.status() {
        BacktraceStatus::Captured => format!("stack backtrace:\n{trace}"),
        _ => "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace".to_owned(),
    };
    format!("\nthread '{}' {info}\n{trace}\n", thread.name().unwrap_or("<unnamed>"))
}

fn filter(directives: Option<&OsStr>, program: &str) -> Result<EnvFilter, Failure> {
    let directives = directives.unwrap_or_default();
    let bad = |error: &dyn std::fmt::Display| {
        Failure::new(format!("environment variable {VARIABLE}: {}: {error}", directives.display()))
    };
    let text = directives.to_str().ok_or_else(|| bad(&"is no UTF-8"))?.trim();
    let text = if text.is_empty() { DEFAULT } else { text };
    // It would choose the lines of a crate of this name: none.
    let is_level = |word: &str| word.parse::<LevelFilter>().is_ok();
    let is_strange = |word: &&str| {
        !word.contains(['=', '[', ':'])
            && !is_level(word)
            && *word != program.replace('-', "_")
            && !CRATES.iter().any(|name| word.starts_with(name))
    };
    if let Some(word) = text.split(',').map(str::trim).find(is_strange) {
        return Err(bad(&format!("{word:?} is no level: write error, warn, info, debug, trace or off")));
    }
    EnvFilter::builder().parse(text).map_err(|error| bad(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_is_understood_or_named() {
        let filter = |text: &str| filter(Some(OsStr::new(text)), "my-shop");
        assert_eq!(super::filter(None, "my-shop").unwrap().to_string(), "info");
        assert_eq!(filter(" ").unwrap().to_string(), "info");
        assert_eq!(filter("warn,synod=debug").unwrap().to_string(), "synod=debug,warn");
        assert!(
            filter("WARN").is_ok() && filter("my_shop").is_ok() && filter("synod_transport, warn").is_ok()
        );
        let refusal = filter("warning").unwrap_err().to_string();
        assert!(refusal.contains("SYNOD_LOG") && refusal.contains("\"warning\" is no level"), "{refusal}");
        let refusal = filter("synod=loud").unwrap_err().to_string();
        assert!(refusal.contains("SYNOD_LOG") && refusal.contains("synod=loud"), "{refusal}");
    }
}
