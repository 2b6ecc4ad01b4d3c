//! Releases to some nodes first.

use futures_util::future::join;
use synod_discovery::config::{DocumentError, ReleaseRule, WriteOptions, WriteReceipt};
use tokio::time::sleep;

use super::program::{ALL, NAME, SECOND, Shop, VOTERS, discount, discounts, run};

async fn put_to(shop: &Shop, percent: u64, rule: ReleaseRule) -> Result<WriteReceipt, DocumentError> {
    shop.centre.put(NAME, discount(percent), WriteOptions::new().only(rule)).await
}

#[test]
#[ignore = "slow"]
fn a_release_goes_to_a_zone_and_then_to_all_or_is_withdrawn() {
    run(1, &ALL, async |shops, seen| {
        let shop = shops.node("b").await;
        shop.put(1).await;
        let receipt = put_to(&shop, 2, ReleaseRule::new().zone("west")).await.unwrap();
        assert_eq!(receipt.reached, ["diskless", "joiner"]);
        assert_eq!(discounts(&shops, &ALL).await, [1, 1, 1, 2, 2]);
        let to_all = shop.centre.put(NAME, discount(9), WriteOptions::new()).await;
        assert!(to_all.unwrap_err().to_string().contains("complete or abort"));
        shop.centre.widen(NAME, ReleaseRule::new().node("c"), None).await.unwrap();
        assert_eq!(discounts(&shops, &ALL).await, [1, 1, 2, 2, 2]);
        assert!(matches!(shop.centre.complete(NAME, Some(1)).await, Err(DocumentError::Conflict { .. })));
        shop.centre.complete(NAME, Some(2)).await.unwrap();
        assert_eq!(discounts(&shops, &ALL).await, [2; 5]);

        put_to(&shop, 3, ReleaseRule::new().node("a")).await.unwrap();
        assert_eq!(discounts(&shops, &ALL).await, [3, 2, 2, 2, 2]);
        assert_eq!(shop.centre.abort(NAME, None).await.unwrap().version, 2);
        assert_eq!(discounts(&shops, &ALL).await, [2; 5]);
        assert!(matches!(shop.centre.abort(NAME, None).await, Err(DocumentError::Release(_))));
        assert_eq!(
            (&seen.borrow()["a"][..], &seen.borrow()["joiner"][..]),
            (&[0, 1, 2, 3, 2][..], &[0, 1, 2][..])
        );

        shop.put(4).await;
        shop.centre.rollback(NAME, None, WriteOptions::new()).await.unwrap();
        assert_eq!(discounts(&shops, &ALL).await, [2; 5], "a withdrawn version is no target");
    });
}

#[test]
#[ignore = "slow"]
fn a_share_is_exact_among_the_nodes_that_read_the_document() {
    run(2, &["a", "b", "c", "joiner", "idle-1", "idle-2", "idle-3"], async |shops, _| {
        let shop = shops.node("idle-1").await;
        put_to(&shop, 1, ReleaseRule::new().share(1)).await.unwrap();
        let mut before = vec![0; 4];
        for (share, nodes) in [(1, 1), (25, 1), (26, 2), (75, 3), (100, 4)] {
            shop.centre.widen(NAME, ReleaseRule::new().share(share), None).await.unwrap();
            let now = discounts(&shops, &ALL[..4]).await;
            assert_eq!(now.iter().sum::<u64>(), nodes, "{share} %");
            assert!(before.iter().zip(&now).all(|(before, now)| before <= now), "{before:?}, then {now:?}");
            before = now;
        }
        let narrowed = shop.centre.widen(NAME, ReleaseRule::new().share(50), None).await;
        assert!(narrowed.unwrap_err().to_string().contains("cannot shrink"));
        assert_eq!(shop.centre.abort(NAME, None).await.unwrap().version, 0);
        assert_eq!(discounts(&shops, &ALL[..4]).await, [0; 4]);
    });
}

#[test]
fn widening_takes_no_node_out_although_the_members_have_changed() {
    run(3, &ALL, async |shops, _| {
        let shop = shops.node("a").await;
        let first = put_to(&shop, 1, ReleaseRule::new().share(30)).await.unwrap().reached;
        let outside: Vec<_> = ALL.into_iter().filter(|name| !first.iter().any(|it| it == name)).collect();
        // Among the nodes that answer, the same share would be one node.
        let voter = *outside.iter().find(|name| VOTERS.contains(name)).unwrap();
        for name in outside.iter().filter(|name| **name != voter) {
            shops.pause(name);
        }
        let writer = shops.node(voter).await;
        let widen = async {
            let rule = || ReleaseRule::new().share(30);
            join(writer.centre.widen(NAME, rule(), None), put_to(&writer, 1, rule())).await
        };
        let resume = async {
            sleep(SECOND).await;
            outside.iter().for_each(|name| shops.resume(name));
        };
        let ((widened, repeated), ()) = join(widen, resume).await;
        assert_eq!((widened.unwrap().reached, repeated.unwrap().is_changed), (first, false));
    });
}

#[test]
fn a_node_that_joins_a_zone_begins_with_the_version_of_that_zone() {
    run(6, &["a", "b", "c", "joiner", "newcomer"], async |shops, seen| {
        let shop = shops.node("a").await;
        shop.put(1).await;
        put_to(&shop, 2, ReleaseRule::new().zone("west")).await.unwrap();
        assert_eq!(discounts(&shops, &["newcomer"]).await, [2]);
        sleep(SECOND).await;
        assert_eq!(seen.borrow()["newcomer"], [2]);
    });
}

#[test]
fn a_rule_that_reaches_no_node_is_refused() {
    run(4, &["a"], async |shops, _| {
        let shop = shops.node("a").await;
        for (rule, message) in [
            (ReleaseRule::new(), "would reach no node"),
            (ReleaseRule::new().share(0), "1 to 100"),
            (ReleaseRule::new().share(101), "1 to 100"),
            (ReleaseRule::new().zone("north"), "no member is in the zone \"north\""),
            (ReleaseRule::new().zone(""), "no member is in the zone"),
            (ReleaseRule::new().node("a").node("z"), "no member is called \"z\""),
        ] {
            let error = put_to(&shop, 1, rule).await.unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
        assert_eq!(shop.centre.state(NAME).await.unwrap().revision, 0);
    });
}

/// Apollo's servers each cached the rules, so a client that changed its server got the old and the new value in turn.
#[test]
#[ignore = "slow"]
fn a_node_without_a_vote_does_not_alternate_when_its_voter_changes() {
    run(5, &ALL, async |shops, seen| {
        let shop = shops.node("a").await;
        shop.put(1).await;
        sleep(SECOND).await;
        shops.partition(&["c"]);
        sleep(5 * SECOND).await;
        put_to(&shop, 2, ReleaseRule::new().zone("west")).await.unwrap();
        shops.heal();
        for voter in ["a", "b", "c"] {
            shops.restart(voter);
            shops.restart("joiner");
            sleep(5 * SECOND).await;
        }
        assert_eq!(discounts(&shops, &ALL).await, [1, 1, 1, 2, 2]);
        for name in ["joiner", "diskless"] {
            assert_eq!(seen.borrow()[name], [0, 1, 2], "{name}");
        }
    });
}
