//! Requests of the Redis protocol, parsed piece by piece. Bytes in, requests out: a value without I/O.
//!
//! A length is checked when it is announced, before any of its bytes are kept. The content of a request that is too large is dropped as it comes, so
//! that its client gets an answer and may go on.

use bytes::{Buf, Bytes, BytesMut};

/// The longest line: an inline request, or a length.
pub(crate) const LINE_BYTES_MAX: usize = 64 << 10;
/// The largest length that may be announced at all. Redis has the same limit.
const ANNOUNCED_BYTES_MAX: usize = 512 << 20;

/// How much a client may send in one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestLimits {
    /// The most arguments, the name of the command included.
    pub(crate) arguments: usize,
    /// The most bytes of all arguments together.
    pub(crate) bytes: usize,
}

/// One request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// The name of a command and its arguments; at least one.
    Whole(Vec<Bytes>),
    /// It had so many bytes, which is too much, and is gone.
    TooLarge(usize),
}

/// What is no Redis protocol. Nothing that follows can be understood.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Protocol error: {0}")]
pub(crate) struct Malformed(String);

/// Takes requests out of what a client sends.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    /// How many arguments of the present request have not begun. `None` between requests.
    missing: Option<usize>,
    arguments: Vec<Bytes>,
    /// Bytes of the present request's arguments, dropped ones included.
    bytes: usize,
    /// How many of the next bytes are dropped.
    skipped: usize,
}

impl Parser {
    /// The next request, if `input` has all of it. Takes out what it has understood.
    ///
    /// # Errors
    /// [`Malformed`].
    pub(crate) fn next(
        &mut self,
        input: &mut BytesMut,
        limits: RequestLimits,
    ) -> Result<Option<Request>, Malformed> {
        loop {
            let gone = self.skipped.min(input.len());
            input.advance(gone);
            self.skipped -= gone;
            match (self.missing, input.first()) {
                _ if self.skipped > 0 => return Ok(None),
                (Some(0), _) => return Ok(Some(self.whole(limits))),
                (_, None) => return Ok(None),
                (Some(missing), Some(_)) => {
                    if !self.argument(input, limits)? {
                        return Ok(None);
                    }
                    self.missing = Some(missing - 1);
                }
                (None, Some(b'*')) => {
                    let Some(end) = end_of_line(input, "too big mbulk count string")? else {
                        return Ok(None);
                    };
                    let count = number(&input[1..end]).filter(|&count| count <= limits.arguments as i64);
                    let count = count.ok_or_else(|| malformed("invalid multibulk length"))?;
                    input.advance(end + 2);
                    // A request without arguments is none, as in Redis.
                    self.missing = usize::try_from(count).ok().filter(|&count| count > 0);
                }
                (None, Some(_)) => match inline(input)? {
                    Some(words) if words.is_empty() => {}
                    Some(words) if words.len() > limits.arguments => {
                        return Err(malformed("too big inline request"));
                    }
                    Some(words) => {
                        (self.bytes, self.arguments) = (words.iter().map(Bytes::len).sum(), words);
                        return Ok(Some(self.whole(limits)));
                    }
                    None => return Ok(None),
                },
            }
        }
    }

    /// Takes one argument, if all of it is there, or begins to drop it.
    fn argument(&mut self, input: &mut BytesMut, limits: RequestLimits) -> Result<bool, Malformed> {
        if input[0] != b'$' {
            return Err(malformed(&format!("expected '$', got '{}'", input[0].escape_ascii())));
        }
        let Some(end) = end_of_line(input, "too big bulk count string")? else { return Ok(false) };
        let length = number(&input[1..end]).and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|&length| length <= ANNOUNCED_BYTES_MAX);
        let length = length.ok_or_else(|| malformed("invalid bulk length"))?;
        if self.bytes + length > limits.bytes {
            self.arguments = Vec::new();
            self.skipped = end + 2 + length + 2;
        } else if input.len() < end + 2 + length + 2 {
            return Ok(false);
        } else {
            input.advance(end + 2);
            self.arguments.push(input.split_to(length).freeze());
            input.advance(2);
        }
        self.bytes = self.bytes.saturating_add(length);
        Ok(true)
    }

    /// The present request, which ends here.
    fn whole(&mut self, limits: RequestLimits) -> Request {
        let Self { arguments, bytes, .. } = std::mem::take(self);
        if bytes > limits.bytes { Request::TooLarge(bytes) } else { Request::Whole(arguments) }
    }
}

