//! An entity keeps the state with which it began, whatever `Default` a later program has.

use std::cell::Cell;
use std::error::Error;

use synod::Node;
use synod::prelude::*;
use synod::services::entities::{
    Collection, EntitiesOf, EntityOptions, HostedEntity, Kinds, RebuildMode, TestEntity,
};
use synod::services::members::Cluster;
use synod::sim::{Boot, SimCluster};

use crate::entities::beyond_memory::has_problem;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_cluster};
use crate::recorded;

const NOTES: Collection<u8, u8> = Collection::new("notes");

thread_local! {
    /// The credit in `Default`. A test changes it in place of a deploy.
    static CREDIT: Cell<i64> = const { Cell::new(100) };
}

#[derive(Serialize, Deserialize)]
struct Card {
    credit: i64,
    #[serde(skip)]
    fee: i64,
}

impl Default for Card {
    fn default() -> Self {
        Self { credit: CREDIT.get(), fee: 3 }
    }
}

#[entity("card", strict)]
impl Card {
    fn apply(&mut self, spent: i64) {
        self.credit -= spent;
    }

    pub(crate) fn spend(card: &mut Live<Self>, amount: i64, times: u64) {
        (0..times).for_each(|_| card.persist(amount));
    }

    /// The credit and the number of the last event.
    pub(crate) fn show(card: &Live<Self>) -> (i64, u64) {
        (card.credit, card.event_number())
    }

    pub(crate) fn replace(card: &mut Live<Self>, amount: i64) {
        card.persist(1);
        card.delete();
        card.persist(amount);
    }

    pub(crate) fn close(card: &mut Live<Self>) {
        card.persist(1);
        card.delete();
    }

    pub(crate) fn note(card: &mut Live<Self>) {
        NOTES.put(card, 1, 1);
    }

    pub(crate) fn decline(card: &mut Live<Self>) -> Result<(), String> {
        card.persist(1);
        Err("declined".to_owned())
    }
}

/// A version without the field `credit`.
#[derive(Default, Serialize, Deserialize)]
struct Blank {}

#[entity("card", strict)]
impl Blank {
    fn apply(&mut self, _spent: i64) {}

    pub(crate) fn spend(card: &mut Live<Self>, amount: i64, times: u64) {
        (0..times).for_each(|_| card.persist(amount));
    }
}

/// A version that computes a new field from the same events.
#[derive(Default, Serialize, Deserialize)]
struct CountedCard {
    credit: i64,
    #[serde(default)]
    uses: u64,
}

#[entity("card", strict)]
impl CountedCard {
    fn apply(&mut self, spent: i64) {
        self.credit -= spent;
        self.uses += 1;
    }

    pub(crate) fn spend(card: &mut Live<Self>, amount: i64, times: u64) {
        (0..times).for_each(|_| card.persist(amount));
    }

    pub(crate) fn uses(&self) -> u64 {
        self.uses
    }
}

/// Serde refuses to write a tagged number.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Unwritable {
    Sum(i64),
}

impl Default for Unwritable {
    fn default() -> Self {
        Self::Sum(0)
    }
}

#[entity("unwritable", strict)]
impl Unwritable {
    fn apply(&mut self, added: i64) {
        let Self::Sum(sum) = self;
        *sum += added;
    }

    pub(crate) fn add(it: &mut Live<Self>, added: i64) {
        it.persist(added);
    }
}

fn after_deploy(card: &mut TestEntity<Card>, credit: i64) -> (i64, u64) {
    CREDIT.set(credit);
    card.restart().unwrap();
    card.call(|it| it.show()).unwrap()
}

fn kinds<E: HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>()
}

fn cards(node: &Node) -> EntitiesOf<Card> {
    node.entities_of().unwrap()
}

fn with_one_host(kinds: Kinds, test: impl AsyncFnOnce(&World)) {
    CREDIT.set(100);
    run_cluster(&["d"], 2, async |world| {
        world.rest().await;
        world.restart(Some(kinds)).await;
        test(&world).await;
    });
}

