//! Decides whether a message would run without one of its arguments, because its receiver does not know that parameter.
//!
//! Only the outermost fields count. [`renamed_fields`](super::renamed_fields) examines stored values at any depth.

use bytes::Bytes;

use super::probe::{Edit, Rewriter, edited, entries, is_empty, is_map, rename, text};
use super::tokens::NIL;
use super::unknown_fields::{GARBAGE, is_alike};

/// Maximum number of unknown fields that are probed. Each probe reads and writes the whole message.
const SUSPECTS_MAX: usize = 8;

/// Who has written a message. That decides which unknown fields its receiver may drop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum MessageSource {
    /// A running program, whose caller gets the refusal. Only an empty field is dropped.
    Node,
    /// A client of HTTP, which may send more than the program needs. A field is dropped unless a parameter is missing.
    Json,
    /// A send, reminder, job or workflow, which cannot change any more. It has the rule of JSON.
    Stored,
}

/// A field of a message that its receiver would drop.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LostArgument {
    #[error(
        "its receiver does not know the parameter {name:?}: finish the deploy that adds it, or list it in REMOVED"
    )]
    Unknown { name: String },
    #[error(
        "it has the unknown field {name:?} and lacks {missing:?}, which may be the same one: \
         correct the name, add an alias, or list {name:?} in REMOVED"
    )]
    Renamed { name: String, missing: String },
}

/// An entry of a message.
struct Argument<'a> {
    name: &'a str,
    key: &'a [u8],
    value: &'a [u8],
}

impl LostArgument {
    pub fn name(&self) -> &str {
        let (Self::Unknown { name } | Self::Renamed { name, .. }) = self;
        name
    }
}

/// Checks a message whose nesting is checked. Names in `removed` may be lost. A message that its type cannot read passes.
pub fn check_parameters(
    message: &[u8],
    source: MessageSource,
    removed: &[&str],
    rewriter: Rewriter,
) -> Result<(), LostArgument> {
    if !is_map(message) {
        return Ok(());
    }
    let declared = match rewriter.outermost() {
        Some(declaration) if declaration.is_enum => return Ok(()),
        Some(declaration) => declaration.names,
        // Serde hides the names of a type with `flatten` or `tag`.
        None => &[],
    };
    let may_be_lost =
        |it: &Argument<'_>| !declared.contains(&it.name) && !removed.contains(&it.name) && it.value != [NIL];
    if !arguments(message).any(|it| may_be_lost(&it)) {
        return Ok(());
    }
    let Some(read) = rewriter.rewrite(message) else { return Ok(()) };
    let is_changed_by =
        |edit: Edit| Some(!is_alike(&rewriter.rewrite(&edited(message, vec![edit]))?.bytes, &read.bytes));

    let given = sorted_names(message);
    let mut written = sorted_names(&read.bytes);
    let is_written = |name: &str| written.binary_search(&name).is_ok();
    let known_count = given.iter().filter(|name| declared.contains(*name) || is_written(name)).count();
    let unknown = || arguments(message).filter(|it| may_be_lost(it) && !is_written(it.name));
    let filled_first =
        unknown().filter(|it| !is_empty(it.value)).chain(unknown().filter(|it| is_empty(it.value)));
    let suspects = Vec::from_iter(filled_first.take(SUSPECTS_MAX));

    // A field with `skip_deserializing` is no parameter.
    written.retain(|name| declared.is_empty() || declared.contains(name));
    let is_absent = |name: &&str| given.binary_search(name).is_err();
    // The count tells a parameter that is missing from one that was given under an alias.
    let missing = written.iter().copied().find(is_absent).filter(|_| written.len() > known_count);
    let parameters: &[&str] = if declared.is_empty() { &written } else { declared };

    for Argument { name, key, value } in suspects {
        let garbage = (value.as_ptr().addr(), Some(Bytes::from_static(GARBAGE)));
        if declared.is_empty() && is_changed_by(garbage) != Some(false) {
            continue;
        }
        let takes_value = |own: &&str| is_changed_by(rename(key, own)) == Some(true);
        let successor = parameters.iter().copied().filter(is_absent).find(takes_value);
        if let Some(missing) = successor.or(missing.filter(|_| !is_empty(value))) {
            return Err(LostArgument::Renamed { name: name.to_owned(), missing: missing.to_owned() });
        }
        if source == MessageSource::Node && !is_empty(value) {
            return Err(LostArgument::Unknown { name: name.to_owned() });
        }
    }
    Ok(())
}

fn arguments(message: &[u8]) -> impl Iterator<Item = Argument<'_>> {
    entries(message).filter_map(|(key, value)| Some(Argument { name: text(key)?, key, value }))
}

fn sorted_names(message: &[u8]) -> Vec<&str> {
    let mut names = Vec::from_iter(arguments(message).map(|it| it.name));
    names.sort_unstable();
    names
}
