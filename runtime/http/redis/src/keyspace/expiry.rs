//! Times to live as commands give them: in seconds or milliseconds, from now on or at a date.

use std::time::{Duration, SystemTime};

use bytes::Bytes;

use crate::protocol::number::integer;
use crate::protocol::refusal::Refusal;

/// How long a key stays that is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Expiry {
    /// Until it is deleted.
    Ever,
    /// As long as it would have without the write.
    AsBefore,
    /// So long.
    For(Duration),
    /// Until this time since 1970.
    Until(Duration),
}

impl Expiry {
    /// The time that is left at `now`, the time since 1970.
    pub(crate) const fn left(self, now: Duration) -> Option<Duration> {
        match self {
            Self::Ever | Self::AsBefore => None,
            Self::For(left) => Some(left),
            Self::Until(date) => Some(date.saturating_sub(now)),
        }
    }
}

/// The time since 1970 in whole milliseconds, as dates are given.
pub(crate) fn since_1970() -> Duration {
    let now = exactly_since_1970();
    Duration::new(now.as_secs(), now.subsec_millis() * 1_000_000)
}

pub(crate) fn exactly_since_1970() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// How a number tells when a key ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unit {
    /// Whether it counts seconds, not milliseconds.
    pub(crate) seconds: bool,
    /// Whether it is a time since 1970.
    pub(crate) date: bool,
}

impl Unit {
    pub(crate) const SECONDS: Self = Self { seconds: true, date: false };
    pub(crate) const MILLIS: Self = Self { seconds: false, date: false };
    pub(crate) const DATE_SECONDS: Self = Self { seconds: true, date: true };
    pub(crate) const DATE_MILLIS: Self = Self { seconds: false, date: true };

    /// The unit that an option of SET and GETEX names.
    pub(crate) fn of_option(option: &[u8]) -> Option<Self> {
        let options: [(&[u8], Self); 4] = [
            (b"EX", Self::SECONDS),
            (b"PX", Self::MILLIS),
            (b"EXAT", Self::DATE_SECONDS),
            (b"PXAT", Self::DATE_MILLIS),
        ];
        options.into_iter().find(|(name, _)| option.eq_ignore_ascii_case(name)).map(|(_, unit)| unit)
    }

    /// How long a key stays; `None` when its end has passed. `now` is the time since 1970.
    pub(crate) fn expiry(
        self,
        text: &Bytes,
        command: &str,
        now: Duration,
    ) -> Result<Option<Expiry>, Refusal> {
        let invalid = || Refusal::new(format!("ERR invalid expire time in '{command}' command"));
        let number = integer(text)?;
        let millis = if self.seconds { number.checked_mul(1_000).ok_or_else(invalid)? } else { number };
        let now = i64::try_from(now.as_millis()).map_err(|_| invalid())?;
        let end = if self.date { millis } else { millis.checked_add(now).ok_or_else(invalid)? };
        let given = Duration::from_millis(millis.unsigned_abs());
        Ok((end > now).then_some(if self.date { Expiry::Until(given) } else { Expiry::For(given) }))
    }

    /// The same for commands that take no number below one.
    pub(crate) fn stay_of_positive(
        self,
        text: &Bytes,
        command: &str,
        now: Duration,
    ) -> Result<Option<Expiry>, Refusal> {
        if integer(text)? <= 0 {
            return Err(Refusal::new(format!("ERR invalid expire time in '{command}' command")));
        }
        self.expiry(text, command, now)
    }
}
