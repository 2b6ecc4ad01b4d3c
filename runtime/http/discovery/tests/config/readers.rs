//! What a program sees, and what its node reports.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use synod_discovery::config::ReaderState::{Applied, Refused, Silent, Unused};
use synod_discovery::config::{Document, LiveConfig, ReleaseRule, WriteOptions};
use tokio::time::{Instant, sleep};

use super::program::{ALL, NAME, Prices, SECOND, VOTERS, discount, discounts, run, toml};

#[test]
#[ignore = "slow"]
fn a_change_reaches_every_node_within_a_tenth_of_a_second() {
    run(1, &ALL, async |shops, _| {
        let shop = shops.node("a").await;
        for (name, percent) in ALL.into_iter().zip(1..) {
            sleep(3 * SECOND).await;
            let mut prices = LiveConfig::<Prices>::of(&shops.node(name).await.node).unwrap();
            let json = Document::from_bytes(None, format!("{{\"discount\": {percent}}}").as_bytes()).unwrap();
            let begun = Instant::now();
            shop.centre.put(NAME, json, WriteOptions::new()).await.unwrap();
            assert_eq!(
                (prices.changed().await.unwrap().discount, prices.version()),
                (percent, Some(percent))
            );
            assert!(begun.elapsed() < Duration::from_millis(100), "{name}: {:?}", begun.elapsed());
        }
        assert!(shop.centre.subscribe::<Prices>(NAME).await.unwrap_err().to_string().contains("already"));
        shop.centre.put("late", discount(7), WriteOptions::new()).await.unwrap();
        let mut late = shop.centre.subscribe::<Prices>("late").await.unwrap();
        assert_eq!(late.get().discount, 7);
        shop.node.shutdown(SECOND).await;
        assert!(late.changed().await.is_none() && late.get().discount == 7);
    });
}

#[test]
fn a_version_that_the_program_cannot_read_leaves_the_last_good_one_in_force() {
    run(2, &["a", "b", "c", "joiner", "idle"], async |shops, _| {
        let shop = shops.node("a").await;
        shop.put(5).await;
        shops.kill("joiner");
        for ((document, reason), version) in [
            (toml("# sale\ndiscount = 'secret'"), "line 2: invalid type: string \"secret\""),
            (discount(101), "a discount of 101 % is too much"),
            (discount(666), "the program panicked"),
        ]
        .into_iter()
        .zip(2..)
        {
            shop.centre.put(NAME, document, WriteOptions::new()).await.unwrap();
            assert_eq!(discounts(&shops, &VOTERS).await, [5; 3]);
            let nodes = shops.node("idle").await.centre.status(NAME).await.unwrap().nodes;
            let states: Vec<_> = nodes.values().map(|it| it.state).collect();
            assert_eq!(states, [Refused, Refused, Refused, Unused, Silent]);
            assert_eq!((nodes["b"].version, nodes["b"].expected), (Some(1), Some(version)));
            assert!(nodes["b"].reason.as_ref().unwrap().starts_with(reason), "{nodes:?}");
            let problem = format!("the program refuses version {version} of prices and uses version 1");
            assert_eq!(shop.problems().await, problem + ": see `synod config status prices`");
            assert!(shop.has_metric("synod_config_refused_version", version));
            assert!(shop.has_metric("synod_config_version", 1) && shop.node.readiness().await.is_ok());
        }
        shop.put(6).await;
        assert_eq!(discounts(&shops, &VOTERS).await, [6; 3]);
        assert_eq!(shop.centre.status(NAME).await.unwrap().nodes["c"].state, Applied);
        assert!(shop.problems().await.is_empty() && shop.has_metric("synod_config_refused_version", 0));
        assert_eq!(shop.node.statuses().await["config"]["in_force"][NAME], 5);
    });
}

#[test]
fn a_first_version_that_the_program_cannot_read_is_not_stored() {
    run(8, &["a"], async |shops, _| {
        let shop = shops.node("a").await;
        let mut sale = shop.centre.subscribe::<Prices>("sale").await.unwrap();
        let put = async |document| shop.centre.put("sale", document, WriteOptions::new()).await;
        let refusal = put(toml("discount = '5'")).await.unwrap_err().to_string();
        assert!(refusal.contains("the program cannot read it: line 1"), "{refusal}");
        assert!(shop.centre.state("sale").await.unwrap().newest().is_none());

        put(discount(5)).await.unwrap();
        assert_eq!(sale.changed().await.unwrap().discount, 5);
        put(toml("discount = '6'")).await.expect("it may be for the next deploy");
    });
}

