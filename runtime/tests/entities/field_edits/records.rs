//! The versions of one struct, with real derives. One enum holds them all, so that a single kind of entities can store each.
//!
//! Programs write the fields `a`, `b` and `c`. The others keep their defaults.

use serde::{Deserializer, Serializer};
use synod::prelude::*;

/// The value of a field as a number. An empty one is 0.
trait Number {
    fn of(number: u64) -> Self;
    fn number(&self) -> u64;
}

macro_rules! numbers {
    ($($ty:ty),*) => {$(
        impl Number for $ty {
            fn of(number: u64) -> Self {
                if number == 0 { Self::default() } else { number.to_string().parse().unwrap() }
            }

            fn number(&self) -> u64 {
                self.to_string().parse().unwrap_or_default()
            }
        }
    )*};
}

numbers!(u32, u64, f64, String);

impl<T: Number> Number for Option<T> {
    fn of(number: u64) -> Self {
        (number > 0).then(|| T::of(number))
    }

    fn number(&self) -> u64 {
        self.as_ref().map_or(0, T::number)
    }
}

/// The number after a field is its value in `Default`.
macro_rules! records {
    ($($(#[$outer:meta])* $name:ident { $($(#[$inner:meta])* $field:ident: $ty:ty = $default:literal),* })*) => {
        $(
            #[derive(Clone, Serialize, Deserialize)]
            $(#[$outer])*
            pub(super) struct $name {
                $($(#[$inner])* $field: $ty),*
            }

            impl Default for $name {
                fn default() -> Self {
                    Self { $($field: Number::of($default)),* }
                }
            }
        )*

        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Shape {
            $($name),*
        }

        #[derive(Clone)]
        pub(super) enum Record {
            $($name($name)),*
        }

        impl Shape {
            pub(super) const ALL: &[Self] = &[$(Self::$name),*];

            pub(super) fn default_record(self) -> Record {
                match self {
                    $(Self::$name => Record::$name($name::default())),*
                }
            }

            pub(super) fn read<'de, D: Deserializer<'de>>(self, input: D) -> Result<Record, D::Error> {
                match self {
                    $(Self::$name => $name::deserialize(input).map(Record::$name)),*
                }
            }
        }

        impl Record {
            pub(super) fn fields(&self) -> Vec<(&'static str, u64)> {
                match self {
                    $(Self::$name(it) => vec![$((plain(stringify!($field)), it.$field.number())),*]),*
                }
            }

            /// Ignores a field that it lacks.
            pub(super) fn set(&mut self, field: &str, number: u64) {
                match self {
                    $(Self::$name(it) => {
                        $(if field == plain(stringify!($field)) {
                            it.$field = Number::of(number);
                        })*
                    }),*
                }
            }
        }

        impl Serialize for Record {
            fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
                match self {
                    $(Self::$name(it) => it.serialize(output)),*
                }
            }
        }
    };
}

records! {
    Base { a: u32 = 0, #[serde(default)] b: u32 = 0, #[serde(default)] d: u32 = 0 }
    Reordered { #[serde(default)] d: u32 = 0, #[serde(default)] b: u32 = 0, a: u32 = 0 }
    Removed { a: u32 = 0, #[serde(default)] d: u32 = 0 }
    Renamed { a: u32 = 0, #[serde(default)] c: u32 = 0, #[serde(default)] d: u32 = 0 }

    Added { a: u32 = 0, #[serde(default)] b: u32 = 0, #[serde(default)] c: u32 = 0, #[serde(default)] d: u32 = 0 }
    AddedSeven {
        a: u32 = 0,
        #[serde(default)] b: u32 = 0,
        #[serde(default = "seven")] c: u32 = 7,
        #[serde(default)] d: u32 = 0
    }
    AddedWithTwoDefaults {
        a: u32 = 0,
        #[serde(default)] b: u32 = 0,
        #[serde(default)] c: u32 = 7,
        #[serde(default)] d: u32 = 0
    }
    AddedWithoutDefault { a: u32 = 0, #[serde(default)] b: u32 = 0, c: u32 = 0, #[serde(default)] d: u32 = 0 }

    OtherDefault { a: u32 = 0, #[serde(default)] b: u32 = 0, #[serde(default)] d: u32 = 7 }
    OtherSerdeDefault { a: u32 = 0, #[serde(default)] b: u32 = 0, #[serde(default = "seven")] d: u32 = 0 }
    Unwritten { a: u32 = 0, #[serde(default, skip_serializing)] b: u32 = 0, #[serde(default)] d: u32 = 0 }
    Skipped { a: u32 = 0, #[serde(skip)] b: u32 = 0, #[serde(default)] d: u32 = 0 }

    Sparse { a: u32 = 0, #[serde(default)] b: u32 = 0, #[serde(default, skip_serializing_if = "is_zero")] d: u32 = 0 }
    SparseAdded {
        a: u32 = 0,
        #[serde(default)] b: u32 = 0,
        #[serde(default)] c: u32 = 0,
        #[serde(default, skip_serializing_if = "is_zero")] d: u32 = 0
    }
    SparseOtherSerdeDefault {
        a: u32 = 0,
        #[serde(default)] b: u32 = 0,
        #[serde(default = "seven", skip_serializing_if = "is_zero")] d: u32 = 0
    }

    Wider { a: u32 = 0, #[serde(default)] b: u64 = 0, #[serde(default)] d: u32 = 0 }
    Float { a: u32 = 0, #[serde(default)] b: f64 = 0, #[serde(default)] d: u32 = 0 }
    Text { a: u32 = 0, #[serde(default)] b: String = 0, #[serde(default)] d: u32 = 0 }
    Optional { a: u32 = 0, #[serde(default)] b: Option<u32> = 0, #[serde(default)] d: u32 = 0 }

    // Events that set some fields. `SetA` also stands wherever the edited struct does not.
    SetA { new_a: Option<u64> = 0 }
    SetAb { new_a: Option<u64> = 0, new_b: Option<u64> = 0 }
    SetAc { new_a: Option<u64> = 0, new_c: Option<u64> = 0 }
    SetAbc { new_a: Option<u64> = 0, new_b: Option<u64> = 0, new_c: Option<u64> = 0 }
}

impl Shape {
    /// The versions of the edited struct.
    pub(super) fn edited() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().take_while(|it| *it != Self::SetA)
    }

    pub(super) fn has(self, field: &str) -> bool {
        self.default_record().fields().iter().any(|(name, _)| *name == field)
    }

    /// The event that can set its fields.
    pub(super) fn setter(self) -> Self {
        match (self.has("b"), self.has("c")) {
            (false, false) => Self::SetA,
            (true, false) => Self::SetAb,
            (false, true) => Self::SetAc,
            (true, true) => Self::SetAbc,
        }
    }
}

/// The name of the field that an event's field sets.
fn plain(field: &str) -> &str {
    field.trim_start_matches("new_")
}

const fn seven() -> u32 {
    7
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}
