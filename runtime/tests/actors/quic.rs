//! The same over QUIC with mutual TLS, in real time, with actors on threads of their own.

use std::io;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, join_all, select};
use synod::env::{Network, NetworkError, Open, Spawner};
use synod::internal::storage::Worker;
use synod::prelude::*;
use synod::transport::quic::QuicTransport;
use synod::transport::{Address, Authority, Config, Identity, Role, Transport, Validity};
use tokio::time::timeout;

use crate::actors::courier::{Heard, RecordingInbox, know_each_other, send_datagram, spoken};
use crate::actors::hostile::counted;
use crate::actors::test_actors::*;
use crate::actors::world::{World, env, linked, name};

/// Long enough for a busy machine. No test that passes waits for it.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A network of real sockets.
struct Quic {
    identity: Identity,
}

impl Network for Quic {
    fn open(&self, request: Open) -> Result<Arc<dyn Transport>, NetworkError> {
        let config =
            Config { connect_timeout: TIMEOUT / 4, idle_timeout: TIMEOUT / 4, ..Config::lan(request.bind) };
        let incarnation = request.incarnation.0;
        let started =
            QuicTransport::start(config, self.identity.clone(), incarnation, request.seed, request.receiver);
        Ok(started.map_err(|error| NetworkError::Unusable(error.to_string()))?)
    }
}

/// Places on threads of their own.
struct Threads(Vec<actix_rt::ArbiterHandle>);

impl Threads {
    #[expect(clippy::disallowed_methods, reason = "the test is the environment")]
    fn start(count: NonZeroUsize) -> Self {
        Self((0..count.get()).map(|_| actix_rt::Arbiter::new().handle()).collect())
    }
}

impl Spawner for Threads {
    fn places(&self) -> usize {
        self.0.len()
    }

    fn start_at(&self, place: usize, start: Box<dyn FnOnce() + Send>) {
        self.0[place % self.0.len()].spawn_fn(start);
    }

    fn worker(&self, _name: &str) -> io::Result<Arc<dyn Worker>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        for arbiter in &self.0 {
            arbiter.stop();
        }
    }
}

fn node(authority: &Authority, world: &World, own: &str, peers: Vec<Address>) -> ActorSystem {
    let credential = authority.issue(&name(own), Role::Member, Validity::days(1)).unwrap();
    let identity = Identity::from_credential(&credential).unwrap();
    let mut settings = world.settings(own, &[]);
    settings.env = env(Arc::new(Quic { identity }));
    settings.env.spawner = Arc::new(Threads::start(NonZeroUsize::new(2).unwrap()));
    settings.peers = peers;
    ActorSystem::start(settings).unwrap()
}

fn address_of(system: &ActorSystem) -> Address {
    let endpoint = system.transport().local_address().to_string();
    Address { endpoint, name: Some(system.name().clone()) }
}

fn run(test: impl Future<Output = ()>) {
    run_boxed(Box::pin(test));
}

fn run_boxed(test: LocalBoxFuture<'_, ()>) {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    actix_rt::System::with_tokio_rt(runtime).block_on(test);
}

async fn pair(world: &World) -> (ActorSystem, ActorSystem) {
    let authority = Authority::create("test", Validity::days(1)).unwrap();
    let b = node(&authority, world, "b", Vec::new());
    let a = node(&authority, world, "a", vec![address_of(&b)]);
    linked(&a, 1).await;
    (a, b)
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a thread that has no timers")]
fn requests_for_which_there_is_room_share_one_timer() {
    const ASKS: u64 = 90;
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        b.spawn("clerk", TestActor::default).await.unwrap();
        let far: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        let near: ActorRef<Desk> = a.spawn_anonymous(TestActor::default).await.unwrap().reference();
        let (tell, told) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            // No timer can be made on this thread: it panics.
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            // Every second one would be answered after an hour.
            let ask = |desk: &ActorRef<Desk>, number: u64| {
                desk.ask(Later { millis: number % 2 * 3_600_000 }).deadline(Duration::from_secs(3))
            };
            let asks = [near, far].map(|desk| join_all((0..ASKS).map(move |number| ask(&desk, number))));
            tell.send(runtime.block_on(join_all(asks))).unwrap();
        });
        for answers in told.await.expect("a thread without timers can ask") {
            let late = answers.iter().filter(|answer| **answer == Err(AskError::unknown(Cause::Timeout)));
            let (late, answered) =
                (late.count() as u64, answers.iter().filter(|answer| answer.is_ok()).count());
            assert!(late >= ASKS / 2 && answered > 0, "{late} late, {answered} answered: {answers:?}");
        }
    });
}

