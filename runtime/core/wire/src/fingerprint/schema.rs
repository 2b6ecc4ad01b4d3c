//! The fingerprint of a type's structure on the wire. Types with equal ones may exchange compact arrays.
//!
//! The fingerprint is of the structure (field and variant names, types, order), not of the type's own name. Nothing here
//! encodes.

use std::marker::PhantomData;

use super::json_type::{JsonType, JsonTypeFn};

/// A type whose structure is known. Derive it.
#[diagnostic::on_unimplemented(
    message = "the wire form of `{Self}` is not known",
    label = "has no `Wire`",
    note = "write `#[derive(Wire)]` on it; for a foreign type write `#[wire(opaque)]` on the field, which makes every struct around \
            it travel as a named map",
    note = "for a type of `uuid`, `chrono`, `time`, `jiff` or `rust_decimal`, turn on the feature of that name in synod or synod-app",
    note = "a parameter of the type `Principal` needs `#[caller]`; elsewhere, use its `id()`"
)]
pub trait Wire {
    /// Whether the type is a `Result`, whose `Err` aborts a transaction.
    #[doc(hidden)]
    const IS_STD_RESULT: bool = false;
    /// For an `AskError`, or a `Result` with one: sets its outcome to unknown.
    #[doc(hidden)]
    const MARK_UNKNOWN: Option<fn(&mut Self)> = None;

    /// Tells `schema` the structure, member by member.
    fn describe(schema: &mut Schema);

    /// The source of its JSON schema.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    fn wire_json_type() -> JsonType {
        JsonType::Any
    }
}

/// Lets a macro name the [`JsonType`] of a type that may lack [`Wire`]: the inherent constant hides that of [`WithoutWire`].
pub struct WireProbe<T>(PhantomData<T>);

impl<T: Wire> WireProbe<T> {
    /// That of `T`.
    pub const JSON_TYPE: JsonTypeFn = T::wire_json_type;
}

/// The fallback of [`WireProbe`].
pub trait WithoutWire {
    /// Any value.
    const JSON_TYPE: JsonTypeFn = || JsonType::Any;
}

impl<T> WithoutWire for WireProbe<T> {}

/// A type with a name on the wire, which makes it a message.
///
/// A message without a name is refused by the compiler, which says what to write:
///
/// ```compile_fail,E0277
/// use synod::prelude::*;
///
/// #[derive(Message, Wire, Serialize, Deserialize)]
/// #[rtype(result = "()")]
/// struct Nameless;
///
/// interface!(Desk = "desk" { Nameless });
/// ```
///
/// So are two messages of an interface with one name, since the name alone says whose handler runs:
///
/// ```compile_fail,E0080
/// use synod::prelude::*;
///
/// #[derive(Message, Wire, Serialize, Deserialize)]
/// #[rtype(result = "()")]
/// #[wire(id = "desk.Clear")]
/// struct Clear;
///
/// #[derive(Message, Wire, Serialize, Deserialize)]
/// #[rtype(result = "()")]
/// #[wire(id = "desk.Clear")]
/// struct Look;
///
/// interface!(Desk = "desk" { Clear, Look });
/// ```
#[diagnostic::on_unimplemented(
    message = "the message `{Self}` has no id on the wire",
    label = "has no `#[wire(id = \"…\")]`",
    note = "write `#[wire(id = \"interface.Message\")]` beside its `#[derive(Wire)]`: the id stays when the type is renamed or moved"
)]
pub trait WireId: Wire {
    /// The stable id.
    const ID: &'static str;
    /// Whether the message is of an entity's method without `&mut`, or an `#[actor]` lists it in `reads(…)`.
    #[doc(hidden)]
    const IS_READ: bool = false;
}

/// Whether the id at `position` differs from all before it. `interface!` asks, while it is compiled.
#[doc(hidden)]
#[must_use]
pub const fn is_first(ids: &[&str], position: usize) -> bool {
    let mut before = 0;
    while before < position {
        if is_same(ids[before].as_bytes(), ids[position].as_bytes()) {
            return false;
        }
        before += 1;
    }
    true
}

/// Equality, which slices do not offer to constants.
const fn is_same(one: &[u8], other: &[u8]) -> bool {
    let mut at = 0;
    while at < one.len() && at < other.len() && one[at] == other[at] {
        at += 1;
    }
    at == one.len() && at == other.len()
}

