//! Runs all clients of one seed at once, and audits the money.

use futures_util::future::{join, join_all, join3};
use synod::protocols::prng::Prng;
use synod::sim::for_each_seed;

use super::clients::{careless, modest, read_only};
use super::hogs::Hog;
use super::program::{Visitor, deploy};
use crate::routes::gateway::{Gateway, run};

const CARELESS: [&str; 3] = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
const MODEST: [&str; 2] = ["ann", "192.0.2.4"];
/// The seed decides which hog has the token.
const HOGS: [&str; Hog::ALL.len()] = ["bob", "192.0.2.5", "192.0.2.6"];
/// A modest client has so many rounds beside the hogs, and as many after them.
const ROUNDS: u32 = 10;

#[test]
#[ignore = "slow"]
fn money_stays_exact_and_a_modest_client_keeps_its_answers() {
    for_each_seed(0..3, |seed| run(async |gateway| visit(gateway, seed).await));
}

async fn visit(gateway: &Gateway, seed: u64) {
    let (provider, visitor) = (deploy(gateway).await, |name| Visitor { gateway, name });
    let spend = async |(number, name)| {
        let others = Vec::from_iter(CARELESS.into_iter().filter(|it| *it != name));
        careless(visitor(name), &others, Prng::fork(seed, number)).await
    };
    let reading = Box::pin(read_only(visitor("auditor"), Prng::new(seed)));
    let (postings, (), ()) =
        join3(join_all((0..).zip(CARELESS).map(&spend)), compete(gateway, seed), reading).await;
    let mut shipped = 0;
    for name in CARELESS.into_iter().chain(MODEST) {
        shipped += visitor(name).wallet().await.shipped;
    }
    assert_eq!(shipped, provider.0.lock().values().sum::<i64>(), "shipped and charged");
    for name in CARELESS {
        let told = postings.iter().flatten().filter(|(id, _)| *id == name).map(|(_, cents)| cents);
        assert_eq!(visitor(name).wallet().await.cents, told.sum::<i64>(), "the wallet {name}");
    }
}

async fn compete(gateway: &Gateway, seed: u64) {
    let names = HOGS.into_iter().cycle().skip(seed as usize % HOGS.len());
    let hogs = Hog::ALL.into_iter().zip(names).map(|(hog, name)| hog.run(Visitor { gateway, name }));
    let serve = async |first: u32| {
        for name in MODEST {
            let mut answers = Vec::new();
            for round in first..first + ROUNDS {
                answers.extend(modest(&Visitor { gateway, name }, round).await);
            }
            assert!(
                100 * answers.iter().filter(|it| **it).count() >= 95 * answers.len(),
                "{name}: {answers:?}"
            );
        }
    };
    let _open_reads = join(join_all(hogs), serve(0)).await;
    serve(ROUNDS).await;
}