/// Has the mailbox that everybody has who says nothing of it, and handles nothing.
#[derive(Default, Remote)]
#[remote(Diary)]
struct Stuck;

impl Actor for Stuck {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.wait(std::future::pending().into_actor(self));
    }
}

impl Handler<Note> for Stuck {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Self>) {}
}

impl Handler<Noted> for Stuck {
    type Result = Vec<u64>;

    fn handle(&mut self, _: Noted, _: &mut Context<Self>) -> Vec<u64> {
        Vec::new()
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "threads that race")]
fn what_several_threads_may_send_at_the_same_moment_does_not_come_back() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let mut total = 0;
        for round in 0..30 {
            let stuck = b.spawn(format!("stuck-{round}"), Stuck::default).await.unwrap();
            let diary: ActorRef<Diary> = a.lookup(&format!("stuck-{round}")).await.unwrap();
            let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
            for _ in 0..4 {
                let (diary, tell) = (diary.clone(), tell.clone());
                std::thread::spawn(move || {
                    let sent = (0..).take_while(|&number| diary.try_tell(Note(number)).is_ok()).count();
                    tell.send(sent).unwrap();
                });
            }
            drop(tell);
            let mut sent = 0;
            while let Some(more) = told.recv().await {
                sent += more;
            }
            assert!((1_024..1_100).contains(&sent), "{sent} were taken");
            total += sent as u64;
            let refused = || counted(&b, "synod_messages_refused_total");
            while counted(&b, "synod_feed_messages") + refused() < total {
                tokio::task::yield_now().await;
            }
            assert_eq!(refused(), 0, "of {sent} in round {round}");
            drop(stuck);
        }
    });
}

#[test]
fn asks_tells_large_ones_and_references_over_quic() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        b.spawn("clerk", TestActor::default).await.unwrap();
        let clerk: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        assert_eq!(clerk.ask(Add(2)).await, Ok(Ok(2)));
        for round in 0..20_u64 {
            for number in 0..40 {
                clerk.tell(Note(round * 40 + number)).await.unwrap();
            }
            clerk.ask(Add(2)).await.unwrap().unwrap();
        }
        assert_eq!(clerk.ask(Noted).await, Ok((0..800).collect()));
        assert_eq!(clerk.ask(LaterSum { millis: 1 }).await, Ok(42));
        let large: Bytes = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
        assert_eq!(clerk.ask(Echo { bytes: large.clone() }).await, Ok(large));
        let own: ActorRef<Diary> = a.spawn_anonymous(TestActor::default).await.unwrap().reference();
        let watched = a.clone();
        let mine = own.clone();
        let watch = actix_rt::spawn(async move { watched.watch(&mine).await });
        assert_eq!(clerk.ask(Introduce { to: own.clone(), number: 9 }).await, Ok(own.clone()));
        while own.ask(Noted).await != Ok(vec![9]) {
            tokio::task::yield_now().await;
        }
        assert!(a.stop(&own));
        assert_eq!(watch.await.unwrap().reason, Reason::Stopped);
        a.shutdown(Duration::from_secs(1)).await;
        b.shutdown(Duration::from_secs(1)).await;
    });
}

#[test]
fn datagrams_of_protocols_arrive_over_quic() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let ear = RecordingInbox::default();
        b.courier().subscribe(spoken("raft"), Arc::new(ear.clone()));
        know_each_other(&a, &b).await;
        // Larger ones than every path carries, and than any does.
        let mut missing: Vec<Vec<u8>> = [1, 1_200, 60_000].map(|size| vec![7; size]).into();
        while !missing.is_empty() {
            missing.iter().for_each(|body| send_datagram(&a, "b", body));
            tokio::time::sleep(Duration::from_millis(20)).await;
            for heard in ear.take() {
                if let Heard::Frame(_, body) = heard {
                    missing.retain(|sent| *sent != body);
                }
            }
        }
        assert!(b.transport().metrics().datagrams_in > 0);
        a.shutdown(Duration::from_secs(1)).await;
        b.shutdown(Duration::from_secs(1)).await;
    });
}

#[test]
fn an_answer_does_not_wait_for_the_handler_after_it() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        let gate = Arc::new(Barrier::new(2));
        let theirs = gate.clone();
        let gated = move || TestActor { gate: Some(theirs.clone()), ..TestActor::default() };
        b.spawn("clerk", gated).await.unwrap();
        let clerk: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        clerk.ask(Noted).await.unwrap();
        // All in one piece, so that the actor has them in one turn: whoever answers has the last one to do.
        let quick = join_all((0..10).map(|_| clerk.ask(Noted).into_future()));
        match select(pin!(quick), clerk.ask(Grind)).await {
            Either::Left((answers, long)) => {
                // Without them the gate would stay closed.
                assert!(answers.iter().all(Result::is_ok), "{answers:?}");
                gate.wait();
                assert_eq!(long.await, Ok(()));
            }
            Either::Right((failed, _)) => {
                panic!("they did not come before the handler after them: {failed:?}")
            }
        }
        a.shutdown(Duration::from_secs(1)).await;
        b.shutdown(Duration::from_secs(1)).await;
    });
}

