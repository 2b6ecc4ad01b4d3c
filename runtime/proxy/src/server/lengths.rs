//! Follows the requests in the bytes of an HTTP/1 connection, to find those with an ambiguous length (RFC 9112 §6.3).
//!
//! hyper accepts `Content-Length` beside `Transfer-Encoding` and hides the first from its caller, so only the bytes show it.
//! This is no parser: hyper decides where a request ends, and refuses what is malformed.

use std::io::BufRead;
use std::mem::take;

/// Maximum number of bytes of one line that are looked at.
const LINE_BYTES_MAX: usize = 128;

#[derive(Default)]
pub(super) struct LengthScanner {
    position: Position,
    /// The beginning of a line whose end has not arrived.
    partial: Vec<u8>,
    /// The number of complete heads.
    heads: u64,
    first_ambiguous: Option<u64>,
    /// What looks like a request line may then be the bytes of a tunnel.
    has_seen_upgrade: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Position {
    #[default]
    BetweenRequests,
    /// Empty lines may precede it.
    RequestLine,
    Headers(Option<Length>),
    Body(u64),
    ChunkSize,
    Chunk(u64),
    ChunkEnd,
    Trailers,
    /// After an ambiguous length.
    Lost,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Length {
    Bytes(u64),
    Chunked,
}

impl LengthScanner {
    /// Takes the next bytes of the connection. Returns the offsets of each `"`, `<` and `>` in request lines, which hyper refuses.
    pub(super) fn scan(&mut self, mut bytes: &[u8]) -> Vec<usize> {
        let (all, mut offsets) = (bytes, Vec::new());
        while !bytes.is_empty() {
            let mut skip = |left: u64| {
                let skipped = left.min(bytes.len() as u64);
                bytes = &bytes[skipped as usize..];
                Some(left - skipped).filter(|left| *left > 0)
            };
            self.position = match self.position {
                Position::Lost => break,
                Position::BetweenRequests => Position::RequestLine,
                Position::Body(left) => skip(left).map_or(Position::BetweenRequests, Position::Body),
                Position::Chunk(left) => skip(left).map_or(Position::ChunkEnd, Position::Chunk),
                Position::RequestLine if !self.has_seen_upgrade => {
                    let (start, next) = (all.len() - bytes.len(), self.scan_line(&mut bytes));
                    let line = start..all.len() - bytes.len();
                    offsets.extend(line.filter(|&offset| matches!(all[offset], b'"' | b'<' | b'>')));
                    next
                }
                Position::RequestLine
                | Position::Headers(_)
                | Position::ChunkSize
                | Position::ChunkEnd
                | Position::Trailers => self.scan_line(&mut bytes),
            };
        }
        offsets
    }

    pub(super) const fn first_ambiguous(&self) -> Option<u64> {
        self.first_ambiguous
    }

    pub(super) const fn is_in_head(&self) -> bool {
        matches!(self.position, Position::RequestLine | Position::Headers(_))
    }

    pub(super) fn is_between_requests(&self) -> bool {
        self.position == Position::BetweenRequests
    }

    fn scan_line(&mut self, bytes: &mut &[u8]) -> Position {
        let all = *bytes;
        let line = &all[..bytes.skip_until(b'\n').expect("a slice has no errors")];
        let is_complete = line.ends_with(b"\n");
        if is_complete && self.partial.is_empty() {
            return self.after_line(&line[..line.len().min(LINE_BYTES_MAX)]);
        }
        self.partial.extend(line.iter().take(LINE_BYTES_MAX - self.partial.len()));
        if !is_complete {
            return self.position;
        }
        let line = take(&mut self.partial);
        self.after_line(&line)
    }

    /// `line` has its line feed, unless it was cut.
    fn after_line(&mut self, line: &[u8]) -> Position {
        let is_empty = matches!(line, b"\r\n" | b"\n");
        let next = match self.position {
            Position::RequestLine if !is_empty => Some(Position::Headers(None)),
            Position::Headers(length) if is_empty => {
                self.heads += 1;
                Some(match length {
                    None | Some(Length::Bytes(0)) => Position::BetweenRequests,
                    Some(Length::Bytes(size)) => Position::Body(size),
                    Some(Length::Chunked) => Position::ChunkSize,
                })
            }
            Position::Headers(length) => {
                self.has_seen_upgrade |=
                    line.get(..8).is_some_and(|name| name.eq_ignore_ascii_case(b"upgrade:"));
                after_header(line, length)
            }
            Position::ChunkSize => {
                let digits = line.iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
                let size = number(&line[..digits], 16).filter(|_| digits < line.len());
                size.map(|size| if size == 0 { Position::Trailers } else { Position::Chunk(size) })
            }
            Position::ChunkEnd => is_empty.then_some(Position::ChunkSize),
            Position::Trailers if is_empty => Some(Position::BetweenRequests),
            unchanged => Some(unchanged),
        };
        next.unwrap_or_else(|| {
            self.first_ambiguous = Some(self.heads);
            Position::Lost
        })
    }
}

/// `None` for a second header about the length, or one that is no number.
fn after_header(line: &[u8], earlier: Option<Length>) -> Option<Position> {
    let value_of =
        |name: &[u8]| line.split_at_checked(name.len()).filter(|(it, _)| it.eq_ignore_ascii_case(name));
    let length = if let Some((_, value)) = value_of(b"content-length:") {
        Length::Bytes(number(value.strip_suffix(b"\n")?.trim_ascii(), 10)?)
    } else if value_of(b"transfer-encoding:").is_some() {
        Length::Chunked
    } else {
        return Some(Position::Headers(earlier));
    };
    earlier.is_none().then_some(Position::Headers(Some(length)))
}

fn number(digits: &[u8], radix: u32) -> Option<u64> {
    u64::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()
}
