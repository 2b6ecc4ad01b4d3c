//! Names of actors in the whole cluster, and groups of them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt};
use synod::Node;
use synod::prelude::*;
use synod::protocols::sim::NetworkConfig;
use synod::services::names::{ActorNames, Choice, NameError, NamedActors};
use tokio::time::{sleep, timeout};

use crate::ownership::world::{LEASE, NAMES, World, run};
use crate::sim_nodes::named;

/// Asks for the number of a clerk.
#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "test.Number")]
struct Number;

interface!(Counter = "test.clerk" { Number });

#[derive(Remote)]
#[remote(Counter, clients)]
struct NumberedActor(u64);

impl Actor for NumberedActor {
    type Context = Context<Self>;
}

impl Handler<Number> for NumberedActor {
    type Result = u64;

    fn handle(&mut self, _: Number, _: &mut Context<Self>) -> u64 {
        self.0
    }
}

const TIMEOUT: Duration = Duration::from_secs(20);

async fn clerk(node: &Node, number: u64) -> (Spawned<NumberedActor>, ActorRef<Counter>) {
    let spawned = node.system().spawn_anonymous(move || NumberedActor(number)).await.expect("there is room");
    let reference = spawned.reference();
    (spawned, reference)
}

async fn numbers(group: &NamedActors<Counter>, choices: impl Iterator<Item = Choice<'_>>) -> Vec<u64> {
    let mut numbers = Vec::new();
    for choice in choices {
        // Boxed as `Send`, which programs rely on.
        numbers.push(group.ask(choice, Number, TIMEOUT).boxed().await.expect("there is one"));
    }
    numbers
}

/// Works for a while, and tells where.
#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "String")]
#[wire(id = "test.Resize")]
struct Resize;

interface!(Resizing = "test.resizing" { Resize });

#[derive(Remote)]
#[remote(Resizing)]
struct Resizer(String);

impl Actor for Resizer {
    type Context = Context<Self>;
}

impl Handler<Resize> for Resizer {
    type Result = ResponseFuture<String>;

    fn handle(&mut self, _: Resize, _: &mut Context<Self>) -> Self::Result {
        let node = self.0.clone();
        Box::pin(async move {
            sleep(Duration::from_secs(1)).await;
            node
        })
    }
}

#[test]
fn workers_of_the_same_node_come_first_and_then_the_least_busy() {
    run(9, |world| async move {
        for name in NAMES {
            let node = world.node(name);
            node.workers::<Resizing, _>("resize", 2, move || Resizer(name.to_owned()))
                .await
                .expect("they work");
        }
        let pool = world.node("b").names().expect("there is a cluster").group::<Resizing>("resize").await;
        let pool = pool.expect("the map answers");
        let ask = || pool.ask(Choice::Idle, Resize, TIMEOUT);
        assert_eq!(ask().await.as_deref(), Ok("b"));
        let both = futures_util::future::join(ask(), ask()).await;
        assert_eq!(both, (Ok("b".to_owned()), Ok("b".to_owned())), "each of them has one");
        let mut all = futures_util::future::join_all((0..6).map(|_| ask())).await;
        all.sort_by_key(|node| node.clone().ok());
        assert_eq!(all, ["a", "a", "b", "b", "c", "c"].map(|node| Ok(node.to_owned())));
    });
}

#[test]
fn a_handle_for_each_request_uses_all_workers() {
    run(9, |world| async move {
        let names = || world.node("b").names().expect("there is a cluster");
        let ask = async |choice| {
            let pool = names().group::<Resizing>("resize").await.expect("the map answers");
            pool.ask(choice, Resize, TIMEOUT).await.expect("a worker answers")
        };
        for name in ["a", "c", "b"] {
            let node = world.node(name);
            node.workers::<Resizing, _>("resize", 2, move || Resizer(name.to_owned()))
                .await
                .expect("they work");
            ask(Choice::Idle).await;
        }
        for choice in [Choice::Idle, Choice::RoundRobin] {
            let mut all = futures_util::future::join_all((0..6).map(|_| ask(choice))).await;
            all.sort_unstable();
            assert_eq!(all, ["a", "a", "b", "b", "c", "c"], "{choice:?}");
        }
    });
}

#[test]
fn a_new_handle_needs_no_read_and_shows_the_members_of_its_node() {
    run(9, |world| async move {
        let node = world.node("b");
        let names = node.names().expect("there is a cluster");
        let mut members = Vec::new();
        for number in 0..3 {
            let (spawned, reference) = clerk(&node, number).await;
            node.join_group("clerks", &reference).await.expect("the map answers");
            members.push(spawned);
            let group = names.group::<Counter>("clerks").await.expect("the map answers");
            assert_eq!(group.present().len(), members.len());
        }
        assert!(names.group::<Counter>("clerks").now_or_never().is_some());
        sleep(Duration::from_secs(21)).await;
        assert!(names.group::<Counter>("clerks").now_or_never().is_none(), "an unused follower ends");
    });
}

