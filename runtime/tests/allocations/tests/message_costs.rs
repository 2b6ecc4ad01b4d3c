//! The cost of small messages between two whole nodes over QUIC, on any machine: bytes on the stream, allocations,
//! datagrams, and system calls.
//!
//! Counted by the transport and by the allocator; in virtual time, all nodes on one thread, but for the calls of a real
//! socket. And what a member costs that says whatever comes to it.

use std::cell::Cell;
use std::error::Error;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use stats_alloc::Region;
use synod::env::{Env, Open};
use synod::node::LogOptions;
use synod::prelude::*;
use synod::protocols::Incarnation;
use synod::protocols::prng::Prng;
use synod::services::kv::{Call, Consistency, Put};
use synod::sim::{LinkHolder, Medium, gossip, noise, simulate_on, unreachable_term};
use synod::transport::{Address, Lane, Metrics, Role};
use synod::wire::{Form, decode, encode};
use tokio::time::sleep;

use crate::isolation::{ALLOCATOR, alone};

const PAYLOAD: usize = 64;
/// Tells in a row, and rows of which costs are counted.
const ROW: u64 = 1_000;
const ROWS: u64 = 20;

const PORT: u16 = 7400;
/// How much of what a mad member said comes again.
const OLD: usize = 200;

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "costs.Tell")]
struct Tell {
    payload: Bytes,
}

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "costs.Count")]
struct Count;

/// Something large.
#[derive(Wire, Serialize, Deserialize)]
struct Load {
    #[serde(with = "synod::wire::slice")]
    content: Bytes,
}

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Load")]
#[wire(id = "costs.Fetch")]
struct Fetch;

/// Handles nothing for so many seconds.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "costs.Pause")]
struct Pause(u64);

interface!(Sink = "costs.sink" { Tell, Count, Fetch, Pause });

#[derive(Default, Remote)]
#[remote(Sink, mailbox = 4096)]
struct Counts(u64);

impl Actor for Counts {
    type Context = Context<Self>;
}

impl Handler<Tell> for Counts {
    type Result = ();

    fn handle(&mut self, tell: Tell, _: &mut Context<Self>) {
        assert!([PAYLOAD, FILLING.len()].contains(&tell.payload.len()));
        self.0 += 1;
    }
}

impl Handler<Pause> for Counts {
    type Result = ();

    fn handle(&mut self, Pause(seconds): Pause, ctx: &mut Context<Self>) {
        ctx.wait(sleep(Duration::from_secs(seconds)).into_actor(self));
    }
}

impl Handler<Count> for Counts {
    type Result = u64;

    fn handle(&mut self, _: Count, _: &mut Context<Self>) -> u64 {
        self.0
    }
}

/// As much as goes in a frame, nearly.
static FILLING: [u8; 900_000] = [7; 900_000];

/// What `Fetch` is answered with.
static LARGE: [u8; 16 << 20] = [7; 16 << 20];

impl Handler<Fetch> for Counts {
    type Result = MessageResult<Fetch>;

    fn handle(&mut self, _: Fetch, _: &mut Context<Self>) -> Self::Result {
        MessageResult(Load { content: Bytes::from_static(&LARGE) })
    }
}

/// What all of the tells cost.
#[derive(Debug)]
struct Costs {
    messages: f64,
    /// Of the sender's lanes, lengths and headers included.
    bytes: f64,
    /// Requests for memory at both ends together, the simulated network's among them.
    allocations: f64,
    /// Of the sender.
    datagrams: f64,
    sends: f64,
}

async fn row(sink: &ActorRef<Sink>) {
    for _ in 0..ROW {
        sink.tell(Tell { payload: Bytes::from_static(&[7; PAYLOAD]) }).await.expect("a tell");
    }
    sink.ask(Count).await.expect("an answer");
}

