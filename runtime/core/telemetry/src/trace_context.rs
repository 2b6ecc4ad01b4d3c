//! The identity of a sampled span, which travels with messages and HTTP requests (W3C Trace Context, §3.2).

use std::cell::Cell;
use std::fmt;
use std::num::NonZeroU64;

thread_local! {
    /// The sampled span that this thread is in.
    static CURRENT: Cell<Option<TraceContext>> = const { Cell::new(None) };
}

/// The length of a `traceparent` of version 00.
const HEADER_BYTES: usize = 55;

/// The trace and the span in which something happens. Only sampled spans have one.
///
/// It displays as the value of the HTTP header `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceContext {
    trace: [u8; 16],
    span: NonZeroU64,
}

impl TraceContext {
    /// The context of the span that this thread is in, if that span is sampled.
    #[inline]
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT.get()
    }

    /// Sets the context of this thread, and gives the previous one. An exporter calls it when a span is entered or left.
    #[doc(hidden)]
    pub fn replace_current(context: Option<Self>) -> Option<Self> {
        CURRENT.replace(context)
    }

    /// `None` if one of the ids is zero.
    #[doc(hidden)]
    #[must_use]
    pub fn from_ids(trace: u128, span: u64) -> Option<Self> {
        (trace != 0).then_some(Self { trace: trace.to_be_bytes(), span: NonZeroU64::new(span)? })
    }

    /// The ids of the trace and of the span.
    #[doc(hidden)]
    #[must_use]
    pub const fn ids(self) -> (u128, u64) {
        (u128::from_be_bytes(self.trace), self.span.get())
    }

    /// Reads a `traceparent`, and says whether its sender has sampled it. `None` if it is malformed.
    #[doc(hidden)]
    #[must_use]
    pub fn parse(header: &[u8]) -> Option<(Self, bool)> {
        let (known, rest) = header.split_at_checked(HEADER_BYTES)?;
        let mut fields = known.split(|byte| *byte == b'-');
        let mut next = |digits: usize| hexadecimal(fields.next().filter(|field| field.len() == digits)?);
        let (version, trace, span, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        // Later versions may add fields.
        let is_complete = rest.is_empty() || (version > 0 && rest.starts_with(b"-"));
        let context = Self::from_ids(trace, u64::try_from(span).ok()?)?;
        (is_complete && version != 0xff).then_some((context, flags & 1 == 1))
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (trace, span) = self.ids();
        write!(f, "00-{trace:032x}-{span:016x}-01")
    }
}

/// The value of at most 32 lower-case digits.
fn hexadecimal(digits: &[u8]) -> Option<u128> {
    digits.iter().try_fold(0_u128, |value, digit| {
        let digit = char::from(*digit).to_digit(16).filter(|_| !digit.is_ascii_uppercase())?;
        Some(value << 4 | u128::from(digit))
    })
}
