//! [`StoredJson`]: the strict JSON of a state or row. Such a type has no `Wire`, and so no schema for a `JsonCodec`.

use std::any::{Any, TypeId};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::encoding::codec::{Encodable, encode_body, encode_named_in};
use crate::encoding::json_reading::JsonReading;
use crate::encoding::map_order::unordered_hash;
use crate::encoding::probe::Rewriter;
use crate::encoding::scan::{check, check_nesting, has_hollow, parts};
use crate::encoding::tokens::{Scalar, Token, Tokens};
use crate::encoding::unknown_fields::unknown_name;
use crate::encoding::value_error::Error;
use crate::encoding::value_reader::ValueReader;
use crate::form::JsonForm;
use crate::json::codec::{MEMORY_BYTES_MAX, reader_of};
use crate::json::input::exactness::{check_exact, convert_as_written, is_kept};
use crate::json::input::parser::OBJECTS_MAX;
use crate::json::input::reader::read_input;
use crate::json::input::refusal::InputError;
use crate::json::input::tree::Input;
use crate::json::type_guessing::guessed_forms;
use crate::json::untyped::{append_json, json_of, sorted_fields};

/// Most values are encoded without growing a buffer of this size.
const BUFFER_BYTES: usize = 256;
/// A larger value is not searched for unknown fields. No entity can store it, and its JSON could take a hundred times the memory.
const SEARCHED_BYTES_MAX: usize = 2 << 20;
const UNWRITTEN: &str = ": its type cannot write it";

/// A value of a program's type.
pub trait ProgramValue: Encodable + Any {}

impl<T: Serialize + Any> ProgramValue for T {}

