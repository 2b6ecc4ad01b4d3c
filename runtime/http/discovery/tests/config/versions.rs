//! Numbers, conditions, history and limits.

use std::time::Duration;

use futures_util::future::join_all;
use synod::error::Outcome;
use synod_discovery::config::{DOCUMENT_BYTES_MAX, Document, DocumentError, ReleaseRule, WriteOptions};
use tokio::time::{sleep, timeout};

use super::program::{ALL, NAME, Prices, SECOND, Shop, VOTERS, discount, discounts, run, toml};

/// The numbers of all versions, after a check that each has its text.
async fn history(shop: &Shop) -> Vec<u64> {
    let mut numbers = Vec::new();
    for info in shop.centre.state(NAME).await.unwrap().versions() {
        let version = shop.centre.version(NAME, Some(info.number)).await.unwrap();
        assert_eq!((&version.info, version.document.text().len()), (info, info.bytes));
        numbers.push(info.number);
    }
    numbers
}

async fn stored_texts(shop: &Shop) -> usize {
    shop.node.rows::<Document>("synod-config").unwrap().list("history/").await.unwrap().len()
}

#[test]
fn a_rollback_is_a_new_version_with_an_old_text() {
    run(1, &ALL, async |shops, _| {
        let shop = shops.node("diskless").await;
        let rollback = |to| shop.centre.rollback(NAME, to, WriteOptions::new().author("bob"));
        assert_eq!(rollback(None).await.unwrap_err().to_string(), "there is no document prices");
        let options = WriteOptions::new().author("ada").comment("sale");
        shop.centre.put(NAME, discount(10), options).await.unwrap();
        assert!(rollback(None).await.unwrap_err().to_string().contains("no earlier release"));
        assert_eq!([shop.put(20).await, shop.put(20).await, shop.put(30).await], [2, 2, 3]);
        assert_eq!(rollback(None).await.unwrap().version, 4);
        assert_eq!(discounts(&shops, &ALL).await, [20; 5]);
        assert_eq!(rollback(Some(1)).await.unwrap().version, 5);
        assert_eq!(discounts(&shops, &ALL).await, [10; 5]);
        assert!(matches!(rollback(Some(9)).await, Err(DocumentError::NotFound(_))));

        let state = shop.centre.state(NAME).await.unwrap();
        let (first, last) = (state.versions()[4], state.versions()[0]);
        assert_eq!((&*first.author, &*first.comment), ("ada", "sale"));
        assert_eq!((&*last.author, &*last.comment), ("bob", "rollback to version 1"));
        assert!(last.time_ms >= first.time_ms + 1_000);
    });
}

#[test]
fn a_number_is_not_used_again_after_a_deletion() {
    run(2, &VOTERS, async |shops, _| {
        let shop = shops.node("a").await;
        assert_eq!([shop.put(1).await, shop.put(2).await], [1, 2]);
        assert!(matches!(shop.centre.delete(NAME, Some(1)).await, Err(DocumentError::Conflict { .. })));
        assert!(shop.centre.delete(NAME, Some(2)).await.unwrap().is_changed);
        assert_eq!((stored_texts(&shop).await, shop.centre.list().await.unwrap().len()), (0, 0));
        assert!(!shop.centre.delete(NAME, None).await.unwrap().is_changed);
        assert_eq!(discounts(&shops, &VOTERS).await, [0; 3]);
        let created = shop.centre.put(NAME, discount(1), WriteOptions::new().if_version(0)).await;
        assert_eq!((created.unwrap().version, history(&shop).await), (3, vec![3]));
    });
}

#[test]
fn writers_that_race_get_different_numbers_and_one_meets_a_condition() {
    run(3, &ALL, async |shops, _| {
        let race = async |base: u64, options: WriteOptions| {
            let put = async |(name, percent)| {
                shops.node(name).await.centre.put(NAME, discount(percent), options.clone()).await
            };
            join_all(ALL.into_iter().zip(base..).map(put)).await
        };
        let shop = shops.node("a").await;
        for (receipt, percent) in race(10, WriteOptions::new()).await.into_iter().zip(10..) {
            let version = shop.centre.version(NAME, Some(receipt.unwrap().version)).await.unwrap();
            assert_eq!(version.document, discount(percent));
        }
        let results = race(20, WriteOptions::new().if_version(5)).await;
        let is_conflict =
            |it: &&_| matches!(it, Err(DocumentError::Conflict { expected: 5, present: 6, .. }));
        assert_eq!(results.iter().filter(is_conflict).count(), 4, "{results:?}");
        assert_eq!(history(&shop).await, [6, 5, 4, 3, 2, 1]);
    });
}

