//! [`IndexStream`]: the items on all pages of a query.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::vec;

use futures_util::{FutureExt, Stream, StreamExt};
use serde::de::DeserializeOwned;

use crate::features::indexes::list_query::ListQuery;
use crate::features::indexes::page::{
    GroupPage, IndexCursor, IndexEntry, IndexGroup, LoadedEntry, LoadedPage,
};
use crate::features::indexes::query::IndexQuery;
use crate::features::indexes::raw_query::RawIndexQuery;
use crate::features::indexes::result::{QueryResult, ResultReader};
use crate::messages::index_error::IndexError;

/// The items of a page, and where the next one begins.
type PageItems<T> = (Vec<T>, Option<IndexCursor>);

/// The items on all pages of a query. It asks for a page once you have taken the items of the one before, and ends after an error.
///
/// Each page is a query of its own, so an entity whose key changes meanwhile may come twice or not at all.
#[must_use = "it reads nothing until you call `next`"]
pub struct IndexStream<T> {
    items: vec::IntoIter<T>,
    /// `None` after the last page.
    next_page: Option<ListQuery<PageItems<T>>>,
}

impl<K: DeserializeOwned, Rest> IndexQuery<K, Rest> {
    /// The entries on all pages. The limit is the size of each page.
    pub fn stream(self) -> IndexStream<IndexEntry<K>> {
        IndexStream::new(self.raw, |result, system| result.page(system).map(|it| (it.entries, it.next)))
    }
}

impl<K: DeserializeOwned, T: DeserializeOwned> ListQuery<LoadedPage<K, T>> {
    /// The entries on all pages, with their columns.
    pub fn stream(self) -> IndexStream<LoadedEntry<K, T>> {
        IndexStream::new(self.raw, |result, system| result.loaded(system).map(|it| (it.entries, it.next)))
    }
}

impl<G: DeserializeOwned> ListQuery<GroupPage<G>> {
    /// The groups on all pages.
    pub fn stream(self) -> IndexStream<IndexGroup<G>> {
        IndexStream::new(self.raw, |result: QueryResult, system| {
            result.group_page(system).map(|it| (it.groups, it.next))
        })
    }
}

impl<T> IndexStream<T> {
    /// The next item, or `None` after the last. Dropping the future loses no item.
    pub async fn next(&mut self) -> Option<Result<T, IndexError>> {
        StreamExt::next(self).await
    }

    fn new(raw: RawIndexQuery, read: ResultReader<PageItems<T>>) -> Self {
        Self { items: Vec::new().into_iter(), next_page: Some(ListQuery::new(raw, read)) }
    }
}

/// It never pins an item.
impl<T> Unpin for IndexStream<T> {}

impl<T> Stream for IndexStream<T> {
    type Item = Result<T, IndexError>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        while let Some(query) = this.next_page.as_mut().filter(|_| this.items.len() == 0) {
            let page = ready!(query.poll_unpin(context));
            let ListQuery { mut raw, read, .. } = this.next_page.take().expect("it has just answered");
            let (items, next) = page?;
            this.items = items.into_iter();
            this.next_page = next.map(|cursor| {
                raw.continue_at(Some(cursor));
                ListQuery::new(raw, read)
            });
        }
        Poll::Ready(this.items.next().map(Ok))
    }
}