type ReadProgramValue = fn(&mut ValueReader<'_>) -> Result<Box<dyn ProgramValue>, Error>;
type ReadInput = fn(&mut Input<'_>, &Cell<usize>) -> Result<Box<dyn ProgramValue>, InputError>;

/// Its methods run the program's serde, which may panic.
#[derive(Clone, Copy)]
pub struct StoredJson {
    type_id: TypeId,
    decode: ReadProgramValue,
    read_input: ReadInput,
    pub rewriter: Rewriter,
}

impl StoredJson {
    pub fn of<T: Serialize + DeserializeOwned + 'static>() -> Self {
        let decode: ReadProgramValue = |reader| Ok(Box::new(T::deserialize(reader)?));
        let read_input: ReadInput = |input, room| Ok(Box::new(read_input::<T>(input, room)?));
        Self { type_id: TypeId::of::<T>(), decode, read_input, rewriter: Rewriter::of::<T>() }
    }

    pub fn is_of<T: 'static>(self) -> bool {
        self.type_id == TypeId::of::<T>()
    }

    /// Also gives whether the value has a `Some` of nothing, which JSON cannot tell from `None`.
    pub fn write(value: &dyn ProgramValue) -> Option<(Value, bool)> {
        let readable = readable(value)?;
        Some((json_of(&readable).ok()?, has_hollow(&readable)))
    }

    /// The same as text at the end of `out`, which may have a part of it after a failure.
    pub fn append(value: &dyn ProgramValue, out: &mut Vec<u8>) -> Option<bool> {
        let readable = readable(value)?;
        let has_hollow = check(&readable).ok()?;
        append_json(&readable, out).map(|()| has_hollow)
    }

    /// The encoded value. It leaves `given` in the forms that the type has read. An error begins with `name` and the path.
    ///
    /// It refuses a value that the type would change, and a field that the type ignores, unless that is `removed`.
    pub fn read(self, name: &str, given: &mut Input<'_>, removed: &[&str]) -> Result<Bytes, String> {
        self.read_exactly(given, removed).map_err(|reason| format!("{name}{reason}"))
    }

    /// Whether `read` takes the JSON of a value, and gives the same value in at most `bytes_max`.
    ///
    /// A value with a `Some(None)` only has to be readable, because `write` reports that loss.
    pub fn is_exact(self, value: &dyn ProgramValue, bytes_max: usize) -> bool {
        let compare = || {
            let readable = readable(value)?;
            let has_hollow = check(&readable).ok()?;
            let encoded = encode_named_in(BytesMut::with_capacity(BUFFER_BYTES), value, None)?;
            if encoded.len() > bytes_max {
                return Some(false);
            }
            let is_own = (value as &dyn Any).type_id() == self.type_id;
            if is_own && encoded.len() < OBJECTS_MAX && readable == encoded && is_plain(&encoded) {
                return Some(true);
            }
            let mut text = Vec::new();
            append_json(&readable, &mut text)?;
            let back = self.read_exactly(&mut Input::parse(str::from_utf8(&text).ok()?).ok()?, &[]).ok()?;
            Some(has_hollow || back == encoded || unordered_hash(&back) == unordered_hash(&encoded))
        };
        matches!(catch_unwind(AssertUnwindSafe(compare)), Ok(Some(true)))
    }

    pub fn decoded(self, encoded: &[u8]) -> Option<Box<dyn ProgramValue>> {
        check_nesting(encoded).ok()?;
        (self.decode)(&mut ValueReader::new(encoded, MEMORY_BYTES_MAX)).ok()
    }

    fn read_exactly(self, given: &mut Input<'_>, removed: &[&str]) -> Result<Bytes, String> {
        let value = self.read_value(given)?;
        let readable = readable(&*value).ok_or(UNWRITTEN)?;
        let encoded =
            encode_named_in(BytesMut::with_capacity(readable.len()), &*value, None).ok_or(UNWRITTEN)?;
        if encoded.len() > SEARCHED_BYTES_MAX {
            return Ok(encoded);
        }
        check_nesting(&readable).map_err(|error| format!(": it is {error}"))?;
        if is_kept(given, &readable) {
            return Ok(encoded);
        }
        let written = json_of(&readable).map_err(|_| UNWRITTEN)?;
        if convert_as_written(given, &written) {
            return self.read_exactly(given, removed);
        }
        let rewrite = |packed: &[u8]| Some(encode_body(&Self::write(&*self.read_packed(packed)?)?.0));
        if let Some(unknown) = unknown_name(&encode_body(&*given), removed, &encode_body(&written), rewrite) {
            return Err(format!(": its type has no field or variant {unknown:?}"));
        }
        check_exact(given, &written, None, removed).map(|()| encoded)
    }

    fn read_value(self, given: &mut Input<'_>) -> Result<Box<dyn ProgramValue>, String> {
        let error = loop {
            match (self.read_input)(given, &Cell::new(MEMORY_BYTES_MAX)) {
                Ok(value) => return Ok(value),
                Err(error) if error.missing.is_some_and(|name| given.fill_blank(name)) => {}
                Err(error) => break error,
            }
        };
        self.read_exported(given)
            .ok_or_else(|| error.explained(given, &|input, room| (self.read_input)(input, room).err()))
    }

    /// Inside `flatten`, `tag` and `untagged`, serde cannot read all forms that an export writes. Another form counts only if it gives the same JSON.
    fn read_exported(self, given: &Input<'_>) -> Option<Box<dyn ProgramValue>> {
        // A cell that its type has refused would be offered as a text.
        if given.has_cells() {
            return None;
        }
        let packed = encode_body(given);
        let packed = (packed.len() <= SEARCHED_BYTES_MAX).then(|| encode_body(&given.to_value()))?;
        check_nesting(&packed).ok()?;
        guessed_forms(&packed).iter().find_map(|form| {
            let value = self.read_packed(form)?;
            let written = Self::write(&*value)?.0;
            // Hashed sets and maps have another order each time.
            (unordered_hash(&encode_body(&written)) == unordered_hash(&packed)).then_some(value)
        })
    }

    fn read_packed(self, json: &[u8]) -> Option<Box<dyn ProgramValue>> {
        check_nesting(json).ok()?;
        let reading = JsonReading::new(JsonForm::Strict, json);
        (self.decode)(&mut reader_of(json, &reading, MEMORY_BYTES_MAX)).ok()
    }
}

/// Whether JSON can hold an encoded value without any conversion.
fn is_plain(value: &[u8]) -> bool {
    match Tokens::new(value).take() {
        Some(Token::Scalar(Scalar::F32(number))) => number.is_finite(),
        Some(Token::Scalar(Scalar::F64(number))) => number.is_finite(),
        Some(Token::Scalar(_) | Token::Text(_)) => true,
        Some(Token::Array(_)) => parts(value).all(is_plain),
        Some(Token::Map(length)) => sorted_fields(value)
            .is_some_and(|it| it.len() == length as usize && it.into_values().all(is_plain)),
        Some(Token::Bytes(_) | Token::Extension | Token::Some) | None => false,
    }
}

