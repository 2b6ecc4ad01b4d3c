//! A live list follows its range and its entities, and nothing else.

use std::time::Duration;

use futures_util::TryStreamExt;
use futures_util::future::join_all;
use synod::prelude::*;
use synod::services::entities::{IndexError, IndexPage, LiveRead, LiveReadError};
use tokio::time::{sleep, timeout};

use crate::entities::indexes::items::kinds;
use crate::entities::lists::tickets::{
    Rebuilt, Ticket, TicketByAmount, TicketByStatus, set, tickets, with_tickets,
};
use crate::entities::world::{NAMES, TIMEOUT, World};

const QUIET: Duration = Duration::from_millis(300);

/// The last answer before a pause.
async fn latest<T>(read: &mut LiveRead<T>) -> Option<T> {
    let mut last = None;
    while let Ok(answer) = timeout(QUIET, read.next()).await {
        last = Some(answer.unwrap().unwrap());
    }
    last
}

async fn keys(read: &mut LiveRead<IndexPage<i64>>) -> Option<(Vec<i64>, bool)> {
    latest(read).await.map(|page| (page.entries.iter().map(|it| it.key).collect(), page.next.is_some()))
}

fn asks(world: &World) -> u64 {
    world.gauge("writer", "synod_live_asks_total")
}

fn watches(world: &World) -> u64 {
    NAMES.iter().map(|name| world.gauge(name, "synod_live_watches")).sum()
}

#[test]
#[ignore = "medium"]
fn a_page_is_refilled_and_displaced_and_ignores_writes_beyond_it() {
    with_tickets(1, async |world| {
        for amount in [10, 20, 30, 40] {
            set(&world, &format!("red:{amount}"), 0, amount).await;
        }
        let query = tickets(&world).index(TicketByAmount).range(..100).limit(2);
        let (mut read, mut other) = (query.clone().live(), query.live());
        assert_eq!(keys(&mut read).await, Some((vec![10, 20], true)));
        assert_eq!(keys(&mut other).await, Some((vec![10, 20], true)));
        assert_eq!(world.gauge("writer", "synod_live_questions"), 1);

        let before = asks(&world);
        set(&world, "red:50", 0, 50).await;
        set(&world, "blue:1", 0, 500).await;
        tickets(&world).get("red:10").note(1).await.unwrap();
        assert_eq!((keys(&mut read).await, asks(&world)), (None, before));

        set(&world, "blue:1", 0, 15).await;
        assert_eq!(keys(&mut read).await, Some((vec![10, 15], true)));
        set(&world, "blue:1", 0, 500).await;
        world.entities().erase("ticket@team", "red:10", TIMEOUT).await.unwrap();
        assert_eq!(keys(&mut read).await, Some((vec![20, 30], true)));
        tickets(&world).get("red:50").remove().await.unwrap();
        assert_eq!(keys(&mut read).await, None);
        tickets(&world).get("red:40").remove().await.unwrap();
        assert_eq!(keys(&mut read).await, Some((vec![20, 30], false)));

        let aborted = (tickets(&world).get("blue:2").set(0, vec![1]), tickets(&world).get("red:20").refuse());
        assert!(world.node("writer").transact(aborted).await.is_err());
        assert_eq!(keys(&mut read).await, None);
        drop((read, other));
        sleep(Duration::from_secs(3)).await;
        assert_eq!(watches(&world), 0);
    });
}

#[test]
#[ignore = "medium"]
fn a_write_that_is_staged_while_the_watch_is_set_reaches_the_reader() {
    with_tickets(1, async |world| {
        let tickets = tickets(&world);
        set(&world, "red:0", 0, 0).await;
        for round in 1..60_u32 {
            let reading = async {
                sleep(Duration::from_micros(200) * round).await;
                let team = tickets.index(TicketByStatus).within("red");
                let (mut sum, mut list) =
                    (team.clone().sum().live(), team.columns(&tickets, |it| it.view()).live());
                tokio::join!(latest(&mut sum), latest(&mut list))
            };
            let note = async { tickets.get("red:0").note(round.into()).await.unwrap() };
            let ((), (), (sum, list)) = tokio::join!(set(&world, "red:1", 1, round.into()), note, reading);
            assert_eq!((sum.unwrap().sum, list.unwrap().entries[0].answer), (round.into(), round.into()));
        }
    });
}