#[test]
fn the_default_never_stands_in_for_a_document_that_exists() {
    run(7, &VOTERS, async |shops, _| {
        let has_no_value = async |name: &str| {
            let shop = shops.node(name).await;
            let reason = shop.node.readiness().await.unwrap_err().text;
            assert!(reason.contains("refuses version 1 and has no other"), "{reason}");
            assert!(shop.prices.try_get().is_none());
            assert!(catch_unwind(AssertUnwindSafe(|| shop.prices.get())).is_err());
        };
        let shop = shops.node("a").await;
        shop.put(101).await;
        sleep(SECOND).await;
        has_no_value("a").await;
        shops.partition(&["c"]);
        shops.restart("c");
        assert!(shops.node("c").await.prices.try_get().is_none(), "its file has the refusal");
        shops.heal();
        sleep(10 * SECOND).await;
        has_no_value("c").await;

        let mut prices = shop.prices.clone();
        shop.centre.delete(NAME, None).await.unwrap();
        assert_eq!(prices.changed().await.unwrap().discount, 0);
        shop.put(5).await;
        assert_eq!(discounts(&shops, &VOTERS).await, [5; 3]);
        assert_eq!(shops.node("c").await.node.readiness().await, Ok(()));
    });
}

/// Apollo's clients stored the number of a notification before they had fetched its values, and missed the update if that failed.
#[test]
#[ignore = "slow"]
fn a_node_that_was_cut_off_during_an_update_gets_it_later() {
    run(3, &ALL, async |shops, _| {
        let mut percent = 0;
        for name in ["c", "joiner", "diskless"] {
            for delay_ms in [0, 2, 4, 8] {
                percent += 1;
                let shop = shops.node("a").await;
                let cut = async {
                    sleep(Duration::from_millis(delay_ms)).await;
                    shops.partition(&[name]);
                    sleep(6 * SECOND).await;
                };
                let put = async {
                    while shop.centre.put(NAME, discount(percent), WriteOptions::new()).await.is_err() {}
                };
                futures_util::future::join(cut, put).await;
                shops.heal();
                sleep(8 * SECOND).await;
                assert_eq!(discounts(&shops, &ALL).await, [percent; 5], "{name} after {delay_ms} ms");
            }
        }
    });
}

/// A recovered cluster continues from the state of its survivor, which may be older than that of a reader.
#[test]
fn a_node_applies_another_text_under_the_same_revision() {
    run(6, &["a"], async |shops, _| {
        let shop = shops.node("a").await;
        shop.put(1).await;
        let mut state = shop.centre.state(NAME).await.unwrap();
        state.released.as_mut().unwrap().document = discount(2);
        let rows = shop.node.rows("synod-config").unwrap();
        rows.update("documents/prices", |_| Some(state.clone())).await.unwrap();
        assert_eq!(discounts(&shops, &["a"]).await, [2]);
    });
}

/// The history is the only thing that a node fetches after a notification.
#[test]
fn a_node_that_cannot_read_the_history_tries_again() {
    run(5, &VOTERS, async |shops, _| {
        let centre = shops.node("c").await.centre;
        for text in ["discount = 1", "discount = 'all'"] {
            let writer = centre.clone();
            let put = async move { writer.put("late", toml(text), WriteOptions::new()).await };
            tokio::spawn(put).await.unwrap().unwrap();
        }
        shops.partition(&["c"]);
        let late = centre.subscribe::<Prices>("late").await.unwrap();
        sleep(3 * SECOND).await;
        assert!(
            late.version().is_none() && shops.node("c").await.problems().await.contains("late is not loaded")
        );
        shops.heal();
        sleep(10 * SECOND).await;
        assert_eq!(late.get().discount, 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_was_away_takes_the_newest_good_release() {
    run(4, &ALL, async |shops, _| {
        let shop = shops.node("a").await;
        shop.put(1).await;
        let to_joiner = || WriteOptions::new().only(ReleaseRule::new().node("joiner"));
        let comes_back_with = async |percent| {
            shops.restart("joiner");
            sleep(5 * SECOND).await;
            assert_eq!(discounts(&shops, &["a", "joiner"]).await, [percent; 2]);
        };
        shops.kill("joiner");
        for percent in [2, 101, 102] {
            shop.put(percent).await;
        }
        comes_back_with(2).await;

        shop.centre.put(NAME, discount(3), to_joiner()).await.unwrap();
        assert_eq!(discounts(&shops, &["a", "joiner"]).await, [2, 3]);
        shops.kill("joiner");
        shop.centre.abort(NAME, None).await.unwrap();
        comes_back_with(2).await;

        // The same after the withdrawn version has left the history.
        shop.put(104).await;
        shop.put(2).await;
        shop.put(105).await;
        shop.centre.put(NAME, discount(4), to_joiner()).await.unwrap();
        assert_eq!(discounts(&shops, &["a", "joiner"]).await, [2, 4]);
        shops.kill("joiner");
        for trial in 200..240 {
            shop.centre.put(NAME, discount(trial), to_joiner()).await.unwrap();
        }
        shop.centre.abort(NAME, None).await.unwrap();
        comes_back_with(2).await;

        shops.kill("joiner");
        shop.centre.delete(NAME, None).await.unwrap();
        shop.put(103).await;
        shops.restart("joiner");
        sleep(5 * SECOND).await;
        for name in ["a", "joiner"] {
            assert!(shops.node(name).await.prices.try_get().is_none(), "{name}");
        }
    });
}
