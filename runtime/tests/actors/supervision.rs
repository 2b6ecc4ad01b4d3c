//! A panic keeps reference and queue, costs its own message only, and is not forgiven for ever.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use synod::actor::DeadLetterHook;
use synod::prelude::*;

use crate::actors::test_actors::*;
use crate::actors::world::{World, run};

const PANICKED: AskError = AskError { cause: Cause::Panicked, outcome: Outcome::Unknown };
const STOPPED: AskError = AskError { cause: Cause::Stopped, outcome: Outcome::NotExecuted };

#[test]
fn a_panic_keeps_the_queue_and_the_reference() {
    run(async {
        let world = World::new();
        let system = world.node("a", &[]);
        let clerk: ActorRef<Desk> = system.spawn("clerk", TestActor::default).await.unwrap().reference();
        clerk.tell(Note(1)).await.unwrap();
        let (boom, noted, added) = tokio::join!(
            clerk.ask(Boom).into_future(),
            clerk.ask(Noted).into_future(),
            clerk.ask(Add(2)).into_future()
        );
        assert_eq!(boom, Err(PANICKED));
        assert_eq!(noted, Ok(vec![]), "the successor is made anew");
        assert_eq!(added, Ok(Ok(2)));
        assert!(system.metrics().render().contains("synod_actor_restarts_total{reason=\"panicked\"} 1"));
    });
}

#[test]
fn a_panicking_tell_comes_back_once() {
    run(async {
        let world = World::new();
        let system = world.node("a", &[]);
        let clerk: ActorRef<Desk> = system.spawn("clerk", TestActor::default).await.unwrap().reference();
        clerk.tell(Boom).await.unwrap();
        clerk.ask(Noted).await.unwrap();
        let letters = world.letters();
        assert_eq!(letters.len(), 1);
        assert_eq!((letters[0].message.as_str(), letters[0].error), ("test.Boom", PANICKED));
    });
}

#[test]
fn too_many_panics_end_the_actor_and_give_back_its_queue() {
    run(async {
        let world = World::new();
        let system = world.node("a", &[]);
        let clerk: ActorRef<Desk> = system.spawn("clerk", TestActor::default).await.unwrap().reference();
        for _ in 0..3 {
            assert_eq!(clerk.ask(Boom).await, Err(PANICKED));
        }
        let watching = system.watch(&clerk);
        let tell = clerk.tell(Note(7));
        let last = clerk.ask(Boom).into_future();
        let (end, last, told, waiting) = tokio::join!(watching, last, tell, clerk.ask(Noted).into_future());
        assert_eq!((last, told, waiting), (Err(PANICKED), Ok(()), Err(STOPPED)));
        assert_eq!(end.reason, Reason::Panicked);
        assert_eq!(clerk.ask(Noted).await, Err(STOPPED));
        let letters = world.letters();
        assert_eq!(letters.len(), 1, "the tell comes back once");
        assert_eq!((letters[0].message.as_str(), letters[0].error), ("test.Note", STOPPED));
    });
}

#[test]
fn panics_far_enough_apart_are_forgiven() {
    run(async {
        let system = World::new().node("a", &[]);
        let clerk: ActorRef<Desk> = system.spawn("clerk", TestActor::default).await.unwrap().reference();
        for _ in 0..10 {
            assert_eq!(clerk.ask(Boom).await, Err(PANICKED));
            tokio::time::sleep(Duration::from_secs(4)).await;
        }
        assert_eq!(clerk.ask(Noted).await, Ok(vec![]));
    });
}

#[test]
fn a_stop_gives_back_what_waited() {
    run(async {
        let world = World::new();
        let system = world.node("a", &[]);
        let clerk: ActorRef<Desk> = system.spawn("clerk", TestActor::default).await.unwrap().reference();
        let (halt, after) = tokio::join!(clerk.ask(Halt).into_future(), clerk.ask(Noted).into_future());
        assert_eq!((halt, after), (Ok(()), Err(STOPPED)));
    });
}

