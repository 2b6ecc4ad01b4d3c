//! Awaited queries: placement keys, cursors, streams, totals and columns.

use futures_util::TryStreamExt;
use futures_util::future::join_all;
use synod::services::entities::{GroupPage, IndexError, IndexGroup};

use crate::entities::lists::tickets::{
    TicketByAmount, TicketByDay, TicketByStatus, day, set, tickets, with_tickets,
};
use crate::entities::world::{FIRST_RUN_SEED, TIMEOUT};

/// With memory, and with all rows on the disk.
const SEEDS: [u64; 2] = [1, FIRST_RUN_SEED + 2];

fn totals<G: Clone>(page: &GroupPage<G>) -> Vec<(G, u64, i128)> {
    page.groups.iter().map(|IndexGroup { key, count, sum, .. }| (key.clone(), *count, *sum)).collect()
}

fn is_invalid<T>(result: Result<T, IndexError>, words: &str) -> bool {
    matches!(result, Err(IndexError::Invalid(reason)) if reason.contains(words))
}

#[test]
#[ignore = "medium"]
fn a_placed_index_gives_only_the_entries_and_takes_only_the_cursors_of_its_key() {
    with_tickets(1, async |world| {
        let ids = ["red", "red:1", "red:2", "red2:1", "re:1", ":1", "blue:red"];
        join_all(ids.map(|id| set(&world, id, 1, 5))).await;
        let (tickets, index) = (tickets(&world), tickets(&world).index(TicketByStatus));
        for (team, expected) in [("red", &ids[..3]), ("red2", &ids[3..4]), ("", &ids[5..6]), ("green", &[])] {
            let entries: Vec<_> = index.clone().within(team).limit(2).stream().try_collect().await.unwrap();
            assert_eq!(Vec::from_iter(entries.iter().map(|it| &it.id)), expected);
        }
        assert!(is_invalid(index.clone().await, "name a placement key"));
        assert!(is_invalid(index.clone().within("red:1").await, "no colon"));
        assert!(is_invalid(tickets.index(TicketByAmount).within("red").await, "#[index(placed)]"));

        let cursor = index.clone().within("red").limit(1).await.unwrap().next;
        assert!(is_invalid(index.clone().within("red2").after(cursor.clone()).await, "another index"));
        assert!(is_invalid(index.clone().within("red2").until(cursor.clone()).await, "another index"));
        assert!(is_invalid(index.within("red").after(cursor.clone()).sums().await, "another index"));
        assert!(is_invalid(tickets.index(TicketByAmount).after(cursor).await, "another index"));
    });
}

#[test]
#[ignore = "medium"]
fn pages_between_cursors_have_no_gap_and_no_overlap() {
    with_tickets(1, async |world| {
        for amount in [10, 20, 30, 40] {
            set(&world, &format!("{amount}:1"), 0, amount).await;
        }
        let ascending = tickets(&world).index(TicketByAmount);
        let descending = ascending.clone().descending();
        let (low, high) =
            (ascending.clone().limit(2).await.unwrap().next, descending.clone().limit(2).await.unwrap().next);
        for amount in [15, 25, 35] {
            set(&world, &format!("{amount}:1"), 0, amount).await;
        }
        for (query, expected, has_next) in [
            (ascending.clone().until(low.clone()), vec![10, 15, 20], false),
            (ascending.clone().until(low.clone()).limit(2), vec![10, 15], true),
            (ascending.after(low.clone()).until(high.clone()), vec![25, 30], false),
            (descending.clone().until(high.clone()), vec![40, 35, 30], false),
            (descending.after(high).until(low), vec![25, 20], false),
        ] {
            if !has_next {
                let (total, sum) = (query.clone().sum().await.unwrap(), expected.iter().sum::<i64>());
                assert_eq!((total.entries, total.sum), (expected.len() as u64, sum.into()));
            }
            let page = query.await.unwrap();
            assert_eq!(
                (page.entries.iter().map(|it| it.key).collect(), page.next.is_some()),
                (expected, has_next)
            );
        }
    });
}

