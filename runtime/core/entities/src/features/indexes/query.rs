//! [`IndexQuery`]: a query whose keys the compiler checks.

use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::features::indexes::layout::entry_of;
use crate::features::indexes::page::{IndexCursor, IndexPage};
use crate::features::indexes::raw_query::RawIndexQuery;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::KeyBound;
use crate::model::kinds::index_definition::{EntityIndex, source_hash};
use crate::model::typed::{EntitiesOf, EntityKind};
use crate::naming::keys::encoding::encode_key;
use crate::naming::keys::typed::{KeyLike, KeyTuple};

/// A query of an index with keys of type `K`. Await it for one [`IndexPage`], which has every write that was acknowledged before.
///
/// `Rest` is the part of the key that has no condition yet.
#[must_use = "a query does nothing until it is awaited"]
pub struct IndexQuery<K, Rest = K> {
    pub(crate) raw: RawIndexQuery,
    types: PhantomData<fn() -> (K, Rest)>,
}

impl<E: EntityKind> EntitiesOf<E> {
    /// A query for all entries of an index, in ascending order and pages of 100.
    pub fn index<X: EntityIndex<Api = E::Api>>(&self, _index: X) -> IndexQuery<X::Key> {
        let mut raw = RawIndexQuery::new(&self.system, E::KIND, X::NAME);
        raw.spec.selection.version = Some(X::VERSION);
        raw.spec.source = X::METHOD_SOURCE.map(source_hash::<X>);
        IndexQuery { raw, types: PhantomData }
    }
}

impl<K, Rest> IndexQuery<K, Rest> {
    /// Only the entities with this placement key. An index with `#[index(placed)]` needs it, and then asks one shard.
    pub fn within(self, placement_key: impl AsRef<str>) -> Self {
        Self { raw: self.raw.within(placement_key.as_ref()), ..self }
    }

    /// Only keys whose rest is this value.
    pub fn equal(mut self, value: impl KeyLike<Rest>) -> IndexQuery<K, ()> {
        self.raw.extend_prefix(encode_key(&value));
        self.narrowed()
    }

    /// Only keys whose rest is in this range.
    pub fn range<T: KeyLike<Rest>>(self, range: impl RangeBounds<T>) -> IndexQuery<K, ()> {
        self.bounded(&range)
    }

    /// From the greatest key to the least.
    pub const fn descending(mut self) -> Self {
        self.raw.spec.selection.is_descending = true;
        self
    }

    /// Accepts the entries in any order that stays the same from page to page.
    ///
    /// A query needs it if its order depends on an enum whose variants are not declared alphabetically. It permits no `range` over such an enum.
    pub const fn any_order(mut self) -> Self {
        self.raw.spec.allows_any_order = true;
        self
    }

    /// Accepts a result that leaves entities out, and then has `is_partial`. Without it, such a query fails with [`IndexError::Incomplete`].
    pub const fn allow_partial(mut self) -> Self {
        self.raw.spec.allows_partial = true;
        self
    }

    /// Maximum number of entries in the page, from 1 to 1,000. Default 100.
    pub fn limit(mut self, entries: usize) -> Self {
        self.raw.spec.selection.limit = entries.try_into().unwrap_or(u32::MAX);
        self
    }

    /// Continues at the [`IndexPage::next`] of an earlier page. `None` gives the first page.
    pub fn after(mut self, cursor: impl Into<Option<IndexCursor>>) -> Self {
        self.raw.continue_at(cursor.into());
        self
    }

    /// Ends with the last entry of the page whose [`IndexPage::next`] this is. `None` sets no end.
    ///
    /// Pages with `after(a).until(b)` and `after(b).until(c)` have no gap and no overlap, however the index changes.
    pub fn until(mut self, cursor: impl Into<Option<IndexCursor>>) -> Self {
        self.raw.end_at(cursor.into());
        self
    }

    /// Continues after this key and id, which need not be in the index.
    pub fn after_entry(mut self, key: impl KeyLike<K>, id: &str) -> Self {
        let key = self.raw.checked(encode_key(&key));
        self.after(IndexCursor(entry_of(&key, id)))
    }

    /// How long the query waits for shards and transactions. Default 5 seconds.
    pub fn deadline(self, time: Duration) -> Self {
        Self { raw: self.raw.deadline(time), ..self }
    }

    fn bounded<T: Serialize>(mut self, range: &impl RangeBounds<T>) -> IndexQuery<K, ()> {
        set_bounds(&mut self.raw, range);
        self.narrowed()
    }

    fn narrowed<Next>(self) -> IndexQuery<K, Next> {
        IndexQuery { raw: self.raw, types: PhantomData }
    }
}

impl<K, Rest: KeyTuple> IndexQuery<K, Rest> {
    /// Only keys whose next element is this value. Further conditions apply to the elements after it.
    pub fn prefix(mut self, first: impl KeyLike<Rest::First>) -> IndexQuery<K, Rest::Rest> {
        self.raw.extend_prefix(encode_key(&first));
        self.narrowed()
    }

    /// Lets the next condition apply only to the next element: `.first_element().range(1..5)`.
    pub fn first_element(self) -> IndexQuery<K, Rest::First> {
        self.narrowed()
    }
}

impl<K> IndexQuery<K, String> {
    /// Only keys whose rest starts with this text.
    pub fn starts_with(mut self, text: impl Into<String>) -> IndexQuery<K, ()> {
        self.raw.spec.selection.starts_with = Some(text.into());
        self.narrowed()
    }
}

impl<K, Rest> Clone for IndexQuery<K, Rest> {
    fn clone(&self) -> Self {
        Self { raw: self.raw.clone(), types: PhantomData }
    }
}

impl<K: DeserializeOwned + 'static, Rest> IntoFuture for IndexQuery<K, Rest> {
    type Output = Result<IndexPage<K>, IndexError>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.raw.run().await?.page(&self.raw.system) })
    }
}

pub(super) fn set_bounds<T: Serialize>(raw: &mut RawIndexQuery, range: &impl RangeBounds<T>) {
    let [start, end] = [range.start_bound(), range.end_bound()].map(|bound| {
        let (Bound::Included(key) | Bound::Excluded(key)) = bound else { return None };
        Some(KeyBound {
            parts: raw.checked(encode_key(key)),
            is_included: matches!(bound, Bound::Included(_)),
        })
    });
    (raw.spec.selection.start, raw.spec.selection.end) = (start, end);
}