#[derive(Remote)]
#[remote(Diary)]
struct Stubborn {
    refusals: u32,
}

impl Actor for Stubborn {
    type Context = Context<Self>;

    fn stopping(&mut self, _: &mut Self::Context) -> Running {
        if self.refusals == 0 {
            return Running::Stop;
        }
        self.refusals -= 1;
        Running::Continue
    }
}

impl Handler<Note> for Stubborn {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {}
}

impl Handler<Noted> for Stubborn {
    type Result = Vec<u64>;

    fn handle(&mut self, _: Noted, _: &mut Context<Self>) -> Vec<u64> {
        vec![self.refusals.into()]
    }
}

#[test]
fn an_actor_may_refuse_to_stop() {
    run(async {
        let system = World::new().node("a", &[]);
        let spawned = system.spawn("stubborn", || Stubborn { refusals: 1 }).await.unwrap();
        let stubborn: ActorRef<Diary> = spawned.reference();
        assert!(system.stop(&stubborn));
        assert_eq!(stubborn.ask(Noted).await, Ok(vec![0]));
        assert!(system.stop(&stubborn));
        assert_eq!(system.watch(&stubborn).await.reason, Reason::Stopped);
    });
}

#[derive(Remote)]
#[remote(Diary)]
struct Undying(Arc<AtomicU64>);

impl Actor for Undying {
    type Context = Context<Self>;

    fn stopping(&mut self, _: &mut Self::Context) -> Running {
        Running::Continue
    }
}

impl Handler<Note> for Undying {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Handler<Noted> for Undying {
    type Result = Vec<u64>;

    fn handle(&mut self, _: Noted, _: &mut Context<Self>) -> Vec<u64> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Vec::new()
    }
}

#[test]
fn an_actor_that_is_killed_handles_nothing_more_also_if_it_refuses_to_stop() {
    run(async {
        let system = World::new().node("a", &[]);
        let handled = Arc::new(AtomicU64::new(0));
        let count = handled.clone();
        let undying: ActorRef<Diary> =
            system.spawn("undying", move || Undying(count.clone())).await.unwrap().reference();
        assert!(system.kill(&undying));
        let (answer, ended) = tokio::join!(undying.ask(Noted).into_future(), system.watch(&undying));
        assert_eq!((answer, ended.reason), (Err(STOPPED), Reason::Killed));
        assert_eq!(handled.load(Ordering::Relaxed), 0);
    });
}

/// Where an actor panics on its way out.
#[derive(Clone, Copy, PartialEq)]
enum PanicPoint {
    Stopping,
    Stopped,
    /// It refuses to stop, and panics at the next message.
    Refused,
}

#[derive(Remote)]
#[remote(Diary)]
struct PanicsWhileStopping {
    stumble: PanicPoint,
    stops: Arc<AtomicU64>,
}

#[derive(Message)]
#[rtype(result = "()")]
struct Blow;

impl Actor for PanicsWhileStopping {
    type Context = Context<Self>;

    fn stopping(&mut self, ctx: &mut Self::Context) -> Running {
        let before = self.stops.fetch_add(1, Ordering::Relaxed);
        assert!(self.stumble != PanicPoint::Stopping, "on purpose");
        if self.stumble == PanicPoint::Refused && before == 0 {
            ctx.address().do_send(Blow);
            return Running::Continue;
        }
        Running::Stop
    }

    fn stopped(&mut self, _: &mut Self::Context) {
        assert!(self.stumble != PanicPoint::Stopped, "on purpose");
    }
}

impl Handler<Blow> for PanicsWhileStopping {
    type Result = ();

    fn handle(&mut self, _: Blow, _: &mut Context<Self>) {
        panic!("on purpose");
    }
}

impl Handler<Note> for PanicsWhileStopping {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {}
}

impl Handler<Noted> for PanicsWhileStopping {
    type Result = Vec<u64>;

    fn handle(&mut self, _: Noted, _: &mut Context<Self>) -> Vec<u64> {
        Vec::new()
    }
}

