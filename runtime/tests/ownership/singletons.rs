//! Singletons: one instance at a time, which moves when its node ends.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use synod::Node;
use synod::prelude::*;
use synod::protocols::sim::{FaultKind, NetworkConfig, Tally};
use synod::services::locks::Ownership;
use tokio::time::{Instant, sleep};

use crate::ownership::world::{LEASE, NAMES, Pauses, Storage, World, run, trouble};
use crate::sim_nodes::named;

/// Asks for the node and the token of the instance.
#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(String, u64)")]
#[wire(id = "test.Where")]
struct Where;

interface!(Billing = "test.billing" { Where });

#[derive(Remote)]
#[remote(Billing)]
struct Biller {
    node: PeerName,
    ownership: Ownership,
    storage: Storage,
    living: Arc<AtomicUsize>,
}

impl Actor for Biller {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        if self.living.fetch_add(1, Ordering::Relaxed) != 0 {
            self.storage.breach(format!("there is another instance than that of {}", self.node));
        }
        self.storage.begin(&self.node, &self.ownership);
        ctx.run_interval(Duration::from_millis(20), |biller, _| {
            if !biller.storage.write(biller.ownership.token()) {
                biller.storage.breach(format!("the instance of {} was refused", biller.node));
            }
        });
    }
}

impl Drop for Biller {
    fn drop(&mut self) {
        self.living.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Handler<Where> for Biller {
    type Result = MessageResult<Where>;

    fn handle(&mut self, _: Where, _: &mut Context<Self>) -> Self::Result {
        MessageResult((self.node.to_string(), self.ownership.token()))
    }
}

fn offer(node: &Node, world: &World, living: &Arc<AtomicUsize>) {
    let (storage, living) = (world.storage.clone(), living.clone());
    let make = move |scope: &Scope, ownership: &Ownership| Biller {
        node: scope.system().name().clone(),
        ownership: ownership.clone(),
        storage: storage.clone(),
        living: living.clone(),
    };
    node.singleton("billing", make).expect("the node has a cluster");
}

async fn find(node: &Node) -> (String, u64) {
    let billing = node.named::<Billing>("billing");
    billing.ask(Where).repeatable().deadline(Duration::from_secs(30)).await.expect("one is found in time")
}

#[test]
fn a_singleton_moves_when_its_node_dies_and_when_it_shuts_down() {
    run(1, |world| async move {
        let living = Arc::default();
        NAMES.iter().for_each(|name| offer(&world.node(name), &world, &living));
        let (first, token) = find(&world.node("a")).await;
        let mut others = NAMES.into_iter().filter(|name| *name != first);
        let (second, third) = (others.next().expect("three"), others.next().expect("three"));
        assert_eq!(find(&world.node(second)).await, (first.clone(), token), "the same from everywhere");

        let begun = Instant::now();
        let leaving = world.node(&first);
        let (moved, ()) = tokio::join!(
            async {
                // The instance answers until it has ended.
                loop {
                    let found = find(&world.node(third)).await;
                    if found.0 != first {
                        return (found, begun.elapsed());
                    }
                }
            },
            leaving.shutdown(Duration::from_secs(5)),
        );
        let ((next, later), took) = moved;
        assert!(later > token && took < LEASE, "{took:?}");
        println!("a singleton moved {took:?} after its node began to shut down");

        world.kill(&named(&first));
        world.start(&named(&first)).await;
        let begun = Instant::now();
        world.kill(&named(&next));
        let (last, latest) = find(&world.node(&first)).await;
        assert!(last != next && latest > later);
        println!("a singleton moved {:?} after its node died, with a lease of {LEASE:?}", begun.elapsed());
        assert_eq!(world.storage.written().breaches, [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn there_is_one_instance_at_a_time_whatever_happens_to_links_and_nodes() {
    let (mut faults, mut accepted) = (Tally::default(), 0);
    for seed in 100..106 {
        let (struck, storage) = run(seed, |world| async move {
            let living = Arc::default();
            let offering = async {
                let mut known = [0; 3];
                loop {
                    for (name, known) in NAMES.iter().zip(&mut known) {
                        let Some(node) = world.living(name) else { continue };
                        let incarnation = node.system().incarnation();
                        if std::mem::replace(known, incarnation) != incarnation {
                            offer(&node, &world, &living);
                        }
                    }
                    sleep(Duration::from_millis(20)).await;
                }
            };
            tokio::select! {
                () = trouble(&world, seed, Pauses::Without) => {}
                () = offering => {}
            }
            world.simulation.weather(NetworkConfig::calm());
            find(&world.node("a")).await;
            (world.simulation.faults(), world.storage)
        });
        faults.merge(&struck);
        assert_eq!(storage.written().breaches, [""; 0], "seed {seed}");
        accepted += storage.written().accepted;
    }
    let partitions =
        faults.count(FaultKind::Partition).injected + faults.count(FaultKind::OneWayCut).injected;
    println!("{partitions} partitions, {accepted} writes of one instance at a time");
    assert!(partitions >= 40 && accepted > 1000);
}

#[test]
#[ignore = "slow"]
fn singletons_spread_over_their_candidates_and_a_lone_candidate_runs_all() {
    run(2, |world| async move {
        let owners = Arc::new(Mutex::new(BTreeMap::new()));
        let offer = |name: &'static str, numbers: Range<u32>| {
            for number in numbers {
                let owners = owners.clone();
                let task = move |_| {
                    owners.lock().unwrap().insert(number, name);
                    std::future::pending()
                };
                world.node(name).singleton_task(&format!("job-{number}"), task).expect("it has a cluster");
            }
        };
        let counts = || NAMES.map(|name| owners.lock().unwrap().values().filter(|it| **it == name).count());
        sleep(5 * LEASE).await;
        for name in NAMES {
            offer(name, 0..12);
            sleep(Duration::from_millis(500)).await;
        }
        sleep(5 * LEASE).await;
        assert_eq!(counts(), [4, 4, 4]);
        world.node("a").shutdown(Duration::from_secs(5)).await;
        sleep(5 * LEASE).await;
        assert_eq!(counts(), [0, 6, 6]);
        offer("b", 12..60);
        sleep(5 * LEASE).await;
        assert_eq!(counts(), [0, 54, 6]);
    });
}
