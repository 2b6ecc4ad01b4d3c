//! Under faults, moves and deploys, each query has exactly the acknowledged writes, and at the end each index equals a full scan.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::IndexError;
use tokio::time::sleep;

use crate::entities::indexes::items::{
    Edited, Item, ItemByOwner, Offer, Unindexed, assert_equal_to_scan, fill, items, kinds, offer, pages,
    with_items,
};
use crate::entities::sweep::{trouble, trouble_while_shards_move};
use crate::entities::world::{HOSTS, NAMES, World, with_run_seeds};

/// Longer than any fault, so that each outcome is known.
const DEADLINE: Duration = Duration::from_secs(60);

#[test]
#[ignore = "slow"]
fn each_index_equals_a_full_scan_whatever_happens() {
    for seed in with_run_seeds(crate::seeds::seeds_or(1..3)) {
        with_items(seed, kinds::<Unindexed>(), async |world| {
            fill(&world, (0..40).map(|it| (it, it.to_string()))).await;
            let is_over = Cell::new(false);
            let faults = async {
                deploy(&world, kinds::<Item>(), &NAMES).await;
                world.deploy(kinds::<Edited>());
                let hosts: &[&str] = if seed.is_multiple_of(2) {
                    trouble(&world, seed).await;
                    &NAMES
                } else {
                    trouble_while_shards_move(&world, seed).await;
                    &HOSTS
                };
                deploy(&world, kinds::<Unindexed>(), &NAMES[..seed as usize / 6 % 3]).await;
                deploy(&world, kinds::<Item>(), hosts).await;
                is_over.set(true);
            };
            let ((), answers) = join(faults, join_all((0..4).map(|it| write(&world, it, &is_over)))).await;
            let (answers, entities) = (answers.iter().sum::<u32>(), assert_equal_to_scan(&world).await);
            println!("seed {seed}: {answers} queries answered, {entities} entities");
            assert!(answers > 10 && entities >= 40, "seed {seed}");
        });
    }
}

async fn deploy(world: &World, kinds: Kinds, hosts: &[&str]) {
    world.deploy(kinds);
    for host in hosts {
        world.kill(host);
        world.start(host).await;
        sleep(Duration::from_secs(2)).await;
    }
}

/// Changes its own entities, and queries them after each change. Gives the number of answers.
async fn write(world: &World, writer: u64, is_over: &Cell<bool>) -> u32 {
    let (seed, owner) = (world.simulation.seed(), format!("writer {writer}"));
    let (mut rng, mut model, mut answers) = (Prng::fork(seed, writer), BTreeMap::new(), 0);
    while !is_over.get() {
        sleep(rng.duration(Duration::ZERO, Duration::from_millis(200))).await;
        model.extend(change(world, &owner, &mut rng).await);
        let entries =
            model.iter().flat_map(|(id, offers)| offers.iter().map(move |it| (it.clone(), id.clone())));
        match pages(items(world).index(ItemByOwner).prefix(&owner).limit(8)).await {
            Ok(found) => assert_eq!(found, Vec::from_iter(BTreeSet::from_iter(entries)), "seed {seed}"),
            Err(IndexError::NoIndex(_) | IndexError::Building { .. }) => continue,
            Err(error) => panic!("seed {seed}: {error}"),
        }
        answers += 1;
    }
    answers
}

/// Gives the entities that have changed, with their offers.
async fn change(world: &World, owner: &str, rng: &mut Prng) -> Vec<(String, Vec<Offer>)> {
    let (items, seed) = (items(world), world.simulation.seed());
    let drawn = [(); 3].map(|()| {
        let offers = Vec::from_iter((0..rng.below(4)).map(|_| offer(owner, rng.below(5) as i64 - 2)));
        (format!("{owner}/{}", rng.below(8)), offers)
    });
    let set = |(id, offers): &(String, Vec<Offer>)| items.get(id).set(offers.clone());
    let (id, removed) = (&drawn[0].0, (drawn[0].0.clone(), Vec::new()));
    let result = match rng.below(10) {
        0 => world
            .entities()
            .erase("item", id, DEADLINE)
            .await
            .map(|()| vec![removed])
            .map_err(|_| Outcome::Unknown),
        1 => items.get(id).remove().deadline(DEADLINE).await.map(|()| vec![removed]).map_err(|it| it.outcome),
        2..5 => {
            set(&drawn[0]).deadline(DEADLINE).await.map(|()| drawn[..1].to_vec()).map_err(|it| it.outcome)
        }
        choice => {
            let messages = (
                items.get(id).remove(),
                set(&drawn[1]),
                set(&drawn[2]),
                (choice == 5).then(|| items.get(id).refuse()),
            );
            let done = world.node("writer").transact(messages).deadline(DEADLINE).await;
            done.map(|_| [&[removed], &drawn[1..]].concat()).map_err(|it| it.outcome())
        }
    };
    assert_ne!(result, Err(Outcome::Unknown), "seed {seed}");
    result.unwrap_or_default()
}
