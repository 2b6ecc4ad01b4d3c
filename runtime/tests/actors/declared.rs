//! Failures of the actors that a program has declared, and a program's own `Supervised`.

use synod::prelude::*;
use synod::sim::{Boot, SimCluster};

use crate::actors::worker::*;
use crate::actors::world::{World, run};

#[derive(Default)]
struct Divider {
    restarts: u64,
    fails_to_start: bool,
}

#[actor("test.divider", supervised, restart(5, "10s"))]
impl Divider {
    fn started(&mut self, _: &mut Context<Self>) {
        assert!(!self.fails_to_start, "on purpose");
    }

    pub(crate) fn divide(&self, by: u64) -> u64 {
        self.restarts / by
    }
}

impl Supervised for Divider {
    fn restarting(&mut self, _: &mut Context<Self>) {
        self.restarts += 1;
    }
}

async fn is_reported(node: &Node, name: &str) -> bool {
    node.problems().await.iter().any(|it| it.service == "actors" && it.text.contains(name))
}

#[test]
fn a_declared_actor_comes_back_or_stays_a_problem() {
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        let worker = WorkerRef::from(
            node.system().spawn_permanent("worker", Worker::default).await.unwrap().reference(),
        );
        let divider = DividerRef::from(
            node.system().spawn_permanent("divider", Divider::default).await.unwrap().reference(),
        );
        let spawned = WorkerRef::from(node.spawn("spawned", Worker::default).await.unwrap().reference());
        for _ in 0..18 {
            assert_eq!(worker.in_async(BAD, 0).await, Err(PANICKED));
            assert!(divider.divide(0).await.is_err() && spawned.in_async(BAD, 0).await.is_err());
        }
        assert_eq!(worker.increment().await, Ok(1));
        assert_eq!((divider.divide(1).await, spawned.increment().await), (Err(STOPPED), Err(STOPPED)));
        for name in ["worker", "divider", "spawned"] {
            assert!(is_reported(&node, name).await, "{name}");
        }
        node.spawn("spawned", Worker::default).await.unwrap();
        pause(61_000).await;
        for name in ["worker", "divider", "spawned"] {
            assert_eq!(is_reported(&node, name).await, name == "divider");
        }
    });
}

#[test]
fn an_own_supervised_keeps_the_instance() {
    run(async {
        let (system, mut only) = (World::new().node("a", &[]), Some(Divider::default()));
        let divider = DividerRef::from(
            system.spawn("divider", move || only.take().unwrap()).await.unwrap().reference(),
        );
        for restarts in 1..3 {
            assert_eq!((divider.divide(0).await, divider.divide(1).await), (Err(PANICKED), Ok(restarts)));
        }
    });
}

#[test]
fn spawn_fails_for_an_actor_that_never_starts() {
    run(async {
        let system = World::new().node("a", &[]);
        let spawned = system.spawn("divider", || Divider { restarts: 0, fails_to_start: true }).await;
        assert!(matches!(spawned, Err(SpawnError::Panicked(_))));
        assert!(system.spawn("divider", Divider::default).await.is_ok());
    });
}