fn costs() -> Costs {
    let outcome = simulate_on(Medium::Quic, 7, &["a", "b"], |simulation| async move {
        let [a, b] = simulation.names() else { panic!("two names were given") };
        let teller = Node::builder("test", "a").env(simulation.boot(a)).start().await.expect("a node");
        let keeper = Node::builder("test", "b").env(simulation.boot(b));
        let keeper = keeper.join([teller.address().to_string()]).start().await.expect("a node");
        keeper.spawn("sink", Counts::default).await.expect("an actor");
        let sink: ActorRef<Sink> = teller.wait_for("sink", Duration::from_secs(5)).await.expect("found");
        // Until packets have the size that the path carries, and memory that is used again is there.
        for _ in 0..ROWS {
            row(&sink).await;
            sleep(Duration::from_millis(100)).await;
        }
        let metrics = || teller.system().transport().metrics();
        let (before, region) = (metrics(), Region::new(ALLOCATOR));
        for _ in 0..ROWS {
            row(&sink).await;
        }
        let (change, after) = (region.change(), metrics());
        let part = |count: fn(&Metrics) -> u64| (count(&after) - count(&before)) as f64;
        Costs {
            messages: (ROW * ROWS) as f64,
            bytes: part(|metrics| metrics.bytes_out),
            allocations: (change.allocations + change.reallocations) as f64,
            datagrams: part(|metrics| metrics.packets_sent),
            sends: part(|metrics| metrics.sends),
        }
    });
    outcome.value
}

#[test]
fn a_small_message_is_little_more_than_its_payload() {
    alone(|| {
        let costs = costs();
        let each = |cost: f64| cost / costs.messages;
        // The length, kind, message and target, and what MessagePack puts around a payload. The question after each row is part of it.
        let around = each(costs.bytes) - PAYLOAD as f64;
        assert!(around <= 8.0, "{around} bytes beside the payload: {costs:?}");
        // One for the payload where it arrives; what is for batches is shared by all in them.
        assert!(
            each(costs.allocations) <= 1.25,
            "{} allocations a message: {costs:?}",
            each(costs.allocations)
        );
        let thousand = |cost: f64| each(cost) * 1_000.0;
        assert!(thousand(costs.datagrams) <= 16.0, "{} datagrams: {costs:?}", thousand(costs.datagrams));
        // The simulated socket takes one datagram at a time; a real one takes up to ten.
        assert!(thousand(costs.sends) <= 16.0, "{} calls: {costs:?}", thousand(costs.sends));
    });
}

/// Maximum number of measurements on a real socket. Other work on the machine adds calls, so the best one counts.
const ROUNDS: usize = 20;
/// Maximum number of system calls for 1,000 messages.
const CALLS_MAX: u64 = 50;

#[test]
#[expect(clippy::disallowed_methods, reason = "in real time")]
fn a_real_socket_takes_many_messages_in_one_call() {
    let authority = Authority::create("test", Validity::days(1)).expect("an authority");
    let node = |name: &str| {
        let identity = Identity::brief(&authority, name).expect("a certificate");
        Node::builder("test", name).tls(identity).bind(([127, 0, 0, 1], 0).into())
    };
    let costs = actix::System::new().block_on(async {
        let teller = node("a").start().await.expect("a node");
        let keeper = node("b").join([teller.address().to_string()]).start().await.expect("a node");
        keeper.spawn("sink", Counts::default).await.expect("an actor");
        let sink: ActorRef<Sink> = teller.wait_for("sink", Duration::from_secs(20)).await.expect("found");
        let mut costs = Vec::new();
        while costs.len() < ROUNDS && costs.last().is_none_or(|calls| *calls > CALLS_MAX) {
            let before = teller.system().transport().metrics().sends;
            for _ in 0..ROWS {
                row(&sink).await;
            }
            let sends = teller.system().transport().metrics().sends - before;
            costs.push(sends * 1_000 / (ROW * ROWS));
        }
        costs
    });
    // Five to sixty, as the machine has time for both nodes; one message a call would be a thousand.
    let least = costs.iter().min().expect("rounds");
    assert!(*least <= CALLS_MAX, "for 1,000 messages {costs:?} calls");
}

