//! Splits the rows of an import's table into cells: CSV as people save it, and the text format of PostgreSQL.

use synod_commands::csv_row::{Field, first_field};

/// Excel has no more.
const COLUMNS_MAX: usize = 16_384;
const TOO_WIDE: &str = "it has more than 16,384 columns: check its line ends and its delimiter";

/// How a file writes the characters that have a meaning in it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Escaping {
    /// As CSV and JSON do.
    Usual,
    /// With backslashes, as `COPY` does without `CSV`.
    PostgresText,
}

/// How the rows of one table are written.
#[derive(Clone, Copy)]
pub(super) struct TableDialect {
    delimiter: char,
    escaping: Escaping,
    /// Whether the spaces around a cell do not belong to it.
    is_padded: bool,
}

impl TableDialect {
    /// Also gives the names of the columns.
    pub(super) fn of_header(row: &str, escaping: Escaping) -> Result<(Self, Vec<String>), String> {
        let mut refusal = format!(
            "CSV has to begin with a header that has the column \"id\", and this is `{row:.80}`: rename a column, \
             remove a title, or add a header, as COPY does with HEADER"
        );
        for delimiter in [',', ';', '\t', '|'] {
            let dialect = Self { delimiter, escaping, is_padded: true };
            match dialect.split(row) {
                Ok(names) if names.iter().any(|it| it.text.trim().eq_ignore_ascii_case("id")) => {
                    let mut later = row.split(delimiter).skip(1).filter(|it| !it.is_empty()).peekable();
                    let is_padded = later.peek().is_some() && later.all(|it| it.starts_with(' '));
                    let names = names.into_iter().map(|it| it.text.into_owned()).collect();
                    return Ok((Self { is_padded, ..dialect }, names));
                }
                Err((_, reason)) if reason == TOO_WIDE => refusal = reason,
                Ok(_) | Err(_) => {}
            }
        }
        Err(refusal)
    }

    /// An error has the place of the cell at fault. A cell of the text format counts as quoted, unless it is NULL.
    pub(super) fn split(self, row: &str) -> Result<Vec<Field<'_>>, (usize, String)> {
        let (mut cells, mut rest) = (Vec::new(), row);
        while cells.len() < COLUMNS_MAX {
            let at = row.len() - rest.len();
            let (cell, after) = match self.escaping {
                Escaping::Usual => self.csv_cell(rest),
                Escaping::PostgresText => self.text_cell(rest),
            }
            .map_err(|reason| (at, format!("{reason} (column {})", cells.len() + 1)))?;
            cells.push(cell);
            let Some(next) = after.strip_prefix(self.delimiter) else { return Ok(cells) };
            rest = next;
        }
        Err((row.len(), TOO_WIDE.to_owned()))
    }

    /// Whether `COPY` can have written this row in its text format.
    pub(super) fn fits_text_format(self, row: &str) -> bool {
        Self { escaping: Escaping::PostgresText, ..self }.split(row).is_ok()
    }

    /// Whether the backslashes of this cell of CSV may be escapes of the text format.
    pub(super) fn may_have_escapes(self, cell: &Field<'_>) -> bool {
        // The text format has tabs by default. With other delimiters, quotes and \N are usual in CSV.
        let is_usual_in_csv = self.delimiter != '\t' && (cell.quoted || cell.text == "\\N");
        cell.text.contains('\\') && !is_usual_in_csv
    }

    fn csv_cell(self, rest: &str) -> Result<(Field<'_>, &str), String> {
        let rest = if self.is_padded { rest.trim_start_matches(' ') } else { rest };
        let (mut cell, length) = first_field(rest, self.delimiter)?;
        if self.is_padded && !cell.quoted {
            cell.text = rest[..length].trim_end_matches(' ').into();
        }
        Ok((cell, &rest[length..]))
    }

    fn text_cell(self, rest: &str) -> Result<(Field<'_>, &str), String> {
        let mut is_escaped = false;
        let end = rest.find(|letter: char| {
            let is_end = letter == self.delimiter && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            is_end
        });
        let (raw, after) = rest.split_at(end.unwrap_or(rest.len()));
        let cell = match raw {
            "\\N" => Field { text: "".into(), quoted: false },
            _ => Field { text: unescaped(raw)?.into(), quoted: true },
        };
        Ok((cell, after))
    }
}

/// Undoes the escapes that `COPY` writes in its text format.
pub(super) fn unescaped(raw: &str) -> Result<String, String> {
    let (mut text, mut letters) = (String::with_capacity(raw.len()), raw.chars());
    while let Some(letter) = letters.next() {
        text.push(match (letter == '\\').then(|| letters.next()) {
            None => letter,
            Some(Some('b')) => '\u{8}',
            Some(Some('f')) => '\u{c}',
            Some(Some('n')) => '\n',
            Some(Some('r')) => '\r',
            Some(Some('t')) => '\t',
            Some(Some('v')) => '\u{b}',
            Some(Some(sign @ ('\\' | ',' | ';' | '|'))) => sign,
            Some(other) => {
                let escape = String::from_iter(other);
                return Err(format!(
                    "COPY writes no \\{escape}: double the backslash, or leave out --postgres-text"
                ));
            }
        });
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cells(header: &str, row: &str, escaping: Escaping) -> Result<Vec<String>, String> {
        let (dialect, _) = TableDialect::of_header(header, escaping)?;
        Ok(dialect.split(row).map_err(|it| it.1)?.into_iter().map(|it| it.text.into_owned()).collect())
    }

    #[test]
    fn spaces_belong_to_a_cell_unless_the_header_has_them_too() {
        let row = r#"1, Ann , " a, b""#;
        assert_eq!(cells(r#"name, "id", city"#, row, Escaping::Usual).unwrap(), ["1", "Ann", " a, b"]);
        assert_eq!(cells("id,name", "1, Ann ", Escaping::Usual).unwrap(), ["1", " Ann "]);
    }

    #[test]
    fn the_text_format_has_escapes_and_no_quotes() {
        let text = |row| cells("id|a|b", row, Escaping::PostgresText);
        assert_eq!(text(r#""1"|a\|\\|\\N\n\t\b"#).unwrap(), ["\"1\"", "a|\\", "\\N\n\t\u{8}"]);
        assert!(text(r"1|\x00|").unwrap_err().ends_with("--postgres-text (column 2)"));
    }

    #[test]
    fn a_wide_row_is_refused() {
        let wide = format!("id{}", ",".repeat(COLUMNS_MAX));
        assert_eq!(cells(&wide, "1", Escaping::Usual).unwrap_err(), TOO_WIDE);
        assert_eq!(cells("id,a", &wide, Escaping::Usual).unwrap_err(), TOO_WIDE);
    }
}
