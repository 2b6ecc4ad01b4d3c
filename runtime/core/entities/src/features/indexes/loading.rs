//! A page of an index together with an answer of each of its entities.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_actors::actor::{Accepts, Invocation, RemoteMessage};
use synod_actors::boxed_join::join_all;
use synod_wire::error::Cause;
use tokio::time::Instant;

use crate::features::indexes::page::{IndexCursor, IndexEntry, IndexPage};
use crate::features::indexes::query::IndexQuery;
use crate::messages::index_error::IndexError;
use crate::model::typed::{EntitiesOf, EntityKind};

/// The result of [`IndexQuery::load`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LoadedPage<K, T> {
    /// In the order of the query.
    pub entries: Vec<LoadedEntry<K, T>>,
    /// The ids of further entries, whose entities cannot wake, are set aside, panic, or have no readable answer. Empty without `allow_partial`.
    pub failed: Vec<String>,
    /// As [`IndexPage::next`].
    pub next: Option<IndexCursor>,
    /// Whether an entity has failed, or the index [leaves one out](IndexPage::is_partial).
    pub is_partial: bool,
}

/// One key of one entity, with that entity's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LoadedEntry<K, T> {
    /// The key.
    pub key: K,
    /// The id of the entity.
    pub id: String,
    /// It may be newer than the key.
    pub answer: T,
}

impl<K: DeserializeOwned + 'static, Rest> IndexQuery<K, Rest> {
    /// Gets the page, and calls a reading method for all its entries at once: `.load(&orders, |it| it.view())`.
    ///
    /// # Errors
    /// [`IndexError`], also if an entity does not answer within the query's deadline.
    /// An entity that fails gives [`IndexError::Incomplete`], unless the query has [`IndexQuery::allow_partial`].
    pub async fn load<E: EntityKind, I: Accepts<M>, M: RemoteMessage>(
        self,
        entities: &EntitiesOf<E>,
        method: impl Fn(E::Ref) -> Invocation<I, M>,
    ) -> Result<LoadedPage<K, M::Result>, IndexError> {
        let until = Instant::now() + self.raw.deadline;
        let allows_partial = self.raw.allows_partial;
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

const fn is_of_one_entity(cause: Cause) -> bool {
    matches!(cause, Cause::Decode | Cause::Encode | Cause::Panicked | Cause::Quarantined | Cause::TooLarge)
}
