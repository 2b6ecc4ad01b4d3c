//! A changed program reads what is stored, or refuses it and says why.

use std::time::Duration;

use synod::node::{LogOptions, RestoreOptions};
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, HostedEntity, Kinds, TestEntity};

use crate::entities::backup::back_up;
use crate::entities::beyond_memory::has_problem;
use crate::entities::pool_site;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World, id_in, run_cluster, run_on};

/// A version of a program. A sale gives the seat's owner.
macro_rules! hall {
    ($module:ident, $name:literal, [$($field:ident),*], $removed:expr, $reminder:ident) => {
        mod $module {
            use super::*;

            #[derive(Serialize, Deserialize)]
            pub(crate) struct Seat {
                $(pub(crate) $field: u32),*
            }

            pub(crate) const SEATS: Collection<Seat, String> = Collection::new($name);

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Hall;

            #[entity("hall")]
            impl Hall {
                const REMOVED: &'static [&'static str] = $removed;

                fn apply(&mut self, (): ()) {}

                pub(crate) fn sell(hall: &mut Live<Self>, to: String) -> String {
                    let owner = SEATS.get(hall, Seat { row: 1, number: 7 }).unwrap_or(to);
                    SEATS.put(hall, Seat { row: 1, number: 7 }, owner.clone());
                    owner
                }

                pub(crate) fn hold(hall: &mut Live<Self>) {
                    hall.this().$reminder().remind(hall, Duration::from_secs(5));
                }

                pub(crate) fn $reminder(&self) {}
            }
        }
    };
}

hall!(first, "seats", [row, number], &[], release);
hall!(swapped, "seats", [number, row], &[], release);
hall!(moved, "places", [number, row], &["seats"], free);

/// Its block does not show its collection.
#[derive(Default, Serialize, Deserialize)]
struct Indirect;

#[entity("hall")]
impl Indirect {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn fill(hall: &mut Live<Self>) {
        fill_seat(hall);
    }

    pub(crate) fn fill_unlisted(hall: &mut Live<Self>) {
        Collection::<u8, u8>::new("unlisted").put(hall, 1, 1);
    }

    pub(crate) fn look(&self) {}
}

#[derive(Default, Serialize, Deserialize)]
struct Listed;

#[entity("hall", collections(first::SEATS))]
impl Listed {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn fill(hall: &mut Live<Self>) {
        fill_seat(hall);
    }

    pub(crate) fn fill_unlisted(hall: &mut Live<Self>) {
        Collection::<u8, u8>::new("unlisted").put(hall, 1, 1);
    }
}

fn fill_seat<E: HostedEntity>(hall: &mut Live<'_, E>) {
    first::SEATS.put(hall, first::Seat { row: 2, number: 1 }, String::new());
}

fn kinds<E: HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>().with_memory_budget(0)
}

/// As a hand-written kind, which declares no collections.
fn hand_written() -> TestEntity<Indirect> {
    TestEntity::with_interface::<IndirectApi>("hall", "1")
}

fn hall_at(world: &World, id: &str) -> first::HallRef {
    world.node("writer").entities_of::<first::Hall>().unwrap().get(id)
}

async fn sell(world: &World, id: &str, to: &str) -> Result<String, Cause> {
    hall_at(world, id).sell(to).deadline(TIMEOUT).await.map_err(|error| error.cause)
}

#[test]
fn rows_with_another_key_are_refused() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        world.restart(Some(kinds::<first::Hall>())).await;
        sell(&world, "one", "ann").await.unwrap();
        seconds(3).await;
        world.restart(Some(kinds::<swapped::Hall>())).await;
        assert_eq!(sell(&world, "one", "bob").await, Err(Cause::Decode));
        assert!(has_problem(&world, "a", "the stored key is (row u32, number u32)").await);
        world.restart(Some(kinds::<first::Hall>())).await;
        assert_eq!(sell(&world, "one", "bob").await.unwrap(), "ann");
    });
}

#[test]
fn only_an_entity_with_rows_in_an_unknown_collection_is_refused() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let [one, other] = ["one", "other"].map(|name| id_in("hall", name, 0));
        world.restart(Some(kinds::<moved::Hall>())).await;
        sell(&world, &one, "ann").await.unwrap();
        seconds(3).await;
        world.restart(Some(kinds::<first::Hall>())).await;
        assert_eq!(sell(&world, &one, "bob").await, Err(Cause::Decode));
        assert_eq!(sell(&world, &other, "bob").await.unwrap(), "bob");
        assert!(has_problem(&world, "a", "\"places\": this program lacks it").await);
        world.restart(Some(kinds::<moved::Hall>())).await;
        assert_eq!(sell(&world, &one, "eve").await.unwrap(), "ann");
        assert_eq!(sell(&world, &other, "eve").await.unwrap(), "eve", "its seats are listed as removed");
    });
}

