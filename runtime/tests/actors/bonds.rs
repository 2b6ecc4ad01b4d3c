//! Bonds: who ends with whom, on one node and between two, through breaks, cuts and deaths; and who is told instead.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use synod::prelude::*;
use synod::protocols::Incarnation;
use synod::transport::CloseReason;
use tokio::time::{Instant, sleep, timeout};

use crate::actors::test_actors::*;
use crate::actors::world::{World, linked, name, run};

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// What was heard.
type Heard = Arc<Mutex<Vec<BondEnded>>>;

/// Hears of the ends of those to which it is bound.
#[derive(Remote)]
#[remote(Diary)]
struct BondListener {
    heard: Heard,
    scope: Scope,
}

impl Actor for BondListener {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        self.scope.hear_bonds(ctx.address().recipient());
    }
}

impl Handler<BondEnded> for BondListener {
    type Result = ();

    fn handle(&mut self, ended: BondEnded, _: &mut Context<Self>) {
        self.heard.lock().unwrap().push(ended);
    }
}

impl Handler<Note> for BondListener {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {
        panic!("as asked");
    }
}

impl Handler<Noted> for BondListener {
    type Result = Vec<u64>;

    fn handle(&mut self, _: Noted, _: &mut Context<Self>) -> Vec<u64> {
        Vec::new()
    }
}

async fn heir(system: &ActorSystem, heard: &Heard) -> ActorRef<Diary> {
    let heard = heard.clone();
    let factory = move |scope: &Scope| BondListener { heard: heard.clone(), scope: scope.clone() };
    system.spawn_anonymous(factory).await.unwrap().reference()
}

async fn clerk(system: &ActorSystem) -> ActorRef<Desk> {
    system.spawn_anonymous(TestActor::default).await.unwrap().reference()
}

/// Two members that let each other bind their actors.
async fn pair(world: &World) -> (ActorSystem, ActorSystem) {
    let (a, b) = world.pair().await;
    a.open_bonds().await.unwrap();
    b.open_bonds().await.unwrap();
    (a, b)
}

/// The actor as another node knows it.
fn seen(from: &ActorSystem, reference: &ActorRef<Desk>) -> ActorRef<Desk> {
    from.bind(reference)
}

/// Panics until it ends.
async fn exhaust(clerk: &ActorRef<Desk>) {
    for _ in 0..4 {
        clerk.ask(Boom).await.unwrap_err();
    }
}

/// An actor lives if it answers.
async fn lives(clerk: &ActorRef<Desk>) -> bool {
    clerk.ask(Noted).await.is_ok()
}

#[test]
fn each_of_two_takes_the_other_along_wherever_they_are() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        for (near, far, first_falls) in [(&a, &a, true), (&a, &a, false), (&a, &b, true), (&a, &b, false)] {
            let (one, other) = (clerk(near).await, clerk(far).await);
            near.bond(&one, &seen(near, &other), CutOff::End).await.unwrap();
            // A restart is no end.
            one.ask(Boom).await.unwrap_err();
            other.ask(Boom).await.unwrap_err();
            assert!(lives(&one).await && lives(&other).await);
            sleep(millis(20_000)).await;
            let (falls, follows, its_node) =
                if first_falls { (&one, &other, far) } else { (&other, &one, near) };
            let began = Instant::now();
            let (end, ()) = tokio::join!(its_node.watch(follows), exhaust(falls));
            assert_eq!(end, Terminated { reason: Reason::Bonded, incarnation: 1 });
            assert!(began.elapsed() < millis(20), "{:?}", began.elapsed());
        }
    });
}

#[test]
fn an_orderly_stop_concerns_nobody_and_a_shutdown_does() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let (one, other) = (clerk(&a).await, clerk(&b).await);
        let far = seen(&a, &other);
        a.bond(&one, &far, CutOff::End).await.unwrap();
        other.ask(Halt).await.unwrap();
        sleep(millis(60_000)).await;
        assert!(lives(&one).await);
        // What the other node does in order with an actor that did not want to is no order of the actor's.
        let another = clerk(&b).await;
        a.bond(&one, &seen(&a, &another), CutOff::End).await.unwrap();
        let (end, ()) = tokio::join!(a.watch(&one), b.shutdown(millis(100)));
        assert_eq!(end.reason, Reason::Bonded);
    });
}

