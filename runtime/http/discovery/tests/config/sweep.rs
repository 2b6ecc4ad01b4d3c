//! Random writes and releases while nodes are killed, paused and cut off.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join;
use synod::protocols::prng::Prng;
use synod::sim::for_each_seed;
use synod_discovery::config::{DocumentError, ReaderState, ReleaseRule, WriteOptions};
use tokio::time::sleep;

use super::program::{ALL, NAME, Prices, SECOND, Shop, Shops, discount, run};

/// What the writer knows.
#[derive(Default)]
struct WriteLog {
    /// The discount of each version whose write was confirmed.
    confirmed: BTreeMap<u64, u64>,
    /// The versions that may have been aborted.
    aborted: BTreeSet<u64>,
}

#[test]
#[ignore = "slow"]
fn no_seed_lets_a_node_miss_an_update_alternate_or_go_back() {
    for_each_seed(0..2, |seed| {
        run(seed, &ALL, async |shops, seen| {
            let (mut rng, mut log) = (Prng::new(seed), WriteLog::default());
            shops.node("a").await.put(1).await;
            for _ in 0..2 {
                let is_calm = Cell::new(false);
                let disturb = async {
                    shops.disturb(20 * SECOND).await;
                    is_calm.set(true);
                };
                let write = async {
                    while !is_calm.get() {
                        let _may_fail = write(&shops.any_node().await, &mut rng, &mut log).await;
                        sleep(rng.duration(SECOND / 100, 2 * SECOND)).await;
                    }
                };
                join(disturb, write).await;
                sleep(15 * SECOND).await;
                check_settled(&shops, &log).await;
            }
            assert!(!log.confirmed.is_empty());
            for (name, versions) in seen.borrow().iter() {
                // Without a disk, a node starts with its default.
                let versions: Vec<u64> =
                    versions.iter().copied().filter(|it| *it > 0 || name != "diskless").collect();
                for (at, pair) in versions.windows(2).enumerate().filter(|(_, pair)| pair[1] < pair[0]) {
                    let is_withdrawn =
                        log.aborted.contains(&pair[0]) && !versions[at + 1..].contains(&pair[0]);
                    assert!(is_withdrawn, "{name} saw {versions:?}, and {:?} were aborted", log.aborted);
                }
            }
        });
    });
}

async fn write(shop: &Shop, rng: &mut Prng, log: &mut WriteLog) -> Result<(), DocumentError> {
    let (centre, state) = (&shop.centre, shop.centre.state(NAME).await?);
    let newest = state.newest().unwrap().info.number;
    let rule = match rng.below(3) {
        0 => ReleaseRule::new().share(rng.between(1, 100) as u8),
        1 => ReleaseRule::new().zone(*rng.pick(&["east", "west"]).unwrap()),
        _ => ReleaseRule::new().node(*rng.pick(&ALL).unwrap()),
    };
    match (state.partial.is_some(), rng.below(3)) {
        (true, 0) => drop(centre.widen(NAME, rule, Some(newest)).await?),
        (true, 1) => drop(centre.complete(NAME, Some(newest)).await?),
        (true, _) => {
            log.aborted.insert(newest);
            centre.abort(NAME, Some(newest)).await?;
        }
        (false, choice) => {
            let (percent, options) = (rng.between(1, 130), WriteOptions::new().if_version(newest));
            let options = if choice == 0 { options.only(rule) } else { options };
            let receipt = centre.put(NAME, discount(percent), options).await?;
            assert!(log.confirmed.insert(receipt.version, percent).is_none() || !receipt.is_changed);
        }
    }
    Ok(())
}

/// Each node runs the version that is released to it, or else the newest good release.
async fn check_settled(shops: &Shops, log: &WriteLog) {
    let centre = shops.node("a").await.centre;
    let (state, mut good) = (centre.state(NAME).await.unwrap(), BTreeMap::new());
    for info in state.versions() {
        let document = centre.version(NAME, Some(info.number)).await.unwrap().document;
        let percent = document.parse::<Prices>().unwrap().discount;
        assert!(log.confirmed.get(&info.number).is_none_or(|confirmed| *confirmed == percent));
        good.extend((percent <= 100).then_some((info.number, (percent, info.was_released))));
    }
    assert!(log.confirmed.keys().all(|number| *number <= state.versions()[0].number));
    let fallback = good.iter().rfind(|(_, (_, was_released))| *was_released).map(|(number, _)| *number);
    for (name, status) in centre.status(NAME).await.unwrap().nodes {
        let (expected, prices) = (status.expected.unwrap(), shops.node(&name).await.prices);
        let is_good = good.contains_key(&expected);
        let (state, version) = if is_good {
            (ReaderState::Applied, expected)
        } else {
            (ReaderState::Refused, fallback.unwrap())
        };
        assert_eq!((status.state, status.version), (state, Some(version)), "{name}");
        assert_eq!((prices.version(), prices.get().discount), (Some(version), good[&version].0), "{name}");
    }
}