#[test]
#[ignore = "medium"]
fn totals_are_exact_in_one_shard_and_in_several() {
    for seed in SEEDS {
        with_tickets(seed, async |world| {
            let tickets = tickets(&world);
            // More entries than one step of a scan reads.
            for number in 0..36_u8 {
                let amounts = Vec::from_iter((0..250).map(|it| i64::MAX - it));
                tickets
                    .get(format!("red:{number}"))
                    .set(number % 3, amounts)
                    .deadline(TIMEOUT)
                    .await
                    .unwrap();
            }
            join_all((0..6).map(async |team| set(&world, &format!("{team}:1"), team % 2, -7).await)).await;
            let of_ticket = 250 * i128::from(i64::MAX) - 250 * 249 / 2;
            let red = tickets.index(TicketByStatus).within("red").deadline(TIMEOUT);
            let all = red.clone().sum().await.unwrap();
            assert_eq!((all.entries, all.sum), (9_000, 36 * of_ticket));
            assert_eq!(red.clone().prefix(1).count().await.unwrap().entries, 3_000);
            let group = |status| (status, 3_000, 12 * of_ticket);
            assert_eq!(totals(&red.clone().sums().range(1..).await.unwrap()), [1, 2].map(group));
            for (query, expected) in [(red.clone(), [0, 1, 2]), (red.clone().descending(), [2, 1, 0])] {
                let groups: Vec<_> =
                    query.limit(1).first_element().counts().stream().try_collect().await.unwrap();
                assert_eq!(
                    Vec::from_iter(groups.iter().map(|it| (it.key, it.count))),
                    expected.map(|it| (it, 3_000))
                );
            }
            let cursor = red.clone().prefix(1).limit(100).await.unwrap().next;
            assert_eq!(red.clone().prefix(1).after(cursor).sum().await.unwrap().entries, 2_900);
            assert!(is_invalid(red.equal((1, 1)).counts().await, "no part of the key is left"));

            let first = tickets.index(TicketByDay).limit(2).sums().await.unwrap();
            let sum = 12 * i128::from(i64::MAX);
            assert_eq!(totals(&first), [(day(0), 15, sum - 21), (day(1), 15, sum - 21)]);
            let rest = tickets.index(TicketByDay).after(first.next).sums().await.unwrap();
            assert_eq!((totals(&rest), rest.next), (vec![(day(2), 12, sum)], None));
        });
    }
}

#[test]
#[ignore = "medium"]
fn columns_come_from_sleeping_entities_too_and_change_none() {
    for seed in SEEDS {
        with_tickets(seed, async |world| {
            let tickets = tickets(&world);
            for number in 0..8 {
                set(&world, &format!("{}:{number}", number % 4), 0, number).await;
                tickets.get(format!("{}:{number}", number % 4)).note(100 + number as u64).await.unwrap();
            }
            let all = tickets.index(TicketByAmount).limit(3).columns(&tickets, |it| it.view());
            let entries: Vec<_> = all.stream().map_ok(|it| it.answer).try_collect().await.unwrap();
            assert_eq!(entries, Vec::from_iter(100..108));
            // Idle entities fall asleep.
            tokio::time::sleep(std::time::Duration::from_secs(6)).await;
            let team = tickets.index(TicketByStatus).within("1");
            let page = team.clone().columns(&tickets, |it| it.view()).await.unwrap();
            assert_eq!(Vec::from_iter(page.entries.iter().map(|it| it.answer)), [101, 105]);
            assert!(is_invalid(team.clone().columns(&tickets, |it| it.remove()).await, "would change"));

            set(&world, "1:1", 13, 1).await;
            let failed = team.clone().columns(&tickets, |it| it.view()).await;
            assert!(matches!(failed, Err(IndexError::Incomplete { id: Some(id), .. }) if id == "1:1"));
            let page = team.allow_partial().columns(&tickets, |it| it.view()).await.unwrap();
            assert_eq!(
                (page.entries[0].answer, page.failed, page.is_partial),
                (105, vec!["1:1".to_owned()], true)
            );
        });
    }
}
