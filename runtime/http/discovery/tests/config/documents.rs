//! Which texts are documents.

use synod_discovery::config::DocumentFormat::{Json, Toml};
use synod_discovery::config::{DOCUMENT_BYTES_MAX, Document};

use super::program::Prices;

fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn a_file_is_the_same_document_whatever_saved_it() {
    for (format, text) in
        [(Toml, "# Köln 🙂\ndiscount = 5\n"), (Json, "\n{\"discount\": 5,\n\"é\": [-1, 0.5, null]}\n")]
    {
        let (plain, windows) = (text.to_owned(), format!("\u{feff}{}", text.replace('\n', "\r\n")));
        for saved in [plain, windows, text.replace('\n', "\r")] {
            let marked = format!("\u{feff}{}", saved.trim_start_matches('\u{feff}'));
            for bytes in [utf_16(&marked, u16::to_le_bytes), utf_16(&marked, u16::to_be_bytes), saved.into()]
            {
                let document = Document::from_bytes(None, &bytes).unwrap();
                assert_eq!((document.format(), document.text()), (format, text), "{bytes:?}");
                assert_eq!(document.parse::<Prices>().unwrap().discount, 5);
            }
        }
    }
}

#[test]
fn a_mistake_is_refused_with_its_line_and_cause() {
    let (deep_json, deep_toml) = ("[".repeat(50_000), format!("a = {}", "[".repeat(50_000)));
    let large = format!("a = '{}'", "x".repeat(DOCUMENT_BYTES_MAX));
    let cut = [utf_16("\u{feff}a = 1\nb = 2", u16::to_le_bytes), vec![b'3']].concat();
    for (format, bytes, message) in [
        (None, &b"{\n\"a\": 1,\n}"[..], "line 3: trailing comma at column 1"),
        (None, b"{\"a\": {\"b\": 1,\n\"b\": 2}}", "line 2: duplicate key \"b\""),
        (None, b"{\n  // sale\n}", "line 2: key must be a string at column 3 (JSON has no comments"),
        (None, b"{\"a\": NaN}", "line 1: expected value at column 7 (JSON has no NaN"),
        (None, b"```toml\na = 1\n```", "line 1: key with no value, expected `=` (remove the fence"),
        (
            None,
            "a =\u{a0}1".as_bytes(),
            "line 1: string values must be quoted, expected literal string (the line has a no-break",
        ),
        (None, b"{} {}", "line 1: trailing characters"),
        (None, b"a = 1\r\nb = two\r\n", "line 2: "),
        (None, b"a = 1\n\na = 2", "line 3: duplicate key"),
        (None, b"a = 1\nb = 'K\xF6ln'", "line 2: the text is not UTF-8"),
        (None, &cut, "line 2: the text is not UTF-16"),
        (None, b"\xFF\xFE\0\0a\0\0\0", "line 1: the text has the character NUL, as UTF-32"),
        (
            None,
            b"{\0}\0",
            "line 1: the text has the character NUL, as UTF-32 and UTF-16 without a byte order mark",
        ),
        (Some(Json), b"a = 1", "line 1: expected value"),
        (Some(Json), deep_json.as_bytes(), "line 1: recursion limit"),
        (Some(Toml), deep_toml.as_bytes(), "line 1: "),
        (None, b"", "the document is empty"),
        (None, b"\xEF\xBB\xBF \r\n", "the document is empty"),
        (None, large.as_bytes(), "the document has more than 131072 bytes"),
    ] {
        let error = Document::from_bytes(format, bytes).unwrap_err().to_string();
        assert!(error.starts_with(message), "{message}: {error}");
    }
}

#[test]
fn a_value_of_another_type_is_reported_in_one_short_line() {
    let text = format!("# sale\ndiscount = \"\\u001b[2J\\n{}\"", "x".repeat(1_000));
    let error = Document::new(Toml, &text).unwrap().parse::<Prices>().unwrap_err().to_string();
    assert!(error.starts_with("line 2: invalid type") && error.len() < 400, "{error}");
    assert!(!error.contains(char::is_control), "{error:?}");
}

#[test]
fn an_array_is_json_and_the_header_of_a_table_is_toml() {
    for (text, format) in [("[\"x\"]", Json), (" [[1], 2]", Json), ("[x]", Toml), ("[\"x\"]\na = 1", Toml)] {
        assert_eq!(Document::from_bytes(None, text.as_bytes()).unwrap().format(), format, "{text}");
    }
}
