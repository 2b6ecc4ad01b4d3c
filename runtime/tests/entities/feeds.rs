//! Feeds and projections: each read side ends equal to the states, and a reader that would miss an event gets a reset.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde_json::json;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::ResetReason::{Behind, Interrupted, New, Restored};
use synod::services::entities::{FeedBatch, FeedOffset, FeedPage, InspectError, Projection, WithoutReplica};
use tokio::time::{Instant, sleep};

use crate::entities::backup::back_up;
use crate::entities::division::divided;
use crate::entities::feed_sink::Delivery::{AtLeastOnce, ExactlyOnce};
use crate::entities::feed_sink::{KIND, ReadSide};
use crate::entities::ledger::{Add, Burn, Ledger, Ledgers, List, Note, Stumble};
use crate::entities::sweep::trouble_while_shards_move;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run, run_cluster, with_run_seeds};
use crate::sim_nodes::named;

/// Longer than a projection takes to start, or to try again.
const PAUSE: Duration = Duration::from_secs(7);

fn without_feed() -> Kinds {
    Kinds::default().with::<Ledger, Ledgers>(KIND)
}

/// Each shard keeps so many KiB.
fn with_feed(kib: u64) -> Option<Kinds> {
    Some(without_feed().with_feed_bytes(KIND, (kib << 10) * u64::from(SHARDS)).with_open_feed(KIND))
}

/// So many ids in one shard.
fn ids_in(shard: u32, count: usize) -> Vec<String> {
    (0..count).map(|number| id_in(KIND, &number.to_string(), shard)).collect()
}

fn diary(world: &World, id: &str) -> ActorRef<Ledgers> {
    world.entity("writer", KIND, id)
}

/// Adds so many notes to each.
async fn write(world: &World, ids: &[String], notes: u32) {
    let add = async |id: &String, number| {
        diary(world, id)
            .ask(Add(Note { writer: notes, number }))
            .deadline(TIMEOUT)
            .await
            .expect("all is calm")
    };
    join_all(ids.iter().flat_map(|id| (0..notes).map(move |number| add(id, number)))).await;
}

