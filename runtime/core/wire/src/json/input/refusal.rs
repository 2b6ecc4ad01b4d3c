//! Words the refusal of an [`Input`]: the field at fault, the cause, and what to write. Nothing here decides a stored value.

use std::cell::Cell;
use std::fmt::Display;

use crate::json::input::tree::Input;
use crate::json::input::wanted::HIDDEN;

/// Maximum memory of all values that are read for one explanation, in bytes.
const SEARCHED_BYTES_MAX: usize = 32 << 20;
/// A refusal shows the first of these that the field takes.
const EXAMPLES: [&str; 9] = [
    r#""text""#,
    "true",
    "1234.5",
    "12",
    r#""1234.5""#,
    r#""2024-03-04""#,
    r#""05:06:07""#,
    r#""2024-03-04T05:06:07""#,
    r#""2024-03-04T05:06:07Z""#,
];

/// Reads a value of one type within a limit of memory, and gives the error.
type InputTrial<'t> = &'t dyn Fn(&mut Input<'_>, &Cell<usize>) -> Option<InputError>;

#[derive(Debug, thiserror::Error)]
#[error("{path}: {reason:.300}")]
pub(crate) struct InputError {
    /// Such as `.lines[2].price`. It ends before `flatten`, `tag` and `untagged`.
    path: String,
    reason: String,
    /// The field that the outermost value lacks, if that is the reason.
    pub(crate) missing: Option<&'static str>,
}

impl InputError {
    /// Puts a part of `whole` at the beginning of the path.
    pub(super) fn enter(&mut self, whole: &Input<'_>, at: usize) {
        self.missing = None;
        match whole {
            Input::Object(fields) => self.path.insert_str(0, &format!(".{:.64}", fields[at].0)),
            Input::List(_) => self.path.insert_str(0, &format!("[{at}]")),
            _ => {}
        }
    }

    /// The path, the reason and advice.
    pub(crate) fn explained(self, given: &Input<'_>, trial: InputTrial<'_>) -> String {
        let room = Cell::new(SEARCHED_BYTES_MAX);
        let explanation = match given {
            _ if self.missing.is_some() => Some(format!("{self}, which has no default: give it a value")),
            Input::Object(_) => explain_field(given, &|value| trial(value, &room)),
            _ => advice(given, &mut |mut example| trial(&mut example, &room)).map(|it| format!("{self}{it}")),
        };
        explanation.filter(|_| room.get() > 0).unwrap_or_else(|| self.to_string())
    }
}

impl<T: Into<String>> From<T> for InputError {
    fn from(reason: T) -> Self {
        Self { path: String::new(), reason: reason.into(), missing: None }
    }
}

impl serde::de::Error for InputError {
    fn custom<T: Display>(message: T) -> Self {
        message.to_string().into()
    }

    fn missing_field(name: &'static str) -> Self {
        Self { missing: Some(name), ..format!("missing field `{name}`").into() }
    }
}

/// An error inside `flatten` has no path. But serde refuses a wrong field before it misses the next one, so this adds one field after another.
fn explain_field(given: &Input<'_>, trial: &dyn Fn(&mut Input<'_>) -> Option<InputError>) -> Option<String> {
    let mut open = Vec::from_iter(given.given_fields());
    let mut object = Input::Object(Vec::new());
    let mut last = None;
    let mut error = loop {
        let next = match trial(&mut object) {
            Some(InputError { missing: Some(name), .. }) => open.iter().position(|it| it.0 == name)?,
            Some(error) => break error,
            None => open.len().checked_sub(1)?,
        };
        let (name, field) = open.remove(next);
        object.insert(name.clone(), field.clone());
        last = Some((name, field));
    };
    let (name, field) = last?;
    let advice = advice(field, &mut |example| {
        object.insert(name.clone(), example);
        trial(&mut object)
    });
    if !error.path.is_empty() {
        return Some(format!("{error}{}", advice.unwrap_or_default()));
    }
    error.path = format!(".{name:.64}");
    Some(format!("{error}{}", advice.map(|it| format!("{it}; {HIDDEN}")).unwrap_or_default()))
}

/// `None` if the value has an object, because the fault is then in one of its fields.
fn advice(given: &Input<'_>, trial: &mut dyn FnMut(Input<'static>) -> Option<InputError>) -> Option<String> {
    let shown = given.to_json();
    if given.as_str().is_none() && shown.contains("\":") {
        return None;
    }
    for (before, after) in [("", ""), ("[", "]"), ("[[", "]]")] {
        for example in EXAMPLES.map(|it| [before, it, after].concat()) {
            if trial(Input::parse_owned(&example).ok()?).is_none_or(|it| it.missing.is_some()) {
                return Some(format!("; write it like {example}, not {shown:.60}"));
            }
        }
    }
    None
}
