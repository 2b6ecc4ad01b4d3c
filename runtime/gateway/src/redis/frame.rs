//! Requests of the Redis protocol, parsed piece by piece. Bytes in, requests out: a value without I/O.
//!
//! A length is checked when it is announced, before any of its bytes are kept. The content of a request that is too large is dropped as it comes, so
//! that its client gets an answer and may go on.

use bytes::{Buf, Bytes, BytesMut};

/// The longest line: an inline request, or a length.
const LINE_BYTES_MAX: usize = 64 << 10;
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
                    words => return Ok(words.map(Request::Whole)),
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

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: RequestLimits = RequestLimits { arguments: 4, bytes: 10 };

    /// All requests in some bytes that arrive in two parts, and what went wrong.
    fn parsed(input: &[u8], cut: usize) -> (Vec<Request>, Option<String>) {
        let (mut parser, mut buffer, mut found) = (Parser::default(), BytesMut::new(), Vec::new());
        for part in [&input[..cut], &input[cut..]] {
            buffer.extend_from_slice(part);
            loop {
                match parser.next(&mut buffer, LIMITS) {
                    Ok(Some(request)) => found.push(request),
                    Ok(None) => break,
                    Err(error) => return (found, Some(error.to_string())),
                }
            }
        }
        (found, None)
    }

    fn whole(words: &[&str]) -> Request {
        Request::Whole(words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect())
    }

    #[test]
    fn requests_are_the_same_wherever_they_are_cut() {
        let input = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n*0\r\n*-1\r\nPING\r\n\r\n\
            *3\r\n$3\r\nSET\r\n$1\r\nb\r\n$9\r\n\r\n345678\r\r\n\
            *2\r\n$1\r\na\r\n$0\r\n\r\n set a 'b c' \"\\x41\\n\"  \n*1\r\n$4\r\nQUIT\r\n";
        let wanted = [
            whole(&["GET", "a"]),
            whole(&["PING"]),
            Request::TooLarge(13),
            whole(&["a", ""]),
            whole(&["set", "a", "b c", "A\n"]),
            whole(&["QUIT"]),
        ];
        for cut in 0..=input.len() {
            assert_eq!(parsed(input, cut), (wanted.to_vec(), None), "cut at {cut}");
        }
    }

    #[test]
    fn what_is_no_protocol_is_refused_before_memory_is_taken() {
        let long = vec![b'a'; LINE_BYTES_MAX + 1];
        let long_count = [b"*", &vec![b'1'; LINE_BYTES_MAX][..]].concat();
        for (input, reason) in [
            (&b"*5\r\n"[..], "invalid multibulk length"),
            (b"*99999999999999999999\r\n", "invalid multibulk length"),
            (b"*x\r\n", "invalid multibulk length"),
            (b"*1\r\nx", "expected '$', got 'x'"),
            (b"*1\r\n\r\n", "expected '$', got '\\r'"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$536870913\r\n", "invalid bulk length"),
            (b"*1\r\n$\r\n", "invalid bulk length"),
            (b"a \"b\n", "unbalanced quotes in request"),
            (b"a \"b\"c\n", "unbalanced quotes in request"),
            (&long, "too big inline request"),
            (&long_count, "too big mbulk count string"),
        ] {
            let wanted = (Vec::new(), Some(format!("Protocol error: {reason}")));
            for cut in [0, input.len() / 2, input.len()] {
                assert_eq!(parsed(input, cut), wanted, "{}", input.escape_ascii());
            }
        }
    }

    #[test]
    fn a_request_that_is_too_large_takes_no_memory() {
        let (mut parser, mut buffer) = (Parser::default(), BytesMut::new());
        buffer.extend_from_slice(b"*2\r\n$1\r\na\r\n$500000000\r\n");
        assert_eq!(parser.next(&mut buffer, LIMITS), Ok(None));
        for _ in 0..500 {
            buffer.extend_from_slice(&[0; 1_000_000]);
            assert_eq!(parser.next(&mut buffer, LIMITS), Ok(None));
            assert!(buffer.is_empty());
        }
        buffer.extend_from_slice(b"\r\nPING\n");
        assert_eq!(parser.next(&mut buffer, LIMITS), Ok(Some(Request::TooLarge(500_000_001))));
        assert_eq!(parser.next(&mut buffer, LIMITS), Ok(Some(whole(&["PING"]))));
    }

    #[test]
    fn numbers_are_read_as_redis_reads_them() {
        for (text, value) in
            [("0", Some(0)), ("-7", Some(-7)), ("9223372036854775807", Some(i64::MAX)), ("10", Some(10))]
        {
            assert_eq!(number(text.as_bytes()), value);
        }
        for bad in ["", "-", "+1", "01", "-0", " 1", "1 ", "9223372036854775808", "1.0", "a"] {
            assert_eq!(number(bad.as_bytes()), None, "{bad:?}");
        }
    }
}
