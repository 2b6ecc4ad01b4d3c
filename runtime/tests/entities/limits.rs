//! A message that crosses a limit, or stores what cannot be read, fails. No other message does.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use synod::node::ProblemKind;
use synod::prelude::*;
use synod::services::entities::{Entity, Kinds, Live, Receive};
use tokio::time::sleep;

use crate::entities::world::{NAMES, TIMEOUT, World, run_sharded, run_with};

#[derive(Default, Serialize, Deserialize)]
struct Store {
    texts: Vec<String>,
    tree: Value,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
#[serde(tag = "type")]
enum Tagged {
    Wide { number: u128 },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Stored {
    Pushed { bytes: usize },
    Popped,
    Nested { levels: usize },
    Tree { tree: Value },
    Address { address: IpAddr },
    Nothing,
}

/// The answer is the number of the last event.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "test.store.Do")]
enum Do {
    Push(usize),
    Pop,
    /// Makes the state so deep, by a flat event.
    Nest(usize),
    /// Persists an event that is so deep.
    Tree(usize),
    Address,
    Events(usize),
    /// Sends `Sink` with so many bytes to a kind that nobody has.
    SendAstray(usize),
    SendWide,
    RemindWide,
    Sink(String),
    Wide(Tagged),
    /// Sets 2,000 reminders that stay in memory.
    RemindMany(usize),
}

interface!(Stores = "test.stores" { Do });

fn tree(levels: usize) -> Value {
    (0..levels).fold(Value::Null, |inner, _| vec![inner].into())
}

impl Entity for Store {
    type Event = Stored;

