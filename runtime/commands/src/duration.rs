//! Durations as people write and read them.

use std::time::Duration;

use crate::failure::Failure;

/// A positive number of seconds, such as 0.5 or 60.
pub fn seconds(text: &str) -> Result<Duration, Failure> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| *seconds > 0.0);
    let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.ok_or_else(|| Failure::new(format!("{text:?} is no positive number of seconds")))
}

/// Whole milliseconds below a second, hundredths of a second from there on.
pub fn readable(duration: Duration) -> String {
    if duration < Duration::from_secs(1) {
        format!("{} ms", duration.as_millis())
    } else {
        format!("{:.2} s", duration.as_secs_f64())
    }
}
