//! Requests that carry bundles for several shards, and proofs by the lease: what they cost, and what they must not change.

use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use futures_util::future::{join, try_join_all};
use synod::internal::wire::address::stable_hash;
use synod::prelude::*;
use synod::protocols::shard::shard_of;
use synod::services::entities::Receive;
use synod::wire::{Form, encode};
use tokio::time::{Instant, sleep, sleep_until};

use crate::entities::ledger::{Add, Count, Ledgers, Note};
use crate::entities::world::{NAMES, TIMEOUT, World, run_sharded};
use crate::sim_nodes::named;

const SHARDS: u32 = 48;
const NOTE: Note = Note { writer: 0, number: 0 };
const FRAMES: &str = "synod_link_frames_sent_total";

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Answers")]
#[wire(id = "synod.entities.BundlesOfClient")]
struct OfClient(Request);

#[derive(Serialize, Deserialize, Wire)]
enum Request {
    Deliver {
        #[serde(with = "synod::wire::slice")]
        bundles: Bytes,
    },
    Collect {
        sender: u64,
        ticket: u64,
    },
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize, Wire)]
struct Answers {
    #[serde(with = "synod::wire::slice")]
    answers: Bytes,
    ticket: Option<u64>,
}

interface!(Region = "synod.entities.clients" { OfClient });

/// Asks for so many bytes.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Bytes")]
#[wire(id = "test.filler.Fill")]
struct Fill(usize);

/// Sends a note to an entity of this kind in each of so many shards.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "test.filler.Spread")]
struct Spread(String, u32);

interface!(Fillers = "test.fillers" { Fill, Spread });

#[derive(Default, Serialize, Deserialize)]
struct Filler;

impl Entity for Filler {
    type Event = ();

    fn apply(&mut self, (): ()) {}
}

impl Receive<Fill> for Filler {
    fn receive(_: &mut Live<'_, Self>, Fill(bytes): Fill) -> Bytes {
        vec![7; bytes].into()
    }
}

impl Receive<Spread> for Filler {
    fn receive(filler: &mut Live<'_, Self>, Spread(kind, shards): Spread) {
        for shard in 0..shards {
            filler.send::<Ledgers, _>(&kind, &id_in(&kind, shard), Add(NOTE));
        }
    }
}

fn id_in(kind: &str, shard: u32) -> String {
    let mut ids = (0..).map(|number: u32| number.to_string());
    ids.find(|id| shard_of(format!("{kind}/{id}").as_bytes(), SHARDS) == shard).expect("ids do not end")
}

/// Reads an entity of each shard, all at once.
async fn read_all(world: &World) {
    let read = |shard| world.ledger("writer", &id_in("ledger", shard)).ask(Count).deadline(TIMEOUT);
    try_join_all((0..SHARDS).map(read)).await.expect("every shard answers");
}

/// Reads until every shard is on its host, and the writer knows that. Gives the shards of `a`.
async fn settle(world: &World) -> Vec<u32> {
    for _ in 0..25 {
        read_all(world).await;
        sleep(Duration::from_millis(200)).await;
    }
    let shards = world.entities().shards().await;
    shards.iter().filter(|it| it.host.as_deref() == Some("a")).map(|it| it.shard).collect()
}

/// By how much a counter of a node grows in two seconds, with so many reads of each shard.
async fn growth(world: &World, (node, counter): (&str, &str), rounds: u32) -> u64 {
    let (before, began) = (world.gauge(node, counter), Instant::now());
    for round in 1..=rounds {
        read_all(world).await;
        sleep_until(began + Duration::from_secs(2) * round / rounds).await;
    }
    world.gauge(node, counter) - before
}

#[test]
#[ignore = "slow"]
fn reads_of_all_shards_cost_one_request_for_each_host_and_nothing_in_consensus() {
    run_sharded(SHARDS, 1, |world| async move {
        settle(&world).await;
        let frames = growth(&world, ("writer", FRAMES), 100).await;
        assert!(frames <= 100 * 4, "{frames} frames for 100 reads of {SHARDS} shards on three hosts");

        let steps = ("a", "synod_driver_steps_total{protocol=\"raft\"}");
        let (few, many) = (growth(&world, steps, 10).await, growth(&world, steps, 100).await);
        assert!(many <= few + few / 10, "{few} steps with 10 reads of each shard, {many} with 100");

        // In each of 40 intervals: the heartbeats to two peers, and the answers to theirs.
        let frames = growth(&world, ("a", "synod_driver_frames_sent_total{protocol=\"raft\"}"), 10).await;
        assert!((40 * 2..=40 * 5).contains(&frames), "{frames} frames of consensus");
    });
}