/// The structure of a type, summed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Equal for equal structures.
    pub fingerprint: u64,
    /// Whether the structure is known completely, so that arrays are safe.
    pub compact: bool,
}

/// Takes down the structure of one type.
pub struct Schema {
    hash: u64,
    compact: bool,
    has_caller: bool,
    /// The types that are being described, outermost first: a type that contains itself is told by its distance.
    open: Vec<&'static str>,
}

/// Deeper than any honest type; a type that grows with its own nesting would never end.
const DEPTH_LIMIT: usize = 64;

impl Schema {
    /// The shape of `T`.
    #[must_use]
    pub fn of<T: Wire + ?Sized>() -> Shape {
        let mut schema = Self::new();
        T::describe(&mut schema);
        schema.shape()
    }

    pub(crate) const fn new() -> Self {
        Self { hash: 0xCBF2_9CE4_8422_2325, compact: true, has_caller: false, open: Vec::new() }
    }

    /// Whether a parameter with `#[caller]` is part of the type that `describe` tells.
    #[doc(hidden)]
    pub fn has_caller(describe: fn(&mut Self)) -> bool {
        let mut schema = Self::new();
        describe(&mut schema);
        schema.has_caller
    }

    /// Such a parameter.
    #[doc(hidden)]
    pub fn caller(&mut self) {
        self.has_caller = true;
        self.word("caller");
    }

    /// What has been taken down.
    pub(crate) const fn shape(&self) -> Shape {
        Shape { fingerprint: self.hash, compact: self.compact }
    }

    /// The shape of a message and its answer together.
    #[must_use]
    pub fn of_call<M: Wire, R: Wire>() -> Shape {
        Self::of::<(M, R)>()
    }

    /// One word of the structure: a field, a variant, a primitive.
    pub fn word(&mut self, word: &str) {
        for &byte in word.as_bytes().iter().chain(&[0]) {
            self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3);
        }
    }

    /// A member of type `T`.
    pub fn member<T: Wire + ?Sized>(&mut self) {
        T::describe(self);
    }

    /// A part of which nothing is known: the type travels as a named map.
    pub fn opaque(&mut self) {
        self.compact = false;
        self.word("?");
    }

    /// A type that may contain itself; `members` tells the rest unless the type is already being described.
    pub fn composite<T: ?Sized>(&mut self, members: impl FnOnce(&mut Self)) {
        if self.begin_composite(std::any::type_name::<T>()) {
            members(self);
            self.word("}");
            self.open.pop();
        }
    }

    /// Gives whether the members follow.
    fn begin_composite(&mut self, name: &'static str) -> bool {
        if let Some(position) = self.open.iter().rposition(|open| *open == name) {
            let distance = self.open.len() - position;
            self.word(&format!("^{distance}"));
        } else if self.open.len() == DEPTH_LIMIT {
            self.opaque();
        } else {
            self.open.push(name);
            self.word("{");
            return true;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn fingerprints_are_those_of_earlier_versions() {
        let shape = Schema::of::<(String, Option<Bytes>, Result<u64, Vec<i8>>)>();
        assert_eq!(shape, Shape { fingerprint: 572_461_234_795_947_992, compact: true });
    }

    #[test]
    fn an_id_is_the_first_of_its_kind_or_not() {
        let ids = ["a.Get", "a.Gets", "a.Ge", "a.Get", "", ""];
        let first: Vec<bool> = (0..ids.len()).map(|position| is_first(&ids, position)).collect();
        assert_eq!(first, [true, true, true, false, true, false]);
    }

    #[test]
    fn structures_that_differ_have_other_fingerprints() {
        let shapes = [
            Schema::of::<(u8, u16)>(),
            Schema::of::<(u16, u8)>(),
            Schema::of::<((u8,), u16)>(),
            Schema::of::<Vec<(u8, u16)>>(),
            Schema::of::<Option<(u8, u16)>>(),
            Schema::of::<[u8; 2]>(),
            Schema::of::<[u8; 3]>(),
        ];
        for (position, shape) in shapes.iter().enumerate() {
            assert!(!shapes[..position].contains(shape), "number {position}");
        }
        assert_eq!(Schema::of::<Box<u8>>(), Schema::of::<u8>(), "what MessagePack writes alike is alike");
    }
}