#[test]
fn who_listens_is_told_once_of_any_end_and_lives() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let heard = Heard::default();
        let heir = heir(&a, &heard).await;
        let others = [clerk(&a).await, clerk(&b).await, clerk(&b).await];
        for other in &others {
            for _ in 0..3 {
                a.bond(&heir, &seen(&a, other), CutOff::End).await.unwrap();
            }
        }
        // It still listens when it was started again.
        heir.ask(Note(1)).await.unwrap_err();
        exhaust(&others[0]).await;
        assert!(b.kill(&others[1]));
        others[2].ask(Halt).await.unwrap();
        sleep(millis(60_000)).await;
        let heard = heard.lock().unwrap().clone();
        let of = |clerk: &ActorRef<Desk>| {
            let mut ends =
                heard.iter().filter(|ended| ended.is_of(clerk)).map(|ended| ended.terminated.reason);
            (ends.next(), ends.next())
        };
        assert_eq!(of(&others[0]), (Some(Reason::Panicked), None));
        assert_eq!(of(&others[1]), (Some(Reason::Killed), None));
        assert_eq!(of(&others[2]), (Some(Reason::Stopped), None));
        assert!(heir.ask(Noted).await.is_ok());
    });
}

#[test]
fn a_bond_with_the_dead_shows_at_once() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let heard = Heard::default();
        let heir = heir(&a, &heard).await;
        for system in [&a, &b] {
            let dead = clerk(system).await;
            dead.ask(Halt).await.unwrap();
            system.watch(&dead).await;
            let (began, one) = (Instant::now(), clerk(&a).await);
            let there = seen(&a, &dead);
            let bind = a.bond(&one, &there, CutOff::End);
            let (end, bound) = tokio::join!(a.watch(&one), bind);
            assert_eq!((end.reason, bound), (Reason::Bonded, Ok(())), "dead is dead, however it ended");
            assert!(began.elapsed() < millis(10));
            a.bond(&heir, &seen(&a, &dead), CutOff::End).await.unwrap();
            sleep(millis(1)).await;
            let told: Vec<Reason> =
                heard.lock().unwrap().drain(..).map(|ended| ended.terminated.reason).collect();
            assert_eq!(told, [Reason::Gone]);
        }
        let (one, dead) = (clerk(&a).await, clerk(&a).await);
        assert!(a.kill(&dead));
        a.watch(&dead).await;
        assert_eq!(a.bond(&dead, &one, CutOff::End).await, Err(BondError::Ended));
        assert!(lives(&one).await);
        assert_eq!(
            a.bond(&forged("b", 1, 1), &forged("c", 1, 1), CutOff::End).await,
            Err(BondError::NotHere)
        );
    });
}

#[test]
fn nobody_is_bound_to_the_actor_of_a_client() {
    run(async {
        let world = World::new();
        let (a, _b) = pair(&world).await;
        let client = world.client("c", &["a"]);
        linked(&client, 1).await;
        let (one, other) = (clerk(&a).await, clerk(&client).await);
        let asked_by_the_client = client.bond(&other, &seen(&client, &one), CutOff::Wait).await;
        let denied = LookupError::Denied("synod/bonds/a".into());
        assert_eq!(asked_by_the_client, Err(BondError::Unreachable(denied)));
        let asked_by_the_member = a.bond(&one, &seen(&a, &other), CutOff::Wait).await;
        let unknown = LookupError::NotFound("synod/bonds/c".into());
        assert_eq!(asked_by_the_member, Err(BondError::Unreachable(unknown)));
        client.shutdown(millis(100)).await;
        sleep(millis(60_000)).await;
        assert!(lives(&one).await);
    });
}

#[test]
fn who_is_loosened_lives_on_and_can_be_bound_again() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        for (far, by_the_other) in [(&a, false), (&b, false), (&b, true)] {
            let (one, other) = (clerk(&a).await, clerk(far).await);
            let (there, here) = (seen(&a, &other), seen(far, &one));
            a.bond(&one, &there, CutOff::End).await.unwrap();
            for _ in 0..2 {
                match by_the_other {
                    false => a.unbond(&one, &there).await.unwrap(),
                    true => far.unbond(&here, &other).await.unwrap(),
                }
            }
            let third = clerk(far).await;
            a.bond(&one, &seen(&a, &third), CutOff::End).await.unwrap();
            exhaust(&other).await;
            sleep(millis(10)).await;
            assert!(lives(&one).await && lives(&third).await);
            a.unbond(&one, &seen(&a, &third)).await.unwrap();
            a.bond(&one, &seen(&a, &third), CutOff::End).await.unwrap();
            let (end, ()) = tokio::join!(a.watch(&one), exhaust(&third));
            assert_eq!(end.reason, Reason::Bonded);
        }
    });
}

