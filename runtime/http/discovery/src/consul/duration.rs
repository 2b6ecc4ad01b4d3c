//! Durations in the format of Go's `time.ParseDuration`, such as `10s`, `1.5h` and `2m0s`.

use std::time::Duration;

/// Longer names come before those with which they begin.
const NANOSECONDS: [(&str, f64); 8] =
    [("ns", 1.0), ("us", 1e3), ("µs", 1e3), ("μs", 1e3), ("ms", 1e6), ("s", 1e9), ("m", 6e10), ("h", 3.6e12)];

/// The error is the reason, for a message that names the place. Negative durations are refused.
pub(super) fn parse(text: &str) -> Result<Duration, String> {
    let nanoseconds = sum(text.strip_prefix('+').unwrap_or(text)).filter(|sum| *sum < i64::MAX as f64);
    let duration = nanoseconds.map(|nanoseconds| Duration::from_nanos(nanoseconds.round() as u64));
    duration.ok_or_else(|| format!("{text:?} is no duration such as \"10s\" or \"1m30s\""))
}

fn sum(mut text: &str) -> Option<f64> {
    if text == "0" {
        return Some(0.0);
    }
    let mut sum = 0.0;
    loop {
        let (number, rest) = text.split_at(text.find(|it: char| !it.is_ascii_digit() && it != '.')?);
        let (name, unit) = NANOSECONDS.iter().find(|(name, _)| rest.starts_with(name))?;
        sum += number.parse::<f64>().ok()? * unit;
        text = &rest[name.len()..];
        if text.is_empty() {
            return Some(sum);
        }
    }
}