#[test]
fn a_later_default_changes_only_entities_that_begin_later() {
    for events in [1, 99, 101] {
        CREDIT.set(100);
        let mut card = TestEntity::<Card>::new("ann");
        card.call(|it| it.decline()).unwrap().unwrap_err();
        card.call(|it| it.spend(2, events)).unwrap();
        assert_eq!(after_deploy(&mut card, 50), (100 - 2 * events as i64, events));
        assert_eq!(card.take_events().len() as u64, events);
        card.call(|it| it.replace(5)).unwrap();
        assert_eq!(after_deploy(&mut card, 20), (45, 1));
        card.call(|it| it.close()).unwrap();
        assert_eq!(after_deploy(&mut card, 10), (10, 0), "a deleted entity has no record");
    }
}

#[test]
fn a_skipped_field_has_its_value_from_default_until_the_first_save() {
    let mut card = TestEntity::<Card>::new("ann");
    card.call(|it| it.spend(1, 1)).unwrap();
    card.restart().unwrap();
    assert_eq!(card.state().fee, 3);
}

#[test]
fn an_entity_whose_default_cannot_be_stored_has_only_events() {
    let mut entity = TestEntity::<Unwritable>::new("one");
    entity.call(|it| it.add(2)).unwrap();
    entity.restart().unwrap();
    assert!(matches!(entity.state(), Unwritable::Sum(2)));
}

#[test]
fn transactions_and_histories_keep_the_starting_state() {
    with_one_host(kinds::<Card>().with_history("card").with_feed("card"), async |world| {
        let ids = [("plain", 0), ("first", 1), ("last", 2), ("noted", 3)]
            .map(|(id, shard)| id_in("card", id, shard));
        let (node, [plain, first, last, noted]) = (world.node("writer"), &ids);
        cards(&node).get(noted).note().deadline(TIMEOUT).await.unwrap();
        for id in [noted, plain] {
            cards(&node).get(id).spend(80, 1).deadline(TIMEOUT).await.unwrap();
        }
        node.transact((Card::at(first).spend(80, 1), Card::at(last).spend(80, 1))).await.unwrap();
        CREDIT.set(50);
        world.restart(None).await;
        for id in &ids {
            assert_eq!(cards(&node).get(id).show().deadline(TIMEOUT).await, Ok((20, 1)), "{id}");
            let rebuilt = world.entities().rebuild("card", id, RebuildMode::Write, TIMEOUT).await.unwrap();
            assert_eq!((rebuilt.differs, rebuilt.base, rebuilt.last), (false, 0, 1), "{id}");
            assert_eq!(
                world.entities().history("card", id, 0, TIMEOUT).await.unwrap().events.len(),
                1,
                "{id}"
            );
        }
    });
}

