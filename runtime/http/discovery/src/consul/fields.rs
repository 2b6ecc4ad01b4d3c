//! Reads a JSON object as Consul does: names match without regard to case and underscores, and a zero value means "not set".

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;
use synod::protocols::small_code::CollectMap;
use synod_http::{HttpError, HttpResult};

use crate::consul::duration;

/// The fields of an object that were not taken yet.
pub(super) struct Fields {
    /// What stands before a field's name in errors, such as `Checks[1].`.
    path: String,
    /// The client's spelling and the value, by the normalized name.
    values: BTreeMap<String, (String, Value)>,
}

impl Fields {
    /// The fields of a request's body.
    pub(super) fn of_body(body: &[u8]) -> HttpResult<Self> {
        let refusal = |reason: &dyn Display| HttpError::bad_request(format!("the body: {reason}"));
        if body.starts_with(b"\xff\xfe") || body.starts_with(b"\xfe\xff") {
            return Err(refusal(&"it is UTF-16, so save it as UTF-8"));
        }
        let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
        let object = serde_json::from_slice(body).map_err(|error| refusal(&error))?;
        Ok(Self::new(String::new(), object))
    }

    /// The value of a field. `None` if it is missing or zero.
    pub(super) fn take<T: DeserializeOwned>(&mut self, name: &str) -> HttpResult<Option<T>> {
        let value = self.values.remove(&normalized(name)).map(|(_, value)| value).filter(is_set);
        value.map(serde_json::from_value).transpose().map_err(|error| self.refusal(name, error))
    }

    /// A duration as text, or as a number of nanoseconds.
    pub(super) fn take_duration(&mut self, name: &str) -> HttpResult<Option<Duration>> {
        let time = match self.take::<Value>(name)? {
            None => return Ok(None),
            Some(Value::String(text)) => duration::parse(&text),
            Some(other) => other.as_u64().map(Duration::from_nanos).ok_or("it is no duration".to_owned()),
        };
        Ok(Some(time.map_err(|reason| self.refusal(name, reason))?).filter(|time| !time.is_zero()))
    }

    /// The fields of an inner object, which has none if it is missing.
    pub(super) fn take_object(&mut self, name: &str) -> HttpResult<Self> {
        Ok(Self::new(format!("{}{name}.", self.path), self.take(name)?.unwrap_or_default()))
    }

    /// The fields of each object of an array.
    pub(super) fn take_objects(&mut self, name: &str) -> HttpResult<Vec<Self>> {
        let objects: Vec<_> = self.take(name)?.unwrap_or_default();
        let fields = |(number, object)| Self::new(format!("{}{name}[{number}].", self.path), object);
        Ok(objects.into_iter().enumerate().map(fields).collect())
    }

    /// Takes a field that may only have this value.
    pub(super) fn expect(&mut self, name: &str, only: &str) -> HttpResult<()> {
        match self.take::<String>(name)? {
            Some(text) if text != only => Err(self.refusal(name, format!("only {only:?} is supported"))),
            _ => Ok(()),
        }
    }

    /// Whether no field is set.
    pub(super) fn is_empty(&self) -> bool {
        self.values.values().all(|(_, value)| is_blank(value))
    }

    /// Refuses a field that is set, was not taken, and is not among the `ignored`.
    pub(super) fn finish(mut self, ignored: &[&str]) -> HttpResult<()> {
        for name in ignored {
            self.values.remove(&normalized(name));
        }
        match self.values.values().find(|(_, value)| !is_blank(value)) {
            Some((name, _)) => Err(self.refusal(&name.escape_debug().to_string(), "it is not supported")),
            None => Ok(()),
        }
    }

    /// Status 400 for a field.
    pub(super) fn refusal(&self, name: &str, reason: impl Display) -> HttpError {
        HttpError::bad_request(format!("the field {}{name}: {reason}", self.path))
    }

    fn new(path: String, object: BTreeMap<String, Value>) -> Self {
        let values = object.into_iter().filter(|(_, value)| !value.is_null());
        Self { path, values: values.map(|(name, value)| (normalized(&name), (name, value))).collect_map() }
    }
}

fn normalized(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

fn is_set(value: &Value) -> bool {
    value != "" && value != 0
}

/// Whether it is a zero value of Go, or an object of only such values. Go's clients send them for what they do not use.
fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Array(items) => items.is_empty(),
        // An empty object within another one is a request, as in `"Connect": {"SidecarService": {}}`.
        Value::Object(fields) => fields.values().all(|it| !it.is_object() && is_blank(it)),
        Value::Bool(true) | Value::Number(_) | Value::String(_) => !is_set(value),
    }
}