#[test]
fn a_short_break_is_no_end_and_a_death_meanwhile_is_told_after_it() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let (one, other) = (clerk(&a).await, clerk(&b).await);
        a.bond(&one, &seen(&a, &other), CutOff::End).await.unwrap();
        let cut = || {
            let link = a.transport().link(&name("b")).unwrap();
            link.close(CloseReason::Lost("cut by the test".into()));
        };
        cut();
        sleep(millis(2_500)).await;
        assert!(lives(&one).await && lives(&other).await);
        cut();
        assert!(b.kill(&other));
        let end = timeout(millis(10_000), a.watch(&one)).await.unwrap();
        assert_eq!(end.reason, Reason::Bonded);
    });
}

#[test]
fn the_death_and_the_restart_of_a_node_end_its_bonds() {
    run(async {
        for (restart, cut_off, within) in [
            (false, CutOff::End, Some(7_000)),
            (true, CutOff::End, Some(1_500)),
            (true, CutOff::Wait, Some(8_000)),
            (false, CutOff::Wait, None),
        ] {
            let world = World::new();
            let (a, b) = pair(&world).await;
            let heard = Heard::default();
            let (one, heir, other) = (clerk(&a).await, heir(&a, &heard).await, clerk(&b).await);
            a.bond(&one, &seen(&a, &other), cut_off).await.unwrap();
            a.bond(&heir, &seen(&a, &other), cut_off).await.unwrap();
            sleep(millis(1_000)).await;
            world.network.kill(&name("b"));
            let _heir = if restart {
                let mut settings = world.settings("b", &["a"]);
                settings.incarnation = Incarnation(2);
                let heir = ActorSystem::start(settings).unwrap();
                linked(&heir, 1).await;
                Some(heir)
            } else {
                None
            };
            let end = timeout(millis(within.unwrap_or(600_000)), a.watch(&one)).await.ok();
            assert_eq!(end.map(|end| end.reason), within.map(|_| Reason::Bonded), "{restart} {cut_off:?}");
            sleep(millis(10_000)).await;
            let heard = heard.lock().unwrap().clone();
            assert_eq!(heard.len(), usize::from(within.is_some()));
            if let Some(ended) = heard.first() {
                assert!(ended.is_of(&other));
                assert_eq!(ended.terminated, Terminated { reason: Reason::NodeDown, incarnation: 1 });
            }
        }
    });
}

#[test]
fn a_node_that_binds_nobody_is_an_error_and_nothing_else() {
    run(async {
        let world = World::new();
        let (a, b) = world.pair().await;
        let (one, other) = (clerk(&a).await, clerk(&b).await);
        let refused = a.bond(&one, &seen(&a, &other), CutOff::End).await;
        assert!(matches!(refused, Err(BondError::Unreachable(LookupError::NotFound(_)))), "{refused:?}");
        assert!(b.kill(&other));
        sleep(millis(60_000)).await;
        assert!(lives(&one).await);
    });
}

#[test]
fn a_watch_that_is_refused_is_no_end() {
    run(async {
        let world = World::new();
        let mut systems = Vec::new();
        for (own, peers) in [("a", &["b"][..]), ("b", &[])] {
            let mut settings = world.settings(own, peers);
            settings.limits.peer_watches_max = 3;
            // Nobody elsewhere may call the clerks, nor watch them.
            settings.policy.set("test.desk", Callers::nobody());
            settings.policy.set("test.diary", Callers::nobody());
            let system = ActorSystem::start(settings).unwrap();
            system.open_bonds().await.unwrap();
            systems.push(system);
        }
        let [a, b] = &systems[..] else { unreachable!("there are two") };
        linked(a, 1).await;
        linked(b, 1).await;
        let hub = clerk(a).await;
        let mut others = Vec::new();
        for _ in 0..10 {
            let other = clerk(b).await;
            a.bond(&hub, &seen(a, &other), CutOff::End).await.unwrap();
            others.push(other);
        }
        sleep(millis(60_000)).await;
        assert!(lives(&hub).await);
        for other in &others {
            assert!(lives(other).await);
        }
        let began = Instant::now();
        let follows = futures_util::future::join_all(others[1..].iter().map(|other| b.watch(other)));
        let (hubs, ends, ()) = tokio::join!(a.watch(&hub), follows, exhaust(&others[0]));
        assert_eq!(hubs.reason, Reason::Bonded);
        assert!(ends.iter().all(|end| end.reason == Reason::Bonded), "{ends:?}");
        assert!(began.elapsed() < millis(20), "{:?}", began.elapsed());
    });
}