#[test]
#[ignore = "slow"]
fn a_read_does_not_wait_for_a_write_in_the_same_request() {
    const DISTANCE: Duration = Duration::from_millis(40);
    run_sharded(SHARDS, 2, |world| async move {
        NAMES[1..].iter().for_each(|far| world.simulation.distance(&named("a"), &named(far), DISTANCE));
        let shards = settle(&world).await;
        let [written, read] = [0, 1].map(|at| world.ledger("writer", &id_in("ledger", shards[at])));
        let (began, before) = (Instant::now(), world.gauge("writer", FRAMES));
        let timed = async |ask| (Result::expect(ask, "it is answered"), began.elapsed());
        let writing = async { timed(written.ask(Add(NOTE)).await).await };
        let (write, read) = join(writing, async { timed(read.ask(Count).await).await }).await;
        assert!(read.0 == 0 && read.1 < DISTANCE, "{read:?}");
        assert!(write.0 == 1 && write.1 >= 2 * DISTANCE, "{write:?}");
        assert_eq!(world.gauge("writer", FRAMES) - before, 2, "one request, and one for the other answer");
    });
}

#[test]
#[ignore = "slow"]
fn answers_that_do_not_fit_into_one_reply_all_arrive() {
    const BYTES: usize = 300 << 10;
    run_sharded(SHARDS, 4, |world| async move {
        world.restart(Some(Kinds::default().with::<Filler, Fillers>("filler"))).await;
        let fill = |shard: &u32| {
            world.entity::<Fillers>("writer", "filler", &id_in("filler", *shard)).ask(Fill(BYTES))
        };
        let answers = try_join_all(settle(&world).await[..8].iter().map(fill)).await.unwrap();
        assert!(answers.iter().all(|answer| answer.len() == BYTES));
    });
}

/// Lets each of the first shards send to each of them, and waits for the effects.
async fn spread(world: &World, kind: &str, shards: u32) {
    let filler = |shard| world.entity::<Fillers>("writer", "filler", &id_in("filler", shard));
    let asks = (0..shards).map(|shard| filler(shard).ask(Spread(kind.to_owned(), shards)).deadline(TIMEOUT));
    try_join_all(asks).await.unwrap();
    sleep(Duration::from_millis(200)).await;
}

#[test]
#[ignore = "slow"]
fn sends_between_shards_share_requests_and_rounds() {
    run_sharded(SHARDS, 6, |world| async move {
        world.restart(Some(Kinds::default().with::<Filler, Fillers>("filler"))).await;
        settle(&world).await;
        spread(&world, "ledger", 16).await;
        let sum = |counter| NAMES.iter().map(|host| world.gauge(host, counter)).sum::<u64>();
        let costs = || (sum(FRAMES), sum("synod_driver_records_total{protocol=\"raft\"}") / 3);
        let before = costs();
        // Together they last a second, in which each shard's tick writes once.
        for _ in 0..5 {
            spread(&world, "ledger", 16).await;
        }
        let (frames, entries) = ((costs().0 - before.0) / 5, (costs().1 - before.1) / 5);
        assert!(frames <= 215 && entries <= 56, "256 sends: {frames} frames, {entries} entries");
        for shard in 0..16 {
            assert_eq!(world.ledger("writer", &id_in("ledger", shard)).ask(Count).await, Ok(6 * 16));
        }
    });
}

#[test]
fn a_send_that_fails_in_a_shared_request_is_repeated() {
    run_sharded(SHARDS, 7, |world| async move {
        world.restart(Some(Kinds::default().with::<Filler, Fillers>("filler"))).await;
        for kind in ["ledger", "ledger", "ledger", "unknown"] {
            spread(&world, kind, 1).await;
        }
        sleep(Duration::from_secs(7)).await;
        let failed = world.entities().failed_sends().await.sends;
        assert_eq!(Vec::from_iter(failed.iter().map(|send| send.attempts)), [2]);
    });
}

