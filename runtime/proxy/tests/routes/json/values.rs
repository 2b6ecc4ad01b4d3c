//! Types with each attribute of serde, and their values by seed.

use std::collections::{BTreeMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::num::NonZero;
use std::time::Duration;

use bytes::Bytes;
use serde::de::Error;
use serde::{Deserializer, Serializer};
use serde_json::{Value, json};
use synod::internal::wire::address::stable_hash;
use synod::prelude::*;

/// Like a UUID: a text in its readable form, and else bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Wire)]
#[wire(opaque)]
pub(crate) struct Id(u32);

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            to.serialize_str(&format!("{:08x}", self.0))
        } else {
            to.serialize_bytes(&self.0.to_be_bytes())
        }
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let number = if from.is_human_readable() {
            u32::from_str_radix(&String::deserialize(from)?, 16).ok()
        } else {
            Bytes::deserialize(from)?[..].try_into().ok().map(u32::from_be_bytes)
        };
        number.map(Self).ok_or_else(|| D::Error::custom("no id"))
    }
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
pub(crate) struct Unit;

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Blob {
    bytes: Bytes,
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(from = "Bytes", into = "Bytes")]
pub(crate) struct Converted(Vec<u8>);

impl From<Bytes> for Converted {
    fn from(bytes: Bytes) -> Self {
        Self(bytes.into())
    }
}

impl From<Converted> for Bytes {
    fn from(converted: Converted) -> Self {
        converted.0.into()
    }
}

/// Serde can read all of these from its buffer.
#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Leaves {
    #[serde(alias = "blob")]
    some_blob: Option<Blob>,
    converted: Converted,
    #[serde(rename = "text")]
    like_bytes: String,
    floats: (f32, f64),
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    by_number: BTreeMap<i16, bool>,
    by_pair: BTreeMap<(u8, bool), Bytes>,
    by_bytes: BTreeMap<Bytes, char>,
    by_option: BTreeMap<Option<String>, u64>,
    #[serde(skip)]
    skipped: u8,
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "UPPERCASE")]
pub(crate) enum Internal {
    Whole(Leaves),
    Fields {
        data: Bytes,
        count: u8,
        wait: Duration,
    },
    #[serde(other)]
    Other,
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(tag = "t", content = "c")]
pub(crate) enum Adjacent {
    Empty,
    Pair(Bytes, u8),
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Untagged {
    Whole(u8),
    Float(f64),
    Text { text: String },
    Data { data: Bytes },
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
pub(crate) struct Flat {
    #[serde(flatten)]
    leaves: Leaves,
    #[serde(flatten)]
    others: BTreeMap<String, Bytes>,
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) enum Item {
    Plain(Leaves),
    Opaque(#[wire(opaque)] Leaves),
    Internal(Internal),
    Adjacent(Adjacent),
    Untagged(Vec<Untagged>),
    Flat(Flat),
    Wide(i128, u128, BTreeMap<i128, NonZero<u8>>),
    Foreign { ids: HashSet<Id>, address: IpAddr, socket: Option<SocketAddr> },
    Slice(#[serde(with = "synod::wire::slice")] Bytes),
    Nested(Result<Unit, Value>),
    Float(f32),
    Time(Duration),
}

pub(super) type Key = (Id, IpAddr, f32, i128, Bytes);
/// An index refuses an address.
pub(super) type IndexKey = (Id, f32, i128, Bytes);

pub(super) struct Draws(pub(super) u64);

impl Draws {
    pub(super) fn index_key(&mut self) -> IndexKey {
        (Id(self.number() as u32), self.pick([0.1, -7.3]), self.wide(), self.bytes())
    }

    pub(super) fn items(&mut self) -> Vec<Item> {
        let fields =
            Internal::Fields { data: self.bytes(), count: 1, wait: Duration::from_nanos(self.number()) };
        let (pair, text) = (Adjacent::Pair(self.bytes(), 2), Untagged::Text { text: "0x01".to_owned() });
        let ids = (0..self.number() % 4).map(|_| Id(self.number() as u32)).collect();
        let address = self.address();
        vec![
            Item::Plain(self.leaves()),
            Item::Opaque(self.leaves()),
            Item::Internal(Internal::Whole(self.leaves())),
            Item::Internal(self.pick([fields, Internal::Other])),
            Item::Adjacent(self.pick([pair, Adjacent::Empty])),
            Item::Untagged(vec![
                Untagged::Whole(1),
                Untagged::Float(1.0),
                text,
                Untagged::Data { data: self.bytes() },
            ]),
            Item::Flat(Flat { leaves: self.leaves(), others: [("more".to_owned(), self.bytes())].into() }),
            Item::Wide(self.wide(), self.wide().cast_unsigned(), [(self.wide(), NonZero::<u8>::MIN)].into()),
            Item::Foreign { ids, address, socket: self.pick([None, Some((address, 80).into())]) },
            Item::Slice(self.bytes()),
            Item::Nested(self.pick([Ok(Unit), Err(json!({ "Ok": ["0x01", 1.0] }))])),
        ]
    }

    fn leaves(&mut self) -> Leaves {
        let (blob, float) = (Blob { bytes: self.bytes() }, f32::from_bits(self.number() as u32 >> 2));
        let wide = f64::from_bits(self.number() >> 2);
        Leaves {
            some_blob: self.pick([None, Some(blob)]),
            converted: self.bytes().into(),
            like_bytes: self.pick(["0x01ff", "NaN", "é"]).to_owned(),
            floats: (
                self.pick([float, 0.1, f32::INFINITY]),
                self.pick([wide, -wide, 3.0, f64::NEG_INFINITY]),
            ),
            by_number: (0..self.number() % 3).map(|_| (self.number() as i16, true)).collect(),
            by_pair: (0..self.number() % 3).map(|at| ((at as u8, false), self.bytes())).collect(),
            by_bytes: [(self.bytes(), 'ü')].into(),
            by_option: [(self.pick([None, Some("null".to_owned())]), self.number())].into(),
            skipped: 0,
        }
    }

    fn wide(&mut self) -> i128 {
        self.pick([-5, 7, i128::MIN, i128::MAX, u64::MAX.into()])
    }

    fn address(&mut self) -> IpAddr {
        let byte = self.number() as u8;
        self.pick([[byte; 4].into(), [byte; 16].into()])
    }

    fn bytes(&mut self) -> Bytes {
        (0..self.number() % 4).map(|_| self.number() as u8).collect()
    }

    fn pick<T: Clone, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices[self.number() as usize % N].clone()
    }

    fn number(&mut self) -> u64 {
        self.0 = stable_hash(&self.0.to_le_bytes()).rotate_left(29);
        self.0
    }
}
