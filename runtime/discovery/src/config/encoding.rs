//! Decodes a file as editors save it: UTF-8 or UTF-16, with or without a byte order mark.

use crate::config::error::DocumentError;

/// The text, with its byte order mark if it has one. A code page is not guessed.
pub(super) fn decode(bytes: &[u8]) -> Result<String, DocumentError> {
    match bytes {
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, ..] | [_, 0, 0, 0, ..] => Err(wrong_encoding("", "UTF-8 or UTF-16")),
        // JSON and TOML begin with an ASCII character, so only UTF-16 has a zero there.
        [0xFF, 0xFE, ..] | [_, 0, ..] => utf_16(bytes, u16::from_le_bytes),
        [0xFE, 0xFF, ..] | [0, _, ..] => utf_16(bytes, u16::from_be_bytes),
        _ => match bytes.utf8_chunks().next() {
            Some(chunk) if !chunk.invalid().is_empty() => Err(wrong_encoding(chunk.valid(), "UTF-8")),
            chunk => Ok(chunk.map_or("", |chunk| chunk.valid()).to_owned()),
        },
    }
}

/// The line, from 1, on which the text after `before` begins.
pub(super) fn line_after(before: &[u8]) -> usize {
    before.split(|byte| *byte == b'\n').count()
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DocumentError> {
    let (mut text, (pairs, rest)) = (String::new(), bytes.as_chunks::<2>());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.map_err(|_| wrong_encoding(&text, "UTF-16"))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(wrong_encoding(&text, "UTF-16")) }
}

fn wrong_encoding(before: &str, encoding: &str) -> DocumentError {
    let reason = format!("the text is not {encoding}: save the file as UTF-8");
    DocumentError::Parse { line: line_after(before.as_bytes()), reason }
}
