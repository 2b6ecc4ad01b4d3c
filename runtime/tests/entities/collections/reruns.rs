//! Turns that need rows from the disk, and so run again.

use std::cell::Cell;

use futures_util::future::{join_all, try_join, try_join3};
use synod::prelude::*;
use synod::services::entities::Collection;

use crate::entities::collections::on_disk::{RERUNS, alone, fill};
use crate::entities::collections::shelf::{DEADLINE, ShelfModel, Step, kinds, shelf};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{World, id_in};

const PAGES: Collection<u32, String> = Collection::new("pages");
/// Such a row has a block of its own.
const PAGE_BYTES: usize = 8_200;

thread_local! {
    /// How often a handler or a call has begun.
    static RUNS: Cell<u32> = const { Cell::new(0) };
}

/// The pages that were read, in order.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Book(Vec<u32>);

#[entity("book")]
impl Book {
    fn apply(&mut self, page: u32) {
        self.0.push(page);
    }

    pub(crate) fn write(book: &mut Live<Self>, from: u32, to: u32) {
        (from..to).for_each(|page| PAGES.put(book, page, "x".repeat(PAGE_BYTES)));
    }

    pub(crate) fn read(book: &mut Live<Self>, page: u32) -> bool {
        book.persist(page);
        PAGES.get(book, page).is_some()
    }

    pub(crate) fn read_another_page_each_time(book: &Live<Self>) -> bool {
        PAGES.get(book, RUNS.replace(RUNS.get() + 1)).is_some()
    }

    pub(crate) fn recommend(book: &mut Live<Self>, other: String, pages: Vec<u32>) {
        pages.into_iter().for_each(|page| book.send::<BookApi, _>("book", &other, BookRead { page }));
    }

    pub(crate) fn flood(book: &mut Live<Self>, part: String, pages: u32) {
        book.persist(0);
        for page in 0..pages {
            RUNS.set(page);
            let text = "x".repeat(100_000);
            match part.as_str() {
                "rows" => PAGES.put(book, page, text),
                "sends" => book.send::<BookApi, _>("book", "other", BookFlood { part: text, pages }),
                _ => book.forget(&text),
            }
        }
    }

    pub(crate) fn count_run(&self) {
        RUNS.set(RUNS.get() + 1);
    }

    /// Counts the pages before the last one that was read.
    pub(crate) fn look_back(book: &Live<Self>) -> u32 {
        (0..*book.0.last().unwrap()).map(|page| u32::from(PAGES.get(book, page).is_some())).sum()
    }

    pub(crate) fn pages_read(&self) -> Vec<u32> {
        self.0.clone()
    }

    pub(crate) async fn read_during_a_call(flow: Workflow<Self>) -> Result<(), StepError> {
        let call = |length: u64| {
            flow.call(format!("call {length}"), async move |_| {
                RUNS.set(RUNS.get() + 1);
                seconds(length).await;
                Ok(())
            })
        };
        // One of these runs at any time.
        let calls = try_join(call(10), async {
            call(5).await?;
            call(30).await
        });
        let reads = async {
            flow.sleep("wait", std::time::Duration::from_secs(1)).await?;
            let read = |page: u32| flow.change(page.to_string(), move |book| Self::read(book, page));
            try_join3(read(2), read(99), read(0)).await
        };
        try_join(calls, reads).await.map(drop)
    }
}

/// Its pages are only on the disk.
async fn book_with(world: &World, pages: u32) -> BookRef {
    world.restart(Some(kinds(1 << 30).entity::<Book>())).await;
    let book = world.node("writer").entities_of::<Book>().unwrap().get("one");
    for from in (0..pages).step_by(5) {
        book.write(from, from + 5).deadline(DEADLINE).await.unwrap();
    }
    world.restart(Some(kinds(0).entity::<Book>())).await;
    seconds(10).await;
    RUNS.set(0);
    book
}

#[test]
fn a_turn_with_many_reads_ends_without_a_cache_while_its_shard_is_merged() {
    alone(async |world| {
        let (id, other) = (id_in("shelf", "one", 0), id_in("shelf", "other", 0));
        let mut model = fill(&world, &id, 200).await;
        let steps = Vec::from_iter([Step::Mark].into_iter().chain((0..50).map(|block| Step::Get(4 * block))));
        let writing = async {
            loop {
                shelf(&world, &other).store(1, "x").await.unwrap();
            }
        };
        let scripts = [steps, vec![Step::Put(196, 197, 1), Step::Get(196)]];
        tokio::select! {
            biased;
            () = model.send(&world, &id, &scripts) => {}
            () = writing => {}
        }
        assert!((40..70).contains(&world.gauge("a", RERUNS)), "{}", world.gauge("a", RERUNS));
    });
}

#[test]
#[ignore = "slow"]
fn answers_behind_one_read_arrive_even_if_they_exceed_one_reply() {
    alone(async |world| {
        fill(&world, "one", 70).await;
        let read = async |_| shelf(&world, "one").page().deadline(DEADLINE).await.map(|page| page.rows.len());
        assert_eq!(join_all((0..270).map(read)).await, [Ok(66); 270]);
    });
}

