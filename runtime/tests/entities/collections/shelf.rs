//! An entity that runs scripts on two collections, and its model.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures_util::future::join_all;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::{Collection, Kinds, RowPage};

use crate::entities::world::World;

/// A mark and its padding.
type Item = (u32, String);
/// The keys and marks that a script has read.
type Seen = Vec<(i32, u32)>;

/// One name continues the other.
const ITEMS: [Collection<i32, Item>; 2] = [Collection::new("item"), Collection::new("items")];
const LONG_KEYS: Collection<String, ()> = Collection::new("long");
/// Longer than any series of faults.
pub(super) const DEADLINE: Duration = Duration::from_secs(120);

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum Step {
    /// Switches to the other collection.
    Other,
    /// Persists an event, which changes the mark of later rows.
    Mark,
    /// A range of keys, and the size of their padding.
    Put(i32, i32, u32),
    Remove(i32, i32),
    Clear,
    Delete,
    Get(i32),
    /// Takes a read that unwinds for an absent row.
    GetOrCatch(i32),
    /// A range and a limit.
    Up(i32, i32, u32),
    Down(i32, i32, u32),
    Fail,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Shelf {
    mark: u32,
}

#[entity("shelf", collections(ITEMS[0], ITEMS[1]))]
impl Shelf {
    fn apply(&mut self, added: u32) {
        self.mark += added;
    }

    pub(crate) fn run(shelf: &mut Live<Self>, steps: Vec<Step>) -> Seen {
        let (mut which, mut seen) = (0, Vec::new());
        for step in steps {
            let (items, mark) = (ITEMS[which], shelf.mark);
            match step {
                Step::Other => which = 1 - which,
                Step::Mark => shelf.persist(1),
                Step::Put(from, to, bytes) => {
                    (from..to).for_each(|key| items.put(shelf, key, (mark, "x".repeat(bytes as usize))))
                }
                Step::Remove(from, to) => (from..to).for_each(|key| items.remove(shelf, key)),
                Step::Clear => items.clear(shelf),
                Step::Delete => shelf.delete(),
                Step::Get(key) => seen.extend(items.get(shelf, key).map(|item| (key, item))),
                Step::GetOrCatch(key) => {
                    let caught = catch_unwind(AssertUnwindSafe(|| items.get(shelf, key)));
                    seen.extend(caught.ok().flatten().map(|item| (key, item)));
                }
                Step::Up(from, to, most) => {
                    seen.extend(items.range(from..to).iter(shelf).take(most as usize))
                }
                Step::Down(from, to, most) => {
                    seen.extend(items.range(from..to).descending().iter(shelf).take(most as usize))
                }
                Step::Fail => LONG_KEYS.put(shelf, "x".repeat(1_024), ()),
            }
        }
        seen.into_iter().map(|(key, (mark, _))| (key, mark)).collect()
    }

    pub(crate) fn store(shelf: &mut Live<Self>, key: i32, text: String) {
        ITEMS[0].put(shelf, key, (0, text));
    }

    pub(crate) fn page(shelf: &Live<Self>) -> RowPage<i32, Item> {
        ITEMS[0].range(..).page(shelf, usize::MAX)
    }

    pub(crate) async fn run_as_step(flow: Workflow<Self>, steps: Vec<Step>) -> Result<Seen, StepError> {
        flow.change("run", move |shelf| Self::run(shelf, steps)).await
    }
}

#[derive(Clone, Default)]
pub(super) struct ShelfModel {
    mark: u32,
    items: [BTreeMap<i32, u32>; 2],
}

impl ShelfModel {
    pub(super) fn run(&mut self, steps: &[Step]) -> Result<Seen, AskError> {
        if steps.iter().any(|step| matches!(step, Step::Fail)) {
            return Err(AskError::not_executed(Cause::TooLarge));
        }
        let (mut which, mut seen, copied) = (0, Vec::new(), |(key, mark): (&i32, &u32)| (*key, *mark));
        for step in steps {
            let items = &mut self.items[which];
            match *step {
                Step::Other => which = 1 - which,
                Step::Mark => self.mark += 1,
                Step::Put(from, to, _) => items.extend((from..to).map(|key| (key, self.mark))),
                Step::Remove(from, to) => (from..to).for_each(|key| _ = items.remove(&key)),
                Step::Clear => items.clear(),
                Step::Delete => *self = Self::default(),
                Step::Get(key) | Step::GetOrCatch(key) => seen.extend(items.get_key_value(&key).map(copied)),
                Step::Up(from, to, most) => {
                    seen.extend(items.range(from..to).take(most as usize).map(copied))
                }
                Step::Down(from, to, most) => {
                    seen.extend(items.range(from..to).rev().take(most as usize).map(copied))
                }
                Step::Fail => {}
            }
        }
        Ok(seen)
    }

    /// Sends all scripts at once, and compares their answers.
    pub(super) async fn send(&mut self, world: &World, id: &str, scripts: &[Vec<Step>]) {
        let asks =
            scripts.iter().map(async |steps| shelf(world, id).run(steps.clone()).deadline(DEADLINE).await);
        for (answer, steps) in join_all(asks).await.into_iter().zip(scripts) {
            assert_eq!(answer, self.run(steps), "seed {}: {id}: {steps:?}", world.simulation.seed());
        }
    }

    pub(super) async fn check(&mut self, world: &World, id: &str) {
        let all = vec![
            Step::Up(i32::MIN, i32::MAX, u32::MAX),
            Step::Other,
            Step::Down(i32::MIN, i32::MAX, u32::MAX),
        ];
        self.send(world, id, &[all]).await;
    }
}

/// Steps on about so many keys, with rows of up to so many bytes.
pub(super) fn script(rng: &mut Prng, keys: u64, bytes: u64) -> Vec<Step> {
    let step = |rng: &mut Prng| {
        let from = rng.below(keys) as i32 - keys as i32 / 2;
        let (near, far, most) =
            (from + rng.below(keys / 8) as i32, from + keys as i32 / 2, rng.below(12) as u32);
        match rng.below(100) {
            0..8 => Step::Other,
            8..22 => Step::Mark,
            22..42 => Step::Put(from, near, rng.below(bytes) as u32),
            42..52 => Step::Remove(from, near),
            52 => Step::Clear,
            53 => Step::Delete,
            54..68 => Step::Get(from),
            68..76 => Step::GetOrCatch(from),
            76..88 => Step::Up(from, far, most),
            _ => Step::Down(from, far, most),
        }
    };
    (0..=rng.below(5)).map(|_| step(rng)).collect()
}

pub(super) fn shelf(world: &World, id: &str) -> ShelfRef {
    world.node("writer").entities_of::<Shelf>().unwrap().get(id)
}

pub(super) fn kinds(budget: usize) -> Kinds {
    Kinds::default().entity::<Shelf>().with_memory_budget(budget)
}
