//! Entities that exceed their memory budget: their shards' snapshots are tables on the disk.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::node::{LogOptions, RestoreOptions};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Entity, Kinds, Live, Receive};
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::snapshot_disk::{MERGE_STEPS, SnapshotTrouble};
use crate::entities::sweep::seeds;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_cluster, run_on};

pub(super) const MEMORY: &str = "synod_entity_memory_bytes";
const UNMERGED: &str = "synod_entity_unmerged_bytes";
const TABLE: &str = "synod_entity_table_bytes";

thread_local! {
    /// How often the handler of [`Edit`] has run.
    static RUNS: Cell<u64> = const { Cell::new(0) };
}

#[derive(Default, Serialize, Deserialize)]
struct Text(String);

/// Appends each piece as an event, where an empty one deletes the text. The answer is the text before, and the number of its events.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(String, u64)")]
#[wire(id = "test.text.Edit")]
struct Edit(Vec<String>);

interface!(Texts = "test.texts" { Edit });

impl Entity for Text {
    type Event = String;

    fn apply(&mut self, piece: String) {
        self.0 += &piece;
    }
}

impl Receive<Edit> for Text {
    fn receive(text: &mut Live<'_, Self>, Edit(pieces): Edit) -> (String, u64) {
        RUNS.set(RUNS.get() + 1);
        let before = (text.0.clone(), text.event_number());
        pieces
            .into_iter()
            .for_each(|piece| if piece.is_empty() { text.delete() } else { text.persist(piece) });
        before
    }
}

/// The texts as they have to be.
#[derive(Default)]
pub(super) struct Model(BTreeMap<String, (String, u64)>);

impl Model {
    /// Sends all edits at once.
    pub(super) async fn edit(&mut self, world: &World, edits: Vec<(String, Vec<String>)>) {
        let asks =
            edits.iter().map(|(id, pieces)| text(world, id).ask(Edit(pieces.clone())).deadline(TIMEOUT));
        for (answer, (id, pieces)) in join_all(asks).await.into_iter().zip(edits) {
            let known = self.0.entry(id.clone()).or_default();
            assert_eq!(answer.as_ref(), Ok(&*known), "seed {}: {id}", world.simulation.seed());
            for piece in pieces {
                *known = if piece.is_empty() { (piece, 0) } else { (known.0.clone() + &piece, known.1 + 1) };
            }
        }
    }

    pub(super) async fn fill(&mut self, world: &World, count: usize, bytes: usize) {
        self.edit(world, (0..count).map(|id| (id.to_string(), vec![format!("{id:bytes$}")])).collect()).await;
    }

    /// Compares the count, the listing and each text.
    pub(super) async fn check(&mut self, world: &World) {
        seconds(4).await;
        let stored = Vec::from_iter(self.0.iter().filter(|(_, it)| it.1 > 0).map(|(id, _)| id.clone()));
        let (entities, mut listed, mut after) = (world.entities(), Vec::new(), None::<String>);
        loop {
            let page = entities.ids("text", after.as_deref(), stored.len() / 9 + 1, TIMEOUT).await.unwrap();
            listed.extend(page.ids);
            let Some(next) = page.next else { break };
            after = Some(next);
        }
        listed.sort();
        assert_eq!(listed, stored);
        assert_eq!(entities.shards().await.iter().map(|it| it.entities).sum::<u64>(), stored.len() as u64);
        self.edit(world, self.0.keys().map(|id| (id.clone(), Vec::new())).collect()).await;
    }
}

fn text(world: &World, id: &str) -> ActorRef<Texts> {
    world.entity("writer", "text", id)
}

pub(super) fn kinds(budget: usize) -> Kinds {
    Kinds::default().with::<Text, Texts>("text").with_memory_budget(budget)
}

pub(super) async fn has_problem(world: &World, node: &str, words: &str) -> bool {
    world.node(node).problems().await.iter().any(|problem| problem.text.contains(words))
}

