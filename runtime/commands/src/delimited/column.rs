//! A list of keys, one on each line. It may be a column that a spreadsheet saved, with quotes and with empty cells beside it.

use std::borrow::Cow;
use std::path::Path;

use super::delimiter::declaration;
use crate::output::warn;
use crate::text;

/// The delimiters with which a spreadsheet fills the empty cells beside a column.
const DELIMITERS: [char; 3] = [';', '\t', ','];

/// The keys of a file's text. Warns if the file looks like a table with several columns.
pub fn keys<'a>(file: &Path, text: &'a str) -> impl Iterator<Item = Cow<'a, str>> + use<'a> {
    let (keys, delimiter) = column(text);
    if let Some(delimiter) = delimiter {
        warn(&format!(
            "{}: every line has a {delimiter:?}, and the whole line counts as the key. If this is a table, pass only the column of keys",
            text::name(file)
        ));
    }
    keys
}

/// The keys, and a delimiter that all of them have outside of quotes.
fn column(text: &str) -> (impl Iterator<Item = Cow<'_, str>>, Option<char>) {
    let (_, text, _) = declaration(text);
    let is_filled = |line: &&str| !line.trim_matches([',', ';', ' ', '\t']).is_empty();
    let lines = move || text.lines().map(str::trim).filter(is_filled);
    let padding = DELIMITERS.into_iter().find(|&delimiter| lines().all(|line| line.ends_with(delimiter)));
    let cells =
        move || lines().map(move |line| line.trim_end_matches(|last| Some(last) == padding).trim_end());
    let separates =
        |&delimiter: &char| cells().all(|cell| cell.contains(delimiter) && unquoted(cell).is_none());
    let delimiter = DELIMITERS.into_iter().find(separates).filter(|_| cells().next().is_some());
    (cells().map(|cell| unquoted(cell).unwrap_or(cell.into())).filter(|key| !key.is_empty()), delimiter)
}

/// What stands between the quotes, if the line is one field in quotes.
fn unquoted(line: &str) -> Option<Cow<'_, str>> {
    let inside = line.strip_prefix('"')?.strip_suffix('"')?;
    if !inside.contains('"') {
        return Some(inside.into());
    }
    inside.split("\"\"").all(|part| !part.contains('"')).then(|| inside.replace("\"\"", "\"").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_gives_the_same_keys_whatever_saved_it() {
        for text in [
            "a\nb,c\n5\" disk\n",
            "\"a\"\n\"b,c\"\n\"\"\n\"5\"\" disk\"\n",
            "sep=;\na;;\n\nb,c;;\n\"5\"\" disk\";;\n;;\n",
            "a,\n\"b,c\",\n5\" disk,\n",
        ] {
            let (keys, delimiter) = column(text);
            assert_eq!(keys.collect::<Vec<_>>(), ["a", "b,c", "5\" disk"], "{text}");
            assert_eq!(delimiter, None, "{text}");
        }
        assert_eq!(column("1,a\n\"2\",\"b\"\n").1, Some(','));
        assert_eq!([column("\"1,a\"\n").1, column("").1], [None, None]);
    }
}
