//! One kind in several programs, which differ in their indexes.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use serde::de::DeserializeOwned;
use synod::prelude::*;
use synod::services::entities::{EntitiesOf, IndexError, IndexQuery};
use tokio::time::sleep;

use crate::entities::world::{NAMES, TIMEOUT, World, run_cluster};

/// An owner and a price.
pub(super) type Offer = (String, i64);

macro_rules! program {
    ($(#[$doc:meta])* $name:ident { $($indexes:tt)* }) => {
        $(#[$doc])*
        #[derive(Default, Serialize, Deserialize)]
        pub(super) struct $name(Vec<Offer>);

        #[entity("item")]
        impl $name {
            fn apply(&mut self, offers: Vec<Offer>) {
                self.0 = offers;
            }

            pub(crate) fn set(item: &mut Live<Self>, offers: Vec<Offer>) {
                item.persist(offers);
            }

            pub(crate) fn offers(item: &Live<Self>) -> Vec<Offer> {
                item.0.clone()
            }

            pub(crate) fn remove(item: &mut Live<Self>) {
                item.delete();
            }

            pub(crate) fn refuse(&self) -> Result<(), String> {
                Err("refused".to_owned())
            }

            $($indexes)*
        }
    };
}

program!(Item {
    #[index]
    pub(crate) fn by_owner(&self) -> Vec<Offer> {
        self.keys()
    }

    /// The default state has a key too.
    #[index]
    pub(crate) fn by_count(&self) -> usize {
        self.0.len()
    }
});

program!(Unindexed {});

program!(
    /// `by_count` has other keys, and the same version.
    Edited {
        #[index]
        fn by_owner(&self) -> Vec<Offer> {
            self.keys()
        }

        #[index]
        pub(crate) fn by_count(&self) -> usize {
            self.0.len() + usize::from(self.0.len() == 2)
        }
    }
);

program!(
    /// `by_owner` has the same source, and calls other code.
    Negated {
        #[index]
        fn by_owner(&self) -> Vec<Offer> {
            self.keys()
        }

        #[index(version = 2)]
        fn by_count(&self) -> Option<bool> {
            Some(self.0.is_empty())
        }
    }
);

impl Item {
    fn keys(&self) -> Vec<Offer> {
        assert!(self.0.iter().all(|(owner, _)| owner != "panic"), "on purpose");
        self.0.clone()
    }
}

impl Edited {
    fn keys(&self) -> Vec<Offer> {
        self.0.clone()
    }
}

impl Negated {
    fn keys(&self) -> Vec<Offer> {
        self.0.iter().map(|(owner, price)| offer(owner, -price)).collect()
    }
}

pub(crate) fn kinds<E: synod::services::entities::HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>()
}

pub(crate) fn with_items(seed: u64, kinds: Kinds, test: impl AsyncFnOnce(World)) {
    run_cluster(&NAMES, seed, async |world| {
        // A cluster that restarts before it has its format level would wait for `upgrade finish`.
        sleep(Duration::from_secs(3)).await;
        world.restart(Some(kinds)).await;
        world.rest().await;
        test(world).await;
    });
}

pub(super) fn items(world: &World) -> EntitiesOf<Item> {
    world.node("writer").entities_of().unwrap()
}

pub(super) fn offer(owner: &str, price: i64) -> Offer {
    (owner.to_owned(), price)
}

pub(super) async fn set(world: &World, id: &str, offers: &[Offer]) {
    items(world).get(id).set(offers.to_vec()).deadline(TIMEOUT).await.unwrap();
}

/// Gives each of these ids one offer, with its number as the price.
pub(super) async fn fill(world: &World, ids: impl Iterator<Item = (i64, String)>) {
    join_all(ids.map(async |(price, id)| set(world, &id, &[offer("filler", price)]).await)).await;
}

/// The keys and ids of all pages.
pub(super) async fn pages<K: DeserializeOwned + 'static, R>(
    query: IndexQuery<K, R>,
) -> Result<Vec<(K, String)>, IndexError> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let page = query.clone().after(cursor).deadline(TIMEOUT).await?;
        assert!(all.is_empty() || !page.entries.is_empty(), "a cursor led to an empty page");
        all.extend(page.entries.into_iter().map(|entry| (entry.key, entry.id)));
        let Some(next) = page.next else { return Ok(all) };
        cursor = Some(next);
    }
}

/// The first answer after a build.
pub(super) async fn built<K: DeserializeOwned + 'static, R>(query: IndexQuery<K, R>) -> Vec<(K, String)> {
    for _ in 0..2_000 {
        match pages(query.clone().limit(1_000)).await {
            Err(IndexError::Building { .. }) => sleep(Duration::from_millis(10)).await,
            answer => return answer.unwrap(),
        }
    }
    panic!("the build does not end");
}

/// Compares both indexes of [`Item`] with the states of all stored entities. Gives their number.
pub(super) async fn assert_equal_to_scan(world: &World) -> usize {
    let (items, seed) = (items(world), world.simulation.seed());
    let indexed = (built(items.index(ItemByOwner)).await, built(items.index(ItemByCount)).await);
    let (mut by_owner, mut by_count, mut after) = (Vec::new(), Vec::new(), None::<String>);
    loop {
        let page = world.entities().ids("item", after.as_deref(), 1_000, TIMEOUT).await.unwrap();
        let states = page.ids.iter().map(async |id| items.get(id).offers().deadline(TIMEOUT).await);
        for (id, offers) in page.ids.iter().zip(try_join_all(states).await.unwrap()) {
            by_count.push((offers.len(), id.clone()));
            by_owner.extend(offers.into_iter().map(|offer| (offer, id.clone())));
        }
        let Some(next) = page.next else { break };
        after = Some(next);
    }
    by_owner.sort();
    by_owner.dedup();
    by_count.sort();
    assert_eq!(indexed, (by_owner, by_count), "seed {seed}");
    indexed.1.len()
}