#[test]
#[ignore = "slow"]
fn data_of_ten_times_the_budget_survives_a_restart_a_move_and_a_restore() {
    const BUDGET: u64 = 128 << 10;
    run_cluster(&NAMES, 1, async |world| {
        world.restart(Some(kinds(BUDGET as usize))).await;
        let fits = async |world: &World, node: &str| {
            seconds(3).await;
            let (memory, table) = (world.gauge(node, MEMORY), world.gauge(node, TABLE));
            assert!(memory <= BUDGET && table >= 10 * BUDGET, "{node}: {memory} and {table} bytes");
        };
        let mut model = Model::default();
        // One shard's file has several chunks, and several blocks in each bucket.
        for part in 0..8 {
            let edit = |id| (id_in("text", &format!("{part} {id}"), 0), vec![format!("{id:4000}")]);
            model.edit(&world, (0..50).map(edit).collect()).await;
        }
        model.fill(&world, 800, 20).await;
        fits(&world, "a").await;
        world.restart(None).await;
        model.check(&world).await;
        fits(&world, "b").await;
        world.start("d").await;
        world.rest().await;
        for name in NAMES {
            world.entities().drain(name).await.unwrap();
        }
        world.rest().await;
        model.fill(&world, 40, 20).await;
        fits(&world, "d").await;
        let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let world = world.restore(&["e"], &["e"], &backup, &RestoreOptions::default()).await;
        model.check(&world).await;
        fits(&world, "e").await;
    });
}

#[test]
#[ignore = "slow"]
fn the_only_copy_follows_a_model_through_merges_and_a_crash_at_each_of_their_steps() {
    for seed in seeds() {
        run_on(&["a"], LogOptions::sim(), seed, async |world| {
            let (mut rng, mut model) = (Prng::new(seed), Model::default());
            world.restart(Some(kinds(4_000 * (seed % 4) as usize))).await;
            for step in 0..=MERGE_STEPS {
                for round in 0.. {
                    if round == 25 {
                        *world.disk("a").trouble.lock() = SnapshotTrouble::StopsAfter(step);
                    } else if *world.disk("a").trouble.lock() == SnapshotTrouble::Stopped {
                        break;
                    }
                    let edit = |_| {
                        let pieces = match rng.below(30) {
                            0..6 => vec![String::new()],
                            6 => vec!["s".to_owned(); 100],
                            7..10 => vec![format!("{round:200}")],
                            _ => vec![round.to_string()],
                        };
                        (rng.below(60).to_string(), pieces)
                    };
                    model.edit(&world, (0..8).map(edit).collect()).await;
                    sleep(rng.duration(Duration::ZERO, Duration::from_millis(80))).await;
                }
                world.restart(None).await;
                model.check(&world).await;
            }
        });
    }
}

#[test]
fn merges_that_fail_lose_nothing() {
    for trouble in [SnapshotTrouble::Full, SnapshotTrouble::Garbles] {
        run_on(&["a"], LogOptions::sim(), 1, async |world| {
            world.restart(Some(kinds(0))).await;
            let mut model = Model::default();
            for round in 0..40 {
                if round == 20 {
                    *world.disk("a").trouble.lock() = trouble;
                }
                model.fill(&world, 10, 5).await;
                sleep(Duration::from_millis(100)).await;
            }
            model.check(&world).await;
            assert!(world.gauge("a", UNMERGED) > 0);
            world.restart(None).await;
            model.check(&world).await;
            assert_eq!(world.gauge("a", UNMERGED), 0);
        });
    }
}

/// Lets the merges of `a` fail, and writes until it holds writers back. Gives the number of shards that it led just before.
async fn exhaust(world: &World, trouble: SnapshotTrouble) -> u64 {
    world.restart(Some(kinds(0))).await;
    *world.disk("a").trouble.lock() = trouble;
    let (mut part, mut hosted) = (0, 0);
    while world.gauge("a", UNMERGED) <= 1 << 20 {
        (part, hosted) = (part + 1, world.gauge("a", "synod_shards_hosted"));
        // The last ones may fail.
        join_all((0..100).map(|id| text(world, &format!("{part} {id:1000}")).ask(Edit(vec!["x".into()]))))
            .await;
        sleep(Duration::from_millis(300)).await;
    }
    hosted
}

