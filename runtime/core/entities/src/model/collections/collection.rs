//! [`Collection`]: the name and the types of sorted rows that each entity of a kind has.

use std::any::{Any, type_name};
use std::marker::PhantomData;
use std::ops::RangeBounds;
use std::panic::RefUnwindSafe;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::{Rewriter, StoredJson, TraceFn, probe_type};

use crate::model::collections::compatibility::{check_key, mark_key};
use crate::model::collections::range::{RowRange, keys_between};
use crate::model::collections::stored_form::{
    KEY_BYTES_MAX, StoredForm, abandon, checked_key, row_key, split_row_key, unreadable,
};
use crate::model::entity::{Entity, EntityTurn, Live};
use crate::model::stored_schema::declared::{
    CollectionDefinition, ConversionStep, NormalKeyFn, RowConversion,
};
use crate::model::turn_rows::RowFault;
use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::decoding::{convert_prefix, decode_key, flaws_of, rewrite_key};
use crate::naming::keys::encoding::{encode_dated, encode_key};
use crate::naming::keys::order::{OrderCheck, check_key_type};
use crate::naming::keys::parts::{KeyError, text_prefix};
use crate::naming::keys::spelling::respelled;
use crate::naming::keys::typed::{KeyLike, KeyTuple};
use crate::persistence::change::RowUpdate;
use crate::persistence::key_range::KeyRange;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::scan::RowScan;

/// Rows of one entity, sorted by their keys. They change together with the events of a message, or not at all.
///
/// Rows stay on the disk until a message reads them. Its handler is then stopped at that read, undone and run again.
/// One message may read 1,000 times and 16 MiB. Beyond a limit, or at a row that this version cannot read, it fails and changes nothing.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::entities::{Collection, TestEntity};
///
/// const SCORES: Collection<String, u64> = Collection::new("scores");
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Game;
///
/// #[entity("game")]
/// impl Game {
///     fn apply(&mut self, (): ()) {}
///
///     pub fn score(game: &mut Live<Self>, player: String) -> u64 {
///         let score = SCORES.get(game, &player).unwrap_or(0) + 1;
///         SCORES.put(game, player, score);
///         score
///     }
/// }
///
/// let mut game = TestEntity::<Game>::new("final");
/// assert_eq!(game.call(|it| it.score("ann")).unwrap(), 1);
/// assert_eq!(game.rows(SCORES).unwrap(), [("ann".to_owned(), 1)]);
/// ```
pub struct Collection<K, V> {
    form: StoredForm<V>,
    normal_key: NormalKeyFn,
    check_key_type: fn() -> Result<(), KeyError>,
    key_rewriter: fn() -> Rewriter,
    key: PhantomData<fn() -> K>,
}

