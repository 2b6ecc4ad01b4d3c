//! A collection gets another key, or another type of rows.

use std::time::Duration;

use futures_util::future::join;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::services::entities::{Collection, HostedEntity, Kinds, RowCursor, RowPage, TestEntity};
use tokio::time::sleep;

use crate::entities::beyond_memory::has_problem;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_on};

const CONVERTED_ROWS: &str = "synod_entity_converted_rows_total{pool=\"default\"}";
pub(super) const REFUSED: AskError = AskError::not_executed(Cause::Decode);

/// A version of a program. Each seat's value is its number.
macro_rules! hall {
    ($module:ident, $types:ty, $key:expr, $seats:expr) => {
        pub(super) mod $module {
            use super::*;

            pub(crate) const SEATS: $types = $seats;

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Hall;

            #[entity("hall")]
            impl Hall {
                fn apply(&mut self, (): ()) {}

                pub(crate) fn fill(hall: &mut Live<Self>, from: u16, to: u16) {
                    put_seats(hall, from, to);
                }

                pub(crate) fn seat(hall: &mut Live<Self>, seat: u16) -> Option<String> {
                    SEATS.get(hall, $key(seat)).map(|value| value.to_string())
                }

                pub(crate) fn sold(hall: &mut Live<Self>) -> u64 {
                    SEATS.range(..).iter(hall).count() as u64
                }

                pub(crate) fn listed(hall: &mut Live<Self>, after: Option<RowCursor>) -> RowPage<u8, String> {
                    let (read, mut page) =
                        (SEATS.range(..).after(after).page(hall, 1), RowPage::<u8, String>::default());
                    page.rows.extend(read.rows.iter().map(|(_, value)| (0_u8, value.to_string())));
                    page.next = read.next;
                    page
                }

                pub(crate) async fn audit(flow: Workflow<Self>) -> Result<u64, StepError> {
                    flow.change("count", Self::sold).await
                }
            }

            /// It is outside the block, so the kind may use any collection.
            fn put_seats(hall: &mut Live<'_, Hall>, from: u16, to: u16) {
                (from..to).for_each(|seat| SEATS.put(hall, $key(seat), seat.into()));
            }
        }
    };
}

hall!(first, Collection<u16, u32>, std::convert::identity, Collection::new("seats"));
hall!(wider, Collection<u16, u64>, std::convert::identity, Collection::new("seats").with_earlier::<u32>());
hall!(
    second,
    Collection<(u16, u16), u32>,
    split,
    Collection::new("places").converted_from(&first::SEATS, &|seat, value| (split(seat), value))
);
hall!(
    third,
    Collection<u32, u64>,
    u32::from,
    Collection::new("chairs").converted_from(&second::SEATS, &|(ones, tens), value| (u32::from(10 * tens + ones), u64::from(value)))
);
hall!(
    faulty,
    Collection<(u16, u16), u32>,
    split,
    Collection::new("places").converted_from(&first::SEATS, &|seat, value| {
        assert_ne!(seat, 9_999);
        (split(seat % 300), value)
    })
);

fn split(seat: u16) -> (u16, u16) {
    (seat % 10, seat / 10)
}

pub(super) fn kinds<E: HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>().with_memory_budget(0)
}

pub(super) fn hall_at(world: &World, id: &str) -> first::HallRef {
    world.node("writer").entities_of::<first::Hall>().unwrap().get(id)
}

pub(super) async fn sold(world: &World, id: &str) -> Result<u64, Cause> {
    hall_at(world, id).sold().deadline(TIMEOUT).await.map_err(|error| error.cause)
}

/// Runs the first program, and lets the rows leave memory.
pub(super) async fn fill(world: &World, halls: &[(&str, u16)]) {
    world.restart(Some(kinds::<first::Hall>())).await;
    for (id, seats) in halls {
        hall_at(world, id).fill(0, *seats).deadline(TIMEOUT).await.unwrap();
    }
    seconds(3).await;
}

pub(super) fn restored<E: HostedEntity>(stored: &[u8]) -> TestEntity<E> {
    let mut hall = TestEntity::<E>::new("one");
    hall.restore(stored).unwrap();
    hall
}