/// Where the first line ends, if it does.
fn end_of_line(input: &[u8], too_long: &str) -> Result<Option<usize>, Malformed> {
    let seen = &input[..input.len().min(LINE_BYTES_MAX)];
    match seen.iter().position(|&byte| byte == b'\r') {
        // What follows is the line feed; Redis does not look, either.
        Some(end) => Ok((input.len() >= end + 2).then_some(end)),
        None if seen.len() == LINE_BYTES_MAX => Err(malformed(too_long)),
        None => Ok(None),
    }
}

/// The words of a line that a person types; `None` while it has no end.
fn inline(input: &mut BytesMut) -> Result<Option<Vec<Bytes>>, Malformed> {
    let seen = &input[..input.len().min(LINE_BYTES_MAX)];
    let Some(end) = seen.iter().position(|&byte| byte == b'\n') else {
        let is_too_long = seen.len() == LINE_BYTES_MAX;
        return if is_too_long { Err(malformed("too big inline request")) } else { Ok(None) };
    };
    let line = input.split_to(end + 1);
    words(line.trim_ascii()).map(Some).ok_or_else(|| malformed("unbalanced quotes in request"))
}

/// Splits a line at spaces. Quotes hold words together; between double ones a backslash escapes.
fn words(mut line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    loop {
        line = line.trim_ascii_start();
        let (mut word, mut quote) = (Vec::new(), None);
        let Some(_) = line.first() else { return Some(words) };
        loop {
            let (taken, rest) = match (quote, line) {
                (None, [] | [b' ' | b'\t', ..]) => break,
                (Some(_), []) => return None,
                (None, [mark @ (b'"' | b'\''), rest @ ..]) => {
                    quote = Some(*mark);
                    line = rest;
                    continue;
                }
                (Some(mark), [byte, rest @ ..]) if *byte == mark => {
                    // A word ends with its quote.
                    if !matches!(rest, [] | [b' ' | b'\t', ..]) {
                        return None;
                    }
                    line = rest;
                    break;
                }
                (Some(b'"'), [b'\\', b'x', high, low, rest @ ..])
                    if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
                {
                    let digit = |byte: u8| char::from(byte).to_digit(16).unwrap_or_default() as u8;
                    (digit(*high) << 4 | digit(*low), rest)
                }
                (Some(b'"'), [b'\\', escaped, rest @ ..]) => (unescaped(*escaped), rest),
                (Some(_), [b'\\', b'\'', rest @ ..]) => (b'\'', rest),
                (_, [byte, rest @ ..]) => (*byte, rest),
            };
            word.push(taken);
            line = rest;
        }
        words.push(word.into());
    }
}

const fn unescaped(byte: u8) -> u8 {
    match byte {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 8,
        b'a' => 7,
        other => other,
    }
}

/// A whole number as Redis reads one: no sign but `-`, no zeros in front, no spaces.
pub(crate) fn number(text: &[u8]) -> Option<i64> {
    // Most lengths are this short.
    match *text {
        [ones @ b'0'..=b'9'] => return Some((ones - b'0').into()),
        [tens @ b'1'..=b'9', ones @ b'0'..=b'9'] => return Some((10 * (tens - b'0') + (ones - b'0')).into()),
        _ => {}
    }
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_plain = digits.first().is_some_and(|&first| first != b'0' && first.is_ascii_digit());
    if !is_plain && text != b"0" {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

fn malformed(reason: &str) -> Malformed {
    Malformed(reason.to_owned())
}
