//! The value of `--at`: a time as people type it, or `latest`.

use time::format_description::well_known::Iso8601;
use time::{OffsetDateTime, PlainDateTime};

const UNITS: [(&str, u64); 4] = [("seconds", 1), ("minutes", 60), ("hours", 3_600), ("days", 86_400)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreTime {
    Latest,
    /// Milliseconds since 1970.
    Absolute(u64),
    /// The same, but derived from this machine's clock, so another machine gets another time.
    Relative(u64),
}

impl RestoreTime {
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        Self::parse_at(text, milliseconds(OffsetDateTime::now_utc()).unwrap_or(0))
    }

    /// `None` for the latest point.
    pub(crate) fn time_ms(self) -> Option<u64> {
        match self {
            Self::Latest => None,
            Self::Absolute(time_ms) | Self::Relative(time_ms) => Some(time_ms),
        }
    }

    fn parse_at(text: &str, now_ms: u64) -> Result<Self, &'static str> {
        let text = text.trim().to_ascii_lowercase();
        if text == "latest" {
            return Ok(Self::Latest);
        }
        if let Some(age) = text.strip_suffix("ago") {
            let time_ms = age_ms(age.trim()).and_then(|age_ms| now_ms.checked_sub(age_ms));
            return time_ms
                .map(Self::Relative)
                .ok_or("write a whole number and s, m, h or d, as in '10m ago'");
        }
        let time_ms = absolute_ms(&text)?;
        // A mistyped date would silently give the latest point, with the mistake that the operator wants to undo.
        if time_ms > now_ms {
            return Err("this time is in the future: check its date and its zone, or write latest");
        }
        Ok(Self::Absolute(time_ms))
    }
}

/// Reads `10m` or `10 minutes`.
fn age_ms(text: &str) -> Option<u64> {
    let (count, unit) = text.split_at(text.find(|it: char| !it.is_ascii_digit())?);
    let unit = unit.trim();
    let (_, seconds) = UNITS.iter().find(|(name, _)| !unit.is_empty() && name.starts_with(unit))?;
    count.parse::<u64>().ok()?.checked_mul(seconds * 1000)
}

/// Reads ISO 8601, also with the spaces and the `UTC` that databases and logs write.
fn absolute_ms(text: &str) -> Result<u64, &'static str> {
    let text = text.to_ascii_uppercase().replace("UTC", "Z");
    let text = if text.contains('T') { text } else { text.replacen(' ', "T", 1) }.replace(' ', "");
    match OffsetDateTime::parse(&text, &Iso8601::DEFAULT) {
        Ok(time) => milliseconds(time).ok_or("this time is before 1970"),
        Err(_) if PlainDateTime::parse(&text, &Iso8601::DEFAULT).is_ok() => {
            Err("this time has no zone: add Z for UTC, or an offset such as +01:00")
        }
        Err(_) => Err("write latest, a time such as 2026-12-24T18:00:00Z, or an age such as '10m ago'"),
    }
}

fn milliseconds(time: OffsetDateTime) -> Option<u64> {
    u64::try_from(time.unix_timestamp_nanos().div_euclid(1_000_000)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-24T18:00:00Z
    const EVENING_MS: u64 = 1_798_135_200_000;
    const NOW_MS: u64 = EVENING_MS + 600_000;

    #[test]
    fn usual_spellings_give_the_same_time() {
        for text in [
            "2026-12-24T18:00:00Z",
            "2026-12-24t18:00z",
            "20261224T180000Z",
            "2026-12-24 18:00 UTC",
            " 2026-12-24 19:00:00+01",
            "2026-12-24 19:00:00 +0100",
            "2026-12-24T12:30:00.000999-05:30",
        ] {
            assert_eq!(RestoreTime::parse_at(text, NOW_MS), Ok(RestoreTime::Absolute(EVENING_MS)), "{text}");
        }
        for text in ["10m ago", "10 min ago", "10 Minutes ago", "600s ago"] {
            assert_eq!(RestoreTime::parse_at(text, NOW_MS), Ok(RestoreTime::Relative(EVENING_MS)), "{text}");
        }
        assert_eq!(RestoreTime::parse_at("latest", NOW_MS), Ok(RestoreTime::Latest));
    }

    #[test]
    fn each_millisecond_is_read_exactly() {
        for fraction in 0..1000 {
            let time = RestoreTime::parse_at(&format!("2026-12-24T18:00:59.{fraction:03}Z"), NOW_MS);
            assert_eq!(time, Ok(RestoreTime::Absolute(EVENING_MS + 59_000 + fraction)));
        }
    }

    #[test]
    fn a_time_that_needs_a_guess_is_refused() {
        for (text, cause) in [
            ("2026-12-24 18:00", "no zone"),
            ("2026-12-24T18:10:01Z", "in the future"),
            ("1969-12-31T23:59:59Z", "before 1970"),
            ("2026-12-24 19:00 CET", "write latest"),
            ("2026-02-30T18:00:00Z", "write latest"),
            ("2026-12-24", "write latest"),
            ("18:00Z", "write latest"),
            ("", "write latest"),
            ("10 ago", "whole number"),
            ("10ms ago", "whole number"),
            ("1 month ago", "whole number"),
            ("1.5h ago", "whole number"),
            ("99999999999999999d ago", "whole number"),
        ] {
            let refusal = RestoreTime::parse_at(text, NOW_MS).unwrap_err();
            assert!(refusal.contains(cause), "{text}: {refusal}");
        }
    }
}