#[test]
fn the_test_kit_converts_along_a_chain_and_refuses_earlier_cursors() {
    let mut old = TestEntity::<first::Hall>::new("one");
    old.call(|it| it.fill(0, 600)).unwrap();
    let outdated = old.call(|it| it.listed(None)).unwrap().next;
    let mut new = restored::<third::Hall>(&old.stored());
    assert_eq!(new.rows(third::SEATS).unwrap(), Vec::from_iter((0..600_u32).zip(0..600_u64)));
    assert_eq!(new.call(|it| it.listed(outdated)), Err(REFUSED));
    let cursor = new.call(|it| it.listed(None)).unwrap().next;
    assert_eq!(new.call(|it| it.listed(cursor)).unwrap().rows[0].1, "1");
    assert_eq!(restored::<first::Hall>(&new.stored()).call(|it| it.sold()), Err(REFUSED));
    assert_eq!(restored::<second::Hall>(&new.stored()).call(|it| it.sold()), Err(REFUSED));
    assert!(old.rows(second::SEATS).is_err(), "its kind does not declare the conversion");
}

#[test]
fn a_first_page_that_fails_leaves_the_way_back_open() {
    for other in [300_u16, 9_999] {
        let mut old = TestEntity::<first::Hall>::new("one");
        old.call(|it| it.fill(0, 1)).unwrap();
        old.call(|it| it.fill(other, other + 1)).unwrap();
        let mut new = restored::<faulty::Hall>(&old.stored());
        assert_eq!(new.call(|it| it.sold()), Err(REFUSED));
        assert_eq!(restored::<first::Hall>(&new.stored()).call(|it| it.sold()), Ok(2));
    }
}

#[test]
fn a_conversion_is_one_way() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    kinds::<first::Hall>().assert_schema(&file);
    let found = kinds::<second::Hall>().schema_differences(&std::fs::read_to_string(&file).unwrap()).unwrap();
    let converted = found.iter().map(|it| it.to_json()).find(|it| it["path"] == "hall/collection places");
    assert_eq!(converted.unwrap()["class"], "one-way");
    kinds::<second::Hall>().assert_schema(&file);
    kinds::<third::Hall>().assert_schema(&file);
}

/// The first version, which gives up the collection into which the second one moves its rows.
#[derive(Default, Serialize, Deserialize)]
struct RevertedHall;

#[entity("hall")]
impl RevertedHall {
    const REMOVED: &'static [&'static str] = &["places"];

    fn apply(&mut self, (): ()) {}

    pub(crate) fn seat(hall: &mut Live<Self>, seat: u16) -> Option<u32> {
        first::SEATS.get(hall, seat)
    }
}

#[test]
fn a_roll_back_may_not_give_up_converted_rows() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    kinds::<second::Hall>().assert_schema(&file);
    let stored = std::fs::read_to_string(&file).unwrap();
    for (program, class) in [(kinds::<first::Hall>(), "refuses"), (kinds::<RevertedHall>(), "misreads")] {
        let found = program.schema_differences(&stored).unwrap();
        let moved = found.iter().map(|it| it.to_json()).find(|it| it["path"] == "hall/collection places");
        assert_eq!(moved.unwrap()["class"], class);
    }
}

#[test]
fn calls_transactions_workflows_and_live_reads_wait_for_all_pages() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let [left, right] = [0, 1].map(|shard| id_in("hall", "pair", shard));
        fill(
            &world,
            &[("call", 1_500), (left.as_str(), 300), (right.as_str(), 300), ("flow", 300), ("live", 300)],
        )
        .await;
        world.restart(Some(kinds::<second::Hall>())).await;
        assert_eq!(sold(&world, "call").await, Ok(1_500));
        let both = (hall_at(&world, &left).sold(), hall_at(&world, &right).sold());
        assert_eq!(world.node("writer").transact(both).deadline(TIMEOUT).await.unwrap(), (300, 300));
        let audit = hall_at(&world, "flow").audit().start("first").await.unwrap();
        assert_eq!(audit.result().await.unwrap(), 300);
        let mut follower = hall_at(&world, "live").listed(None).follow();
        for seat in ["0", "10", "20"] {
            assert_eq!(follower.next().await.unwrap().unwrap().rows[0].1, seat);
        }
        assert_eq!(world.gauge("a", CONVERTED_ROWS), 2_700);
    });
}

