//! Reads the stored state and events of an entity through its versions, and refuses what this program may misread.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::{
    ExaminedType, Rewriter, StoredJson, StructFinder, StructUpgrade, check_names, decode, encode_named,
    has_wide_header, probe_type, unknown_in,
};

use crate::model::entity::{Entity, encoded};
use crate::model::state_version::{PreviousVersion, Rebuilt, StateVersion, VersionTypes, untagged};
use crate::persistence::starting_state::{is_default, may_be_start};

impl<E: Entity> StateVersion<E> {
    /// The version that follows `P`. Maximum 255 versions.
    ///
    /// `P` applies the events that it stored, and `From` converts the resulting state. That happens at each wake until the state is saved, so
    /// it may depend only on the old state. Old events are converted only for projections.
    ///
    /// A state with named fields is also converted in the arguments, step results and signals of its pool's workflows. It has no number there,
    /// and counts as the newest version that reads it and knows all its fields. So rename a field whose meaning changes.
    #[must_use]
    pub const fn after<P: Entity + Into<E>>() -> Self
    where
        P::Event: Into<E::Event>,
    {
        let previous = PreviousVersion {
            state: |saved, events| {
                rebuilt::<P>(saved, events).map(|(state, unknown)| (state.into(), unknown))
            },
            event: |stored| {
                encoded::<E::Event>(&event_of::<P>(stored)?.into()).map_err(|cause| cause.to_string())
            },
            inferred: |bytes| read_fully::<P>(bytes).or_else(|| read_earlier::<P>(bytes)).map(Into::into),
            upgrade: StructUpgrade { finder: StructFinder::of::<E>(), convert: converted::<E> },
            types: versions_of::<P>,
        };
        Self {
            number: P::STATE_VERSION.number.checked_add(1).expect("at most 255 versions"),
            previous: Some(previous),
        }
    }
}

/// The types of an entity's versions, the oldest first.
pub(super) fn versions_of<E: Entity>() -> Vec<VersionTypes> {
    let mut all = E::STATE_VERSION.previous.map_or_else(Vec::new, |previous| (previous.types)());
    let upgrade = E::STATE_VERSION.previous.map(|previous| previous.upgrade);
    all.push(VersionTypes {
        state: probe_type::<E>,
        default: || encode_named(&E::default(), None),
        event: ExaminedType::of::<E::Event>(),
        removed: E::REMOVED,
        apply_hashes: E::APPLY_HASHES,
        finder: StructFinder::of::<E>(),
        rewriter: Rewriter::of::<E>(),
        json: StoredJson::of::<E>(),
        read_event: |stored| Some(Box::new(event_of::<E>(stored).ok()?)),
        swap: |one, other| {
            let (Some(one), Some(other)) = (one.downcast_mut::<E>(), other.downcast_mut::<E>()) else {
                unreachable!("both states have the type of their kind")
            };
            std::mem::swap(one, other);
        },
        upgrade,
    });
    all
}

/// The state that a saved state and its events give.
pub(super) fn rebuilt<E: Entity>(
    saved: Option<&[u8]>,
    events: &mut dyn Iterator<Item = &[u8]>,
) -> Rebuilt<E> {
    let (StateVersion { number, previous }, mut events) = (E::STATE_VERSION, events.peekable());
    let is_earlier = |stored: &&[u8]| untagged(stored).0 < number;
    let previous = previous.filter(|_| saved.as_ref().or(events.peek()).is_some_and(is_earlier));
    let (mut state, mut unknown) = match (previous, saved) {
        (Some(previous), _) => {
            (previous.state)(saved, &mut std::iter::from_fn(|| events.next_if(is_earlier)))?
        }
        (None, Some(saved)) => {
            saved_state(saved).map_err(|error| format!("its state cannot be read: {error}"))?
        }
        (None, None) => (E::default(), None),
    };
    for stored in events {
        let (event, lost) =
            read(stored, number, E::REMOVED).map_err(|error| format!("an event cannot be read: {error}"))?;
        unknown = unknown.or(lost);
        state.apply(event);
    }
    Ok((state, unknown))
}

/// A saved state of this version. An entity that began with the present `Default` gets its fields with `#[serde(skip)]` from there.
fn saved_state<E: Entity>(saved: &[u8]) -> Rebuilt<E> {
    let bytes = of_version(saved, E::STATE_VERSION.number)?;
    if may_be_start(bytes) {
        let default = E::default();
        if encoded(&default).is_ok_and(|it| is_default(bytes, &it)) {
            return Ok((default, None));
        }
    }
    read(saved, E::STATE_VERSION.number, E::REMOVED)
}

/// A stored event of this version or an earlier one.
pub(crate) fn event_of<E: Entity>(stored: &[u8]) -> Result<E::Event, String> {
    let StateVersion { number, previous } = E::STATE_VERSION;
    match previous.filter(|_| untagged(stored).0 < number) {
        Some(previous) => decode(&(previous.event)(stored)?, usize::MAX).map_err(|error| error.to_string()),
        None => read(stored, number, E::REMOVED).map(|(event, _)| event),
    }
}

/// A stored value of the version `own`.
pub(super) fn read<T: Serialize + DeserializeOwned>(stored: &[u8], own: u8, removed: &[&str]) -> Rebuilt<T> {
    let bytes = of_version(stored, own)?;
    let value = decode(bytes, usize::MAX).map_err(|error| error.to_string())?;
    let unknown = unknown_in(bytes, &value, removed);
    // Releases up to 0.2.0 wrote no wide header. Their records may hold fields that were removed long ago, and have to open.
    if unknown.is_some() && has_wide_header(bytes) {
        check_names(bytes, removed, Rewriter::of::<T>())?;
    }
    Ok((value, unknown))
}

fn of_version(stored: &[u8], own: u8) -> Result<&[u8], String> {
    let (number, bytes) = untagged(stored);
    if number != own {
        return Err(format!(
            "it has version {number}, and this program has version {own}: run the version that wrote it"
        ));
    }
    Ok(bytes)
}

/// An untagged state in the bytes of this version. `None` unless it is of an earlier one.
fn converted<E: Entity>(bytes: &[u8]) -> Option<Bytes> {
    if read_fully::<E>(bytes).is_some() {
        return None;
    }
    encode_named(&read_earlier::<E>(bytes)?, None)
}

fn read_earlier<E: Entity>(bytes: &[u8]) -> Option<E> {
    (E::STATE_VERSION.previous?.inferred)(bytes)
}

/// An untagged state, if this version knows all its fields.
fn read_fully<E: Entity>(bytes: &[u8]) -> Option<E> {
    // A client may have sent it, and only this read limits the memory.
    Rewriter::of::<E>().rewrite(bytes)?;
    let (state, unknown) = read::<E>(bytes, 1, E::REMOVED).ok()?;
    unknown.is_none().then_some(state)
}
