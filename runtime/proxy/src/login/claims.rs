//! The claims of a verified token.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Map, Value};

#[derive(Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Claims(Map<String, Value>);

impl Claims {
    /// `sub`, if it is a text or a whole number.
    pub(crate) fn subject(&self) -> Option<Cow<'_, str>> {
        exact_text(self.0.get("sub")?)
    }

    /// A string as it is, and any other value as JSON.
    pub(crate) fn text(&self, name: &str) -> Option<Cow<'_, str>> {
        match nested(&self.0, name)? {
            Value::Null => None,
            Value::String(text) => Some(text.into()),
            other => Some(other.to_string().into()),
        }
    }

    /// The items of a list, or the one value.
    pub(crate) fn values(&self, name: &str) -> &[Value] {
        match nested(&self.0, name) {
            None => &[],
            Some(Value::Array(items)) => items,
            Some(value) => std::slice::from_ref(value),
        }
    }

    /// Whether the claim is or lists this text, or the whole number with these digits.
    pub(crate) fn has_text(&self, name: &str, text: &str) -> bool {
        self.values(name).iter().filter_map(exact_text).any(|it| it == text)
    }

    /// Issuers write `scope` (RFC 8693 §4.2) or `scp`, as words or as a list.
    pub(crate) fn has_scope(&self, scope: &str) -> bool {
        let texts = self.values("scope").iter().chain(self.values("scp")).filter_map(Value::as_str);
        texts.flat_map(|text| text.split(' ')).any(|word| word == scope)
    }

    /// In seconds since the Unix epoch.
    pub(super) fn expiry(&self) -> f64 {
        self.0.get("exp").and_then(Value::as_f64).unwrap_or_default()
    }
}

fn exact_text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(text.into()),
        // A float is rounded, so two clients could get one name.
        Value::Number(number) if !number.is_f64() => Some(number.to_string().into()),
        _ => None,
    }
}

/// A dot leads into an object, unless it is part of a claim's name, as in a URL.
fn nested<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    let below = |(dot, _): (usize, &str)| nested(claims.get(&name[..dot])?.as_object()?, &name[dot + 1..]);
    claims.get(name).or_else(|| name.rmatch_indices('.').find_map(below))
}