#[test]
#[ignore = "slow"]
fn an_owner_that_stood_still_does_not_answer_by_its_old_lease() {
    for seed in 0..4 {
        run_sharded(SHARDS, seed, |world| async move {
            let id = id_in("ledger", settle(&world).await[0]);
            world.simulation.pause(&named("a"));
            assert_eq!(world.ledger("b", &id).ask(Add(NOTE)).deadline(TIMEOUT).await, Ok(1));
            // Only the writer's request tells `a` that time has passed.
            NAMES[1..].iter().for_each(|host| world.simulation.cut_path(&named(host), &named("a")));
            let resume = async {
                sleep(Duration::from_millis(20)).await;
                world.simulation.resume(&named("a"));
            };
            let (count, ()) = join(world.ledger("writer", &id).ask(Count).deadline(TIMEOUT), resume).await;
            assert_eq!(count, Ok(1), "seed {seed}");
        });
    }
}

/// Adds a bundle of sender 7 with one message.
fn put_bundle(bundles: &mut BytesMut, (kind, shard): (&str, u32), id: &str, message: &impl Serialize) {
    let (name, mut body) = (format!("{kind}/{}", id_in(kind, shard)), BytesMut::new());
    encode(message, Form::Named, &mut body).unwrap();
    bundles.put_u32(shard);
    [7, 1].into_iter().for_each(|number| bundles.put_u64(number));
    bundles.put_u32((19 + name.len() + body.len()) as u32);
    bundles.put_u64(1);
    bundles.put_u8(0);
    bundles.put_u16(name.len() as u16);
    bundles.put_slice(name.as_bytes());
    bundles.put_u32(stable_hash(id.as_bytes()) as u32);
    bundles.put_u32(body.len() as u32);
    bundles.put_slice(&body);
}

/// The position of each bundle, and the first byte of its answers: 0 for a success, 1 for a failure, 2 for "elsewhere".
fn signs(mut answers: Bytes) -> Vec<(u16, u8)> {
    let next = || {
        let (position, length) = (answers.try_get_u16().ok()?, answers.get_u32());
        Some((position, answers.split_to(length as usize)[0]))
    };
    std::iter::from_fn(next).collect()
}

#[test]
#[ignore = "slow"]
fn a_shared_request_of_a_client_reaches_no_closed_kind_and_no_answer_of_another_sender() {
    run_sharded(SHARDS, 3, |world| async move {
        let (client, own) = (world.client(SHARDS).await, settle(&world).await);
        let foreign = (0..SHARDS).find(|shard| !own.contains(shard)).unwrap();
        let region = client.wait_for::<Region>(&format!("entities/a/{}", own[0]), TIMEOUT).await.unwrap();
        let ask = async |request| region.ask(OfClient(request)).await.unwrap();
        let mut bundles = BytesMut::new();
        put_bundle(&mut bundles, ("ledger", own[1]), "test.ledger.Add", &Add(NOTE));
        put_bundle(&mut bundles, ("purse", own[2]), "test.purse.Count", &());
        put_bundle(&mut bundles, ("ledger", foreign), "test.ledger.Add", &Add(NOTE));
        put_bundle(&mut bundles, ("ledger", own[1]), "test.ledger.Count", &Count);
        bundles.put_slice(b"cut off");

        let Answers { answers, ticket } = ask(Request::Deliver { bundles: bundles.freeze() }).await;
        assert_eq!(signs(answers), [(1, 1), (2, 2), (3, 2)]);
        assert_eq!(world.entities().shards().await[own[2] as usize].awake, 1, "only the ledger is awake");
        let ticket = ticket.expect("the write is not answered yet");
        assert_eq!(ask(Request::Collect { sender: 8, ticket }).await, Answers::default());
        let rest = ask(Request::Collect { sender: 7, ticket }).await;
        assert_eq!((signs(rest.answers), rest.ticket), (vec![(0, 0)], None));
        assert_eq!(ask(Request::Collect { sender: 7, ticket }).await, Answers::default());
    });
}