#[test]
#[ignore = "slow"]
fn a_host_that_cannot_merge_hands_its_shards_over_and_takes_no_more_entries() {
    run_on(&NAMES, LogOptions::sim(), 1, async |world| {
        assert!(exhaust(&world, SnapshotTrouble::Full).await > 0);
        let mut model = Model::default();
        model.fill(&world, 20, 1).await;
        seconds(2).await;
        for part in 0..24 {
            model
                .edit(
                    &world,
                    (0..100).map(|id| (format!("more {part} {id:990}"), vec!["x".into()])).collect(),
                )
                .await;
            sleep(Duration::from_millis(500)).await;
            assert_eq!(world.gauge("a", "synod_shards_hosted"), 0);
        }
        assert!(world.gauge("a", UNMERGED) < 3_400_000);
        *world.disk("a").trouble.lock() = SnapshotTrouble::None;
        world.kill("b");
        model.fill(&world, 20, 1).await;
    });
}

#[test]
fn writers_wait_while_changes_cannot_be_merged_and_readers_do_not() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        exhaust(&world, SnapshotTrouble::Garbles).await;
        let [first, one, other] = ["first", "one", "other"].map(|name| id_in("text", name, 0));
        // It passes, unless an earlier one has shown the shard that such messages write.
        let _ = text(&world, &first).ask(Edit(vec!["x".into()])).deadline(Duration::from_secs(1)).await;
        RUNS.set(0);
        let (mut model, edits) = (Model::default(), vec![(one.clone(), vec!["x".into()]), (one, Vec::new())]);
        let meanwhile = async {
            seconds(2).await;
            assert_eq!(text(&world, &other).ask(Edit(Vec::new())).await, Ok(Default::default()));
            assert!(has_problem(&world, "a", "writes to entities wait").await);
            *world.disk("a").trouble.lock() = SnapshotTrouble::None;
        };
        let writing = async {
            // The read of the same entity has to stay behind the write.
            model.edit(&world, edits).await;
            assert_eq!(*world.disk("a").trouble.lock(), SnapshotTrouble::None);
        };
        join(writing, meanwhile).await;
        assert_eq!(RUNS.get(), 3, "each handler runs once");
        assert!(!has_problem(&world, "a", "writes to entities wait").await);
    });
}

#[test]
fn after_a_merge_has_found_no_room_only_deletes_get_through() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        exhaust(&world, SnapshotTrouble::Full).await;
        let stored = text(&world, &format!("2 {:1000}", 0));
        assert_eq!(stored.ask(Edit(vec!["y".into()])).await, Err(AskError::not_executed(Cause::MailboxFull)));
        assert!(has_problem(&world, "a", "no room").await);
        assert_eq!(stored.ask(Edit(vec![String::new()])).await, Ok(("x".to_owned(), 1)));
        *world.disk("a").trouble.lock() = SnapshotTrouble::None;
        seconds(6).await;
        assert_eq!(stored.ask(Edit(vec!["y".into()])).await, Ok(Default::default()));
    });
}