#[test]
fn an_undeclared_collection_works_only_in_a_hand_written_kind() {
    let (mut listed, mut indirect) = (TestEntity::<Listed>::new("1"), hand_written());
    listed.call(|it| it.fill()).unwrap();
    indirect.call(|it| it.fill()).unwrap();
    indirect.restart().unwrap();
    indirect.call(|it| it.look()).unwrap();
    assert!(indirect.rows(first::SEATS).is_ok() && indirect.rows(swapped::SEATS).is_err());
    let refused = Err(AskError::not_executed(Cause::Encode));
    assert_eq!(listed.call(|it| it.fill_unlisted()), refused);
    assert_eq!(TestEntity::<Indirect>::new("1").call(|it| it.fill()), refused);
}

#[test]
fn a_kind_that_may_use_any_collection_refuses_one_that_is_no_longer_declared() {
    let (mut old, mut new) = (TestEntity::<first::Hall>::new("1"), hand_written());
    old.call(|it| it.sell("ann")).unwrap();
    new.restore(&old.stored()).unwrap();
    assert_eq!(new.call(|it| it.fill_unlisted()), Err(AskError::not_executed(Cause::Decode)));
    new.call(|it| it.fill()).expect("its code has only moved out of the block");
    new.call(|it| it.look()).unwrap();
}

#[test]
fn a_roll_back_notices_the_rows_that_code_outside_a_block_has_written() {
    let (mut new, mut old) = (hand_written(), TestEntity::<first::Hall>::new("1"));
    new.call(|it| it.fill_unlisted()).unwrap();
    old.restore(&new.stored()).unwrap();
    assert_eq!(old.call(|it| it.sell("bob")), Err(AskError::not_executed(Cause::Decode)));
}

#[test]
fn a_reminder_whose_method_was_renamed_is_a_problem() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        world.restart(Some(kinds::<first::Hall>())).await;
        hall_at(&world, "one").hold().deadline(TIMEOUT).await.unwrap();
        for (program, fails) in [(kinds::<moved::Hall>(), true), (kinds::<first::Hall>(), false)] {
            world.restart(Some(program)).await;
            seconds(15).await;
            assert_eq!(has_problem(&world, "a", "reminder to the kind \"hall\" keeps failing").await, fails);
        }
    });
}

const MISREADS: &str = "would misread stored data: hall/collection seats/key";

#[test]
fn a_program_that_would_misread_hosts_nothing() {
    run_cluster(&["a"], 1, async |world| {
        // A cluster that restarts before it has its format level would wait for `upgrade finish`.
        seconds(3).await;
        world.restart(Some(kinds::<first::Hall>())).await;
        sell(&world, "one", "ann").await.unwrap();
        world.restart(Some(kinds::<swapped::Hall>())).await;
        seconds(10).await;
        assert!(has_problem(&world, "a", MISREADS).await && world.node("a").readiness().await.is_err());
        world.restart(Some(kinds::<moved::Hall>())).await;
        sell(&world, "other", "bob").await.unwrap();
        let statuses = world.node("a").statuses().await;
        assert_eq!(statuses["schemas"]["hall"]["schema"], 2, "the refused one is not kept");
        assert_eq!(statuses["schemas"]["hall"]["roll_back_risks"][0], "hall/collection places");
        let report = world.entities().stored_schemas().await.unwrap();
        assert_eq!(report["hall"]["changes"][0]["class"], "one-way");
    });
}

#[test]
fn the_status_has_the_schemas_of_all_pools_of_a_node() {
    pool_site::run(1, &[], |site| async move {
        let deploy = async |program: fn(&str) -> Kinds| {
            let node = site.start("a", &[]).await;
            for name in ["east", "west"] {
                let options = EntityOptions { shards: 1, ..EntityOptions::default() };
                node.host_pool(name, ["a"], program(name), options).await.unwrap();
            }
            seconds(8).await;
            node.statuses().await.remove("schemas")
        };
        assert_eq!(deploy(|kind| Kinds::default().with::<first::Hall, first::HallApi>(kind)).await, None);
        site.kill("a");
        let schemas =
            deploy(|kind| Kinds::default().with::<moved::Hall, moved::HallApi>(kind)).await.unwrap();
        assert!(schemas["east"]["schema"] == 2 && schemas["west"]["schema"] == 2, "{schemas}");
    });
}

#[test]
#[ignore = "slow"]
fn schemas_outlast_a_restore_until_an_operator_forgets_them() {
    run_cluster(&["b"], 1, async |world| {
        seconds(3).await;
        world.restart(Some(kinds::<first::Hall>())).await;
        sell(&world, "one", "ann").await.unwrap();
        world.rest().await;
        let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        world.deploy(kinds::<swapped::Hall>());
        let world = world.restore(&["e"], &["e"], &backup, &RestoreOptions::default()).await;
        seconds(20).await;
        assert!(has_problem(&world, "e", MISREADS).await);
        assert_eq!(world.node("e").entities().unwrap().forget_schemas("hall").await, Ok(true));
        world.restart(None).await;
        assert_eq!(sell(&world, "one", "bob").await, Err(Cause::Decode), "the shard knows its key");
    });
}

#[test]
#[should_panic(expected = "misreads   hall/collection seats/key")]
fn a_schema_file_follows_compatible_changes_and_fails_others() {
    let folder = tempfile::tempdir().unwrap();
    for program in [Kinds::default(), kinds::<Indirect>(), kinds::<first::Hall>(), kinds::<swapped::Hall>()] {
        program.assert_schema(folder.path().join("schema.txt"));
    }
}