fn readable(value: &dyn ProgramValue) -> Option<Bytes> {
    encode_named_in(BytesMut::with_capacity(BUFFER_BYTES), value, Some(JsonForm::Strict))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap, HashSet};
    use std::net::IpAddr;
    use std::time::Duration;

    use serde::Deserialize;

    use super::*;

    #[derive(Clone, Debug, Default, Serialize, Deserialize)]
    struct Parts {
        float: f64,
        by_number: BTreeMap<i8, f32>,
        by_pair: BTreeMap<(u8, u8), f64>,
        text: String,
    }

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Internal {
        Whole(Parts),
        Hashed { set: HashSet<u8>, by_pair: HashMap<(u8, u8), u8> },
    }

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "tag", content = "content")]
    enum Adjacent {
        Wide(u128, Parts),
    }

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Float(f64),
        List(Vec<u16>),
        ByText(BTreeMap<String, u8>),
        ByNumber(BTreeMap<u8, u8>),
        Text(String),
        Bytes(Bytes),
    }

    #[derive(Debug, Serialize, Deserialize)]
    struct Buffered {
        #[serde(flatten)]
        flat: Parts,
        internal: Option<Internal>,
        adjacent: Option<Adjacent>,
        untagged: Option<Untagged>,
    }

    /// Each of the lowest seven bits adds a part, and the rest chooses the untagged one.
    fn buffered(bits: usize) -> Buffered {
        let has = |bit: usize| (bits >> bit) & 1 == 1;
        let float = if has(0) { [-f64::NAN, f64::INFINITY, f64::NEG_INFINITY][bits % 3] } else { 0.1 };
        let parts = Parts {
            float,
            by_number: has(1).then_some((-1, float as f32)).into_iter().collect(),
            by_pair: has(2).then_some(((1, 2), float)).into_iter().collect(),
            text: if has(6) { "NaN" } else { "7" }.to_owned(),
        };
        let untagged = [
            None,
            Some(Untagged::Float(float)),
            Some(Untagged::List(vec![255])),
            Some(Untagged::ByText([("1".to_owned(), 2)].into())),
            Some(Untagged::ByNumber([(1, 2)].into())),
            Some(Untagged::Text("inf".to_owned())),
            Some(Untagged::Bytes(Bytes::from_static(&[255]))),
        ];
        Buffered {
            flat: if has(3) { parts.clone() } else { Parts::default() },
            internal: has(4).then(|| Internal::Whole(parts.clone())),
            adjacent: has(5).then_some(Adjacent::Wide(u128::MAX, parts)),
            untagged: untagged.into_iter().nth(bits >> 7).unwrap(),
        }
    }

    #[test]
    fn a_buffered_value_comes_back_or_is_reported() {
        let (json, mut changed, mut refused) = (StoredJson::of::<Buffered>(), 0, 0);
        for bits in 0..7 << 7 {
            let value = buffered(bits);
            let read = json.read(
                "state",
                &mut Input::from_value(&StoredJson::write(&value).unwrap().0).unwrap(),
                &[],
            );
            let back = read.map(|it| crate::encoding::codec::decode::<Buffered>(&it, usize::MAX).unwrap());
            let is_same = format!("{back:?}") == format!("Ok({value:?})");
            assert_eq!(json.is_exact(&value, usize::MAX), is_same, "{value:?} became {back:?}");
            assert!(is_same || bits >= 1 << 6, "{value:?} is unambiguous, but became {back:?}");
            changed += usize::from(back.is_ok() && !is_same);
            refused += usize::from(back.is_err());
        }
        assert!(changed > 0 && refused > 0);
    }

    #[test]
    fn the_order_of_a_hash_table_does_not_count() {
        let value =
            Internal::Hashed { set: (0..30).collect(), by_pair: (0..30).map(|it| ((it, 1), 2)).collect() };
        assert!(StoredJson::of::<Internal>().is_exact(&value, usize::MAX));
    }

    #[test]
    fn a_text_that_another_type_takes_does_not_come_back() {
        let text = "192.0.2.1".to_owned();
        let types = [StoredJson::of::<String>(), StoredJson::of::<IpAddr>()];
        assert_eq!(types.map(|it| it.is_exact(&text, usize::MAX)), [true, false]);
    }

    #[test]
    fn a_long_value_and_a_repeated_key_do_not_come_back() {
        assert_eq!([3, 4].map(|limit| StoredJson::of::<String>().is_exact(&"abc", limit)), [false, true]);
        assert!(is_plain(b"\x82\xA1a\x01\xA1b\x02") && !is_plain(b"\x82\xA1a\x01\xA1a\x02"));
    }

    #[test]
    fn the_text_of_a_value_is_that_of_its_tree() {
        let values: [&dyn ProgramValue; 6] = [
            &((), true, -1_i8, u64::MAX, i64::MIN, u128::MAX, "\"\n\u{1}é"),
            &(0.1_f32, 1e300_f64, f64::NAN, Bytes::from_static(b"\xFF")),
            &[Some(None), None, Some(Some(Duration::new(1, 2)))],
            &(BTreeMap::from([(9, 1), (10, 2)]), BTreeMap::from([((1, 2), 3)])),
            &[
                BTreeMap::from([("k".repeat(300), 1)]),
                BTreeMap::from([("\"".to_owned(), 1)]),
                BTreeMap::new(),
            ],
            &Vec::<u32>::new(),
        ];
        for value in values {
            let ((tree, has_hollow), mut text) = (StoredJson::write(value).unwrap(), Vec::new());
            assert_eq!(StoredJson::append(value, &mut text), Some(has_hollow));
            assert_eq!(String::from_utf8(text).unwrap(), tree.to_string());
        }
    }
}