#[test]
fn two_rows_with_one_key_stop_only_their_entity_and_lose_nothing() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let [bad, good, idle] = ["bad", "good", "idle"].map(|name| id_in("hall", name, 0));
        fill(&world, &[(bad.as_str(), 400), (good.as_str(), 5), (idle.as_str(), 5)]).await;
        world.restart(Some(kinds::<faulty::Hall>())).await;
        assert_eq!((sold(&world, &bad).await, sold(&world, &good).await), (Err(Cause::Decode), Ok(5)));
        assert!(has_problem(&world, "a", "gives two rows the same key").await);
        seconds(3).await;
        world.restart(Some(kinds::<first::Hall>())).await;
        assert_eq!([sold(&world, &bad).await, sold(&world, &good).await], [Err(Cause::Decode); 2]);
        hall_at(&world, &idle).fill(5, 7).deadline(TIMEOUT).await.unwrap();
        world.restart(Some(kinds::<second::Hall>())).await;
        assert_eq!((sold(&world, &bad).await, sold(&world, &idle).await), (Ok(400), Ok(7)));
    });
}

#[test]
fn a_conversion_goes_on_after_a_crash() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        fill(&world, &[("one", 2_000)]).await;
        world.restart(Some(kinds::<second::Hall>())).await;
        assert_eq!(sold(&world, "one").await, Ok(2_000));
        seconds(3).await;
        world.restart(Some(kinds::<third::Hall>())).await;
        assert_eq!(sold(&world, "empty").await, Ok(0));
        let crash = async {
            while world.gauge("a", CONVERTED_ROWS) < 600 {
                sleep(Duration::from_millis(1)).await;
            }
            assert!(world.gauge("a", CONVERTED_ROWS) < 2_000);
            world.restart(None).await;
        };
        let (seats, crashed) = join(sold(&world, "one"), tokio::time::timeout(TIMEOUT, crash)).await;
        assert_eq!((seats, crashed), (Ok(2_000), Ok(())));
    });
}

#[test]
#[ignore = "slow"]
fn in_a_rollout_only_an_earlier_host_refuses_and_it_executes_nothing() {
    for new in [kinds::<wider::Hall>, kinds::<second::Hall>] {
        run_on(&NAMES, LogOptions::sim(), 1, async |world| {
            let ids = [0, 1, 2, 3].map(|shard| id_in("hall", "one", shard));
            let mut counts = [300_u16; 4];
            fill(&world, &ids.each_ref().map(|id| (id.as_str(), 300))).await;
            // The second restart of `a` may give its shards back to earlier hosts.
            for host in ["a", "b", "a", "c"] {
                world.deploy(new());
                world.kill(host);
                world.start(host).await;
                seconds(10).await;
                for (id, count) in ids.iter().zip(&mut counts) {
                    let hall = hall_at(&world, id);
                    let written = hall.fill(*count, *count + 1).deadline(TIMEOUT).await;
                    *count += u16::from(written.is_ok());
                    let seat = hall.seat(17).deadline(TIMEOUT).await.map(|it| assert_eq!(it.unwrap(), "17"));
                    let all = hall.sold().deadline(TIMEOUT).await.map(|it| assert_eq!(it, u64::from(*count)));
                    for result in [written, seat, all] {
                        assert!(
                            result.is_ok() || (host != "c" && result == Err(REFUSED)),
                            "{host}: {result:?}"
                        );
                    }
                }
            }
        });
    }
}

#[test]
fn an_earlier_program_refuses_only_the_rows_of_a_new_type() {
    let mut old = TestEntity::<first::Hall>::new("one");
    old.call(|it| it.fill(0, 2)).unwrap();
    let mut new = restored::<wider::Hall>(&old.stored());
    new.call(|it| it.fill(2, 3)).unwrap();
    old.restore(&new.stored()).unwrap();
    assert_eq!(
        (old.call(|it| it.seat(1)), old.call(|it| it.seat(2))),
        (Ok(Some("1".to_owned())), Err(REFUSED))
    );
    old.call(|it| it.fill(3, 4)).unwrap();
    new.restore(&old.stored()).unwrap();
    assert_eq!(new.rows(wider::SEATS).unwrap(), [(0, 0), (1, 1), (2, 2), (3, 3)]);
}
