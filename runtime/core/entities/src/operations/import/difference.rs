//! Merges the JSON of a patch with a present value, and describes the difference for people.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::Value;
use synod_wire::{Input, ProgramValue, StoredJson, encode_named, entries, is_map, text, unordered_hash};

/// Maximum number of shown differences.
const SHOWN_MAX: usize = 100;

/// A state or row before a patch.
pub(super) struct PresentValue {
    pub(super) json: Value,
    /// Empty if the program cannot read it, so that it differs from all values.
    pub(super) encoded: Bytes,
    /// The part that `json` lacks.
    pub(super) loss: Option<String>,
}

/// Lines such as `state.balance: 9900 -> 99`.
#[derive(Default)]
pub(super) struct ShownChanges {
    pub(super) lines: Vec<String>,
    /// The number of further ones.
    pub(super) more: u64,
}

impl PresentValue {
    /// Takes the value if it can be read, with a stored field that it lacks.
    pub(super) fn new(read: Option<(StoredJson, Box<dyn ProgramValue>, Option<String>)>) -> Self {
        let readable = read.and_then(|(codec, value, unknown)| {
            let (json, has_hollow) = StoredJson::write(&*value)?;
            let loss = unknown.map(|name| format!("the stored field or variant {name:?}"));
            let loss = loss.or_else(|| has_hollow.then(|| "a Some(None)".to_owned()));
            let loss = loss.or_else(|| {
                (!codec.is_exact(&*value, usize::MAX))
                    .then(|| "a value without an exact JSON form".to_owned())
            });
            Some(Self { json, encoded: encode_named(&*value, None)?, loss })
        });
        readable.unwrap_or_else(|| Self {
            json: "(unreadable)".into(),
            encoded: Bytes::new(),
            loss: Some("an unreadable value".to_owned()),
        })
    }

    /// Adds the fields that `given` lacks, at its top level.
    pub(super) fn complete(&self, given: &mut Input<'_>) -> Result<(), String> {
        if let Some(loss) = &self.loss {
            return Err(format!("the patch would lose {loss}, which only --replace gives up"));
        }
        for (name, value) in self.json.as_object().into_iter().flatten() {
            if given.get(name).is_none() {
                given.insert(name.clone(), Input::from_value(value)?);
            }
        }
        Ok(())
    }

    /// Refuses a new value in which a field changes although its JSON does not, because no dry run would show that.
    ///
    /// `given` is the completed JSON of the patch, and `after` is that of the new value.
    pub(super) fn check_visible(&self, encoded: &[u8], given: &Value, after: &Value) -> Result<(), String> {
        let Some(fields) = self.json.as_object().filter(|_| is_map(&self.encoded) && is_map(encoded)) else {
            return Ok(());
        };
        // In a field that the patch leaves alone, another order comes from a hash set.
        let is_shown = |name: &str, old: &Value| {
            *old != after[name] && (*old != given[name] || sorted_text(old) != sorted_text(&after[name]))
        };
        let mut shown = fields.iter().filter(|(name, old)| after.get(name).is_some() && is_shown(name, old));
        let mut present = BTreeMap::new();
        present.extend(entries(&self.encoded));
        for (key, new) in entries(encoded) {
            if present.get(key).is_none_or(|old| unordered_hash(old) == unordered_hash(new)) {
                continue;
            }
            let unseen = match text(key) {
                Some(name) => {
                    fields.get(name).filter(|old| !is_shown(name, old)).map(|_| format!("{name:?}"))
                }
                // JSON has another form of such keys, so they are only counted.
                None => shown.next().is_none().then(|| "an entry".to_owned()),
            };
            if let Some(part) = unseen {
                return Err(format!(
                    "the patch would lose the exact form of {part}, which only --replace gives up"
                ));
            }
        }
        Ok(())
    }
}

impl ShownChanges {
    pub(super) fn add(&mut self, line: String) {
        if self.lines.len() < SHOWN_MAX {
            self.lines.push(line);
        } else {
            self.more += 1;
        }
    }

    pub(super) fn compare(&mut self, path: &str, before: Option<&Value>, after: Option<&Value>) {
        let text = |it: Option<&Value>| it.map_or_else(|| "(none)".to_owned(), |it| cut(&it.to_string()));
        match (before, after) {
            _ if before == after => {}
            (Some(Value::Object(old)), Some(Value::Object(new))) => {
                for name in old.keys().chain(new.keys().filter(|name| !old.contains_key(*name))) {
                    self.compare(&format!("{path}.{name}"), old.get(name), new.get(name));
                }
            }
            // A `HashSet` has another order each time, which would crowd out the other lines.
            (Some(Value::Array(old)), Some(Value::Array(new)))
                if before.map(sorted_text) != after.map(sorted_text) =>
            {
                for at in 0..old.len().max(new.len()) {
                    self.compare(&format!("{path}[{at}]"), old.get(at), new.get(at));
                }
            }
            _ => self.add(format!("{}: {} -> {}", cut(path), text(before), text(after))),
        }
    }
}

/// A text that is the same for each order of the value's sets and maps.
pub(super) fn sorted_text(value: &Value) -> String {
    let mut parts: Vec<String> = match value {
        Value::Array(items) => items.iter().map(sorted_text).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, it)| format!("{name}:{}", sorted_text(it))).collect()
        }
        _ => return value.to_string(),
    };
    parts.sort();
    format!("[{}]", parts.join(","))
}

fn cut(text: &str) -> String {
    format!("{text:.200}{}", if text.chars().count() > 200 { "…" } else { "" })
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Reading {
        Number(f64),
        Text(String),
    }

    fn check<T: Serialize + DeserializeOwned + 'static>(old: T, new: &T) -> Result<(), String> {
        let present = PresentValue::new(Some((StoredJson::of::<T>(), Box::new(old), None)));
        let (json, _) = StoredJson::write(new).unwrap();
        present.check_visible(&encode_named(new, None).unwrap(), &json, &json)
    }

    #[test]
    fn bytes_may_get_another_order() {
        let masks = |bytes: [u8; 2]| BTreeMap::from([("mask".to_owned(), Bytes::copy_from_slice(&bytes))]);
        assert_eq!(check(masks([0, 1]), &masks([1, 0])), Ok(()));
    }

    #[test]
    fn an_unseen_change_under_an_integer_key_is_refused() {
        let readings = |first, second| BTreeMap::from([(1_u8, first), (2, Reading::Number(second))]);
        let text = || Reading::Text("inf".to_owned());
        assert_eq!(check(readings(text(), 1.0), &readings(text(), 2.0)), Ok(()));
        let refusal = check(readings(text(), 1.0), &readings(Reading::Number(f64::INFINITY), 2.0));
        assert!(refusal.unwrap_err().contains("exact form of an entry"));
    }
}
