//! What becomes of accepted messages when an actor or its system stops.

use std::sync::Arc;
use std::time::Duration;

use actix::SpawnHandle;
use futures_util::FutureExt;
use futures_util::future::join_all;
use parking_lot::Mutex;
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

#[test]
fn an_ask_that_crosses_the_close_of_the_link_is_not_executed() {
    run(async {
        let world = World::new();
        let (a, b) = world.pair().await;
        // One actor for each ask, because the first refusal ends all sending to an actor.
        let mut actors = Vec::new();
        for number in 0..20 {
            actors.push(Worker::default().spawn(&a, &number.to_string()).await.seen_from(&b));
        }
        actors[0].increment().await.unwrap();
        let asks = actors.iter().zip(0..).map(async |(actor, ms)| {
            pause(ms).await;
            assert_eq!(
                actor.increment().await.map_err(|it| it.outcome),
                Err(Outcome::NotExecuted),
                "{ms} ms"
            );
        });
        assert!(a.shutdown(GRACE).now_or_never().is_none());
        join_all(asks).await;
        assert!(b.members().is_empty(), "the shutdown went on without its caller");
    });
}

struct Hooked(Arc<Mutex<Vec<&'static str>>>, SpawnHandle);

#[actor("test.hooked")]
impl Hooked {
    pub(crate) async fn job(&self, id: u64) {
        pause(10).await;
        assert!(id != BAD, "on purpose");
    }

    fn started(&mut self, context: &mut Context<Self>) {
        self.0.lock().push("started");
        self.1 = context.run_later(GRACE, |actor, _| actor.0.lock().push("timer"));
    }

    fn stopped(&mut self, context: &mut Context<Self>) {
        self.0.lock().push("stopped");
        context.cancel_future(self.1);
    }
}

#[test]
fn stopped_runs_before_a_restart_and_cancels_nothing_of_the_successor() {
    run(async {
        let (system, events) = (World::new().node("a", &[]), Arc::<Mutex<Vec<_>>>::default());
        let shared = events.clone();
        let spawned = system.spawn("hooked", move || Hooked(shared.clone(), SpawnHandle::default())).await;
        let actor = HookedRef::from(spawned.unwrap().reference());
        assert_eq!((actor.job(BAD).await, actor.job(0).await), (Err(PANICKED), Ok(())));
        pause(6_000).await;
        assert_eq!(*events.lock(), ["started", "stopped", "started", "timer"]);
    });
}

#[test]
#[should_panic = "use `node.spawn`"]
fn an_async_method_without_a_node_names_the_remedy() {
    run(async {
        let actor = Context::new().into_future(Worker::default());
        actor.address().do_send(WorkerIncrement);
        let _address = actor.address();
        actor.await;
    });
}