#[test]
fn who_was_asked_to_stop_is_no_more_also_if_it_panics_on_its_way_out() {
    run(async {
        let system = World::new().node("a", &[]);
        for stumble in [PanicPoint::Stopping, PanicPoint::Stopped, PanicPoint::Refused] {
            let stops = Arc::new(AtomicU64::new(0));
            let count = stops.clone();
            let make = move || PanicsWhileStopping { stumble, stops: count.clone() };
            let clumsy: ActorRef<Diary> = system.spawn("clumsy", make).await.unwrap().reference();
            assert!(system.stop(&clumsy));
            if stumble == PanicPoint::Refused {
                assert_eq!(clumsy.ask(Noted).await, Ok(vec![]), "it goes on, as one that panicked");
                assert!(system.stop(&clumsy));
            }
            let end = tokio::time::timeout(Duration::from_secs(1), system.watch(&clumsy)).await;
            assert_eq!(end.map(|end| end.reason), Ok(Reason::Stopped));
            let expected = if stumble == PanicPoint::Refused { 2 } else { 1 };
            assert_eq!(stops.load(Ordering::Relaxed), expected, "it is told once each time");
        }
    });
}

/// Panics when it is dropped unread.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.Brittle")]
struct Brittle;

impl Drop for Brittle {
    fn drop(&mut self) {
        panic!("on purpose");
    }
}

interface!(Shelf = "test.shelf" { Brittle, Note });

#[derive(Remote)]
#[remote(Shelf)]
struct Shelved;

impl Actor for Shelved {
    type Context = Context<Self>;
}

impl Handler<Brittle> for Shelved {
    type Result = ();

    fn handle(&mut self, brittle: Brittle, _: &mut Context<Self>) {
        std::mem::forget(brittle);
    }
}

impl Handler<Note> for Shelved {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {}
}

/// Has one child.
#[derive(Remote)]
#[remote(Diary)]
struct Parent(Scope);

impl Actor for Parent {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        let scope = self.0.clone();
        let born = async move { scope.spawn_named_child("shelf", || Shelved).await.map(drop) };
        ctx.wait(born.into_actor(self).map(|born, _, _| born.expect("the name is free")));
    }
}

impl Handler<Note> for Parent {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {}
}

impl Handler<Noted> for Parent {
    type Result = Vec<u64>;

    fn handle(&mut self, _: Noted, _: &mut Context<Self>) -> Vec<u64> {
        Vec::new()
    }
}

#[test]
fn a_panic_over_what_is_given_back_keeps_no_end_from_being_told() {
    run(async {
        let world = World::new();
        let mut settings = world.settings("a", &[]);
        let letters = Arc::new(AtomicU64::new(0));
        let count = letters.clone();
        settings.dead_letters = DeadLetterHook(Arc::new(move |_| {
            count.fetch_add(1, Ordering::Relaxed);
            panic!("on purpose");
        }));
        let system = ActorSystem::start(settings).unwrap();
        for round in 1..=2 {
            let guardian: ActorRef<Diary> =
                system.spawn("guardian", |scope: &Scope| Parent(scope.clone())).await.unwrap().reference();
            guardian.ask(Noted).await.unwrap();
            let shelf: ActorRef<Shelf> = system.lookup("shelf").await.unwrap();
            shelf.try_tell(Brittle).unwrap();
            shelf.try_tell(Brittle).unwrap();
            shelf.try_tell(Note(1)).unwrap();
            let child = system.watch(&shelf);
            assert!(system.kill(&shelf) && system.stop(&guardian));
            let ends = async { tokio::join!(child, system.watch(&guardian)) };
            let ends = tokio::time::timeout(Duration::from_secs(60), ends).await;
            let reasons = ends.map(|(child, guardian)| (child.reason, guardian.reason));
            assert_eq!(reasons, Ok((Reason::Killed, Reason::Stopped)));
            assert_eq!(letters.load(Ordering::Relaxed), 3 * round, "each one comes back");
        }
    });
}