#[test]
fn an_entity_from_before_starting_states_replays_on_the_present_default() {
    CREDIT.set(100);
    let start = async |boot: Boot| {
        let node = recorded::migrated(&boot, "card-without-starting-state").start().await?;
        Cluster::found(&node, ["a"]).await?;
        node.host_entities(["a"], kinds::<Card>(), EntityOptions::default()).await?;
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(recorded::SEED, &["a"], start, async |cluster| {
        let card = async |id: &str| cards(&cluster.node("a").await).get(id);
        for id in ["before", "after"] {
            card(id).await.spend(5, 1).deadline(TIMEOUT).await.unwrap();
        }
        CREDIT.set(200);
        cluster.restart("a");
        assert_eq!(card("before").await.show().deadline(TIMEOUT).await, Ok((115, 2)));
        assert_eq!(card("after").await.show().deadline(TIMEOUT).await, Ok((95, 1)));
    });
}

#[test]
fn the_status_names_a_kind_whose_state_is_not_saved_long_before_its_writes_fail() {
    with_one_host(kinds::<Card>(), async |world| {
        let card = cards(&world.node("writer")).get("ann");
        card.spend(0, 1).deadline(TIMEOUT).await.unwrap();
        world.restart(Some(kinds::<Blank>())).await;
        for _ in 0..99 {
            card.spend(0, 100).deadline(TIMEOUT).await.unwrap();
        }
        assert!(!has_problem(world, "d", "cannot save its state").await);
        card.spend(0, 100).deadline(TIMEOUT).await.unwrap();
        assert!(has_problem(world, "d", "the kind \"card\" cannot save its state").await);
        assert!(has_problem(world, "d", "field or variant \"credit\"").await);
    });
}

#[test]
fn after_a_roll_back_the_events_stay_from_which_the_later_program_computes_a_field() {
    with_one_host(kinds::<Card>(), async |world| {
        let card = cards(&world.node("writer")).get("ann");
        for (times, next) in
            [(1_u64, kinds::<CountedCard>()), (1, kinds::<Card>()), (100, kinds::<CountedCard>())]
        {
            for _ in 0..times {
                card.spend(0, times).deadline(TIMEOUT).await.unwrap();
            }
            assert_eq!(has_problem(world, "d", "may lose a field of a later program").await, times > 1);
            world.restart(Some(next)).await;
        }
        let counted = world.node("writer").entities_of::<CountedCard>().unwrap().get("ann");
        assert_eq!(counted.uses().deadline(TIMEOUT).await, Ok(10_002));
    });
}

#[test]
#[ignore = "medium"]
fn a_host_keeps_those_events_as_soon_as_the_later_program_starts_elsewhere() {
    run_cluster(&NAMES, 1, async |world| {
        seconds(3).await;
        world.restart(Some(kinds::<Card>())).await;
        world.rest().await;
        let node = world.node("writer");
        let ids = [0, 1, 2, 3].map(|shard| id_in("card", "ann", shard));
        for id in &ids {
            cards(&node).get(id).spend(0, 1).deadline(TIMEOUT).await.unwrap();
        }
        world.kill("a");
        world.deploy(kinds::<CountedCard>());
        world.start("a").await;
        world.rest().await;
        world.kill("a");
        seconds(15).await;
        for id in &ids {
            cards(&node).get(id).spend(0, 150).deadline(TIMEOUT).await.unwrap();
        }
        world.start("a").await;
        world.restart(None).await;
        for id in &ids {
            let counted = node.entities_of::<CountedCard>().unwrap().get(id);
            assert_eq!(counted.uses().deadline(TIMEOUT).await, Ok(151));
        }
    });
}

#[test]
#[ignore = "slow"]
fn at_the_limit_of_unsaved_events_a_write_fails_and_the_computed_field_stays() {
    with_one_host(kinds::<Card>(), async |world| {
        let card = cards(&world.node("writer")).get("ann");
        for next in [kinds::<CountedCard>(), kinds::<Card>()] {
            card.spend(0, 1).deadline(TIMEOUT).await.unwrap();
            world.restart(Some(next)).await;
        }
        for _ in 0..100 {
            card.spend(0, 1_000).deadline(TIMEOUT).await.unwrap();
        }
        assert_eq!(card.spend(0, 1).deadline(TIMEOUT).await, Err(AskError::not_executed(Cause::Decode)));
        world.restart(Some(kinds::<CountedCard>())).await;
        let counted = world.node("writer").entities_of::<CountedCard>().unwrap().get("ann");
        assert_eq!(counted.uses().deadline(TIMEOUT).await, Ok(100_002));
    });
}

#[test]
fn the_status_names_a_kind_whose_starting_state_cannot_be_stored() {
    with_one_host(kinds::<Card>().entity::<Unwritable>(), async |world| {
        let node = world.node("writer");
        cards(&node).get("ann").spend(1, 1).deadline(TIMEOUT).await.unwrap();
        assert!(!has_problem(world, "d", "store no starting state").await);
        node.entities_of::<Unwritable>().unwrap().get("one").add(1).deadline(TIMEOUT).await.unwrap();
        assert!(has_problem(world, "d", "the kind \"unwritable\" store no starting state").await);
    });
}

#[test]
fn the_status_names_a_stored_kind_that_the_program_lacks_until_its_entities_are_erased() {
    with_one_host(kinds::<Card>(), async |world| {
        let is_named = async || has_problem(world, "d", "the kind \"card\" has stored entities").await;
        cards(&world.node("writer")).get("ann").spend(1, 1).deadline(TIMEOUT).await.unwrap();
        assert!(!is_named().await);
        world.restart(Some(Kinds::default())).await;
        seconds(30).await;
        assert!(is_named().await);
        assert_eq!(world.entities().ids("card", None, 10, TIMEOUT).await.unwrap().ids, ["ann"]);
        world.entities().erase("card", "ann", TIMEOUT).await.unwrap();
        seconds(3).await;
        assert!(!is_named().await);
    });
}
