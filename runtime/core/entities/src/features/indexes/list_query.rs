//! [`ListQuery`]: a query for columns, counts or sums.

use std::any::type_name;
use std::ops::RangeBounds;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::{Accepts, Invocation, RemoteMessage};
use synod_wire::{Form, Wire, encode};

use crate::features::indexes::page::{GroupPage, IndexCount, IndexSum, LoadedPage};
use crate::features::indexes::query::{IndexQuery, set_bounds};
use crate::features::indexes::raw_query::{Aggregate, RawIndexQuery};
use crate::features::indexes::result::{QueryResult, ResultReader};
use crate::messages::index_error::IndexError;
use crate::messages::indexes::Grouping;
use crate::model::typed::{EntitiesOf, EntityKind};
use crate::naming::keys::decoding::rewrite_key;
use crate::naming::keys::spelling::part_count;
use crate::naming::keys::typed::{KeyLike, KeySum, KeyTuple};

/// A query whose result is a `T`. Await it, or call [`live`](Self::live) for its result now and whenever it differs.
#[must_use = "a query does nothing until it is awaited"]
pub struct ListQuery<T> {
    pub(crate) raw: RawIndexQuery,
    pub(crate) read: ResultReader<T>,
    /// Whether the answers of its columns are a `Result`.
    pub(crate) has_results: bool,
    running: Option<BoxFuture<'static, Result<QueryResult, IndexError>>>,
}

impl<K, Rest> IndexQuery<K, Rest> {
    /// Adds to each entry the answer of a method that only reads: `.columns(&orders, |it| it.view())`. All entities get the same message.
    ///
    /// An entity that fails gives [`IndexError::Incomplete`], unless the query has [`IndexQuery::allow_partial`].
    /// The answers of a page have at most 1 MiB.
    pub fn columns<E: EntityKind, I: Accepts<M>, M: RemoteMessage>(
        mut self,
        entities: &EntitiesOf<E>,
        method: impl FnOnce(E::Ref) -> Invocation<I, M>,
    ) -> ListQuery<LoadedPage<K, M::Result>>
    where
        K: DeserializeOwned,
    {
        let mut body = BytesMut::new();
        if E::KIND != self.raw.spec.selection.kind {
            self.raw.refuse("the columns are of another kind than the index");
        } else if encode(&method(entities.get("")).message, Form::Named, &mut body).is_err() {
            self.raw.refuse("the message of the columns cannot be encoded");
        }
        let query = ListQuery::new(self.raw.columns(M::ID, body.freeze()), QueryResult::loaded);
        ListQuery { has_results: <M::Result as Wire>::IS_STD_RESULT, ..query }
    }

    /// The number of entries on all pages. Each host reads them in its index, and wakes no entity.
    pub fn count(self) -> ListQuery<IndexCount> {
        ListQuery::new(self.raw.aggregate(Aggregate::Count), |result, _| Ok(result.as_count()))
    }

    /// The same with the exact sum of the integers with which their keys end.
    pub fn sum(self) -> ListQuery<IndexSum>
    where
        K: KeySum,
    {
        ListQuery::new(self.raw.aggregate(Aggregate::Sum), |result, _| Ok(result.as_sum()))
    }

    /// The number of entries for each value of the key's rest. To group by only its next element, write `.first_element().counts()`.
    ///
    /// The query's limit and cursors apply to the groups.
    pub fn counts(self) -> ListQuery<GroupPage<Rest>>
    where
        Rest: Serialize + DeserializeOwned,
    {
        ListQuery::grouped(self.raw, Grouping::default())
    }

    /// For each value of the key's next element, the number of entries and the exact sum of the integers with which their keys end.
    ///
    /// The query's limit and cursors apply to the groups.
    pub fn sums(self) -> ListQuery<GroupPage<Rest::First>>
    where
        Rest: KeyTuple<First: Serialize + DeserializeOwned> + KeySum,
    {
        ListQuery::grouped(self.raw, Grouping { has_sum: true, ..Grouping::default() })
    }
}

impl<T> ListQuery<T> {
    pub(crate) fn new(raw: RawIndexQuery, read: ResultReader<T>) -> Self {
        Self { raw, read, has_results: false, running: None }
    }
}

impl<G: Serialize + DeserializeOwned> ListQuery<GroupPage<G>> {
    /// Only the groups in this range.
    pub fn range<T: KeyLike<G>>(mut self, range: impl RangeBounds<T>) -> Self {
        set_bounds(&mut self.raw, &range);
        self
    }

    fn grouped(mut raw: RawIndexQuery, grouping: Grouping) -> Self {
        let parts = part_count(rewrite_key::<G>) as u32;
        if parts == 0 || type_name::<G>() == type_name::<()>() {
            raw.refuse(
                "no part of the key is left to group by: call `counts` first, and `range` on its result",
            );
        }
        raw.spec.selection.grouping = Some(Grouping { parts, ..grouping });
        Self::new(raw, QueryResult::group_page)
    }
}

impl<T> Clone for ListQuery<T> {
    fn clone(&self) -> Self {
        Self { raw: self.raw.clone(), running: None, ..*self }
    }
}

impl<T> Future for ListQuery<T> {
    type Output = Result<T, IndexError>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { raw, read, running, .. } = self.get_mut();
        let running = running.get_or_insert_with(|| raw.clone().into_result());
        running.as_mut().poll(context).map(|result| read(result?, &raw.system))
    }
}