#[test]
fn the_history_survives_a_writer_that_stops_at_any_moment() {
    run(4, &ALL, async |shops, _| {
        let (writer, reader) = (shops.node("joiner").await, shops.node("a").await);
        let (mut newest, mut lost, mut unconfirmed) = (writer.put(0).await, 0, 0);
        for time in 1.. {
            let put = writer.centre.put(NAME, discount(time), WriteOptions::new());
            if timeout(Duration::from_millis(time), put).await.is_ok() {
                break;
            }
            sleep(SECOND / 4).await;
            let numbers = history(&reader).await;
            assert_eq!(numbers, (1..=numbers[0]).rev().take(33).collect::<Vec<_>>());
            *(if numbers[0] == newest { &mut lost } else { &mut unconfirmed }) += 1;
            newest = numbers[0];
        }
        assert!(lost > 1 && unconfirmed > 0, "{lost} writes were lost, and {unconfirmed} took effect");
    });
}

#[test]
fn the_history_is_bounded_and_keeps_the_target_of_a_rollback() {
    run(5, &["a"], async |shops, _| {
        let shop = shops.node("a").await;
        for percent in 1..=40 {
            shop.put(percent).await;
        }
        assert_eq!(history(&shop).await, (8..=40).rev().collect::<Vec<_>>());
        sleep(SECOND).await;
        assert_eq!(stored_texts(&shop).await, 32);
        for trial in 0..6 {
            let large = toml(&format!("discount = {trial}\n#{}", "x".repeat(DOCUMENT_BYTES_MAX - 20)));
            shop.centre
                .put(NAME, large, WriteOptions::new().only(ReleaseRule::new().node("a")))
                .await
                .unwrap();
        }
        shop.centre.abort(NAME, None).await.unwrap();
        assert_eq!(history(&shop).await, [46, 45, 44, 43, 40, 39]);
        sleep(SECOND).await;
        assert_eq!(stored_texts(&shop).await, 5);
        shop.centre.rollback(NAME, None, WriteOptions::new()).await.unwrap();
        assert_eq!(discounts(&shops, &["a"]).await, [39]);
    });
}

#[test]
fn names_comments_and_the_number_of_documents_have_limits() {
    run(6, &["a"], async |shops, _| {
        let centre = shops.node("a").await.centre;
        let put = async |name: &str, comment: &str| {
            centre.put(name, discount(1), WriteOptions::new().comment(comment)).await.map(drop)
        };
        for name in ["", "..", "a/b", "Prices", "a b", "ä", &"a".repeat(101)] {
            assert!(put(name, "").await.unwrap_err().to_string().contains("is no name"), "{name}");
            assert!(centre.subscribe::<Prices>(name).await.is_err(), "{name}");
        }
        for comment in ["a\nb", "\u{1b}[2J", &"a".repeat(257)] {
            assert!(put("a", comment).await.unwrap_err().to_string().contains("a comment is"), "{comment}");
        }
        for number in 0..200 {
            put(&format!("shop.{number}"), "").await.unwrap();
        }
        assert!(matches!(put("more", "").await, Err(DocumentError::Limit(_))));
        centre.put("shop.0", discount(2), WriteOptions::new()).await.unwrap();
        centre.delete("shop.1", None).await.unwrap();
        put("more", "").await.unwrap();
        centre.check_writes("synod-proxy", |_| Ok(()));
        put("synod-proxy", "").await.unwrap();
    });
}

#[test]
fn a_feature_refuses_its_document_before_it_is_stored() {
    run(7, &VOTERS, async |shops, _| {
        let (with, without) = (shops.node("a").await.centre, shops.node("b").await.centre);
        with.check_writes("synod-proxy", |it| it.parse::<Prices>().map(drop).map_err(|it| it.to_string()));
        let refused = with.put("synod-proxy", toml("\ndiscount = 'all'"), WriteOptions::new()).await;
        assert!(refused.unwrap_err().to_string().starts_with("line 2: invalid type"));
        let unchecked = without.put("synod-proxy", discount(1), WriteOptions::new()).await;
        assert!(unchecked.unwrap_err().to_string().contains("belong to features"));
        assert_eq!(with.put("synod-proxy", discount(1), WriteOptions::new()).await.unwrap().version, 1);
    });
}

#[test]
fn a_write_without_a_majority_is_not_executed() {
    run(8, &VOTERS, async |shops, _| {
        let shop = shops.node("a").await;
        shop.put(1).await;
        shops.partition(&["a"]);
        let error = shop.centre.put(NAME, discount(2), WriteOptions::new()).await.unwrap_err();
        assert!(
            error.outcome() == Outcome::NotExecuted && matches!(error, DocumentError::Unavailable { .. })
        );
        assert_eq!(discounts(&shops, &VOTERS).await, [1; 3]);
    });
}
