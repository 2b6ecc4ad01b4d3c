//! Gets a page of an index, and then sends each of its entities a message of its own.

use serde::de::DeserializeOwned;
use synod_actors::actor::{Accepts, Invocation, RemoteMessage};
use synod_actors::boxed_join::join_all;
use tokio::time::Instant;

use crate::features::indexes::columns::is_of_one_entity;
use crate::features::indexes::page::{IndexEntry, IndexPage, LoadedEntry, LoadedPage};
use crate::features::indexes::query::IndexQuery;
use crate::messages::index_error::IndexError;
use crate::model::typed::{EntitiesOf, EntityKind};

impl<K: DeserializeOwned + 'static, Rest> IndexQuery<K, Rest> {
    /// Gets the page, and calls a method for all its entries at once. If all get the same message, [`IndexQuery::columns`] is faster.
    ///
    /// # Errors
    /// [`IndexError`], also if an entity does not answer within the query's deadline.
    /// An entity that fails gives [`IndexError::Incomplete`], unless the query has [`IndexQuery::allow_partial`].
    pub async fn load<E: EntityKind, I: Accepts<M>, M: RemoteMessage>(
        self,
        entities: &EntitiesOf<E>,
        method: impl Fn(E::Ref) -> Invocation<I, M>,
    ) -> Result<LoadedPage<K, M::Result>, IndexError> {
        let until = Instant::now() + self.raw.spec.deadline;
        let allows_partial = self.raw.spec.allows_partial;
        let IndexPage { entries, next, is_partial } = self.await?;
        let (left, mut asks) = (until.duration_since(Instant::now()), Vec::new());
        for entry in &entries {
            asks.push(method(entities.get(&entry.id)).deadline(left));
        }
        let answers = join_all(asks).await;
        let mut page = LoadedPage { entries: Vec::new(), failed: Vec::new(), next, is_partial };
        for (IndexEntry { key, id }, answer) in entries.into_iter().zip(answers) {
            match answer {
                Ok(answer) => page.entries.push(LoadedEntry { key, id, answer }),
                Err(error) if is_of_one_entity(error.cause) && allows_partial => page.failed.push(id),
                Err(error) if is_of_one_entity(error.cause) => {
                    return Err(IndexError::Incomplete { id: Some(id) });
                }
                Err(error) => {
                    return Err(IndexError::Unavailable(format!("the call of an entity failed: {error}")));
                }
            }
        }
        page.is_partial |= !page.failed.is_empty();
        Ok(page)
    }
}