impl<K: Serialize + DeserializeOwned, V: Serialize + DeserializeOwned> Collection<K, V> {
    /// The collection with this stored name.
    ///
    /// # Panics
    /// Unless the name has 1 to 63 letters, digits, dots, hyphens and underscores. For a constant, the compiler checks that.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self {
            form: StoredForm::new(name),
            normal_key: normal_key::<K>,
            check_key_type: check_key_type::<K>,
            key_rewriter: Rewriter::of::<K>,
            key: PhantomData,
        }
    }

    /// Renames a collection. Its rows stay under `stored`, its first name, which schemas and reports show too.
    ///
    /// # Panics
    /// As [`Collection::new`].
    #[must_use]
    pub const fn was(mut self, stored: &'static str) -> Self {
        self.form.name = Self::new(stored).form.name;
        self
    }

    /// Declares that the values once had the type `P`. Such rows are converted when they are read.
    ///
    /// Name all earlier types, the oldest first, and never remove one. A program with fewer of them refuses the rows that this one writes.
    ///
    /// # Panics
    /// Beyond 15 earlier types.
    #[must_use]
    pub const fn with_earlier<P: Serialize + DeserializeOwned + Into<V>>(self) -> Self {
        Self { form: self.form.with_earlier::<P>(), ..self }
    }

    /// Declares that this collection replaces `source`, which has another name. `function` gives each row its new key and value.
    ///
    /// An entity's next message moves its rows in pages, and its calls wait meanwhile. The function may run again for a row, and has to give
    /// the same result. If it panics or gives two rows one key, the entity's messages fail with `Decode`, and no row is lost.
    ///
    /// The earlier program refuses an entity with rows in this collection. This one refuses the cursors of `source`.
    ///
    /// ```
    /// use synod::services::entities::Collection;
    ///
    /// const BY_USER: Collection<(String, u32), u64> = Collection::new("logins");
    /// const BY_DAY: Collection<(u32, String), u64> =
    ///     Collection::new("logins-by-day").converted_from(&BY_USER, &|(user, day), count| ((day, user), count));
    /// ```
    ///
    /// # Panics
    /// If it has a source already. The source may have one of its own.
    #[must_use]
    pub const fn converted_from<J, P, F>(
        mut self,
        source: &'static Collection<J, P>,
        function: &'static F,
    ) -> Self
    where
        J: DeserializeOwned + 'static,
        P: Serialize + DeserializeOwned + 'static,
        F: Fn(J, P) -> (K, V) + Sync + RefUnwindSafe + 'static,
    {
        assert!(self.form.conversion.is_none(), "a collection is converted from at most one other");
        self.form.conversion = Some(RowConversion {
            source,
            function,
            define_source: |it| {
                let source = CollectionProbe(with_type::<Collection<J, P>>(it.source));
                source.collection_definition().expect("it is a collection")
            },
            convert_row: convert_row::<J, P, K, V, F>,
        });
        self
    }

    /// The value with this key.
    #[must_use]
    pub fn get<E: Entity>(&self, entity: &Live<'_, E>, key: impl KeyLike<K>) -> Option<V> {
        let turn = &*entity.turn;
        self.form.check_conversion(turn);
        let row = find_row(turn, self.form.name, probe_type::<K>, encode_key(&key)).transpose()?;
        row.and_then(|row| self.form.value(turn, &row, E::REMOVED)).map_err(|fault| abandon(turn, fault)).ok()
    }

    /// Adds or replaces a row, without reading any. Maximum 1,024 bytes for the key, and 1 MiB for the value.
    ///
    /// If this message has read the row, it keeps the stored fields that `V` does not know.
    pub fn put<E: Entity>(&self, entity: &mut Live<'_, E>, key: K, value: V) {
        self.form.check_conversion(entity.turn);
        if let Err(fault) = mark_key(entity.turn, self.form.name, probe_type::<K>) {
            return entity.turn.rows.fail(fault);
        }
        match self.form.row(entity.turn, &key, &value, E::REMOVED) {
            Ok((key, value)) => entity.turn.rows.write_counted(RowUpdate::Put { key, value }),
            Err(fault) => entity.turn.rows.fail(fault),
        }
    }

    /// Removes the row with this key, if there is one. It reads none.
    pub fn remove<E: Entity>(&self, entity: &mut Live<'_, E>, key: impl KeyLike<K>) {
        self.form.check_conversion(entity.turn);
        remove_row(entity.turn, self.form.name, probe_type::<K>, encode_key(&key));
    }

    /// Removes all rows. It reads none, and takes a few bytes of the log.
    pub fn clear<E: Entity>(&self, entity: &mut Live<'_, E>) {
        self.form.check_conversion(entity.turn);
        entity.turn.rows.write_counted(RowUpdate::Clear(row_key(&entity.turn.name, self.form.name, &[])));
    }

    /// The rows with keys in a range, in ascending order. `..` selects all.
    pub fn range(&self, keys: impl RangeBounds<K>) -> RowRange<K, V> {
        let (start, end) = (keys.start_bound().map(encode_dated), keys.end_bound().map(encode_dated));
        let order_check = OrderCheck::of_prefix(flaws_of::<K>, 0);
        RowRange::new(self.form, keys_between(start, end, &dated_prefix::<K>(Vec::new()), order_check))
    }

    /// The rows whose keys are tuples with this first element, in ascending order.
    pub fn prefix(&self, first: impl KeyLike<K::First>) -> RowRange<K, V>
    where
        K: KeyTuple,
    {
        RowRange::new(self.form, encode_key(&first).map(|it| keys_with_prefix::<K>(&dated_prefix::<K>(it))))
    }
}

impl<V: Serialize + DeserializeOwned> Collection<String, V> {
    /// The rows whose keys start with this text, in ascending order.
    pub fn starts_with(&self, text: &str) -> RowRange<String, V> {
        RowRange::new(self.form, Ok(keys_with_prefix::<String>(&DatedKey::without_dates(text_prefix(text)))))
    }
}