#[test]
fn a_name_belongs_to_one_actor_and_goes_with_it() {
    run(1, |world| async move {
        let (a, b, c) = (world.node("a"), world.node("b"), world.node("c"));
        let ((first, one), (_second, two)) = (clerk(&a, 1).await, clerk(&b, 2).await);
        a.register("carts", &one).await.expect("the name is free");
        a.register("carts", &one).await.expect("it has the name");
        let names = c.names().expect("there is a cluster");
        assert_eq!(names.find::<Counter>("carts").await.expect("the map answers"), Some(one.clone()));
        assert_eq!(names.find::<Counter>("cart").await.expect("the map answers"), None);
        assert!(matches!(b.register("carts", &two).await, Err(NameError::Taken(_))));
        assert!(matches!(c.register("carts2", &two).await, Err(NameError::Elsewhere)));

        let carts = names.actor::<Counter>("carts").await.expect("the map answers");
        let mut changes = carts.changes();
        assert_eq!(numbers(&carts, [Choice::RoundRobin].into_iter()).await, [1]);
        first.stop();
        assert!(changes.next().await.expect("it is told").is_empty());
        b.register("carts", &two).await.expect("the name is free again");
        assert_eq!(changes.next().await.expect("it is told")[..], std::slice::from_ref(&two)[..]);
        assert_eq!(numbers(&carts, [Choice::RoundRobin].into_iter()).await, [2], "the same handle finds it");
        assert!(b.unregister("carts") && !b.unregister("carts"));
        assert!(changes.next().await.expect("it is told").is_empty());
    });
}

#[test]
fn a_name_moves_when_its_node_dies_and_comes_back_after_a_cut() {
    run(2, |world| async move {
        let (a, b, c) = (world.node("a"), world.node("b"), world.node("c"));
        let ((_first, one), (_second, two)) = (clerk(&a, 1).await, clerk(&b, 2).await);
        a.register("carts", &one).await.expect("the name is free");
        let carts = c.names().expect("a cluster").actor::<Counter>("carts").await.expect("the map answers");
        world.simulation.partition(&[named("a")]);
        sleep(3 * LEASE).await;
        assert!(carts.present().is_empty(), "a node that is cut off loses its names");
        world.simulation.weather(NetworkConfig::calm());
        let mut changes = carts.changes();
        while carts.present().is_empty() {
            changes.next().await;
        }
        assert_eq!(carts.present()[..], [one], "it names its actors again");

        world.kill(&named("a"));
        while b.register("carts", &two).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(numbers(&carts, [Choice::RoundRobin].into_iter()).await, [2]);
    });
}

#[test]
fn a_client_follows_a_name_to_another_node() {
    run(4, |world| async move {
        let (a, b) = (world.node("a"), world.node("b"));
        let ((first, one), (_second, two)) = (clerk(&a, 1).await, clerk(&b, 2).await);
        a.register("carts", &one).await.expect("the name is free");
        let client = world.client().await;
        let map = client.remote_kv("kv", NAMES).expect("proper names");
        let names = ActorNames::new(client.system().clone(), map);
        let carts = names.actor::<Counter>("carts").await.expect("the map answers");
        assert_eq!(numbers(&carts, [Choice::RoundRobin].into_iter()).await, [1]);
        first.stop();
        while b.register("carts", &two).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(numbers(&carts, [Choice::RoundRobin].into_iter()).await, [2]);
    });
}

/// A group with two members on each node.
async fn workers(world: &World) -> (Vec<(Spawned<NumberedActor>, ActorRef<Counter>)>, NamedActors<Counter>) {
    let mut all = Vec::new();
    for number in 0..6 {
        let node = world.node(NAMES[number as usize % 3]);
        let (spawned, reference) = clerk(&node, number).await;
        node.join_group("workers", &reference).await.expect("the map answers");
        node.join_group("workers", &reference).await.expect("it is in it");
        all.push((spawned, reference));
    }
    let names = world.node("b").names().expect("a cluster");
    let group = names.group::<Counter>("workers").await.expect("the map answers");
    assert_eq!(group.present().len(), 6);
    (all, group)
}

#[test]
fn members_of_a_group_are_chosen_in_turn_by_chance_and_by_key() {
    run(3, |world| async move {
        let (mut all, group) = workers(&world).await;
        let mut turns = numbers(&group, std::iter::repeat_n(Choice::RoundRobin, 12)).await;
        turns.sort_unstable();
        assert_eq!(turns, [0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 5]);
        let random: BTreeSet<u64> =
            numbers(&group, std::iter::repeat_n(Choice::Random, 60)).await.into_iter().collect();
        assert_eq!(random.len(), 6);

        let keys: Vec<[u8; 2]> = (0..300_u16).map(u16::to_le_bytes).collect();
        let by_key = || keys.iter().map(|key| Choice::Key(key));
        let before = numbers(&group, by_key()).await;
        assert_eq!(numbers(&group, by_key()).await, before, "the same key, the same member");
        for member in 0..6 {
            let share = before.iter().filter(|number| **number == member).count();
            assert!((25..=80).contains(&share), "member {member} has {share} of 300 keys");
        }
        let (gone, reference) = all.remove(4);
        assert!(world.node("b").leave_group("workers", &reference));
        let changed =
            timeout(TIMEOUT, group.changes().next()).await.expect("it is told").expect("it goes on");
        assert_eq!(changed.len(), 5);
        let after = numbers(&group, by_key()).await;
        let moved = |(before, after): &(&u64, &u64)| before != after;
        assert!(
            before.iter().zip(&after).filter(moved).all(|(before, _)| *before == 4),
            "only its keys move"
        );
        assert_eq!(gone.reference::<Counter>().ask(Number).await, Ok(4), "it lives on");
    });
}