#[test]
fn an_actor_with_many_watchers_can_be_bound() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let hub = clerk(&a).await;
        let mut watches: Vec<_> = (0..1 << 16).map(|_| Box::pin(a.watch(&hub))).collect();
        for watch in &mut watches {
            assert!(watch.as_mut().now_or_never().is_none(), "it lives");
        }
        let (near, far) = (clerk(&a).await, clerk(&b).await);
        for (system, other) in [(&a, &near), (&b, &far)] {
            system.bond(other, &seen(system, &hub), CutOff::End).await.unwrap();
        }
        sleep(millis(60_000)).await;
        assert!(lives(&hub).await && lives(&near).await && lives(&far).await);
        let (near, far, _) = tokio::join!(a.watch(&near), b.watch(&far), async { assert!(a.kill(&hub)) });
        assert_eq!([near.reason, far.reason], [Reason::Bonded; 2]);
    });
}

/// The words of the nodes, as a member would say them that is not what it seems.
mod forged {
    use synod::actor::Interface;
    use synod::prelude::*;
    use synod::wire::{Form, decode, encode};

    #[derive(Wire, Serialize, Deserialize)]
    pub(super) struct Party {
        node: String,
        incarnation: u64,
        actor: u64,
    }

    #[derive(Debug, PartialEq, Wire, Serialize, Deserialize)]
    pub(super) enum Bound {
        Held,
        Gone,
        Full,
    }

    #[derive(Message, Wire, Serialize, Deserialize)]
    #[rtype(result = "Bound")]
    #[wire(id = "synod.bond.Bind")]
    pub(super) struct Bind {
        pub(super) here: Party,
        pub(super) there: Party,
        pub(super) cut_off: CutOff,
    }

    #[derive(Message, Wire, Serialize, Deserialize)]
    #[rtype(result = "()")]
    #[wire(id = "synod.bond.Loosen")]
    pub(super) struct Loosen {
        pub(super) here: Party,
        pub(super) there: Party,
    }

    interface!(pub(super) Binding = "synod.bond" { Bind, Loosen });

    pub(super) fn party<I: Interface>(reference: &ActorRef<I>) -> Party {
        let mut bytes = bytes::BytesMut::new();
        encode(reference, Form::Compact, &mut bytes).expect("encodes");
        decode(&bytes, 1024).expect("the same three")
    }
}

#[test]
#[ignore = "slow"]
fn a_member_speaks_for_its_own_actors_only_and_ends_none_of_a_nodes_own() {
    use forged::{Bind, Binding, Bound, Loosen, party};
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let liar = world.node("liar", &["b"]);
        linked(&liar, 1).await;
        let (here, there) = (clerk(&b).await, clerk(&a).await);
        b.bond(&here, &seen(&b, &there), CutOff::End).await.unwrap();
        let binder: ActorRef<Binding> = liar.lookup("synod/bonds/b").await.unwrap();
        let denied = AskError { cause: Cause::Denied, outcome: Outcome::NotExecuted };
        let nobody = forged("a", 1, 77 << 32 | 1);
        let bind = |here, there| binder.ask(Bind { here, there, cut_off: CutOff::End }).into_future();
        for _ in 0..1_000 {
            let loosen = Loosen { here: party(&here), there: party(&there) };
            assert_eq!(binder.ask(loosen).await, Err(denied));
            // It would end at once with one that is not there.
            assert_eq!(bind(party(&here), party(&nobody)).await, Err(denied));
        }
        let own = clerk(&liar).await;
        assert_eq!(bind(party(&binder), party(&own)).await, Ok(Bound::Gone));
        assert_eq!(liar.bond(&own, &binder, CutOff::End).await, Err(BondError::Refused(denied)));
        assert!(lives(&own).await, "nor does it end for having asked");
        assert_eq!(bind(party(&here), party(&own)).await, Ok(Bound::Held));
        assert!(lives(&here).await);
        let (end, _) = tokio::join!(b.watch(&here), async { assert!(a.kill(&there)) });
        assert_eq!(end.reason, Reason::Bonded, "the bond stands");
        assert!(liar.lookup::<Binding>("synod/bonds/b").await.is_ok());
    });
}
