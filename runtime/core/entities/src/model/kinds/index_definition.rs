//! An index as `#[index]` declares it, and the limits of its keys.

use std::any::{Any, type_name};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::JsonTypeFn;
use synod_wire::address::stable_hash;
use synod_wire::error::Cause;

use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::decoding::{
    RewriteKeyFn, convert_prefix, decode_key, flaws_of, rewrite_key, shown_key,
};
use crate::naming::keys::encoding::{KeyOrder, encode_key_in};
use crate::naming::keys::order::{FlawsFn, check_key_type};
use crate::naming::keys::parts::{KeyError, text_part};
use crate::naming::keys::spelling::respelled;
use crate::naming::placement_key::placement_key;

/// Maximum number of indexes of a kind.
pub(crate) const INDEXES_MAX: usize = 16;
/// Maximum size of an encoded key.
pub(crate) const KEY_BYTES_MAX: usize = 1 << 10;
/// Maximum number of an entity's keys in one index, and of their bytes.
const KEYS_MAX: (usize, usize) = (256, 16 << 10);

/// Names an index. For `#[index] fn by_customer` of `Order`, `#[entity]` writes the type `OrderByCustomer`.
pub trait EntityIndex: 'static {
    /// The name of the method, under which the index is stored.
    const NAME: &'static str;
    /// The number in `#[index(version = 2)]`. Default 1.
    const VERSION: u32;
    /// Whether it is declared with `#[index(placed)]`, so that each placement key has its own part of it.
    const IS_PLACED: bool = false;
    /// `None` if a trait declares the index.
    #[doc(hidden)]
    const METHOD_SOURCE: Option<&'static str> = None;
    /// The interface of the kind.
    type Api;
    /// One key.
    type Key: Serialize + DeserializeOwned + Send + 'static;
}

/// An index without its types.
#[derive(Clone)]
pub struct IndexDefinition {
    pub(crate) name: &'static str,
    pub(crate) version: u32,
    pub(crate) is_placed: bool,
    /// The hash of its version and its method's source.
    pub(crate) source: u64,
    /// The hash of the name of the entity's type. It tells the programs of one simulation apart.
    pub(crate) entity_type: u64,
    pub(crate) key_type: JsonTypeFn,
    check_key_type: fn() -> Result<(), KeyError>,
    pub(crate) flaws_of: FlawsFn,
    keys: Arc<KeyFn>,
    convert: fn(&[u8]) -> Result<Vec<u8>, KeyError>,
    rewrite: RewriteKeyFn,
    show: fn(&[u8]) -> Option<Vec<u8>>,
}

/// The keys of one entity in one index, sorted and distinct.
pub(crate) type EncodedKeys = Vec<Vec<u8>>;

type KeyFn = dyn Fn(&dyn Any) -> Result<EncodedKeys, KeyError> + Send + Sync;

impl IndexDefinition {
    /// The index `X` of the entity `E`, with the source of its method.
    #[must_use]
    pub fn of<E: 'static, X: EntityIndex, R: IntoIterator<Item = X::Key> + 'static>(
        source: &str,
        key_type: JsonTypeFn,
        method: fn(&E) -> R,
    ) -> Self {
        let keys = move |state: &dyn Any| {
            let keys = method(state.downcast_ref().expect("an index belongs to the type of its kind"));
            // A key that does not read back would fail every query that meets it.
            let checked = |bytes: Vec<u8>| decode_key::<X::Key>(&bytes).map(|_| bytes);
            keys.into_iter().map(|key| encode_key_in(KeyOrder::Checked, &key).and_then(checked)).collect()
        };
        Self {
            name: X::NAME,
            version: X::VERSION,
            is_placed: X::IS_PLACED,
            source: source_hash::<X>(source),
            entity_type: stable_hash(type_name::<E>().as_bytes()),
            key_type,
            check_key_type: check_key_type::<X::Key>,
            flaws_of: flaws_of::<X::Key>,
            keys: Arc::new(keys),
            convert: convert_prefix::<X::Key>,
            rewrite: rewrite_key::<X::Key>,
            show: shown_key::<X::Key>,
        }
    }

    /// Fails if the key's type shows that it would sort wrongly.
    pub(super) fn check_order(&self) -> Result<(), KeyError> {
        (self.check_key_type)()
    }

    /// Runs the method. An error has the reason for the log.
    pub(crate) fn keys_of(&self, state: &dyn Any) -> Result<EncodedKeys, (Cause, String)> {
        let failed = |cause, reason: &str| (cause, format!("its index {} {reason}", self.name));
        let keys = catch_unwind(AssertUnwindSafe(|| (self.keys)(state)));
        let keys = keys.map_err(|_| failed(Cause::Panicked, "panicked"))?;
        let mut keys = keys.map_err(|error| failed(Cause::Encode, &format!("gives a bad key: {error}")))?;
        keys.sort_unstable();
        keys.dedup();
        let ((count_max, bytes_max), mut sizes) = (KEYS_MAX, keys.iter().map(Vec::len));
        if keys.len() > count_max
            || sizes.clone().sum::<usize>() > bytes_max
            || sizes.any(|it| it > KEY_BYTES_MAX)
        {
            let rule =
                format!("may give {count_max} keys of {KEY_BYTES_MAX} bytes, and {bytes_max} bytes in all");
            return Err(failed(Cause::TooLarge, &rule));
        }
        Ok(keys)
    }

    /// The same as the index stores them. In a placed index, each follows the entity's placement key.
    pub(crate) fn stored_keys_of(
        &self,
        entity: &str,
        state: &dyn Any,
    ) -> Result<EncodedKeys, (Cause, String)> {
        let keys = self.keys_of(state)?;
        let Some(place) = placement_key(entity.as_bytes()).filter(|_| self.is_placed) else {
            return Ok(keys);
        };
        let place = text_part(str::from_utf8(place).expect("the key ends before a colon"));
        Ok(keys.iter().map(|key| [&place[..], key].concat()).collect())
    }

    /// A stored key, for JSON.
    pub(crate) fn shown(&self, key: &[u8]) -> Option<Vec<u8>> {
        let show = self.show;
        catch_unwind(|| show(key)).ok()?
    }

    /// The first parts of a key as its type writes them. `None` if that is unknown.
    pub(crate) fn respelled(&self, prefix: &[u8]) -> Option<DatedKey> {
        respelled(self.rewrite, prefix)
    }

    /// The first parts of a key, as a caller has given them, with the types of the stored parts.
    pub(crate) fn converted(&self, prefix: &[u8]) -> Result<Vec<u8>, KeyError> {
        let convert = self.convert;
        catch_unwind(|| convert(prefix)).unwrap_or_else(|_| Err(KeyError("reading it panicked".to_owned())))
    }
}

/// Tells the versions of an index apart. It is stored, so it never changes.
pub(crate) fn source_hash<X: EntityIndex>(source: &str) -> u64 {
    stable_hash(format!("{}{} {source}", if X::IS_PLACED { "placed " } else { "" }, X::VERSION).as_bytes())
}