#[test]
#[ignore = "medium"]
fn columns_follow_the_listed_entities_and_let_go_of_the_others() {
    with_tickets(1, async |world| {
        let tickets = tickets(&world);
        let mut read =
            tickets.index(TicketByAmount).descending().limit(2).columns(&tickets, |it| it.view()).live();
        for amount in 0..12 {
            set(&world, &format!("{amount}:1"), 0, amount).await;
            assert_eq!(latest(&mut read).await.unwrap().entries[0].key, amount);
        }
        let shards = u64::from(crate::entities::world::SHARDS);
        assert_eq!(watches(&world), shards + 2);
        tickets.get("10:1").note(7).await.unwrap();
        assert_eq!(latest(&mut read).await.unwrap().entries[1].answer, 7);
        let before = asks(&world);
        tickets.get("9:1").note(7).await.unwrap();
        assert!(latest(&mut read).await.is_none() && asks(&world) == before);
    });
}

#[test]
#[ignore = "medium"]
fn a_list_waits_through_another_version_of_its_index_and_a_bad_one_ends() {
    with_tickets(1, async |world| {
        let mut bad = tickets(&world).index(TicketByStatus).live();
        assert!(matches!(bad.next().await, Some(Err(LiveReadError::Query(IndexError::Invalid(_))))));
        assert!(bad.next().await.is_none());

        let mut read = tickets(&world).index(TicketByAmount).live();
        assert_eq!(keys(&mut read).await, Some((vec![], false)));
        let deploy = async |kinds| {
            world.deploy(kinds);
            for host in NAMES {
                world.kill(host);
                world.start(host).await;
            }
            world.rest().await;
        };
        deploy(kinds::<Rebuilt>()).await;
        set(&world, "red:1", 0, 1).await;
        sleep(Duration::from_secs(7)).await;
        assert_eq!((keys(&mut read).await, read.is_live()), (None, false));
        deploy(kinds::<Ticket>()).await;
        sleep(Duration::from_secs(3)).await;
        assert_eq!((keys(&mut read).await, read.is_live()), (Some((vec![1], false)), true));
    });
}

#[test]
#[ignore = "medium"]
fn a_page_with_large_columns_ends_early_and_grows_again() {
    with_tickets(1, async |world| {
        let tickets = tickets(&world);
        for amount in 0..4 {
            set(&world, &format!("{amount}:1"), 4, amount).await;
        }
        let query = tickets.index(TicketByAmount).columns(&tickets, |it| it.text());
        let mut read = query.clone().live();
        let page = read.next().await.unwrap().unwrap();
        assert_eq!((page.entries.len(), page.next.is_some()), (2, true));
        let all: Vec<_> = query.stream().map_ok(|it| it.key).try_collect().await.unwrap();
        assert_eq!(all, [0, 1, 2, 3]);
        set(&world, "2:1", 1, 2).await;
        set(&world, "3:1", 1, 3).await;
        let page = latest(&mut read).await.unwrap();
        assert_eq!((page.entries.len(), page.next), (4, None));
    });
}

#[test]
#[ignore = "medium"]
fn many_different_lists_take_turns() {
    with_tickets(1, async |world| {
        set(&world, "red:1", 0, 1).await;
        let index = tickets(&world).index(TicketByAmount);
        index.clone().await.unwrap();
        let mut reads = Vec::from_iter((1..=300).map(|limit| index.clone().limit(limit).live()));
        let mut answers = Box::pin(join_all(reads.iter_mut().map(LiveRead::next)));
        assert!(timeout(Duration::from_millis(1), &mut answers).await.is_err());
        assert!((1..=32).contains(&asks(&world)), "{}", asks(&world));
        assert!(answers.await.into_iter().all(|it| it.unwrap().unwrap().entries.len() == 1));
    });
}