async fn assert_equal(world: &World, ids: &[String], sides: &[&Arc<Mutex<ReadSide>>]) {
    sleep(PAUSE).await;
    let list = async |id: &String| (id.clone(), diary(world, id).ask(List).deadline(TIMEOUT).await.unwrap());
    let mut states = BTreeMap::from_iter(join_all(ids.iter().map(list)).await);
    states.retain(|_, notes| !notes.is_empty());
    let seed = world.simulation.seed();
    for (number, side) in sides.iter().map(|side| side.lock()).enumerate() {
        assert_eq!(side.breaches, [""; 0], "SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        assert!(side.notes() == states, "SYNOD_SEEDS={seed}..{}: read side {number} differs", seed + 1);
    }
}

/// A page of shard 0, as a node without entities reads it.
async fn page(world: &World, after: Option<&FeedOffset>) -> FeedPage {
    world.entities().read_feed(KIND, 0, after, Duration::ZERO, TIMEOUT).await.expect("the shard has a host")
}

async fn host_of_first_shard(world: &World) -> String {
    world.entities().shards().await[0].host.clone().expect("it has one")
}

#[test]
#[ignore = "slow"]
fn each_projection_equals_the_states_while_nodes_and_sinks_fail_and_shards_move() {
    for seed in with_run_seeds(crate::seeds::seeds_or(0..1)) {
        run_cluster(&NAMES, seed, |world| async move {
            // With the smaller feed, projections fall behind now and then.
            world.restart(with_feed(if seed % 2 == 0 { 8 } else { 1 })).await;
            // The first shard has two pages of states.
            let ids = [ids_in(1, 2), ids_in(2, 2), ids_in(3, 2), ids_in(0, 300)].concat();
            write(&world, &ids, 1).await;
            let start = |name, delivery, stream| {
                let side = ReadSide::start(&world, name, delivery);
                side.lock().faults = Some(Prng::fork(seed, stream));
                side
            };
            let (exact, repeated) = (start("exact", ExactlyOnce, 200), start("repeated", AtLeastOnce, 201));
            let is_over = Cell::new(false);
            let writer = async |writer: u32| {
                let mut rng = Prng::fork(seed, u64::from(writer));
                for number in (0..).take_while(|_| !is_over.get()) {
                    let among = if rng.chance(0.6) { &ids[..8] } else { &ids[..] };
                    let diary = diary(&world, rng.pick(among).expect("there are some"));
                    // What took effect shows in the states.
                    if rng.chance(0.03) {
                        let _ = diary.ask(Burn).await;
                    } else {
                        let _ = diary.ask(Add(Note { writer, number })).await;
                    }
                    sleep(rng.duration(Duration::ZERO, Duration::from_millis(200))).await;
                }
            };
            let troubled = async {
                trouble_while_shards_move(&world, seed).await;
                world.simulation.weather(NetworkConfig::calm());
                is_over.set(true);
            };
            let late = async {
                sleep(Prng::fork(seed, 202).duration(PAUSE, TIMEOUT)).await;
                start("late", ExactlyOnce, 203)
            };
            let (.., late) = tokio::join!(biased; troubled, join_all((0..3).map(writer)), late);
            let sides = [&exact, &repeated, &late];
            sides.iter().for_each(|side| side.lock().faults = None);
            assert_equal(&world, &ids, &sides).await;
            for side in sides.map(|side| side.lock()) {
                println!("seed {seed}: {} events, resets {:?}", side.events, side.resets);
                assert!(side.resets.iter().all(|(_, reason)| [New, Behind].contains(reason)), "seed {seed}");
            }
            assert!(exact.lock().events > 100, "seed {seed}");
        });
    }
}

#[test]
fn a_new_reader_copies_the_states_page_by_page_across_writes_and_a_failover() {
    run(1, |world| async move {
        world.restart(with_feed(64)).await;
        let ids = ids_in(0, 300);
        write(&world, &ids, 1).await;
        let first = page(&world, None).await;
        assert_eq!((first.reset, first.copying, first.items.len()), (Some(New), true, 256));
        let (copied, open): (Vec<_>, Vec<_>) =
            ids.iter().cloned().partition(|id| first.items.iter().any(|item| item["id"] == **id));
        write(&world, &copied[..1], 1).await;
        // Its state replaces its first events.
        write(&world, &open[..1], 120).await;
        diary(&world, &open[1]).ask(Burn).await.unwrap();
        diary(&world, &copied[1]).ask(Stumble).await.unwrap_err();
        world.kill(&host_of_first_shard(&world).await);

        let second = page(&world, Some(&first.offset.to_string().parse().unwrap())).await;
        assert_eq!((second.reset, second.copying, second.items.len()), (None, false, 2 + 43));
        let [event, deletion, states @ ..] = &second.items[..] else { panic!("there are more") };
        let note = json!({ "Note": { "writer": 1, "number": 0 } });
        assert_eq!([&event["id"], &event["number"], &event["event"]], [&json!(copied[0]), &json!(2), &note]);
        assert_eq!([&deletion["id"], &deletion["deleted"]], [&json!(open[1]), &json!(true)]);
        assert_eq!(states.iter().find(|state| state["id"] == open[0]).unwrap()["number"], 121);

        let entities = world.entities();
        let poll = entities.read_feed(KIND, 0, Some(&second.offset), TIMEOUT, TIMEOUT);
        let writing = async {
            sleep(Duration::from_millis(2_300)).await;
            write(&world, &open[..1], 1).await;
            Instant::now()
        };
        let (third, written) = tokio::join!(biased; poll, writing);
        let third = third.unwrap();
        assert_eq!((third.items.len(), &third.items[0]["number"]), (1, &json!(122)));
        // In virtual time.
        assert!(written.elapsed() < Duration::from_millis(50), "{:?}", written.elapsed());
    });
}

#[test]
#[ignore = "medium"]
fn a_failing_projection_is_shown_and_gets_a_reset_once_the_feed_has_dropped_its_events() {
    run(2, |world| async move {
        world.restart(with_feed(4)).await;
        let (ids, side) = (ids_in(0, 3), ReadSide::start(&world, "notes", ExactlyOnce));
        // Together these are more than the feed keeps.
        for _ in 0..4 {
            sleep(PAUSE).await;
            write(&world, &ids, 10).await;
        }
        assert_equal(&world, &ids, &[&side]).await;
        assert_eq!(side.lock().resets_of(0), [New]);
        assert_eq!(side.lock().events, 120);

        side.lock().down = NAMES.map(str::to_owned).into();
        write(&world, &ids, 40).await;
        sleep(PAUSE).await;
        let name = host_of_first_shard(&world).await;
        let (host, lag) = (world.node(&name), r#"synod_projection_lag_milliseconds{projection="notes"}"#);
        let problems = host.problems().await;
        // Idle shards fail too, once they read their offsets again.
        let parts = ["the projection notes is 7 s behind", "such as shard 0: the database does not answer"];
        assert!(problems.len() == 1 && parts.iter().all(|it| problems[0].text.contains(it)), "{problems:?}");
        host.metrics().refresh().await;
        assert_eq!(world.gauge(&name, lag) / 1000, 7);

        side.lock().down.clear();
        assert_equal(&world, &ids, &[&side]).await;
        assert_eq!(side.lock().resets_of(0), [New, Behind]);
        host.metrics().refresh().await;
        assert_eq!((world.gauge(&name, lag), host.problems().await), (0, Vec::new()));
        assert_eq!(
            world.gauge(&name, r#"synod_projection_resets_total{projection="notes",reason="behind"}"#),
            1
        );
    });
}

#[test]
#[ignore = "medium"]
fn a_restart_repeats_nothing_and_a_host_without_the_feed_causes_a_reset() {
    run(3, |world| async move {
        world.restart(with_feed(64)).await;
        let (ids, side) = (ids_in(0, 2), ReadSide::start(&world, "notes", AtLeastOnce));
        for _ in 0..2 {
            sleep(PAUSE).await;
            write(&world, &ids, 3).await;
            assert_equal(&world, &ids, &[&side]).await;
            world.restart(None).await;
        }
        sleep(PAUSE).await;
        assert_eq!(side.lock().resets_of(0), [New]);
        assert_eq!(side.lock().events, 12);

        world.restart(Some(without_feed())).await;
        write(&world, &ids, 1).await;
        let refused = world.node("a").projection("other", KIND, Unused).unwrap_err().to_string();
        assert!(refused.contains("needs a feed"), "{refused}");
        world.restart(Some(without_feed().with_feed(KIND))).await;
        let closed = world.entities().read_feed(KIND, 0, None, Duration::ZERO, TIMEOUT).await;
        assert_eq!(closed, Err(InspectError::NoFeed(KIND.to_owned())));
        write(&world, &ids, 1).await;
        assert_equal(&world, &ids, &[&side]).await;
        // The other shards did not change meanwhile.
        assert_eq!(side.lock().resets_of(0), [New, Interrupted]);
        assert_eq!(side.lock().resets_of(1), [New]);
    });
}

struct Unused;

impl Projection for Unused {
    type Entity = Ledger;

    async fn apply(&self, _: FeedBatch<Ledger>) -> Result<(), Box<dyn std::error::Error>> {
        Ok(())
    }
}

#[test]
fn a_replaced_host_does_not_reset_a_sink_that_is_ahead_of_it() {
    run(4, |world| async move {
        world.restart(with_feed(64)).await;
        let (ids, side) = (ids_in(0, 1), ReadSide::start(&world, "notes", ExactlyOnce));
        sleep(PAUSE).await;
        let host = host_of_first_shard(&world).await;
        side.lock().down.insert(host.clone());
        write(&world, &ids, 1).await;
        world.simulation.partition(&[named(&host)]);
        write(&world, &ids, 2).await;
        sleep(Duration::from_millis(200)).await;
        side.lock().down.clear();
        assert_equal(&world, &ids, &[&side]).await;
        assert_eq!(side.lock().resets_of(0), [New]);
    });
}

#[test]
#[ignore = "medium"]
fn offsets_from_before_a_restore_get_a_reset_whether_they_are_ahead_or_reused() {
    run_cluster(&NAMES, 5, |world| async move {
        world.restart(with_feed(64)).await;
        world.rest().await;
        let (ids, side) = (ids_in(0, 2), ReadSide::start(&world, "notes", ExactlyOnce));
        write(&world, &ids, 2).await;
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        write(&world, &ids, 2).await;
        assert_equal(&world, &ids, &[&side]).await;
        let mut offset = page(&world, None).await.offset;
        // The second restore counts the same indexes as the first.
        for _ in 0..2 {
            let world = world.restore(&["e"], &["e"], &file, &RestoreOptions::default()).await;
            assert_eq!(page(&world, Some(&offset)).await.reset, Some(Restored));
            write(&world, &ids, 6).await;
            let reused = page(&world, Some(&offset)).await;
            assert_eq!(reused.reset, Some(Restored));
            assert_equal(&world, &ids, &[&side]).await;
            offset = reused.offset;
        }
        assert_eq!(side.lock().resets_of(0), [New, Restored, Restored]);
    });
}

#[test]
#[ignore = "slow"]
fn projections_begin_again_with_higher_tokens_after_a_division() {
    run_cluster(&NAMES, 5, |world| async move {
        // Any restore exceeds the tokens of a new cluster, so this one was restored before.
        world.rest().await;
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let world = world.restore(&NAMES, &NAMES, &file, &RestoreOptions::default()).await;
        world.rest().await;
        world.restart(with_feed(64)).await;
        world.rest().await;
        let ids = Vec::from_iter((0..SHARDS).flat_map(|shard| ids_in(shard, 3)));
        let exact = ReadSide::start(&world, "exact", ExactlyOnce);
        let fenced = ReadSide::start(&world, "fenced", AtLeastOnce);
        write(&world, &ids, 2).await;
        assert_equal(&world, &ids, &[&exact, &fenced]).await;
        let highest = fenced.lock().tokens().into_iter().max().unwrap();
        let world = divided(&world, 2 * SHARDS).await;
        write(&world, &ids, 3).await;
        assert_equal(&world, &ids, &[&exact, &fenced]).await;
        assert!((0..SHARDS).all(|shard| exact.lock().resets_of(shard).len() > 1));
        let tokens = fenced.lock().tokens();
        assert!(tokens.len() == 8 && tokens.iter().all(|token| *token > highest), "{tokens:?}");
    });
}

#[test]
#[ignore = "slow"]
fn an_offset_from_before_a_recovery_gets_a_reset() {
    run_cluster(&NAMES, 6, |world| async move {
        world.restart(with_feed(64)).await;
        world.rest().await;
        let (ids, side) = (ids_in(0, 2), ReadSide::start(&world, "notes", ExactlyOnce));
        write(&world, &ids, 1).await;
        sleep(PAUSE).await;
        world.kill("c");
        write(&world, &ids, 2).await;
        assert_equal(&world, &ids, &[&side]).await;
        ["a", "b"].iter().for_each(|name| world.kill(name));
        let env = world.simulation.boot(&named("c"));
        synod::sim::recover(&env, &named("c"), "default").await.unwrap();
        world.simulation.kill(&named("c"));
        world.start("c").await;
        sleep(TIMEOUT).await;
        let cluster = world.node("writer").cluster().unwrap();
        cluster.recover_shards(&["a", "b"], WithoutReplica::Wait).await.unwrap();
        write(&world, &ids, 3).await;
        assert_equal(&world, &ids, &[&side]).await;
        assert_eq!(side.lock().resets_of(0), [New, Restored]);
        assert_eq!(side.lock().notes()[&ids[0]].len(), 4);
    });
}

#[test]
#[ignore = "slow"]
fn a_sink_that_went_back_catches_up_without_a_further_event() {
    run_cluster(&NAMES, 1, |world| async move {
        world.restart(with_feed(64)).await;
        let (ids, side) = (ids_in(0, 3), ReadSide::start(&world, "list", ExactlyOnce));
        let mut backups = Vec::new();
        for notes in 1..3 {
            backups.push(side.lock().backup());
            write(&world, &ids, notes).await;
            assert_equal(&world, &ids, &[&side]).await;
        }
        for restore in backups.into_iter().rev() {
            restore(&mut side.lock());
            sleep(PAUSE).await;
            assert_equal(&world, &ids, &[&side]).await;
        }
        assert_eq!(side.lock().resets_of(0), [New, New], "only the empty database begins from the states");
    });
}
