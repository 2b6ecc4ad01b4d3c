//! Files of text as people, spreadsheets and other systems save them, read as one: UTF-8, lines ended by a line feed. Does not know
//! what stands in the lines.

use std::borrow::Cow;
use std::io::Read;
use std::path::Path;

use encoding_rs::UTF_8;

use crate::failure::Failure;
use crate::table::{printable, shortened};

/// How much of a line that cannot be read is shown.
const SHOWN: usize = 40;
const HAS_NUL: &str =
    "it has the character NUL, as UTF-32 and UTF-16 without a byte order mark do: save the file as UTF-8";

/// What is wrong with a text, and the line that has it, from 1.
#[derive(Debug, PartialEq, Eq)]
pub struct TextError {
    /// The line, from 1.
    pub line: usize,
    /// The problem with it.
    pub reason: String,
}

impl TextError {
    /// The failure of a command that needs the file.
    pub fn in_file(&self, file: &Path) -> Failure {
        Failure::new(format!("{}:{}: {}", name(file), self.line, self.reason))
    }
}

/// The bytes of a file, or of standard input for `-`.
///
/// # Errors
/// The sentence names the file.
pub fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let read = if is_standard_input(file) {
        let mut bytes = Vec::new();
        std::io::stdin().lock().read_to_end(&mut bytes).map(|_| bytes)
    } else {
        std::fs::read(file)
    };
    read.map_err(|error| Failure::new(format!("{}: cannot read it: {error}", name(file))))
}

/// What a file is called in sentences.
pub fn name(file: &Path) -> String {
    if is_standard_input(file) { "standard input".to_owned() } else { file.display().to_string() }
}

fn is_standard_input(file: &Path) -> bool {
    file.as_os_str() == "-"
}

/// The text of a file's bytes.
///
/// # Errors
/// When it is neither UTF-8 nor UTF-16 with a byte order mark. A guess at its code page would change what it says.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    let text = line_feeds(text);
    if text.contains('\0') {
        let (line, _) = first_line_with(&text, '\0');
        return Err(TextError { line, reason: HAS_NUL.to_owned() });
    }
    if !is_malformed {
        return Ok(text);
    }
    let (line, broken) = first_line_with(&text, char::REPLACEMENT_CHARACTER);
    let (shown, name) = (shortened(&printable(broken), SHOWN), encoding.name());
    let way = if encoding == UTF_8 { ", or convert it, as in `iconv -f WINDOWS-1252 -t UTF-8`" } else { "" };
    Err(TextError { line, reason: format!("{shown:?} is not {name}: save the file as UTF-8{way}") })
}

/// The number, from 1, and the text of the first line that has this character.
fn first_line_with(text: &str, character: char) -> (usize, &str) {
    (1..).zip(text.lines()).find(|(_, line)| line.contains(character)).unwrap_or_default()
}

/// The text with every line ended by a line feed, as those of Windows and of old Macs are not.
fn line_feeds(text: Cow<'_, str>) -> Cow<'_, str> {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_the_same_whatever_saved_it() {
        let text = "1;Köln\n2;Łódź\n";
        let (little, big) = (u16::to_le_bytes, u16::to_be_bytes);
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            text.replace('\n', "\r\n").into(),
            text.replace('\n', "\r").into(),
            utf_16(&marked, little),
            utf_16(&marked.replace('\n', "\r\n"), big),
        ] {
            assert_eq!(decode(&bytes).unwrap(), text, "{bytes:?}");
        }
        assert_eq!(decode(b"").unwrap(), "");
        for unmarked in [utf_16(text, little), utf_16(text, big)] {
            assert_eq!(decode(&unmarked), Err(TextError { line: 1, reason: HAS_NUL.to_owned() }));
        }
    }

    #[test]
    fn a_code_page_is_not_guessed_and_the_line_is_named() {
        let fault = decode(b"1;Lyon\r\n2;\xC3\xA9t\xE9;x\r\n3;x\r\n").unwrap_err();
        assert_eq!(fault.line, 2);
        assert!(fault.reason.starts_with("\"2;ét\u{fffd};x\" is not UTF-8"), "{}", fault.reason);
        let mut cut = utf_16("\u{feff}1;a\n2;b", u16::to_le_bytes);
        cut.pop();
        let fault = decode(&cut).unwrap_err();
        assert!(fault.line == 2 && fault.reason.contains("is not UTF-16LE"), "{fault:?}");
    }
}