impl<K, V> Clone for Collection<K, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, V> Copy for Collection<K, V> {}

/// Lets `#[entity]` name a constant that may be no collection: the inherent method hides that of [`WithoutCollection`].
pub struct CollectionProbe<'a, T>(pub &'a T);

impl<K: DeserializeOwned + 'static, V: Serialize + DeserializeOwned + 'static>
    CollectionProbe<'_, Collection<K, V>>
{
    /// That of the collection.
    #[must_use]
    pub fn collection_definition(&self) -> Option<CollectionDefinition> {
        Some(CollectionDefinition {
            label: self.0.form.label,
            name: self.0.form.name,
            key: probe_type::<K>,
            key_rewriter: (self.0.key_rewriter)(),
            read: self.0.form.reader::<K>(),
            normal_key: self.0.normal_key,
            check_key_type: self.0.check_key_type,
            json: StoredJson::of::<V>(),
            rows: self.0.form.types(),
            conversion: self.0.form.conversion,
        })
    }
}

/// The fallback of [`CollectionProbe`].
pub trait WithoutCollection {
    /// `None`, because another type may wrap any collection.
    fn collection_definition(&self) -> Option<CollectionDefinition> {
        None
    }
}

impl<T> WithoutCollection for CollectionProbe<'_, T> {}

fn convert_row<J, P, K, V, F>(
    step: &ConversionStep,
    turn: &mut dyn Any,
    row: &SortedRow,
) -> Result<SortedRow, RowFault>
where
    J: DeserializeOwned + 'static,
    P: Serialize + DeserializeOwned + 'static,
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned,
    F: Fn(J, P) -> (K, V) + 'static,
{
    let turn = turn.downcast_mut::<EntityTurn>().expect("a conversion runs in a turn");
    let source = &with_type::<Collection<J, P>>(step.conversion.source).form;
    let key = decode_key::<J>(split_row_key(&row.0).unwrap_or_default().1);
    let key = key.map_err(|error| unreadable(source.name, &error.0))?;
    let (key, value) = with_type::<F>(step.conversion.function)(key, source.value(turn, row, step.removed)?);
    StoredForm::<V>::for_writing(&step.target).row(turn, &key, &value, step.removed)
}

fn normal_key<K: Serialize + DeserializeOwned>(key: &[u8]) -> Result<Vec<u8>, KeyError> {
    encode_key(&decode_key::<K>(&convert_prefix::<K>(key)?)?)
}

fn keys_with_prefix<K: DeserializeOwned>(prefix: &DatedKey) -> (KeyRange, OrderCheck) {
    (KeyRange::with_prefix(prefix), OrderCheck::of_prefix(flaws_of::<K>, prefix.bytes.len()))
}

/// Notes whether a date follows the prefix. That takes several reads of a key, and only chrono's dates go beyond the year 9999.
fn dated_prefix<K: Serialize + DeserializeOwned>(prefix: Vec<u8>) -> DatedKey {
    let dated = type_name::<K>().contains("chrono::").then(|| respelled(rewrite_key::<K>, &prefix));
    dated.flatten().filter(|it| it.bytes == prefix).unwrap_or(DatedKey::without_dates(prefix))
}

fn with_type<T: Any>(argument: &dyn Any) -> &T {
    argument.downcast_ref().expect("converted_from has stored this type")
}

fn find_row(
    turn: &EntityTurn,
    collection: &str,
    key_type: TraceFn,
    key: Result<Vec<u8>, KeyError>,
) -> Result<Option<SortedRow>, RowFault> {
    check_key(turn, collection, key_type)?;
    let key = row_key(&turn.name, collection, &checked_key(collection, key)?);
    Ok(turn.rows.read(&RowScan::of_key(&key))?.rows.pop())
}

fn remove_row(turn: &mut EntityTurn, collection: &str, key_type: TraceFn, key: Result<Vec<u8>, KeyError>) {
    match check_key(turn, collection, key_type).and_then(|_| checked_key(collection, key)) {
        // No row has such a key.
        Ok(key) if key.len() > KEY_BYTES_MAX => {}
        Ok(key) => turn.rows.write_counted(RowUpdate::Remove(row_key(&turn.name, collection, &key))),
        Err(fault) => turn.rows.fail(fault),
    }
}
