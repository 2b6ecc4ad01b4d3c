//! What becomes of accepted messages when an actor or its system stops.

use std::time::Duration;

use synod::prelude::*;
use tokio::time::timeout;

use crate::actors::worker::*;
use crate::actors::world::{World, run};

#[test]
fn a_drain_finishes_accepted_messages_and_refuses_others() {
    for style in STYLES {
        run(async {
            let (world, worker) = (World::new(), Worker::default());
            let (a, b) = world.pair().await;
            let actor = worker.spawn(&a, "worker").await;
            let remote = actor.seen_from(&b);
            for id in 0..20 {
                style.tell(&remote, id, 100).await.unwrap();
            }
            pause(10).await;
            assert!(!b.drain(&actor) && a.drain(&actor));
            assert_eq!((actor.increment().await, remote.increment().await), (Err(STOPPED), Err(STOPPED)));
            assert_eq!(b.watch(&remote).await.reason, Reason::Stopped);
            assert_eq!((worker.done.lock().len(), world.letters().len()), (20, 0), "{style:?}");
        });
    }
}

#[test]
fn accepted_work_reaches_local_actors_while_peers_are_refused() {
    run(async {
        let ((a, b), worker) = (World::new().pair().await, Worker::default());
        let (first, second) = (worker.spawn(&a, "first").await, worker.spawn(&a, "second").await);
        for id in 0..10 {
            first.pass_on(second.clone(), id).tell().await.unwrap();
        }
        tokio::join!(a.shutdown(GRACE), async {
            assert_eq!(second.seen_from(&b).increment().await, Err(STOPPED));
            assert!(matches!(b.lookup::<WorkerApi>("second").await, Err(LookupError::NotFound(_))));
        });
        assert_eq!(worker.done.lock().len(), 10);
    });
}

#[test]
fn work_beyond_the_grace_becomes_dead_letters() {
    for (style, ms) in STYLES.into_iter().flat_map(|style| [(style, 400), (style, 60_000)]) {
        run(async {
            let (world, worker) = (World::new(), Worker::default());
            let (a, b) = world.pair().await;
            let actor = worker.spawn(&a, "worker").await;
            for to in [actor.seen_from(&b), actor] {
                for id in 0..20 {
                    style.tell(&to, id, ms).await.unwrap();
                }
            }
            pause(10).await;
            a.shutdown(Duration::from_secs(1)).await;
            assert_eq!(worker.done.lock().len() + world.letters().len(), 40, "{style:?}");
            assert!(ms > 400 || worker.stops.lock().len() == 1, "it can still save");
        });
    }
}

#[test]
fn a_shutdown_waits_for_the_future_of_an_actor_that_has_ended() {
    run(async {
        let (system, worker) = (World::new().node("a", &[]), Worker::default());
        let actor = worker.spawn(&system, "worker").await;
        Style::Future.tell(&actor, 1, 500).await.unwrap();
        pause(10).await;
        assert!(system.stop(&actor));
        timeout(GRACE, system.shutdown(2 * GRACE)).await.unwrap();
        assert_eq!(*worker.done.lock(), [1]);
    });
}
