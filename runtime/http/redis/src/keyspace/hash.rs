//! A Redis hash as the value of one key: a mark, then every field with its value, in the order of the fields.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use synod::protocols::small_code::CollectMap;

/// What the value of a hash begins with. No string may.
const MARK: &[u8] = b"\0synod-hash\x01";
/// Two lengths.
const FIELD_BYTES: usize = 8;

/// The fields of a hash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hash {
    fields: BTreeMap<Bytes, Bytes>,
    /// Of all fields as they are written.
    bytes: usize,
}

/// Whether a value is a hash, as far as its beginning tells.
pub(crate) fn is_hash(value: &[u8]) -> bool {
    value.starts_with(MARK)
}

impl Hash {
    /// The hash that a value is; `None` if it is none.
    pub(crate) fn read(value: &Bytes) -> Option<Self> {
        let mut rest = value.clone();
        if !is_hash(&rest) {
            return None;
        }
        rest.advance(MARK.len());
        let (bytes, mut fields) = (rest.len(), Vec::new());
        while !rest.is_empty() {
            fields.push((part(&mut rest)?, part(&mut rest)?));
        }
        Some(Self { fields: fields.into_iter().collect(), bytes })
    }

    /// The value that holds these fields.
    pub(crate) fn write(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.size());
        out.put_slice(MARK);
        for part in self.fields.iter().flat_map(|(field, value)| [field, value]) {
            // A request, and with it each of its parts, is far smaller.
            out.put_u32_le(u32::try_from(part.len()).expect("a request has less than 4 GiB"));
            out.put_slice(part);
        }
        out.freeze()
    }

    /// The fields in their order.
    pub(crate) const fn fields(&self) -> &BTreeMap<Bytes, Bytes> {
        &self.fields
    }

    /// How many bytes the value has.
    pub(crate) const fn size(&self) -> usize {
        MARK.len() + self.bytes
    }

    /// How many bytes the value has once these fields are put.
    pub(crate) fn size_with<'a>(&self, fields: impl Iterator<Item = (&'a Bytes, &'a Bytes)>) -> usize {
        let last = fields.collect_map();
        last.into_iter().fold(self.size(), |size, (field, value)| match self.fields.get(field) {
            Some(old) => size - old.len() + value.len(),
            None => size + FIELD_BYTES + field.len() + value.len(),
        })
    }

    /// Puts a field; says whether it is new.
    pub(crate) fn insert(&mut self, field: &Bytes, value: &Bytes) -> bool {
        self.bytes += value.len();
        match self.fields.insert(field.clone(), value.clone()) {
            Some(old) => {
                self.bytes -= old.len();
                false
            }
            None => {
                self.bytes += FIELD_BYTES + field.len();
                true
            }
        }
    }

    /// Takes a field out; says whether it was there.
    pub(crate) fn remove(&mut self, field: &Bytes) -> bool {
        let removed = self.fields.remove(field);
        self.bytes -= removed.as_ref().map_or(0, |old| FIELD_BYTES + field.len() + old.len());
        removed.is_some()
    }
}

fn part(rest: &mut Bytes) -> Option<Bytes> {
    let length = rest.try_get_u32_le().ok()? as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_as_they_were_written_and_other_bytes_are_no_hash() {
        let mut hash = Hash::default();
        for (field, value) in [("b", "x"), ("", "1"), ("c", "gone"), ("a", "23"), ("b", "")] {
            hash.insert(&field.into(), &value.into());
        }
        assert!(hash.remove(&"c".into()) && !hash.remove(&"c".into()));
        let value = hash.write();
        assert_eq!(
            &value[..],
            b"\0synod-hash\x01\0\0\0\0\x01\0\0\x001\x01\0\0\0a\x02\0\0\x0023\x01\0\0\0b\0\0\0\0"
        );
        assert_eq!(value.len(), hash.size());
        assert_eq!(Hash::read(&value), Some(hash));
        for cut in [0, 3, MARK.len() + 1, value.len() - 1] {
            assert_eq!(Hash::read(&value.slice(..cut)), None, "cut at {cut}");
        }
    }
}
