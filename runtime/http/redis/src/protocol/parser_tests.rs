//! Tests of the parser. They stand apart, because the fuzzer includes its file and counts every allocation of the process.

use bytes::{Bytes, BytesMut};

use crate::protocol::parser::{LINE_BYTES_MAX, Parser, Request, RequestLimits, number};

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
