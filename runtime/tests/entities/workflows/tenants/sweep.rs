//! Counts the open calls at a simulated service through kills, pauses, partitions, deploys, cancels and erasures.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::entities::{WorkflowHandle, WorkflowStatus};
use synod::sim::for_each_seed;
use tokio::time::sleep;

use super::provider::{LONGEST, OrderCharge, Service, Shop, assert_paid, with_shop};
use crate::entities::world::NAMES;
use crate::sim_nodes::named;

const TENANTS: [&str; 3] = ["acme", "bolt", "core"];

async fn inject_faults(shop: &Shop, rng: &mut Prng) {
    let simulation = &shop.world.simulation;
    for _ in 0..6 {
        sleep(rng.duration(Duration::from_secs(1), Duration::from_secs(15))).await;
        let (name, time) =
            (*rng.pick(&NAMES).unwrap(), rng.duration(Duration::ZERO, Duration::from_secs(14)));
        match rng.below(5) {
            0 => {
                shop.world.kill(name);
                sleep(time).await;
                shop.world.start(name).await;
            }
            1 => {
                simulation.pause(&named(name));
                sleep(time).await;
                simulation.resume(&named(name));
            }
            2 => {
                simulation.partition(&[named(name)]);
                sleep(time).await;
                simulation.weather(NetworkConfig::calm());
            }
            _ => shop.deploy(name).await,
        }
    }
}

/// Gives each order that was not erased, with its workflow.
async fn place_orders(
    shop: &Shop,
    rng: &mut Prng,
    is_over: &Cell<bool>,
) -> Vec<(String, WorkflowHandle<OrderCharge>)> {
    let (mut started, mut count) = (Vec::<(String, WorkflowHandle<OrderCharge>)>::new(), 0);
    while !is_over.get() {
        count += 1;
        let id = format!("{}:{count}.", rng.pick(&TENANTS).unwrap());
        let service = if rng.chance(0.3) { Service::InterruptibleBank } else { Service::Bank };
        let ms = rng.below(LONGEST.as_millis() as u64);
        let workflow = loop {
            match shop.order(&id).charge(service, ms).start("w").await {
                Err(WorkflowError::Ask(_)) => {}
                other => break other.unwrap(),
            }
        };
        started.push((id, workflow));
        sleep(rng.duration(Duration::ZERO, Duration::from_millis(700))).await;
        let recent = started.len() - 1 - rng.below(started.len().min(30) as u64) as usize;
        // Either may be too late, or get no answer.
        match rng.below(10) {
            0 | 1 => drop(started[recent].1.cancel().await),
            2 => drop(shop.order(&started.remove(recent).0).erase().await),
            _ => {}
        }
    }
    started
}

/// Gives the numbers of repeated calls and of calls that a cancel has prevented.
async fn story(shop: &Shop, seed: u64) -> [usize; 2] {
    let is_over = Cell::new(false);
    let faults = async {
        inject_faults(shop, &mut Prng::fork(seed, 1)).await;
        is_over.set(true);
    };
    let (started, ()) = join(place_orders(shop, &mut Prng::fork(seed, 2), &is_over), faults).await;
    let [mut repeated, mut prevented] = [0; 2];
    for (id, workflow) in started {
        let status = workflow.status(Duration::from_secs(300)).await;
        let requests = shop.provider.of(&id);
        match status {
            Ok(WorkflowStatus::Done(key)) => assert!(requests.iter().all(|it| it.key == key), "{requests:?}"),
            Ok(WorkflowStatus::Failed(error)) if error.is_cancelled() => {
                assert!(error.outcome() == Outcome::Unknown || requests.is_empty(), "{id}: {requests:?}");
                prevented += usize::from(requests.is_empty());
            }
            other => panic!("{id} has no result: {other:?}"),
        }
        repeated += requests.len().saturating_sub(1);
    }
    assert_eq!(shop.provider.peak(""), 5);
    sleep(Duration::from_secs(30)).await;
    for tenant in TENANTS {
        assert_paid(&shop.charge_many(&format!("{tenant}:last"), 4, Service::Bank, 2_000).await).await;
        assert_eq!(shop.provider.peak(tenant), 3, "{tenant}");
        assert_eq!(shop.provider.peak(&format!("{tenant}:last")), 3, "{tenant} has lost a permit");
    }
    [repeated, prevented]
}

#[test]
#[ignore = "slow"]
fn no_seed_exceeds_a_limit_or_loses_a_permit() {
    let mut totals = [0; 2];
    for_each_seed(1..4, |seed| {
        let calls_max = if seed % 2 == 0 { 1_024 } else { 3 };
        let counts = with_shop(seed, calls_max, async |shop| story(shop, seed).await);
        totals = std::array::from_fn(|place| totals[place] + counts[place]);
    });
    println!("repeated calls, calls that a cancel prevented: {totals:?}");
    assert!(totals[1] > 0, "{totals:?}");
}
