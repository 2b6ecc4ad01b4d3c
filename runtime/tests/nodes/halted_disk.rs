//! A node whose disk stands still hears late who leads. What it is asked finds the leader soon all the same.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use synod::env::{Env, Spawner, Start};
use synod::internal::storage::Worker;
use synod::internal::wire::address::node_id;
use synod::services::kv::{Call, Consistency, Expect, Kv, Put};
use synod::sim::{Simulation, simulate};
use tokio::time::{Instant, sleep};

use crate::setup::start;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// Whether a node's disk stands still: it does nothing that it is told from then on.
#[derive(Clone, Default)]
struct Halt(Arc<AtomicBool>);

/// Where a node's work runs whose disk can be halted.
struct Halting {
    spawner: Arc<dyn Spawner>,
    halt: Halt,
}

struct HaltingWorker {
    worker: Arc<dyn Worker>,
    halt: Halt,
    held: Mutex<Vec<Start>>,
}

impl Spawner for Halting {
    fn places(&self) -> usize {
        self.spawner.places()
    }

    fn start_at(&self, place: usize, start: Start) {
        self.spawner.start_at(place, start);
    }

    fn worker(&self, name: &str) -> io::Result<Arc<dyn Worker>> {
        let (worker, halt) = (self.spawner.worker(name)?, self.halt.clone());
        Ok(Arc::new(HaltingWorker { worker, halt, held: Mutex::default() }))
    }
}

impl Worker for HaltingWorker {
    fn submit(&self, job: Start) {
        if self.halt.0.load(Ordering::Relaxed) {
            self.held.lock().expect("nothing panics here").push(job);
        } else {
            self.worker.submit(job);
        }
    }
}

/// A map on five nodes, each with what halts its disk.
async fn maps(simulation: &Simulation) -> Vec<(Kv, Halt)> {
    let started = simulation.names().iter().map(|name| async move {
        let (env, halt) = (simulation.boot(name), Halt::default());
        let spawner = Arc::new(Halting { spawner: env.spawner.clone(), halt: halt.clone() });
        let node = start(simulation, name, Env { spawner, ..env }).await;
        (node.kv("kv", NAMES).await.expect("the map starts"), halt)
    });
    join_all(started).await
}

fn put() -> Put {
    Put { key: "k".into(), value: "v".into(), expect: Expect::Any, lease: None }
}

#[test]
fn a_node_whose_disk_stands_still_soon_finds_who_leads_instead_of_a_dead_leader() {
    for seed in 0..6 {
        simulate(seed, &NAMES, |simulation| async move {
            let (names, maps) = (simulation.names(), maps(&simulation).await);
            maps[0].0.put(put(), Call::default()).await.expect("it is written");
            sleep(Duration::from_secs(1)).await;
            let leader = maps[0].0.status().await.expect("it runs").leader;
            let leads = names.iter().position(|name| Some(node_id(name)) == leader).expect("one of them");
            let (map, halt) = &maps[(leads + 1) % NAMES.len()];
            halt.0.store(true, Ordering::Relaxed);
            assert!(simulation.kill(&names[leads]));
            for round in 0..3 {
                let began = Instant::now();
                map.put(put(), Call::default()).await.expect("another one leads");
                map.get("k", Consistency::Linearizable).await.expect("another one leads");
                let took = began.elapsed();
                assert!(took < Duration::from_millis(1_500), "seed {seed}, round {round}: {took:?}");
            }
        });
    }
}
