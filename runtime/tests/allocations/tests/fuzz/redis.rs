//! The bytes of a Redis client, also before it authenticates. The first byte of an input gives the size of the pieces in which the rest arrives.

use bytes::BytesMut;

use crate::fuzz::target::{Target, Verdict, unsealed};
use parser::{Parser, Request, RequestLimits};

// The parser is private to the gateway, and needs nothing else of it.
#[path = "../../../../http/redis/src/protocol/parser.rs"]
mod parser;

pub(crate) const TARGET: Target =
    Target { name: "redis", seeds, reseal: unsealed, run, most: |length| 1_024 * length + 8_192 };

const LIMITS: RequestLimits = RequestLimits { arguments: 10, bytes: 64 };

fn run(input: &[u8]) -> Verdict {
    let Some((size, sent)) = input.split_first() else { return Verdict::Refused(String::new()) };
    let (requests, error) = parse(sent, usize::from(*size).max(1));
    assert_eq!(parse(sent, usize::MAX), (requests.clone(), error.clone()), "the pieces do not matter");
    for request in &requests {
        match request {
            Request::Whole(words) => {
                assert!((1..=LIMITS.arguments).contains(&words.len()), "{} words", words.len());
                let mut again = format!("*{}\r\n", words.len()).into_bytes();
                for word in words {
                    again.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
                }
                assert_eq!(parse(&again, usize::MAX), (vec![request.clone()], None));
            }
            Request::TooLarge(bytes) => assert!(*bytes > LIMITS.bytes),
        }
    }
    error.map_or(Verdict::Taken(requests.len()), |error| Verdict::Refused(error.chars().take(28).collect()))
}

fn parse(sent: &[u8], size: usize) -> (Vec<Request>, Option<String>) {
    let (mut parser, mut buffer, mut requests) =
        (Parser::default(), BytesMut::with_capacity(sent.len()), Vec::new());
    for piece in sent.chunks(size) {
        buffer.extend_from_slice(piece);
        loop {
            match parser.next(&mut buffer, LIMITS) {
                Ok(Some(request)) => requests.push(request),
                Ok(None) => break,
                Err(error) => return (requests, Some(error.to_string())),
            }
        }
    }
    (requests, None)
}

fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let large = [&b"\x07*2\r\n$1\r\na\r\n$70\r\n"[..], &[b'x'; 70], b"\r\nPING\n"].concat();
    vec![
        (
            "hello",
            b"\x01*5\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$1\r\na\r\n$0\r\n\r\n*0\r\n*-1\r\n".to_vec(),
        ),
        ("typed", b"\x03 set a 'b \\' c' \"\\x41\\n\"  \r\n\nGET a\n".to_vec()),
        ("many-words", b"\x09a b c d e f g h i j k\n".to_vec()),
        ("too-large", large),
        ("claims-half-a-gigabyte", b"\x02*1\r\n$536870912\r\nabc".to_vec()),
    ]
}
