//! Decodes a file as editors save it: UTF-8, or UTF-16 with a byte order mark.

use std::borrow::Cow;

use encoding_rs::UTF_8;

use crate::config::error::DocumentError;

/// The text, without its byte order mark. A code page is not guessed.
pub(super) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, DocumentError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if text.contains('\0') {
        let cause = "has the character NUL, as UTF-32 and UTF-16 without a byte order mark do";
        return Err(wrong_encoding(&text, '\0', cause));
    }
    if is_malformed {
        let cause = format!("is not {}", encoding.name());
        return Err(wrong_encoding(&text, char::REPLACEMENT_CHARACTER, &cause));
    }
    Ok(text)
}

/// The line, from 1, on which the text after `before` begins.
pub(super) fn line_after(before: &[u8]) -> usize {
    before.split(|byte| *byte == b'\n').count()
}

/// The error for the first line that has `character`.
fn wrong_encoding(text: &str, character: char, cause: &str) -> DocumentError {
    let (before, _) = text.split_once(character).unwrap_or_default();
    let reason = format!("the text {cause}: save the file as UTF-8");
    DocumentError::Parse { line: line_after(before.as_bytes()), reason }
}
