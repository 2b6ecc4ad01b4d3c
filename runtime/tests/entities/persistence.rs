//! An entity keeps everything that it persisted, whichever nodes fail, and nothing else.

use bytes::BytesMut;
use synod::node::LogOptions;
use synod::prelude::*;

use crate::entities::ledger::{Add, Bloat, Burn, Count, Ledgers, List, Note, Stumble};
use crate::entities::world::{ALL, NAMES, TIMEOUT, run, run_on};

fn add(number: u32) -> Add {
    Add(Note { writer: 0, number })
}

#[test]
fn an_entity_is_the_same_from_every_node_and_survives_them_all() {
    run(1, |world| async move {
        for (number, node) in (1..).zip(["a", "b", "c", "writer"]) {
            for id in ["one", "two", "a/b", ""] {
                assert_eq!(world.ledger(node, id).ask(add(number)).await, Ok(number), "{id} through {node}");
            }
        }
        for name in NAMES {
            world.kill(name);
            let count = world.ledger("writer", "one").ask(Count).deadline(TIMEOUT).await;
            assert_eq!(count, Ok(4), "without {name}");
            world.start(name).await;
        }
        NAMES.iter().for_each(|name| world.kill(name));
        for name in NAMES {
            world.start(name).await;
        }
        let notes = world.ledger("c", "one").ask(List).deadline(TIMEOUT).await.expect("it is there again");
        assert_eq!(notes.iter().map(|note| note.number).collect::<Vec<_>>(), [1, 2, 3, 4]);
    });
}

#[test]
#[ignore = "slow"]
fn nothing_is_kept_of_a_message_that_panics_and_everything_before_and_after() {
    run(2, |world| async move {
        let ledger = world.ledger("a", "one");
        assert_eq!(ledger.ask(add(1)).await, Ok(1));
        let (before, stumbled, after) =
            tokio::join!(ledger.ask(add(2)), ledger.ask(Stumble), ledger.ask(add(3)));
        assert_eq!((before, after), (Ok(2), Ok(3)));
        assert_eq!(stumbled, Err(AskError::not_executed(Cause::Panicked)));
        // The state is saved several times meanwhile.
        for number in 4..=250 {
            assert_eq!(ledger.ask(add(number)).await, Ok(number));
        }
        // Long enough for the entity to fall asleep.
        tokio::time::sleep(TIMEOUT).await;
        assert_eq!(ledger.ask(Count).await, Ok(250));
        assert_eq!(ledger.ask(Burn).await, Ok(()));
        assert_eq!(ledger.ask(add(1)).await, Ok(1));
    });
}

#[test]
fn a_message_that_changes_too_much_is_refused_and_its_shard_goes_on() {
    run_on(&NAMES, LogOptions::default(), 4, |world| async move {
        let ledger = world.ledger("a", "one");
        assert_eq!(ledger.ask(Bloat(9)).await, Err(AskError::not_executed(Cause::TooLarge)));
        let (one, two, note) = tokio::join!(ledger.ask(Bloat(2)), ledger.ask(Bloat(2)), ledger.ask(add(1)));
        assert_eq!((one, two, note), (Ok(()), Ok(()), Ok(1)));
    });
}

#[test]
fn with_four_hosts_each_shard_is_on_three_and_all_reach_it() {
    run_on(&ALL, LogOptions::sim(), 5, |world| async move {
        for (number, id) in (0..12).map(|number| (number, format!("ledger {number}"))) {
            for (place, node) in (1..).zip(ALL) {
                assert_eq!(world.ledger(node, &id).ask(add(number)).deadline(TIMEOUT).await, Ok(place));
            }
        }
        world.kill("b");
        for number in 0..12 {
            let count =
                world.ledger("writer", &format!("ledger {number}")).ask(Count).deadline(TIMEOUT).await;
            assert_eq!(count, Ok(4));
        }
    });
}

#[test]
fn references_to_entities_travel_and_unknown_kinds_are_refused() {
    run(3, |world| async move {
        let ledger = world.ledger("a", "one");
        assert_eq!(ledger, world.ledger("b", "one"));
        assert_ne!(ledger, world.ledger("a", "two"));
        assert_eq!(format!("{ledger:?}"), "test.ledgers@ledger/one");
        let mut encoded = BytesMut::new();
        synod::wire::encode(&ledger, synod::wire::Form::Compact, &mut encoded).expect("it travels");
        let arrived: ActorRef<Ledgers> = synod::wire::decode(&encoded, 1024).expect("it arrives");
        assert_eq!(arrived, ledger);
        assert_eq!(arrived.ask(Count).await, Err(AskError::not_executed(Cause::Unbound)));
        assert_eq!(world.system("writer").bind(&arrived).ask(Count).await, Ok(0));

        let stranger = world.entity::<Ledgers>("writer", "stranger", "one").ask(Count).await;
        assert_eq!(stranger, Err(AskError::not_executed(Cause::Unsupported)));
    });
}
