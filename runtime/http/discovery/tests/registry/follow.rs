//! `Rows::follow`, on which the mirror rests: nodes without the map's data, several pages, and gaps.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::StreamExt;
use synod::Node;
use synod::services::kv::{Call, Kv, Operation, Txn};
use synod::services::rows::Rows;

use super::setup::millis;
use crate::world::{self, NODES, VOTERS, peer, seconds, until};

/// What a stream has given.
#[derive(Default)]
struct Followed {
    rows: BTreeMap<String, u8>,
    indexes: BTreeMap<String, u64>,
    changes: Vec<(String, Option<u8>)>,
    batches: usize,
}

#[test]
#[ignore = "slow"]
fn every_node_gets_each_change_once_and_at_once() {
    run(1, async |world, rows, _| {
        rows.update("in/before", |_| Some(1)).await.unwrap();
        let mut all = Vec::new();
        for name in NODES {
            all.push(follow(&world.node(name).await));
        }
        world.sleep(seconds(3)).await;
        let mut expected = vec![("in/before".to_owned(), Some(1))];
        for (key, value) in [("in/k", Some(1)), ("out", Some(1)), ("in/k", Some(2)), ("in/before", None)] {
            rows.update(key, |_| value).await.unwrap();
            expected.extend((key != "out").then(|| (key.to_owned(), value)));
            world.sleep(millis(100)).await;
            all.iter().for_each(|followed| assert_eq!(followed.borrow().changes, expected));
            all.iter().for_each(|followed| assert_eq!(followed.borrow().changes, expected));
            world.sleep(millis(2_700)).await;
        }
    });
}

#[test]
fn a_node_without_data_lists_again_if_no_voter_answers_polls() {
    run(4, async |world, rows, _| {
        let followed = follow(&world.node("e").await);
        for value in [Some(1), Some(2), None] {
            rows.update("in/k", |_| value).await.unwrap();
            until("it arrives", seconds(6), async || followed.borrow().rows.get("in/k") == value.as_ref())
                .await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_row_goes_back_or_is_lost_when_pages_are_written_during_the_list() {
    run(2, async |world, rows, map| {
        for from in (0..3_500).step_by(500) {
            write(&map, (from..from + 500).map(|number| (number, Some(0)))).await;
        }
        VOTERS
            .into_iter()
            .for_each(|voter| world.simulation().distance(&peer("e"), &peer(voter), millis(40)));
        // Voters answer polls once they follow any rows.
        for voter in VOTERS {
            world.node(voter).await.rows::<u8>("test").unwrap().follow("none/").next().await;
        }
        let followed = follow(&world.node("e").await);
        let mut during_list = 0;
        for round in 1..60 {
            // In each page: a row that changes, one that goes, and a new last one, which must not keep the list from ending.
            let page = |page: usize| [(page, Some(round)), (page + usize::from(round), None)];
            let new = (4_000 + usize::from(round), Some(round));
            write(&map, [0, 1_200, 2_400, 3_300].into_iter().flat_map(page).chain([new])).await;
            during_list += usize::from(followed.borrow().batches == 0);
            world.sleep(millis(25)).await;
        }
        world.sleep(seconds(1)).await;
        assert!((5..55).contains(&during_list), "{during_list}");
        let all = rows.list("in/").await.unwrap();
        assert_eq!(followed.borrow().rows, all);
    });
}

#[test]
#[ignore = "slow"]
fn after_a_gap_it_gives_only_the_differences() {
    run(3, async |world, rows, map| {
        write(&map, (0..3).map(|number| (number, Some(0)))).await;
        let (mut all, mut voter) = (Vec::new(), "");
        for name in NODES {
            let node = world.node(name).await;
            let status = node.cluster().unwrap().map().status().await;
            if name != "a" && VOTERS.contains(&name) && status.is_ok_and(|it| it.leader != Some(it.id)) {
                voter = name;
            }
            all.push(follow(&node));
        }
        world.sleep(seconds(3)).await;
        world.partition(&[voter, "d", "e"]);
        world.sleep(seconds(4)).await;
        for value in 1..=3 {
            write(&map, [(1, Some(value)), (2, None), (3, Some(value))]).await;
        }
        // More than the history holds.
        for _ in 0..17 {
            let put = Operation::Put { key: "other".to_owned(), value: "v".into(), lease: None };
            let txn = Txn { compare: Vec::new(), then: vec![put; 1_000], otherwise: Vec::new() };
            map.txn(txn, Call::default()).await.unwrap();
        }
        world.sleep(seconds(10)).await;
        world.heal();
        let expected = rows.list("in/").await.unwrap();
        until("all have it", seconds(60), async || all.iter().all(|it| it.borrow().rows == expected)).await;
        let changes = [("in/0002", None), ("in/0001", Some(3)), ("in/0003", Some(3))];
        for without_data in &all[3..] {
            assert_eq!(
                without_data.borrow().changes[3..],
                changes.map(|(key, value)| (key.to_owned(), value))
            );
        }
        rows.update("in/0000", |_| None).await.unwrap();
        until("they go on", seconds(4), async || all.iter().all(|it| it.borrow().rows.len() == 2)).await;
    });
}

fn run(seed: u64, test: impl AsyncFnOnce(synod::sim::SimCluster, Rows<u8>, Kv)) {
    world::run(
        seed,
        &NODES,
        async |node| Ok(node),
        async |world| {
            world.sleep(seconds(5)).await;
            let a = world.node("a").await;
            test(world, a.rows("test").unwrap(), a.cluster().unwrap().map().clone()).await;
        },
    );
}

/// Writes rows in one transaction.
async fn write(map: &Kv, rows: impl IntoIterator<Item = (usize, Option<u8>)>) {
    let form = synod::wire::Form::Named;
    let operation = |(number, value): (usize, Option<u8>)| {
        let (key, mut bytes) = (format!("synod/names/test/in/{number:04}"), bytes::BytesMut::new());
        let Some(value) = value else { return Operation::Delete { key } };
        synod::wire::encode(&value, form, &mut bytes).unwrap();
        Operation::Put { key, value: bytes.freeze(), lease: None }
    };
    let then = rows.into_iter().map(operation).collect();
    map.txn(Txn { compare: Vec::new(), then, otherwise: Vec::new() }, Call::default()).await.unwrap();
}

/// Follows the rows below `in/`. A row that goes back in time adds a row that the map lacks.
fn follow(node: &Node) -> Rc<RefCell<Followed>> {
    let (mut changes, followed) =
        (node.rows::<u8>("test").unwrap().follow("in/"), Rc::<RefCell<Followed>>::default());
    let shared = followed.clone();
    actix_rt::spawn(async move {
        while let Some(batch) = changes.next().await {
            let followed = &mut *shared.borrow_mut();
            followed.batches += 1;
            for change in batch {
                let (key, value) = (change.key, change.value.unwrap());
                if followed.indexes.insert(key.clone(), change.index) >= Some(change.index) {
                    followed.rows.insert(format!("{key} went back"), 0);
                }
                match value {
                    Some(value) => followed.rows.insert(key.clone(), value),
                    None => followed.rows.remove(&key),
                };
                followed.changes.push((key, value));
            }
        }
    });
    followed
}
