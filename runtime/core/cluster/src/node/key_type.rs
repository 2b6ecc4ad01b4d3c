//! Parses the text of an environment variable or an option as the type that its key has in the file.

use toml::{Table, Value};

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyType {
    Number,
    Switch,
    /// A list of texts.
    List,
    /// A list of texts, or one of them.
    Lot,
    /// Texts by name.
    Map,
    Text,
}

impl KeyType {
    /// The type of a key that takes the values for which `fits` gives `Ok`: found by a sample of each.
    pub(super) fn of(fits: impl Fn(&Value) -> Result<(), String>) -> Self {
        let samples = [
            (Value::Integer(1), Self::Number),
            (Value::Boolean(true), Self::Switch),
            (Value::Array(Vec::new()), Self::List),
            (Value::Table(Table::new()), Self::Map),
        ];
        let kind = samples.into_iter().find(|(sample, _)| fits(sample).is_ok()).map(|(_, kind)| kind);
        match kind {
            Some(Self::List) if fits(&Value::from("a")).is_ok() => Self::Lot,
            kind => kind.unwrap_or(Self::Text),
        }
    }

    /// Reads a text, with or without the quotes that an `.env` file may leave around it.
    ///
    /// # Errors
    /// What is expected instead.
    pub(super) fn read(self, text: &str) -> Result<Value, String> {
        let text = text.trim();
        // As it would stand in the file.
        let written = text.parse::<Value>().ok();
        let plain = match &written {
            Some(Value::String(inner)) => inner.trim(),
            _ => text,
        };
        let expected = |what: &str| Err(format!("{text:?} is {what}"));
        match (self, &written) {
            (Self::Text, _) => Ok(Value::String(plain.to_owned())),
            (Self::Number, Some(Value::Integer(number))) => Ok(Value::Integer(*number)),
            (Self::Number, _) => match plain.replace('_', "").parse() {
                Ok(number) => Ok(Value::Integer(number)),
                Err(_) => expected("no whole number such as 1000"),
            },
            (Self::Switch, _) => match plain.to_lowercase().as_str() {
                "true" => Ok(Value::Boolean(true)),
                "false" => Ok(Value::Boolean(false)),
                _ => expected("neither true nor false"),
            },
            (Self::List | Self::Lot, Some(Value::Array(list))) => Ok(Value::Array(list.clone())),
            // A template that gives each node its own name here would found a cluster of one on each.
            (Self::List, _) => match parts(plain).collect::<Vec<_>>().as_slice() {
                [] => Ok(Value::Array(Vec::new())),
                [one] => expected(&format!("one name; for a list of one write [\"{one}\"]")),
                several => Ok(Value::Array(several.iter().copied().map(Value::from).collect())),
            },
            (Self::Lot, _) => Ok(Value::Array(parts(plain).map(Value::from).collect())),
            (Self::Map, Some(Value::Table(table))) => Ok(Value::Table(table.clone())),
            (Self::Map, _) => {
                let pairs = parts(plain).map(|part| part.split_once('=').ok_or(part));
                match pairs.map(|pair| pair.map(|(name, value)| (name.to_owned(), value.into()))).collect() {
                    Ok(table) => Ok(Value::Table(table)),
                    Err(_) => expected("no table such as node-2=10.0.0.2:7400,node-3=10.0.0.3:7400"),
                }
            }
        }
    }
}

fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == ',' || c.is_whitespace()).filter(|part| !part.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_as_people_and_systems_write_them() {
        let table = |text: &str| text.parse::<Value>().unwrap();
        for (kind, texts, value) in [
            (KeyType::Text, &["1e5", " 1e5\n", "\"1e5\"", "'1e5'"][..], Value::from("1e5")),
            (KeyType::Text, &["true"], Value::from("true")),
            (KeyType::Text, &["[::1]:80"], Value::from("[::1]:80")),
            (KeyType::Number, &["1000", "+1000", "1_000", " 1000\n", "\"1000\"", "01000"], Value::from(1000)),
            (KeyType::Switch, &["true", "TRUE", "True ", "'true'"], Value::from(true)),
            (KeyType::List, &["a,b", "a, b,", "a b", "[\"a\", \"b\"]", "'a,b'"], table("['a', 'b']")),
            (KeyType::List, &["", "[]"], table("[]")),
            (KeyType::Lot, &["a", "[\"a\"]", "'a'", "a,"], table("['a']")),
            (KeyType::Lot, &["a,b", "a b"], table("['a', 'b']")),
            (KeyType::Map, &["a=b:1", "{ a = \"b:1\" }", "a=b:1,"], table("{ a = 'b:1' }")),
            (KeyType::Map, &["a=b:1,c=d:2", "a=b:1\nc=d:2\n"], table("{ a = 'b:1', c = 'd:2' }")),
        ] {
            for text in texts {
                assert_eq!(kind.read(text), Ok(value.clone()), "{kind:?} {text:?}");
            }
        }
    }

    #[test]
    fn what_is_expected_is_said() {
        for (kind, text, expected) in [
            (KeyType::Number, "50ms", "\"50ms\" is no whole number such as 1000"),
            (KeyType::Number, "1.5", "\"1.5\" is no whole number such as 1000"),
            (KeyType::Switch, "yes", "\"yes\" is neither true nor false"),
            (KeyType::List, "a", "\"a\" is one name; for a list of one write [\"a\"]"),
            (KeyType::Map, "a", "\"a\" is no table such as node-2=10.0.0.2:7400,node-3=10.0.0.3:7400"),
        ] {
            assert_eq!(kind.read(text), Err(expected.to_owned()));
        }
    }
}
