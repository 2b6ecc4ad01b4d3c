//! Handlers that answer later, and callers that know only actix.

use futures_util::future::join_all;
use synod::prelude::*;

use crate::actors::worker::*;
use crate::actors::world::{World, run};

#[test]
fn an_async_method_has_the_actor_to_itself() {
    run(async {
        let (system, worker) = (World::new().node("a", &[]), Worker::default());
        let made = worker.clone();
        let spawned = system.spawn("worker", move || made.clone()).await.unwrap();
        let actor = WorkerRef::from(spawned.reference());
        assert_eq!(join_all((0..3).map(|_| actor.ask(WorkerIncrement))).await, [Ok(1), Ok(2), Ok(3)]);
        assert_eq!(spawned.address().send(WorkerIncrement).await, Ok(4));
        actor.increment().tell().await.unwrap();
        spawned.drain();
        system.watch(&actor).await;
        assert_eq!(*worker.stops.lock(), [5]);
    });
}

#[test]
fn no_hook_sees_the_spare_instance() {
    run(async {
        let (system, worker) = (World::new().node("a", &[]), Worker::default());
        let actor = worker.spawn(&system, "worker").await;
        let (answer, ()) = tokio::join!(Style::Async.ask(&actor, 1, 100), async {
            pause(10).await;
            assert!(system.kill(&actor));
        });
        assert_eq!(answer, Err(AskError::unknown(Cause::Cancelled)));
        assert!(worker.stops.lock().is_empty());
    });
}

#[test]
fn messages_wait_at_the_bound_on_open_futures() {
    run(async {
        let (a, b) = World::new().pair().await;
        for (caller, style) in [(&a, Style::Future), (&b, Style::ActFuture)] {
            let worker = Worker::default();
            let actor = worker.spawn(&a, &format!("{style:?}")).await.seen_from(caller);
            for id in 0..20 {
                style.tell(&actor, id, 1_000).await.unwrap();
            }
            for done in [8, 16, 20] {
                pause(1_100).await;
                assert_eq!(worker.done.lock().len(), done);
            }
        }
    });
}

#[test]
fn a_panic_in_a_future_restarts_the_actor_and_reaches_the_sender() {
    for style in STYLES {
        run(async {
            let world = World::new();
            let (a, b) = world.pair().await;
            let local = Worker::default().spawn(&a, "worker").await;
            assert_eq!(local.increment().await, Ok(1));
            for actor in [local.seen_from(&b), local] {
                assert_eq!(style.ask(&actor, BAD, 1).await, Err(PANICKED), "{style:?}");
                assert_eq!(actor.increment().await, Ok(1));
                style.tell(&actor, BAD, 1).await.unwrap();
                pause(50).await;
                assert_eq!(actor.increment().await, Ok(1));
            }
            assert_eq!(world.letters().iter().map(|it| it.error).collect::<Vec<_>>(), [PANICKED; 2]);
        });
    }
}

#[test]
fn futures_of_an_earlier_instance_go_on_and_restart_nothing() {
    run(async {
        let system = World::new().node("a", &[]);
        let actor = Worker::default().spawn(&system, "worker").await;
        let bad = join_all((1..8).map(|ms| Style::Future.ask(&actor, BAD, 5 * ms)));
        assert_eq!(tokio::join!(bad, Style::Future.ask(&actor, 1, 100)), (vec![Err(PANICKED); 7], Ok(())));
        assert_eq!(actor.increment().await, Ok(1));
    });
}

#[test]
fn an_error_that_is_passed_on_keeps_its_outcome() {
    run(async {
        let (a, b) = World::new().pair().await;
        let first = Worker::default().spawn(&a, "first").await.seen_from(&b);
        let second = Worker::default().spawn(&a, "second").await;
        assert_eq!(first.pass_on(second.clone(), BAD).await, Ok(Err(PANICKED)));
        assert!(a.stop(&second));
        assert_eq!(first.pass_on(second, 1).await, Ok(Err(STOPPED)));
    });
    let later: AskError = serde_json::from_str(r#"{"cause":"new","outcome":"new"}"#).unwrap();
    assert_eq!(later, AskError::unknown(Cause::Other));
}

#[test]
fn a_recipient_reaches_a_remote_actor_in_order() {
    run(async {
        let world = World::new();
        let (a, b) = world.pair().await;
        let actor = Worker::default().spawn(&a, "worker").await;
        let recipient: Recipient<WorkerIncrement> = actor.seen_from(&b).recipient();
        (0..40).for_each(|_| recipient.do_send(WorkerIncrement));
        assert_eq!(recipient.send(WorkerIncrement).await, Ok(41));
        assert!(a.stop(&actor));
        assert_eq!(recipient.send(WorkerIncrement).await, Err(MailboxError::Closed));
        (0..3).for_each(|_| recipient.do_send(WorkerIncrement));
        drop(recipient);
        pause(50).await;
        assert_eq!(world.letters().len(), 3);
    });
}