#[test]
fn a_large_answer_is_in_memory_once() {
    alone(|| {
        let outcome = simulate_on(Medium::Memory, 7, &["a", "b"], |simulation| async move {
            let [a, b] = simulation.names() else { panic!("two names were given") };
            let asker = Node::builder("test", "a").env(simulation.boot(a)).start().await.expect("a node");
            let keeper = Node::builder("test", "b").env(simulation.boot(b));
            let keeper = keeper.join([asker.address().to_string()]).start().await.expect("a node");
            keeper.spawn("sink", Counts::default).await.expect("an actor");
            let sink: ActorRef<Sink> = asker.wait_for("sink", Duration::from_secs(5)).await.expect("found");
            let region = Region::new(ALLOCATOR);
            let load = sink.ask(Fetch).await.expect("an answer");
            assert_eq!(load.content, LARGE[..]);
            region.change().bytes_allocated
        });
        let times = outcome.value as f64 / LARGE.len() as f64;
        assert!(times < 1.5, "{times:.2} times as much memory as the answer has bytes was asked for");
    });
}

/// A member that says whatever comes to it to everybody, for as long as it lives; counts what its links took.
async fn rave(simulation: Simulation, name: PeerName, env: Env, slot: u64, said: Rc<Cell<u64>>) {
    let (mut prng, deaf) = (Prng::new(env.seed), Arc::new(LinkHolder::default()));
    let bind = simulation.endpoint(&name, PORT).parse().expect("an address of the simulation");
    let (cluster, incarnation, receiver) = ("test".to_owned(), Incarnation(1), deaf.clone());
    let open = Open { name, role: Role::Member, cluster, incarnation, bind, seed: env.seed, receiver };
    let transport = env.network.open(open).expect("it starts");
    for peer in &simulation.names()[..2] {
        transport.connect(Address { endpoint: simulation.endpoint(peer, PORT), name: Some(peer.clone()) });
    }
    // What it said before, to be said again.
    let mut old: Vec<Bytes> = Vec::new();
    loop {
        sleep(Duration::from_millis(5)).await;
        for link in deaf.links() {
            for _ in 0..prng.below(40) {
                let frame = match prng.below(10) {
                    0 if old.len() == OLD => old[prng.below(OLD as u64) as usize].clone(),
                    0 | 1 => unreachable_term(&mut prng, "ballots").freeze(),
                    2..5 => gossip(&mut prng, "orders").freeze(),
                    // Much, for nobody.
                    5 if prng.chance(0.02) => vec![0xC0; 900_000].into(),
                    _ => noise(&mut prng, slot).freeze(),
                };
                let lane = Lane::from_number(prng.below(6) as u8).expect("a link has six lanes");
                let taken = link.send(lane, &mut |out| out.extend_from_slice(&frame)).is_ok();
                said.set(said.get() + u64::from(taken));
                if prng.chance(0.005)
                    && let Ok(mut stream) = link.open_bulk(frame.clone()).await
                {
                    // More than any head has claimed, or nothing at all. Whoever hears nonsense may end the stream.
                    for _ in 0..prng.below(3) {
                        let _ = stream.write(vec![0; 400_000].into()).await;
                    }
                }
                if old.len() < OLD {
                    old.push(frame);
                }
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn whatever_a_member_says_for_long_takes_up_no_memory() {
    alone(|| {
        let outcome = simulate_on(Medium::Memory, 7, &["a", "b", "mad"], |simulation| async move {
            let [a, b, mad] = simulation.names() else { panic!("three names were given") };
            let on = |name: &PeerName| {
                let builder = Node::builder("test", name.as_str()).env(simulation.boot(name));
                builder.log(LogOptions::sim()).bind(([0, 0, 0, 0], PORT).into())
            };
            let asker = on(a).start().await.expect("a node");
            let keeper = on(b).join([simulation.endpoint(a, PORT)]).start().await.expect("a node");
            let sink = keeper.spawn("sink", Counts::default).await.expect("an actor").reference::<Sink>();
            let mut bytes = BytesMut::new();
            encode(&sink, Form::Compact, &mut bytes).expect("a reference can be encoded");
            let (_, _, slot): (String, u64, u64) = decode(&bytes, 100).expect("a reference");
            let sink: ActorRef<Sink> = asker.wait_for("sink", Duration::from_secs(5)).await.expect("found");
            // Everything that it speaks to is there.
            let orders = keeper.reliable_receiver::<u64>("orders", ReceiverOptions::one_at_a_time()).await?;
            let news = keeper.topic::<u64>("news")?.listen(NonZeroUsize::MIN);
            let (here, there) =
                (asker.kv("ballots", ["a", "b"]).await?, keeper.kv("ballots", ["a", "b"]).await?);
            here.put(Put::new("key", "value"), Call::default()).await?;

            let (said, region) = (Rc::new(Cell::new(0)), Region::new(ALLOCATOR));
            let (world, name, count) = (simulation.clone(), mad.clone(), said.clone());
            simulation.start(mad, move |env| rave(world, name, env, slot, count));
            let mut held = Vec::new();
            for _ in 0..20 {
                for _ in 0..10 {
                    sleep(Duration::from_millis(100)).await;
                    sink.ask(Count).await.expect("an honest member is served");
                }
                let change = region.change();
                held.push((change.bytes_allocated as i64 - change.bytes_deallocated as i64) >> 10);
            }
            let text = keeper.system().metrics().render();
            let metrics = ["synod_frames_malformed_total", "synod_messages_refused_total"];
            let lines = text.lines().filter(|line| metrics.iter().any(|name| line.starts_with(name)));
            let refused: u64 = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum();
            println!("{} frames, {refused} refused by one; KiB held each second: {held:?}", said.get());
            assert!(refused > 5_000, "{refused} of {} frames were heard and refused", said.get());
            here.put(Put::new("key", "another value"), Call::default()).await?;
            assert!(there.get("key", Consistency::Linearizable).await?.value.is_some());
            drop((orders, news));
            Ok::<_, Box<dyn Error>>((said.get(), held))
        });
        let (said, held) = outcome.value.expect("the group works");
        assert!(said > 50_000, "{said} frames");
        assert!(held.iter().all(|held| *held < 32 << 10), "{held:?} KiB");
    });
}

/// The lane in which an actor's messages travel.
fn lane(of: &ActorRef<Sink>) -> Lane {
    let mut out = BytesMut::new();
    encode(of, Form::Compact, &mut out).expect("a reference can be encoded");
    let (_, _, target): (String, u64, u64) = decode(&out, 100).expect("a reference");
    Lane::for_target(target)
}

#[test]
fn what_waits_before_a_slow_actor_does_not_keep_what_came_with_it() {
    alone(|| {
        const ROUNDS: usize = 200;
        let outcome = simulate_on(Medium::Memory, 7, &["a", "b"], |simulation| async move {
            let [a, b] = simulation.names() else { panic!("two names were given") };
            let teller = Node::builder("test", "a").env(simulation.boot(a)).start().await.expect("a node");
            let keeper = Node::builder("test", "b").env(simulation.boot(b));
            let keeper = keeper.join([teller.address().to_string()]).start().await.expect("a node");
            let slow = keeper.spawn("slow", Counts::default).await.expect("an actor").reference::<Sink>();
            let mut number = 0;
            let quick = loop {
                let name = format!("quick-{number}");
                let quick = keeper.spawn(&name, Counts::default).await.expect("an actor").reference::<Sink>();
                if lane(&quick) == lane(&slow) {
                    break name;
                }
                number += 1;
            };
            let slow: ActorRef<Sink> = teller.wait_for("slow", Duration::from_secs(5)).await.expect("found");
            let quick: ActorRef<Sink> = teller.wait_for(&quick, Duration::from_secs(5)).await.expect("found");
            slow.tell(Pause(60)).await.expect("a tell");
            let region = Region::new(ALLOCATOR);
            for _ in 0..ROUNDS {
                quick.tell(Tell { payload: Bytes::from_static(&FILLING) }).await.expect("a tell");
                slow.tell(Tell { payload: Bytes::from_static(&[7; PAYLOAD]) }).await.expect("a tell");
            }
            assert_eq!(quick.ask(Count).await, Ok(ROUNDS as u64));
            sleep(Duration::from_secs(1)).await;
            let change = region.change();
            let held = change.bytes_allocated as i64 - change.bytes_deallocated as i64;
            assert_eq!(slow.ask(Count).deadline(Duration::from_secs(90)).await, Ok(ROUNDS as u64));
            held
        });
        let buffers = outcome.value / FILLING.len() as i64;
        assert!(
            buffers < 80,
            "{ROUNDS} small messages that wait keep {buffers} times as much as came with one"
        );
    });
}
