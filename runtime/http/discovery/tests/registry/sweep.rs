//! Seeded faults under heartbeats and registrations: no live instance expires, dead ones go, and all mirrors agree.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::{join_all, join3};
use synod::Node;
use synod::error::Outcome;
use synod::protocols::prng::Prng;
use synod::sim::for_each_seed;
use synod_discovery::registry::{Check, Health, Instance};

use super::setup::{Host, World, millis, settle};
use crate::world::{self, NODES, StartError, seconds, until};

const LIVE: usize = 8;

/// What any node has shown that it must not.
type Violations = Rc<RefCell<Vec<String>>>;

#[test]
#[ignore = "slow"]
fn no_seed_expires_a_live_instance_or_keeps_a_dead_one() {
    for_each_seed(0..1, |seed| {
        let violations = Violations::default();
        let shared = violations.clone();
        world::run(
            seed,
            &NODES,
            move |node| start(node, shared.clone()),
            async |world| {
                settle(&world, &NODES).await;
                let ids = world.node("a").await.fleet(LIVE, seconds(8)).await;
                let (beats, is_over) = (actix_rt::spawn(beat(world.clone(), ids)), Cell::new(false));
                let faults = async {
                    world.disturb(seconds(45)).await;
                    is_over.set(true);
                };
                let ((), known, ()) =
                    join3(faults, change(&world, seed, &is_over), die(&world, &is_over)).await;
                until("all agree", seconds(120), async || agree(&world, &known).await).await;
                assert_eq!(*violations.borrow(), [""; 0]);
                beats.abort();
                let a = world.node("a").await;
                until("the silent ones expire", seconds(30), async || a.available("web") == 0).await;
            },
        );
    });
}

/// Registers the process as an App does, and checks each list of `web` that the node shows.
async fn start(node: Node, violations: Violations) -> Result<Host, StartError> {
    let host = Host::start(node).await?;
    let (registry, name) = (host.registry.clone(), host.node.name().to_string());
    let (mut follower, own) = (registry.follow("web"), Instance::new("app", &name).bound_to_process());
    actix_rt::spawn(async move {
        while registry.register(own.clone()).await.is_err() {
            tokio::time::sleep(millis(200)).await;
        }
    });
    actix_rt::spawn(async move {
        let mut last = follower.present();
        loop {
            let list = follower.changed().await;
            let available = list.available().count();
            if list.index <= last.index || available < list.instances.len().max(last.instances.len()) {
                violations.borrow_mut().push(format!("{name}: {list:?}"));
            }
            last = list;
        }
    });
    Ok(host)
}

/// Each second a client sends its heartbeats to two nodes, of which at most one is cut off.
async fn beat(world: World, ids: Vec<String>) {
    loop {
        let first = world.any_node().await;
        let mut second = world.any_node().await;
        while second.node.name() == first.node.name() {
            world.sleep(millis(1)).await;
            second = world.any_node().await;
        }
        for (host, ids) in [(first, ids.clone()), (second, ids.clone())] {
            actix_rt::spawn(async move {
                join_all(ids.iter().map(|id| host.registry.heartbeat(id, Health::Passing, ""))).await;
            });
        }
        world.sleep(seconds(1)).await;
    }
}

/// Registers and deregisters at any node. Returns the weight of each id whose changes all have a known outcome.
async fn change(world: &World, seed: u64, is_over: &Cell<bool>) -> BTreeMap<String, Option<u32>> {
    let (mut rng, mut known, mut first) = (Prng::fork(seed, 38), BTreeMap::new(), 0);
    while !is_over.get() {
        let (registry, id) = (world.any_node().await.registry, format!("mail-{}", first + rng.below(4)));
        let weight = rng.chance(0.7).then(|| rng.between(1, 1_000) as u32);
        let result = match weight {
            Some(weight) => registry.register(Instance::new("mail", &id).weight(weight)).await,
            None => registry.deregister(&id).await.map(drop),
        };
        match result {
            Ok(()) => drop(known.insert(id, weight)),
            Err(error) if error.outcome() == Outcome::NotExecuted => {}
            Err(_) => (_, first) = (known.remove(&id), first + 4),
        }
        world.sleep(millis(300)).await;
    }
    known
}

/// Registers instances that never send a heartbeat.
async fn die(world: &World, is_over: &Cell<bool>) {
    for number in (0..).take_while(|_| !is_over.get()) {
        let check = Check::ttl(seconds(2)).initially(Health::Passing).deregister_after(seconds(3));
        let instance = Instance::new("dead", format!("dead-{number}")).check(check);
        // It has to go whether or not this succeeds.
        let _any = world.any_node().await.registry.register(instance).await;
        world.sleep(seconds(2)).await;
    }
}

async fn agree(world: &World, known: &BTreeMap<String, Option<u32>>) -> bool {
    let mut rows = Vec::new();
    for name in NODES {
        let host = world.node(name).await;
        let has =
            |(id, weight): (&String, &Option<u32>)| host.registry.instance(id).map(|it| it.weight) == *weight;
        let counts =
            (host.available("web"), host.available("app"), host.registry.instances("dead").instances.len());
        if counts != (LIVE, NODES.len(), 0) || !known.iter().all(has) {
            return false;
        }
        let mail = host.registry.instances("mail");
        rows.push(mail.instances.iter().map(|it| (it.id.clone(), it.index)).collect::<Vec<_>>());
    }
    rows.iter().all(|it| *it == rows[0])
}
