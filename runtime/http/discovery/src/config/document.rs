//! [`Document`]: a JSON or TOML text that parses. It has no name and no version.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::{self, DeserializeOwned, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::config::encoding::{decode, line_after};
use crate::config::error::{DocumentError, one_line};

/// Maximum size of a document as UTF-8, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 128 << 10;
const NAME_BYTES_MAX: usize = 100;
/// Names of documents that synod's own features read.
pub(super) const RESERVED_PREFIX: &str = "synod-";

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum DocumentFormat {
    /// JSON without comments.
    Json,
    /// TOML 1.1.
    Toml,
}

/// A text that is valid in its format. Comments and layout are kept. Clones share the text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    format: DocumentFormat,
    text: Arc<str>,
}

impl Document {
    /// Checks a text. It drops a byte order mark, and ends each line with a line feed alone.
    ///
    /// # Errors
    /// The text is empty, too large, or not valid. A key that stands twice is not valid in JSON either.
    pub fn new(format: DocumentFormat, text: &str) -> Result<Self, DocumentError> {
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
        let document = Self { format, text: text.into() };
        document.check()?;
        Ok(document)
    }

    /// As [`Document::new`] for a file in UTF-8, or in UTF-16 with a byte order mark.
    /// Without a format, a text that begins with `{` or is a JSON array is JSON, and any other TOML.
    ///
    /// # Errors
    /// As [`Document::new`], and for another encoding.
    pub fn from_bytes(format: Option<DocumentFormat>, bytes: &[u8]) -> Result<Self, DocumentError> {
        // UTF-16 with CRLF takes up to four bytes for one.
        if bytes.len() > 4 * DOCUMENT_BYTES_MAX {
            return Err(too_large());
        }
        let text = decode(bytes)?;
        let start = text.trim_start_matches('\u{feff}').trim_start();
        // In TOML, `["x"]` would be an empty table.
        let is_json =
            start.starts_with('{') || serde_json::from_str::<Vec<serde::de::IgnoredAny>>(start).is_ok();
        Self::new(format.unwrap_or(if is_json { DocumentFormat::Json } else { DocumentFormat::Toml }), &text)
    }

    /// The syntax of the text.
    #[must_use]
    pub const fn format(&self) -> DocumentFormat {
        self.format
    }

    /// The text.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Reads the document as a `T`.
    ///
    /// # Errors
    /// [`DocumentError::Parse`] with the line that does not fit.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, DocumentError> {
        match self.format {
            DocumentFormat::Json => serde_json::from_str(&self.text).map_err(|error| json_error(&error)),
            DocumentFormat::Toml => toml::from_str(&self.text).map_err(|error| self.toml_error(&error)),
        }
    }

    /// A deserialized document has not been checked.
    pub(super) fn check(&self) -> Result<(), DocumentError> {
        if self.text.len() > DOCUMENT_BYTES_MAX {
            return Err(too_large());
        }
        // A pipe whose first command failed must not reset all settings.
        if self.text.trim().is_empty() {
            return Err(DocumentError::Invalid(
                "the document is empty: for one without keys, write {} in JSON or a comment in TOML".into(),
            ));
        }
        let mut checked = match self.format {
            DocumentFormat::Json => self.parse::<UniqueKeys>().map(drop),
            DocumentFormat::Toml => self.parse::<toml::Table>().map(drop),
        };
        if let Err(DocumentError::Parse { line, reason }) = &mut checked {
            reason.extend(self.hint(*line).map(|hint| format!(" ({hint})")));
        }
        checked
    }

    /// A usual cause of a syntax error on this line that the parser's message does not name.
    fn hint(&self, line: usize) -> Option<&'static str> {
        let text = self.text.lines().nth(line - 1)?;
        // Without the strings, which may hold anything.
        let bare: String = text.split('"').step_by(2).collect();
        let has = |marks: &[&str]| marks.iter().any(|mark| bare.contains(mark));
        match self.format {
            _ if has(&["```"]) => Some("remove the fence of Markdown"),
            _ if has(&["\u{a0}"]) => Some("the line has a no-break space"),
            _ if has(&["“", "”"]) => Some("the line has curly quotes"),
            DocumentFormat::Json if has(&["//", "/*", "#"]) => Some("JSON has no comments, but TOML has"),
            DocumentFormat::Json if has(&["NaN", "Infinity"]) => Some("JSON has no NaN and no Infinity"),
            DocumentFormat::Json | DocumentFormat::Toml => None,
        }
    }

    fn toml_error(&self, error: &toml::de::Error) -> DocumentError {
        let before = error.span().and_then(|span| self.text.as_bytes().get(..span.start));
        DocumentError::Parse {
            line: line_after(before.unwrap_or_default()),
            reason: one_line(error.message()),
        }
    }
}

impl DocumentFormat {
    /// `json` or `toml`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Toml => "toml",
        }
    }
}

impl FromStr for DocumentFormat {
    type Err = DocumentError;

    fn from_str(text: &str) -> Result<Self, DocumentError> {
        let found = [Self::Json, Self::Toml].into_iter().find(|it| text.eq_ignore_ascii_case(it.as_str()));
        found.ok_or_else(|| DocumentError::Invalid("the format has to be json or toml".into()))
    }
}

/// Names are parts of keys, paths, file names and labels of metrics.
pub(super) fn check_name(name: &str) -> Result<(), DocumentError> {
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit();
    let is_allowed = |it: char| is_plain(it) || matches!(it, '.' | '-' | '_');
    if name.len() <= NAME_BYTES_MAX && name.starts_with(is_plain) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(DocumentError::Invalid(format!(
        "{:?} is no name of a document: use 1 to {NAME_BYTES_MAX} of a-z, 0-9, '.', '-' and '_', and begin with a letter or digit",
        one_line(name)
    )))
}

fn too_large() -> DocumentError {
    DocumentError::Limit(format!("the document has more than {DOCUMENT_BYTES_MAX} bytes: split it"))
}

fn json_error(error: &serde_json::Error) -> DocumentError {
    let (line, column, message) = (error.line(), error.column(), error.to_string());
    let cause = message.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&message);
    DocumentError::Parse { line: line.max(1), reason: format!("{} at column {column}", one_line(cause)) }
}

/// Any JSON value in whose objects no key stands twice. Readers would disagree on which one counts.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some(key) = map.next_key::<String>()? {
            if let Some(key) = keys.replace(key) {
                return Err(de::Error::custom(format_args!("duplicate key {key:?}")));
            }
            map.next_value::<Self>()?;
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }
}