#[test]
fn deleted_entities_free_their_space_without_a_further_write() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let edits = |count: u32, bytes: usize| {
            Vec::from_iter((0..count).map(|id| (id_in("text", &id.to_string(), 0), vec!["x".repeat(bytes)])))
        };
        let mut model = Model::default();
        world.restart(Some(kinds(0))).await;
        model.edit(&world, edits(30, 4_000)).await;
        seconds(2).await;
        assert!(world.gauge("a", TABLE) > 120_000);
        world.restart(Some(kinds(1 << 20))).await;
        model.edit(&world, edits(25, 0)).await;
        seconds(13).await;
        assert!(world.gauge("a", TABLE) < 25_000);
        model.check(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn keys_on_the_disk_hold_until_they_expire_or_their_entity_is_erased() {
    run_cluster(&NAMES, 1, async |world| {
        let kinds = |budget| kinds(budget).with_keys_kept(Duration::from_secs(40));
        let send = async |id: &str| {
            let (text, keys) = (text(&world, id), Vec::from_iter((0..50).map(|key| key.to_string())));
            text.ask(Edit(Vec::new())).deadline(TIMEOUT).await.unwrap();
            let sent = keys.iter().map(|key| text.invoke(Edit(vec!["x".into()])).idempotent(key));
            join_all(sent).await.into_iter().for_each(|answer| drop(answer.unwrap()));
            text.ask(Edit(Vec::new())).await.unwrap().1
        };
        world.restart(Some(kinds(0))).await;
        assert_eq!((send("kept").await, send("erased").await), (50, 50));
        seconds(2).await;
        let with_keys = world.gauge("a", TABLE);
        // Nothing is merged, so the erased keys stay in the files.
        world.restart(Some(kinds(1 << 20))).await;
        world.entities().erase("text", "erased", TIMEOUT).await.unwrap();
        assert_eq!((send("kept").await, send("erased").await), (50, 50));
        world.restart(Some(kinds(0))).await;
        assert_eq!((send("kept").await, send("erased").await), (50, 50));
        seconds(45).await;
        Model::default().fill(&world, 20, 1).await;
        seconds(2).await;
        assert!(world.gauge("a", TABLE) < with_keys / 3, "merges drop them");
        assert_eq!(send("kept").await, 100);
    });
}

#[test]
#[ignore = "slow"]
fn events_that_arrive_during_a_merge_are_kept_once() {
    for seed in crate::seeds::seeds_or(0..1) {
        run_on(&["a"], LogOptions::sim(), seed, async |world| {
            world.restart(Some(kinds(0))).await;
            let write = async |id: u64| {
                let (mut rng, mut model) = (Prng::fork(seed, id), Model::default());
                for round in 0..60 {
                    model.edit(&world, vec![(id.to_string(), vec![round.to_string()])]).await;
                    sleep(rng.duration(Duration::ZERO, Duration::from_millis(100))).await;
                }
                model.0
            };
            let mut model = Model(join_all((0..60).map(write)).await.into_iter().flatten().collect());
            world.restart(None).await;
            model.check(&world).await;
        });
    }
}

#[test]
fn a_start_reads_neither_records_nor_feeds() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        world.restart(Some(kinds(0).with_open_feed("text"))).await;
        let (mut model, entities) = (Model::default(), world.entities());
        let start = entities.read_feed("text", 0, None, Duration::ZERO, TIMEOUT).await.unwrap().offset;
        for part in 0..20 {
            let edit = |id| (id_in("text", &format!("{part} {id}"), 0), vec![format!("{id:4000}")]);
            model.edit(&world, (0..15).map(edit).collect()).await;
        }
        seconds(2).await;
        world.restart(None).await;
        let read = world.disk("a").bytes_read.load(Ordering::Relaxed);
        assert!(read < 60_000, "{read} of 2.4 million bytes");
        for events in 300..302 {
            let (mut offset, mut count) = (start.clone(), 0);
            while count < events {
                let page =
                    entities.read_feed("text", 0, Some(&offset), Duration::ZERO, TIMEOUT).await.unwrap();
                assert!(page.reset.is_none() && !page.items.is_empty());
                (offset, count) = (page.offset, count + page.items.len());
            }
            assert!(count == events && world.gauge("a", "synod_entity_paged_bytes") < 20_000);
            // The second pass reads the next snapshot.
            model.edit(&world, vec![(id_in("text", "last", 0), vec!["x".into()])]).await;
            seconds(2).await;
        }
        model.check(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn an_entity_with_an_idempotency_key_takes_under_ten_bytes_of_memory() {
    run_cluster(&["a"], 1, async |world| {
        world.restart(Some(kinds(0))).await;
        let mut memory = Vec::new();
        for half in [0..1_500, 1_500..3_000] {
            let send =
                async |id: String| text(&world, &id).invoke(Edit(vec!["x".into()])).idempotent(&id).await;
            world.rest().await;
            assert!(join_all(half.map(|id| send(id.to_string()))).await.iter().all(Result::is_ok));
            seconds(3).await;
            memory.push(world.gauge("a", MEMORY));
        }
        assert!(memory[1] - memory[0] < 10 * 1_500, "{memory:?}");
    });
}
