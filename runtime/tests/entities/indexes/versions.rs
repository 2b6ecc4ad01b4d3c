//! Entities, callers and cursors that do not fit the present version of an index.

use std::time::Duration;

use futures_util::future::join_all;
use synod::error::Cause;
use synod::prelude::*;
use synod::services::entities::{IndexError, JobError, SetAsideWork};
use tokio::time::sleep;

use crate::entities::indexes::builds::{fill_one_shard, remaining};
use crate::entities::indexes::items::{
    Edited, EditedByCount, Item, ItemByCount, ItemByOwner, Unindexed, assert_equal_to_scan, fill, items,
    kinds, offer, pages, set,
};
use crate::entities::world::{TIMEOUT, World, run_cluster};

#[derive(serde::Serialize, serde::Deserialize)]
struct StoredList {
    entries: Vec<SetAsideWork>,
}

/// The host is `d`.
pub(super) fn with_one_host(kinds: Kinds, test: impl AsyncFnOnce(World)) {
    run_cluster(&["d"], 4, async |world| {
        world.rest().await;
        world.restart(Some(kinds)).await;
        world.rest().await;
        test(world).await;
    });
}

/// The ids that `by_owner` has, whether its page is partial, and what the host reports.
async fn listed(world: &World) -> (String, bool, String) {
    world.rest().await;
    let query = items(world).index(ItemByOwner).allow_partial();
    let page = query.clone().deadline(TIMEOUT).await.unwrap();
    assert_eq!(query.count().await.unwrap().is_partial, page.is_partial);
    let problems = world.node("d").problems().await.into_iter().filter(|it| it.service == "indexes");
    let ids = page.entries.into_iter().map(|it| it.id).collect();
    (ids, page.is_partial, problems.map(|it| it.text).collect())
}

#[test]
fn an_entity_without_keys_is_left_out_and_named_and_takes_messages_until_it_is_mended() {
    with_one_host(kinds::<Unindexed>(), async |world| {
        let long = |price| vec![offer(&"x".repeat(1_100), price)];
        set(&world, "a", &[offer("ann", 1)]).await;
        set(&world, "b", &long(1)).await;
        // The second start finds a complete index.
        for price in [2, 3] {
            world.restart(Some(kinds::<Item>())).await;
            let (ids, is_partial, problems) = listed(&world).await;
            assert!(ids == "a" && is_partial && problems.contains("item/b"), "{ids} {problems}");
            set(&world, "b", &long(price)).await;
        }
        assert_eq!(items(&world).get("a").set(long(1)).await, Err(AskError::not_executed(Cause::TooLarge)));
        set(&world, "b", &[offer("bo", 1)]).await;
        assert_eq!(listed(&world).await, ("ab".to_owned(), false, String::new()));
    });
}

#[test]
fn a_query_or_job_that_would_leave_out_an_entity_fails_and_names_it() {
    with_one_host(kinds::<Unindexed>(), async |world| {
        set(&world, "short", &[offer("ann", 1)]).await;
        set(&world, "long", &[offer(&"x".repeat(1_100), 1)]).await;
        world.restart(Some(kinds::<Item>().with_jobs::<Item>())).await;
        world.rest().await;
        let items = items(&world);
        let query = || items.index(ItemByOwner).prefix("ann");
        let error = query().await.unwrap_err();
        assert!(matches!(&error, IndexError::Incomplete { id: Some(id), .. } if id == "long"), "{error}");
        assert_eq!(query().count().await, Err(error.clone()));
        assert_eq!(query().load(&items, |it| it.offers()).await, Err(error.clone()));

        let (whole, partial) =
            (items.job("read").over(query()), items.job("read").over(query().allow_partial()));
        assert_eq!(whole.start(|it| it.offers()).await, Err(JobError::Index(error.clone())));
        assert_eq!(whole.progress().await, Err(JobError::NotFound));
        partial.start(|it| it.offers()).await.unwrap();
        let end = partial.wait().await.unwrap();
        assert!(end.is_partial && end.visited == 1, "{end:?}");
        assert_eq!(whole.start(|it| it.offers()).await, Ok(end));
        assert_eq!(whole.wait().await, Err(JobError::Index(error)));
    });
}

#[test]
fn an_entity_that_does_not_wake_loses_the_keys_of_another_version_until_it_is_released() {
    with_one_host(kinds::<Edited>(), async |world| {
        set(&world, "a", &[offer("ann", 1)]).await;
        set(&world, "b", &[offer("bo", 1), offer("bo", 2)]).await;
        world.entities().quarantine("item", "b").await.unwrap();
        // The watchdog lists this when an entity hangs as it wakes.
        let mut entries = world.entities().set_aside().await.unwrap();
        entries[0].work = "wake".to_owned();
        let list = world.node("d").rows::<StoredList>("synod-set-aside").unwrap();
        list.update("list", |_| Some(StoredList { entries: entries.clone() })).await.unwrap();
        world.rest().await;
        world.restart(Some(kinds::<Item>())).await;
        let (ids, _, problems) = listed(&world).await;
        assert!(ids == "abb" && problems.contains("by_count of item leaves out"), "{ids} {problems}");
        assert_eq!(
            pages(items(&world).index(ItemByCount).allow_partial()).await,
            Ok(vec![(1, "a".to_owned())])
        );
        world.entities().release("item", "b", None).await.unwrap();
        world.rest().await;
        assert_eq!(listed(&world).await.2, "");
        assert_eq!(assert_equal_to_scan(&world).await, 2);
    });
}

#[test]
fn a_caller_or_a_cursor_of_another_version_gets_no_page() {
    with_one_host(kinds::<Item>(), async |world| {
        fill(&world, (0..3).map(|it| (it, it.to_string()))).await;
        let (old, unchanged) = (items(&world).index(ItemByCount), items(&world).index(ItemByOwner));
        let new = world.node("writer").entities_of::<Edited>().unwrap().index(EditedByCount);
        assert_eq!(pages(new.clone()).await, Err(IndexError::MixedVersions));
        let outdated = old.clone().limit(1).await.unwrap().next;
        let kept = unchanged.clone().limit(1).await.unwrap().next;
        world.restart(Some(kinds::<Edited>())).await;
        assert_eq!(pages(new.clone().limit(1).descending()).await.unwrap().len(), 3);
        assert_eq!(pages(old).await, Err(IndexError::MixedVersions));
        assert!(matches!(new.after(outdated).await, Err(IndexError::Invalid(_))));
        assert_eq!(unchanged.after(kept).await.unwrap().entries.len(), 2);
    });
}

#[test]
fn a_query_waits_for_the_end_of_a_short_build() {
    with_one_host(kinds::<Unindexed>(), async |world| {
        let last = fill_one_shard(&world, 600).await.pop().unwrap();
        set(&world, &last, &[offer("ann", 1)]).await;
        world.restart(Some(kinds::<Item>())).await;
        for _ in 0..5_000 {
            if remaining(&world, "d") > 0 {
                break;
            }
            sleep(Duration::from_millis(1)).await;
        }
        let ann = world.node("d").entities_of::<Item>().unwrap().index(ItemByOwner).prefix("ann");
        let query = async |pause_ms: u64| {
            sleep(Duration::from_millis(pause_ms)).await;
            assert_eq!(pages(ann.clone()).await.unwrap().len(), 1);
        };
        join_all((0..50).map(query)).await;
    });
}
