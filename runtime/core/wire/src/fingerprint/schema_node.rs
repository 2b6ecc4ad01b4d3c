//! [`SchemaNode`]: the structure of a stored type, as a tree and as indented text.
//!
//! Clusters and the repositories of users keep the text. So a form never changes its meaning, and readers accept unknown ones.

use std::fmt;

/// The form of a part that cannot be traced.
pub const UNCHECKED: &str = "unchecked";
/// A part of the type name of each visitor that serde derives.
pub const DERIVED_VISITOR: &str = "::__Visitor";
const DEPTH_MAX: usize = 64;

/// A type, or a part of one. Two are equal if their texts are.
#[derive(Clone, Debug, Eq)]
pub struct SchemaNode {
    /// A bar separates the aliases of a field or variant.
    pub name: String,
    /// Such as `u32` or `struct`. A hand-written visitor adds its type, as in `bytes of Uuid`.
    pub form: String,
    pub presence: FieldPresence,
    pub parts: Vec<Self>,
    /// A name that serde accepts for the field or variant. The text lacks it, so it is empty after `parse`.
    pub(super) serde_name: &'static str,
    /// The same for the type name of its visitor.
    pub(super) visitor: &'static str,
}

/// Whether a stored value may lack a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldPresence {
    Required,
    Default,
    Unknown,
}

impl SchemaNode {
    pub fn new(name: &str, form: &str, parts: Vec<Self>) -> Self {
        Self {
            name: name.to_owned(),
            form: form.to_owned(),
            presence: FieldPresence::Required,
            parts,
            serde_name: "",
            visitor: "",
        }
    }

    /// A name from a program, without the signs that the text uses.
    pub fn escaped(name: &str) -> String {
        name.escape_default().to_string().replace(' ', "\\u{20}").replace('|', "\\u{7c}")
    }

    /// The trees in a text.
    pub fn parse(text: &str) -> Option<Vec<Self>> {
        let mut roots = Vec::<Self>::new();
        for line in text.lines().filter(|line| !line.is_empty()) {
            let (content, mut siblings) = (line.trim_start_matches("  "), &mut roots);
            for _ in 0..Some((line.len() - content.len()) / 2).filter(|depth| *depth <= DEPTH_MAX)? {
                siblings = &mut siblings.last_mut()?.parts;
            }
            let (name, rest) = content.split_once(": ")?;
            let all = [FieldPresence::Default, FieldPresence::Unknown, FieldPresence::Required];
            let (form, presence) = all.iter().find_map(|it| Some((rest.strip_suffix(it.suffix())?, *it)))?;
            siblings.push(Self { presence, ..Self::new(name, form, Vec::new()) });
        }
        Some(roots)
    }

    /// The first word of its form.
    pub fn base(&self) -> &str {
        self.form.split(' ').next().unwrap_or_default()
    }

    /// Whether a hand-written visitor reads it, which may accept other forms too.
    pub fn is_custom(&self) -> bool {
        self.form.contains(" of ")
    }

    /// False for a struct such as `SystemTime`, whose fields only make sense together.
    pub(super) fn is_derived_struct(&self) -> bool {
        self.base() == "struct" && self.visitor.contains(DERIVED_VISITOR)
    }

    /// The type inside its options and newtypes.
    pub fn unwrapped(&self) -> &Self {
        self.parts
            .first()
            .filter(|_| matches!(self.base(), "option" | "newtype"))
            .map_or(self, Self::unwrapped)
    }

    /// The part that has one of these names.
    pub fn part(&self, names: &str) -> Option<&Self> {
        self.parts.iter().find(|part| names.split('|').any(|name| part.has_name(name)))
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.name.split('|').any(|own| own == name)
    }

    /// For an integer: whether it has a sign, and the bits of its magnitude.
    pub(crate) fn integer(&self) -> Option<(bool, u8)> {
        let (sign, bits) = self.base().split_at_checked(1).filter(|(sign, _)| matches!(*sign, "i" | "u"))?;
        Some((sign == "i", bits.parse::<u8>().ok()?.checked_sub(u8::from(sign == "i"))?))
    }

    /// Whether both are integers, and this one lacks some values of the other.
    pub(crate) fn is_narrower_than(&self, other: &Self) -> bool {
        self.integer().zip(other.integer()).is_some_and(|(own, other)| own.1 < other.1 || (other.0 && !own.0))
    }

    fn write(&self, indent: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}{}: {}{}", "  ".repeat(indent), self.name, self.form, self.presence.suffix())?;
        self.parts.iter().try_for_each(|part| part.write(indent + 1, f))
    }
}

impl PartialEq for SchemaNode {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
            && self.form == other.form
            && self.presence == other.presence
            && self.parts == other.parts
    }
}

impl fmt::Display for SchemaNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(0, f)
    }
}

impl FieldPresence {
    const fn suffix(self) -> &'static str {
        match self {
            Self::Required => "",
            Self::Default => ", default",
            Self::Unknown => ", default unchecked",
        }
    }
}
