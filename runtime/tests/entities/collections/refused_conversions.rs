//! Conversions of rows that must not run, and how a check of a backup finds them.

use std::path::Path;

use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, EntityOptions, Kinds, TestEntity};

use crate::entities::backup::back_up;
use crate::entities::collections::converted::{
    REFUSED, faulty, fill, first, hall_at, kinds, restored, second, sold, third,
};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World, id_in, run_cluster};

const NOTES: Collection<u16, SignedNote> = Collection::new("notes");
const PLAIN_NOTES: Collection<u16, PlainNote> = Collection::new("notes");
const NUMBERS: Collection<u16, u32> =
    Collection::new("numbers").converted_from(&PLAIN_NOTES, &|seat, note: PlainNote| (seat, note.number));
static LEFT: Collection<u8, u8> = Collection::new("left").converted_from(&RIGHT, &|key, value| (key, value));
static RIGHT: Collection<u8, u8> = Collection::new("right").converted_from(&LEFT, &|key, value| (key, value));

#[derive(Serialize, Deserialize)]
struct SignedNote {
    number: u32,
    author: String,
}

#[derive(Serialize, Deserialize)]
struct PlainNote {
    number: u32,
}

/// An earlier program with further collections.
#[derive(Default, Serialize, Deserialize)]
struct Annotated;

#[entity("hall")]
impl Annotated {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn sell(hall: &mut Live<Self>) {
        first::SEATS.put(hall, 1, 1);
    }

    pub(crate) fn annotate(hall: &mut Live<Self>) {
        NOTES.put(hall, 1, SignedNote { number: 1, author: "Ada".to_owned() });
    }

    pub(crate) fn crowd(hall: &mut Live<Self>) {
        for number in 0..1_024 {
            let made_up = Collection::<u8, u8>::new(format!("made-up-{number}").leak());
            made_up.put(hall, 0, 0);
            made_up.remove(hall, 0);
        }
    }

    pub(crate) fn total(hall: &mut Live<Self>) -> u64 {
        let seats = first::SEATS.range(..).iter(hall).count();
        (seats + NOTES.range(..).iter(hall).count()) as u64
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Lossy;

#[entity("hall", collections(NUMBERS))]
impl Lossy {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn look(&self) {}
}

#[derive(Default, Serialize, Deserialize)]
struct Cyclic;

#[entity("ring", collections(LEFT))]
impl Cyclic {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn turn(&self) {}
}

/// The failed and the tried rows of a new backup, and the examples.
async fn tried_rows(world: &World, kinds: Kinds) -> ((u64, u64), String) {
    let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
    let trial = kinds.try_backup("default", &mut &backup[..], Path::new("file")).unwrap();
    let rows = trial.counts.iter().find(|it| it.part == "rows").unwrap();
    ((rows.failed, rows.tried), rows.examples.concat())
}

#[test]
fn no_row_moves_beside_an_unknown_collection() {
    let mut old = TestEntity::<Annotated>::new("one");
    old.call(|it| it.sell()).unwrap();
    old.call(|it| it.annotate()).unwrap();
    let mut new = restored::<second::Hall>(&old.stored());
    assert_eq!(new.call(|it| it.sold()), Err(REFUSED));
    assert_eq!(restored::<Annotated>(&new.stored()).call(|it| it.total()), Ok(2));
}

#[test]
fn a_shard_without_room_for_the_mark_neither_moves_nor_adds_a_row() {
    // Only a hand-written kind may use collections that it does not declare.
    let mut old = TestEntity::<Annotated>::with_interface::<AnnotatedApi>("hall", "one");
    old.call(|it| it.crowd()).unwrap();
    let mut new = restored::<second::Hall>(&old.stored());
    assert_eq!((new.call(|it| it.fill(0, 1)), new.call(|it| it.sold())), (Err(REFUSED), Ok(0)));
    old.call(|it| it.sell()).unwrap();
    new.restore(&old.stored()).unwrap();
    assert_eq!(new.call(|it| it.sold()), Err(REFUSED));
    assert_eq!(restored::<Annotated>(&new.stored()).call(|it| it.total()), Ok(1));
}

#[test]
fn a_cycle_of_conversions_is_refused_at_the_start() {
    run_cluster(&["a"], 1, async |world| {
        let node = world.boot("b").await;
        let hosted = node.host_entities(["b"], kinds::<Cyclic>(), EntityOptions::default()).await;
        let Err(error) = hosted else { panic!("the kind is hosted") };
        assert!(error.to_string().contains("cannot convert \"left\" into \"right\""), "{error}");
    });
}

#[test]
fn a_host_and_a_trial_refuse_to_lose_a_field() {
    run_cluster(&["a"], 1, async |world| {
        seconds(3).await;
        world.restart(Some(kinds::<Annotated>())).await;
        let node = world.node("writer");
        let old = node.entities_of::<Annotated>().unwrap().get("one");
        old.annotate().deadline(TIMEOUT).await.unwrap();
        world.restart(Some(kinds::<Lossy>())).await;
        let new = node.entities_of::<Lossy>().unwrap().get("one");
        assert_eq!(new.look().deadline(TIMEOUT).await, Err(REFUSED));
        seconds(3).await;
        let (counts, examples) = tried_rows(&world, kinds::<Lossy>()).await;
        assert_eq!(counts, (1, 1));
        assert!(examples.contains("would lose a stored field"), "{examples}");
    });
}

#[test]
fn a_trial_finds_equal_keys_and_panics_also_after_the_first_page() {
    run_cluster(&["a"], 1, async |world| {
        seconds(3).await;
        let [bad, good] = ["bad", "good"].map(|name| id_in("hall", name, 0));
        fill(&world, &[(bad.as_str(), 301), (good.as_str(), 5)]).await;
        hall_at(&world, &bad).fill(9_999, 10_000).deadline(TIMEOUT).await.unwrap();
        let before = tried_rows(&world, kinds::<faulty::Hall>()).await;
        assert_eq!(before.0, (2, 307));
        assert!(before.1.contains("the same key") && before.1.contains("panics"), "{before:?}");
        world.restart(Some(kinds::<faulty::Hall>())).await;
        assert_eq!(sold(&world, &bad).await, Err(Cause::Decode));
        seconds(3).await;
        assert_eq!(tried_rows(&world, kinds::<faulty::Hall>()).await, before);
        assert_eq!(tried_rows(&world, kinds::<third::Hall>()).await.0, (0, 307));
    });
}
