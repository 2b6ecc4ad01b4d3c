//! [`StateVersion`]: the number of an entity's version, and the tag that stores it. `rebuild` reads tagged records.

use std::any::Any;

use bytes::Bytes;
use synod_wire::{
    DefaultFn, ExaminedType, ProgramValue, Rewriter, StoredJson, StructFinder, StructUpgrade, TraceFn,
};

/// Begins a state or an event from version 2 on. The number follows. MessagePack never uses this byte, so release 0.2.0 refuses the value.
const TAG: u8 = 0xC1;

/// The version of an entity's state and events. A host refuses an entity to which a later version has written.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::entities::{Entity, StateVersion};
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct CartV1(Vec<String>);
///
/// impl Entity for CartV1 {
///     type Event = String;
///
///     fn apply(&mut self, item: String) {
///         self.0.push(item);
///     }
/// }
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Cart(Vec<(String, u32)>);
///
/// impl From<CartV1> for Cart {
///     fn from(old: CartV1) -> Self {
///         Self(old.0.into_iter().map(|item| (item, 1)).collect())
///     }
/// }
///
/// impl Entity for Cart {
///     type Event = String;
///     const STATE_VERSION: StateVersion<Self> = StateVersion::after::<CartV1>();
///
///     fn apply(&mut self, item: String) {
///         self.0.push((item, 1));
///     }
/// }
/// ```
pub struct StateVersion<E> {
    pub(crate) number: u8,
    pub(crate) previous: Option<PreviousVersion<E>>,
}

/// Reads what earlier versions stored.
pub(crate) struct PreviousVersion<E> {
    pub(super) state: RebuildFn<E>,
    /// Gives an event in the bytes of this version, without a tag.
    pub(super) event: fn(&[u8]) -> Result<Bytes, String>,
    /// Converts a state that has no tag, as in a workflow.
    pub(super) inferred: fn(&[u8]) -> Option<E>,
    pub(super) upgrade: StructUpgrade,
    /// The oldest first.
    pub(super) types: fn() -> Vec<VersionTypes>,
}

/// The stored types of one version.
#[derive(Clone, Copy)]
pub(crate) struct VersionTypes {
    pub(crate) state: TraceFn,
    pub(crate) default: DefaultFn,
    pub(crate) event: ExaminedType,
    pub(crate) removed: &'static [&'static str],
    pub(crate) apply_hashes: &'static [(&'static str, u32)],
    pub(crate) finder: StructFinder,
    pub(crate) rewriter: Rewriter,
    pub(crate) json: StoredJson,
    pub(crate) read_event: ReadEventFn,
    /// Exchanges two states.
    pub(crate) swap: fn(&mut dyn Any, &mut dyn Any),
    /// `None` for the first version.
    pub(crate) upgrade: Option<StructUpgrade>,
}

/// Reads a stored event of this version or an earlier one.
pub(crate) type ReadEventFn = fn(&[u8]) -> Option<Box<dyn ProgramValue>>;

type RebuildFn<E> = fn(Option<&[u8]>, &mut dyn Iterator<Item = &[u8]>) -> Rebuilt<E>;

/// A state, and a stored field or variant that its type does not know.
pub(super) type Rebuilt<E> = Result<(E, Option<String>), String>;

impl<E> StateVersion<E> {
    /// Version 1, which an entity has unless it declares another.
    pub const FIRST: Self = Self { number: 1, previous: None };

    pub(crate) fn tagged(&self, value: Bytes) -> Bytes {
        if self.number == 1 { value } else { [&[TAG, self.number], &value[..]].concat().into() }
    }
}

/// The version of a stored state or event, and its value.
pub(crate) const fn untagged(stored: &[u8]) -> (u8, &[u8]) {
    match stored {
        [TAG, number, value @ ..] => (*number, value),
        _ => (1, stored),
    }
}