#[test]
fn messages_keep_their_order_when_more_entities_need_rows_than_can_wait() {
    alone(async |world| {
        let use_shelf = async |number: u32| {
            let (id, mut model) = (id_in("shelf", &number.to_string(), 0), ShelfModel::default());
            model.send(&world, &id, &[vec![Step::Put(0, 2, 1)]]).await;
            (id, model)
        };
        let mut shelves = join_all((0..200).map(use_shelf)).await;
        seconds(3).await;
        let scripts = [vec![Step::Mark, Step::GetOrCatch(0)], vec![Step::Put(0, 1, 1), Step::Get(0)]];
        join_all(shelves.iter_mut().map(|(id, model)| model.send(&world, id, &scripts))).await;
        assert!(world.gauge("a", RERUNS) > 128, "{}", world.gauge("a", RERUNS));
    });
}

#[test]
fn sends_that_need_rows_take_effect_once_in_order_and_count_as_no_failure() {
    alone(async |world| {
        let (book, pages) = (book_with(&world, 5).await, vec![3, 99, 0, 3, 4, 98]);
        let other = world.node("writer").entities_of::<Book>().unwrap().get("other");
        other.recommend("one", pages.clone()).await.unwrap();
        seconds(2).await;
        assert_eq!(book.pages_read().await, Ok(pages));
        assert!(world.gauge("a", RERUNS) >= 3);
        let metrics = world.node("a").metrics().render();
        let is_failure =
            |line: &&str| line.contains("fail") && line.contains("book") && !line.ends_with(" 0");
        assert_eq!(metrics.lines().find(is_failure), None);
    });
}

#[test]
fn changes_that_need_rows_keep_their_order_and_interrupt_no_call() {
    alone(async |world| {
        let book = book_with(&world, 5).await;
        book.read_during_a_call().start("first").await.unwrap();
        seconds(15).await;
        assert_eq!((book.pages_read().await, RUNS.get()), (Ok(vec![2, 99, 0]), 3));
        seconds(30).await;
        assert_eq!(RUNS.get(), 3);
        assert!(world.gauge("a", RERUNS) >= 2);
    });
}

#[test]
#[ignore = "slow"]
fn a_handler_that_needs_other_rows_in_each_run_is_refused() {
    alone(async |world| {
        let book = book_with(&world, 2_010).await;
        let answer = book.read_another_page_each_time().deadline(DEADLINE).await;
        assert_eq!((answer, RUNS.get()), (Err(AskError::not_executed(Cause::TooLarge)), 2_001));
        assert_eq!(book.read(7).await, Ok(true));
    });
}

#[test]
fn a_handler_ends_early_only_far_above_the_limit_of_its_changes() {
    alone(async |world| {
        let book = book_with(&world, 0).await;
        for (part, pages, last) in
            [("rows", 200_u32, 167), ("sends", 200, 167), ("reminders", 200, 167), ("sends", 40, 39)]
        {
            let answer = book.flood(part, pages).deadline(DEADLINE).await;
            assert_eq!((answer, RUNS.get()), (Err(AskError::not_executed(Cause::TooLarge)), last), "{part}");
            assert_eq!(book.pages_read().await, Ok(vec![]));
        }
    });
}

#[test]
fn a_missing_block_does_not_run_a_whole_transaction_again() {
    alone(async |world| {
        let book = book_with(&world, 60).await;
        let messages = (book.count_run(), book.read(59), book.look_back());
        assert_eq!(world.node("writer").transact(messages).deadline(DEADLINE).await, Ok(((), true, 59)));
        assert!(RUNS.get() < 20 && world.gauge("a", RERUNS) > 40, "{} runs", RUNS.get());
        assert_eq!(book.pages_read().await, Ok(vec![59]));
    });
}

#[test]
fn a_transaction_runs_again_only_after_its_read() {
    alone(async |world| {
        let _ = book_with(&world, 20).await;
        world.restart(Some(kinds(1 << 30).entity::<Book>())).await;
        let book = world.node("writer").entities_of::<Book>().unwrap().get("one");
        let messages = (book.count_run(), book.read(2));
        assert_eq!(world.node("writer").transact(messages).deadline(DEADLINE).await, Ok(((), true)));
        assert_eq!((RUNS.get(), world.gauge("a", RERUNS)), (2, 1));
    });
}

#[test]
fn a_turn_with_many_missing_blocks_reads_ahead() {
    alone(async |world| {
        book_with(&world, 100).await.read(99).await.unwrap();
        world.restart(Some(kinds(1 << 30).entity::<Book>())).await;
        let book = world.node("writer").entities_of::<Book>().unwrap().get("one");
        assert_eq!(book.look_back().deadline(DEADLINE).await, Ok(99));
        assert!((64..70).contains(&world.gauge("a", RERUNS)), "{}", world.gauge("a", RERUNS));
    });
}