    fn apply(&mut self, event: Stored) {
        match event {
            Stored::Pushed { bytes } => self.texts.push("x".repeat(bytes)),
            Stored::Popped => drop(self.texts.pop()),
            Stored::Nested { levels } => self.tree = tree(levels),
            Stored::Tree { .. } | Stored::Address { .. } | Stored::Nothing => {}
        }
    }
}

impl Receive<Do> for Store {
    fn receive(store: &mut Live<'_, Self>, message: Do) -> u64 {
        let wide = Do::Wide(Tagged::Wide { number: u128::MAX });
        match message {
            Do::Push(bytes) => store.persist(Stored::Pushed { bytes }),
            Do::Pop => store.persist(Stored::Popped),
            Do::Nest(levels) => store.persist(Stored::Nested { levels }),
            Do::Tree(levels) => store.persist(Stored::Tree { tree: tree(levels) }),
            Do::Address => store.persist(Stored::Address { address: [127, 0, 0, 1].into() }),
            Do::Events(events) => (0..events).for_each(|_| store.persist(Stored::Nothing)),
            Do::SendAstray(bytes) => store.send::<Stores, _>("stroe", "one", Do::Sink("x".repeat(bytes))),
            Do::SendWide => store.send::<Stores, _>("store", "other", wide),
            Do::RemindWide => store.remind("wide", Duration::ZERO, wide),
            Do::RemindMany(round) => {
                for at in 0..2_000 {
                    store.remind(&format!("{round}.{at}"), Duration::from_secs(600), Do::Pop);
                }
            }
            Do::Sink(_) | Do::Wide(_) => {}
        }
        store.event_number()
    }
}

fn run<F: Future<Output = ()>>(entry_bytes_max: usize, test: impl FnOnce(World) -> F) {
    run_with(Kinds::default().with::<Store, Stores>("store"), entry_bytes_max, 1, test);
}

async fn ask(world: &World, id: &str, message: Do) -> Result<u64, Cause> {
    let answer = world.entity::<Stores>("writer", "store", id).ask(message).deadline(TIMEOUT).await;
    answer.inspect_err(|error| assert_eq!(error.outcome, Outcome::NotExecuted)).map_err(|error| error.cause)
}

#[test]
fn what_does_not_read_back_is_not_stored() {
    run(8 << 20, |world| async move {
        for message in [Do::Tree(64), Do::Address, Do::SendWide, Do::RemindWide] {
            assert_eq!(ask(&world, "one", message.clone()).await, Err(Cause::Encode), "{message:?}");
        }
        assert_eq!(ask(&world, "one", Do::Tree(63)).await, Ok(1));
        // The state is too deep to replace its events.
        assert_eq!(ask(&world, "one", Do::Nest(64)).await, Ok(2));
        assert_eq!(ask(&world, "one", Do::Events(200)).await, Ok(202));
        world.restart(None).await;
        assert_eq!(ask(&world, "one", Do::Nest(1)).await, Ok(203));
    });
}

#[test]
#[ignore = "slow"]
fn a_state_above_its_limit_takes_every_message_that_does_not_enlarge_it() {
    run(8 << 20, |world| async move {
        assert_eq!(ask(&world, "one", Do::Push(1_000_000)).await, Ok(1));
        assert_eq!(ask(&world, "one", Do::Events(99)).await, Ok(100));
        // Small events make the state much larger, which shows only when it is to be saved.
        for number in 101..200 {
            assert_eq!(ask(&world, "one", Do::Push(2_000)).await, Ok(number));
        }
        assert_eq!(ask(&world, "one", Do::Pop).await, Ok(200));
        assert_eq!(ask(&world, "one", Do::Push(1)).await, Err(Cause::TooLarge));
        assert_eq!(ask(&world, "one", Do::Events(1)).await, Ok(201));
        for number in 202..300 {
            assert_eq!(ask(&world, "one", Do::Pop).await, Ok(number));
        }
        assert_eq!(ask(&world, "one", Do::Push(1)).await, Ok(300));
    });
}

#[test]
fn a_message_too_large_for_the_log_fails_alone() {
    run(8 << 20, |world| async move {
        let id = "x".repeat(1024);
        assert_eq!(ask(&world, &id, Do::Events(8_000)).await, Err(Cause::TooLarge));
        assert_eq!(ask(&world, &id, Do::Events(1)).await, Ok(1));
    });
}

#[test]
fn a_burst_is_written_in_rounds_that_the_log_takes() {
    run(32 << 10, |world| async move {
        let id = "x".repeat(1000);
        let answers = join_all((0..300).map(|_| ask(&world, &id, Do::Push(200)))).await;
        assert_eq!(answers, (1..=300).map(Ok).collect::<Vec<_>>());
        assert_eq!(ask(&world, &id, Do::Events(40)).await, Err(Cause::TooLarge));
        world.restart(None).await;
        assert_eq!(ask(&world, &id, Do::Pop).await, Ok(301));
    });
}

#[test]
fn a_small_pool_lets_as_many_messages_wait_as_twelve_shards() {
    // The last case reaches twice 32 MiB.
    for (shards, bytes, most) in [(1, 0, 12 * 4_096), (12, 0, 4_096), (6, 100_000, 671)] {
        run_sharded(shards, 1, |world| async move {
            world.restart(Some(Kinds::default().with::<Store, Stores>("store"))).await;
            assert_eq!(ask(&world, "one", Do::Pop).await, Ok(1));
            let store = world.entity::<Stores>("writer", "store", "one");
            // Without an await, no message leaves the queue.
            let tell = || store.try_tell(Do::Sink("x".repeat(bytes))).map_err(|error| error.cause);
            let accepted = (0..most).take_while(|_| tell().is_ok()).count();
            assert_eq!((accepted, tell()), (most, Err(Cause::MailboxFull)), "{shards} shards");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_full_outbox_refuses_only_messages_that_send() {
    run(8 << 20, |world| async move {
        let mut sent = 0;
        while ask(&world, "one", Do::SendAstray(1_000_000)).await.is_ok() {
            sent += 1;
            assert!(sent < 204, "the outbox has no limit");
        }
        sleep(Duration::from_secs(1)).await;
        assert_eq!(ask(&world, "one", Do::SendAstray(1)).await, Err(Cause::MailboxFull));
        // Each of four shards takes three times 64 MiB.
        assert_eq!((sent, ask(&world, "one", Do::Events(1)).await), (202, Ok(1)));
    });
}

#[test]
fn an_operator_sees_a_send_that_keeps_failing_and_drops_it_for_good() {
    run(8 << 20, |world| async move {
        for _ in 0..2 {
            ask(&world, "one", Do::SendAstray(1)).await.unwrap();
        }
        sleep(Duration::from_secs(2)).await;
        let failed = world.entities().failed_sends().await;
        let [first, second] = &failed.sends[..] else { panic!("{failed:?}") };
        assert_eq!((&*first.entity, &*first.cause, failed.silent.len()), ("stroe/one", "unsupported", 0));
        for is_there in [true, false] {
            assert_eq!(world.entities().drop_send(first.shard, first.number, TIMEOUT).await, Ok(is_there));
        }
        assert_eq!(world.entities().drop_send(u32::MAX, 1, TIMEOUT).await, Ok(false));
        world.restart(None).await;
        ask(&world, "one", Do::Events(1)).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        let left = world.entities().failed_sends().await.sends;
        assert_eq!(left.iter().map(|send| send.number).collect::<Vec<_>>(), [second.number]);
    });
}

#[test]
#[ignore = "slow"]
fn the_status_advises_more_shards_when_one_pins_half_of_the_budget() {
    let kinds = Kinds::default().with::<Store, Stores>("store").with_memory_budget(128 << 20);
    run_with(kinds, 8 << 20, 1, |world| async move {
        for (rounds, wanted) in [(0..1, vec![]), (1..58, vec![ProblemKind::CopyBehind])] {
            for round in rounds {
                ask(&world, "one", Do::RemindMany(round)).await.unwrap();
            }
            let mut found = Vec::new();
            for name in NAMES {
                found.extend(world.node(name).problems().await);
            }
            found.retain(|it| it.text.contains("synod restore --shards"));
            assert_eq!(Vec::from_iter(found.iter().map(|it| it.kind)), wanted, "{found:?}");
        }
    });
}