/// As an operator does it: everybody trusts both, then shows what the one that stays has issued, then trusts that one alone.
#[test]
fn the_authority_is_rolled_while_actors_talk_and_every_message_arrives_once() {
    run(async {
        let world = World::new();
        let [old, new] = [1, 2].map(|_| Authority::create("test", Validity::days(1)).unwrap());
        let b = node(&old, &world, "b", Vec::new());
        let a = node(&old, &world, "a", vec![address_of(&b)]);
        linked(&a, 1).await;
        b.spawn("clerk", TestActor::default).await.unwrap();
        let clerk: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        let mut sent = 0;
        for (issuer, trusted) in [(&old, vec![&old, &new]), (&new, vec![&old, &new]), (&new, vec![&new])] {
            for system in [&a, &b] {
                let large: Bytes = vec![7; 2_000_000].into();
                let ask = clerk.ask(Echo { bytes: large.clone() }).into_future();
                for _ in 0..50 {
                    clerk.tell(Note(sent)).await.unwrap();
                    sent += 1;
                }
                let mut issued = issuer.issue(system.name(), Role::Member, Validity::days(1)).unwrap();
                issued.authority_pem = trusted.iter().map(|authority| authority.certificate_pem()).collect();
                system.transport().renew(&Identity::from_credential(&issued).unwrap()).unwrap();
                assert_eq!(ask.await, Ok(large));
            }
        }
        assert_eq!(clerk.ask(Noted).await, Ok((0..sent).collect()));
        assert!(world.letters().is_empty());
        let counted = a.transport().metrics();
        assert_eq!((counted.links_opened, counted.renewals), (1, 3));
        assert!(counted.connections >= 2, "the last step needs another connection");
        a.shutdown(Duration::from_secs(1)).await;
        b.shutdown(Duration::from_secs(1)).await;
    });
}

#[test]
fn a_lookup_says_why_a_peer_cannot_be_reached() {
    run(async {
        let world = World::new();
        let [ours, theirs] = [1, 2].map(|_| Authority::create("test", Validity::days(1)).unwrap());
        let b = node(&theirs, &world, "b", Vec::new());
        let a = node(&ours, &world, "a", vec![address_of(&b)]);
        let error = a.lookup::<Desk>("clerk").await.unwrap_err().to_string();
        assert!(error.contains("1 of the peers") && error.contains("another authority"), "{error}");
        a.shutdown(Duration::ZERO).await;
        b.shutdown(Duration::ZERO).await;
    });
}

#[test]
fn failures_over_quic_are_told_before_any_deadline() {
    run(async {
        let world = World::new();
        let (a, b) = pair(&world).await;
        b.spawn("clerk", TestActor::default).await.unwrap();
        let clerk: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        let hour = Duration::from_secs(3600);
        assert_eq!(clerk.ask(Boom).deadline(hour).await.unwrap_err().cause, Cause::Panicked);
        let nobody = a.bind(&forged("b", 1, 77 << 32 | 1)).ask(Noted).deadline(hour).await;
        assert_eq!(nobody, Err(AskError { cause: Cause::NoSuchActor, outcome: Outcome::NotExecuted }));
        let slow = clerk.ask(Later { millis: 3_600_000 }).deadline(hour).into_future();
        let shutdown = async {
            // It comes after the slow one on the same lane: once it is answered, that one has begun.
            assert_eq!(clerk.ask(Noted).await, Ok(vec![]));
            // The same of the watch, whose lane is another.
            let _: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
            b.shutdown(Duration::from_secs(2)).await;
        };
        let ended = async { tokio::join!(slow, a.watch(&clerk), shutdown) };
        let (slow, end, ()) = timeout(TIMEOUT, ended).await.expect("the shutdown ends the ask");
        assert_eq!(slow.unwrap_err().outcome, Outcome::Unknown);
        assert_eq!(end.reason, Reason::Shutdown);
        let after = clerk.ask(Noted).deadline(TIMEOUT).await.unwrap_err();
        assert_eq!(after.outcome, Outcome::NotExecuted);
        assert_ne!(after.cause, Cause::Timeout);
        a.shutdown(Duration::from_secs(1)).await;
    });
}
