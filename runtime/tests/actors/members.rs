//! Members of a cluster while links are cut and views change: a cut suspends watches, bonds and references, and only a view ends them. A node
//! that takes another incarnation keeps its actors.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::Duration;

use futures_util::future::join_all;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::kv::{Call, Expect, Kv, Put};
use synod::sim::{Medium, simulate_on};
use tokio::time::{sleep, timeout};

const PORT: u16 = 7400;
/// Longer than the idle timeout and the reconnect window.
const LONG: Duration = Duration::from_secs(30);
/// What takes no longer was waiting for nothing.
const AT_ONCE: Duration = Duration::from_millis(5);

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "test.Count")]
struct Count;

/// Gives the reference that was given before, and keeps this one.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Option<ActorRef<Counting>>")]
#[wire(id = "test.Swap")]
struct Swap(Option<ActorRef<Counting>>);

interface!(Counting = "test.counting" { Count, Swap });

/// Counts its messages.
#[derive(Default, Remote)]
#[remote(Counting, restarts = Restarts::never())]
struct Counter {
    count: u64,
    kept: Option<ActorRef<Counting>>,
    /// There if it is told of the ends of those to which it is bound.
    ear: Option<Scope>,
}

impl Actor for Counter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        if let Some(scope) = &self.ear {
            scope.hear_bonds(ctx.address().recipient());
        }
    }
}

impl Handler<BondEnded> for Counter {
    type Result = ();

    fn handle(&mut self, _: BondEnded, _: &mut Context<Self>) {}
}

impl Handler<Count> for Counter {
    type Result = u64;

    fn handle(&mut self, _: Count, _: &mut Context<Self>) -> u64 {
        self.count += 1;
        self.count
    }
}

impl Handler<Swap> for Counter {
    type Result = Option<ActorRef<Counting>>;

    fn handle(&mut self, swap: Swap, _: &mut Context<Self>) -> Self::Result {
        std::mem::replace(&mut self.kept, swap.0)
    }
}

/// Starts a node that knows all others.
async fn start(simulation: &Simulation, name: &PeerName) -> Node {
    let mut builder = Node::builder("test", name.as_str()).env(simulation.boot(name)).log(LogOptions::sim());
    for other in simulation.names().iter().filter(|other| *other != name) {
        builder = builder.peer(other.as_str(), simulation.endpoint(other, PORT)).expect("a name");
    }
    builder.bind(([0, 0, 0, 0], PORT).into()).start().await.expect("it starts")
}

async fn spawn(node: &Node, name: &str) -> ActorRef<Counting> {
    let hears = name == "ear";
    let counter = move |scope: &Scope| Counter { ear: hears.then(|| scope.clone()), ..Counter::default() };
    node.spawn(name, counter).await.expect("it is spawned").reference()
}

/// Two nodes, and an actor of each.
struct Pair {
    simulation: Simulation,
    nodes: [Node; 2],
    actors: [ActorRef<Counting>; 2],
}

impl Pair {
    async fn start(simulation: Simulation) -> Self {
        let [a, b] = simulation.names() else { panic!("two nodes") };
        let nodes = [start(&simulation, a).await, start(&simulation, b).await];
        for node in &nodes {
            spawn(node, node.name().as_str()).await;
        }
        // Each as the other node sees it.
        let find = async |own: usize| {
            let name = simulation.names()[own].as_str();
            nodes[1 - own].wait_for::<Counting>(name, LONG).await.expect("it is there")
        };
        let actors = [find(0).await, find(1).await];
        Self { simulation, nodes, actors }
    }

    /// Tells a node that these are the members.
    fn tell(&self, node: usize, members: &[usize]) {
        let member =
            |own: &usize| (self.nodes[*own].system().name().clone(), self.nodes[*own].system().incarnation());
        self.nodes[node]
            .system()
            .set_members(members.iter().map(member).collect::<BTreeMap<PeerName, u64>>());
    }

    fn cut(&self) {
        self.simulation.partition(&self.simulation.names()[..1]);
    }

    fn heal(&self) {
        self.simulation.weather(NetworkConfig::calm());
    }

    /// How the second node's actor ends for the first node, if it does within this time.
    async fn end(&self, wait_max: Duration) -> Option<Reason> {
        let end = timeout(wait_max, self.nodes[0].system().watch(&self.actors[1])).await;
        end.ok().map(|end| end.reason)
    }
}

fn on_both(test: impl AsyncFn(Pair)) {
    for medium in [Medium::Memory, Medium::Quic] {
        simulate_on(medium, 1, &["a", "b"], async |simulation| test(Pair::start(simulation).await).await);
    }
}

#[test]
fn a_cut_suspends_members_and_ends_nothing() {
    on_both(async |pair| {
        pair.tell(0, &[0, 1]);
        pair.tell(1, &[0, 1]);
        let own = pair.nodes[0].system().lookup::<Counting>("a").await.expect("it is there");
        let system = pair.nodes[0].system();
        system.bond(&own, &pair.actors[1], CutOff::End).await.expect("both are there");
        pair.cut();
        let asked = async {
            sleep(LONG / 2).await;
            pair.actors[1].ask(Count).await
        };
        let (end, asked) = tokio::join!(pair.end(LONG), asked);
        assert_eq!(end, None, "for as long as the cut lasts");
        assert!(asked.is_err(), "nobody can answer");
        pair.heal();
        sleep(LONG).await;
        assert_eq!(pair.actors[1].ask(Count).await, Ok(1));
        assert_eq!(pair.actors[0].ask(Count).await, Ok(1));
        assert!(pair.nodes.iter().all(|node| node.system().quarantined().is_empty()));
        // The bond holds, and still ties them.
        let there = pair.nodes[1].system().lookup::<Counting>("b").await.expect("it is there");
        let ((), end) =
            tokio::join!(async { assert!(pair.nodes[1].system().kill(&there)) }, system.watch(&own));
        assert_eq!(end.reason, Reason::Bonded);
    });
}

#[test]
fn a_view_without_a_member_ends_it_at_once_cut_off_or_not() {
    for is_cut in [false, true] {
        on_both(async |pair| {
            pair.tell(0, &[0, 1]);
            if is_cut {
                pair.cut();
            }
            let watched = pair.end(LONG);
            tokio::pin!(watched);
            assert!(timeout(LONG / 2, &mut watched).await.is_err(), "it is a member");
            pair.tell(0, &[0]);
            let end = timeout(AT_ONCE, watched).await;
            assert_eq!(end, Ok(Some(Reason::NodeDown)));
            assert_eq!(pair.end(AT_ONCE).await, Some(Reason::NodeDown), "for those who ask later, too");
            pair.heal();
            sleep(LONG).await;
            let refused = pair.actors[1].ask(Count).await.expect_err("it is in quarantine");
            assert_eq!(refused.cause, Cause::Quarantined);
        });
    }
}

#[test]
fn a_newcomer_is_a_member_from_its_first_view_on() {
    for is_added in [false, true] {
        on_both(async |pair| {
            pair.tell(0, &[0]);
            pair.cut();
            let watched = pair.end(LONG);
            tokio::pin!(watched);
            assert!(
                timeout(Duration::from_secs(3), &mut watched).await.is_err(),
                "no sooner than without a view"
            );
            if is_added {
                pair.tell(0, &[0, 1]);
            }
            assert_eq!(watched.await, (!is_added).then_some(Reason::NodeDown));
        });
    }
}

#[test]
fn a_member_that_takes_this_node_for_dead_is_not_dead() {
    on_both(async |pair| {
        pair.tell(0, &[0, 1]);
        pair.tell(1, &[0, 1]);
        pair.tell(1, &[1]);
        let watched = pair.end(LONG * 2);
        tokio::pin!(watched);
        assert!(timeout(LONG, &mut watched).await.is_err(), "it lives");
        // As another incarnation this node is welcome again, and the watch is entered.
        pair.nodes[0].system().renew_incarnation_after(0).await.expect("there are threads");
        let there = pair.nodes[1].system().lookup::<Counting>("b").await.expect("it is there");
        assert!(pair.nodes[1].system().kill(&there));
        assert_eq!(watched.await, Some(Reason::Killed));
    });
}

#[test]
fn a_later_incarnation_keeps_its_actors_and_what_others_hold_of_them_is_stale() {
    on_both(async |pair| {
        let system = pair.nodes[0].system();
        let own = system.lookup::<Counting>("a").await.expect("it is there");
        let named = ActorRef::<Counting>::new(own.target(), Some(system.core.clone()));
        pair.actors[1].ask(Swap(Some(own.clone()))).await.expect("it is kept");
        let before = system.incarnation();
        let later = system.renew_incarnation_after(0).await.expect("there are threads");
        assert!(later > before);
        assert_eq!([system.incarnation(), own.incarnation(), named.incarnation()], [later; 3]);
        assert_eq!([own.ask(Count).await, named.ask(Count).await], [Ok(1), Ok(2)]);

        let stale = |asked: Result<u64, AskError>| asked.expect_err("it is of an earlier one").cause;
        assert_eq!(stale(pair.actors[0].ask(Count).await), Cause::StaleIncarnation);
        let back = pair.actors[1].ask(Swap(Some(own.clone()))).await.expect("b lives").expect("it was kept");
        assert_eq!(stale(back.ask(Count).await), Cause::StaleIncarnation);
        let back = pair.actors[1].ask(Swap(None)).await.expect("b lives").expect("it was kept");
        assert_eq!((&back, back.ask(Count).await), (&own, Ok(3)));
        let found = pair.nodes[1].wait_for::<Counting>("a", LONG).await.expect("it is there");
        assert_eq!((found.incarnation(), found.ask(Count).await), (later, Ok(4)));

        // As a node that starts: what comes next is later, whatever the clock shows.
        assert!(system.renew_incarnation_after(0).await.expect("there are threads") > later);
    });
}

#[test]
fn watches_of_a_later_incarnation_go_on_and_its_bonds_with_other_nodes_end() {
    on_both(async |pair| {
        pair.tell(0, &[0, 1]);
        pair.tell(1, &[0, 1]);
        let [a, b] = &pair.nodes;
        let (one, two) = (spawn(a, "one").await, spawn(a, "two").await);
        a.system().bond(&one, &two, CutOff::End).await.expect("both are there");
        // One of another node that ends with it, and one that is told.
        let (mute, ear) = (spawn(b, "mute").await, spawn(b, "ear").await);
        let (three, four) = (spawn(a, "three").await, spawn(a, "four").await);
        for (own, name) in [(&three, "mute"), (&four, "ear")] {
            let there = a.wait_for::<Counting>(name, LONG).await.expect("it is there");
            a.system().bond(own, &there, CutOff::Wait).await.expect("both are there");
        }

        let (watched, watching) = (pair.end(LONG * 2), b.system().watch(&pair.actors[0]));
        tokio::pin!(watched);
        assert!(timeout(AT_ONCE, &mut watched).await.is_err());
        let (_, end) = tokio::join!(a.system().renew_incarnation_after(0), timeout(LONG, watching));
        assert_eq!(end.expect("it is over").reason, Reason::NodeDown);
        for (node, bound) in [(a, &three), (a, &four), (b, &mute)] {
            let end = timeout(LONG, node.system().watch(bound)).await;
            assert_eq!(end.expect("its bond has ended").reason, Reason::Bonded);
        }
        assert_eq!(ear.ask(Count).await, Ok(1), "it is told and lives");
        assert!(timeout(LONG, &mut watched).await.is_err(), "b has not changed");
        let other = b.system().lookup::<Counting>("b").await.expect("it is there");
        assert!(b.system().kill(&other));
        assert_eq!(watched.await, Some(Reason::Killed));

        assert_eq!(one.ask(Count).await, Ok(1), "it lives, and so does the other");
        assert!(a.system().kill(&two));
        let end = timeout(LONG, a.system().watch(&one)).await;
        assert_eq!(end.expect("the bond has lasted").reason, Reason::Bonded);
    });
}

#[test]
#[ignore = "slow"]
fn services_go_on_when_a_node_is_removed_and_comes_back_as_another_incarnation() {
    for medium in [Medium::Memory, Medium::Quic] {
        simulate_on(medium, 1, &["a", "b", "c"], async |simulation| {
            let names = simulation.names();
            let nodes = join_all(names.iter().map(|name| start(&simulation, name))).await;
            let maps = nodes.iter().map(|node| node.kv("map", names.iter().map(PeerName::as_str)));
            let maps: Vec<Kv> = join_all(maps).await.into_iter().map(|map| map.expect("a map")).collect();
            let write = async |when: &str| {
                for map in &maps {
                    let put = Put { key: "k".into(), value: Bytes::new(), expect: Expect::Any, lease: None };
                    map.put(put, Call { deadline: LONG, ..Call::default() }).await.expect(when);
                }
            };
            let tell = |members: &[usize], told: &[usize]| {
                let member = |own: &usize| (nodes[*own].name().clone(), nodes[*own].system().incarnation());
                let view: BTreeMap<PeerName, u64> = members.iter().map(member).collect();
                told.iter().for_each(|node| nodes[*node].system().set_members(view.clone()));
            };
            let topic = nodes[0].topic::<u64>("numbers").expect("it is free");
            let mut numbers = topic.listen(NonZeroUsize::MIN);
            let sender =
                nodes[0].reliable_sender("jobs", SenderOptions::in_order()).await.expect("opened once");
            let options = ReceiverOptions::one_at_a_time();
            let mut jobs = nodes[1].reliable_receiver::<u64>("jobs", options).await.expect("opened once");
            write("at first").await;
            tell(&[0, 1, 2], &[0, 1, 2]);

            simulation.partition(&names[..1]);
            sleep(LONG).await;
            tell(&[1, 2], &[1, 2]);
            simulation.weather(NetworkConfig::calm());
            sleep(LONG).await;
            // Each in turn: one of them leads the map.
            for renewed in 0..3 {
                nodes[renewed].system().renew_incarnation_after(0).await.expect("there are threads");
                tell(&[0, 1, 2], &[0, 1, 2]);
                write("after a node has taken another incarnation").await;
                sender.send(renewed as u64).await.expect("there is room");
                let job = timeout(LONG, jobs.next()).await.expect("it comes").expect("the queue is open");
                assert_eq!(*job, renewed as u64);
                job.confirm();
                let published = nodes[1].topic::<u64>("numbers").expect("it is free").publish(7);
                assert_eq!(published.map(|published| published.nodes), Ok(1));
                assert_eq!(timeout(LONG, numbers.next_ignoring_missed()).await, Ok(Some(7)));
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn after_cuts_and_later_incarnations_all_members_talk_again() {
    for seed in 0..24 {
        let medium = if seed % 2 == 0 { Medium::Memory } else { Medium::Quic };
        simulate_on(medium, seed, &["a", "b", "c"], async |simulation| {
            let (names, mut rng) = (simulation.names(), Prng::fork(seed, 0x1C));
            let nodes = join_all(names.iter().map(|name| start(&simulation, name))).await;
            for node in &nodes {
                spawn(node, node.name().as_str()).await;
            }
            let tell = || {
                let member = |node: &Node| (node.name().clone(), node.system().incarnation());
                nodes.iter().for_each(|node| node.system().set_members(nodes.iter().map(member).collect()));
            };
            for _ in 0..5 {
                tell();
                match rng.below(3) {
                    0 => simulation.partition(&names[..1]),
                    1 => simulation.partition_one_way(&names[1..2]),
                    _ => simulation.weather(NetworkConfig { loss: 0.1, ..NetworkConfig::calm() }),
                }
                for _ in 0..2 {
                    sleep(rng.duration(Duration::ZERO, Duration::from_secs(12))).await;
                    let renewed = &nodes[rng.below(3) as usize];
                    renewed.system().renew_incarnation_after(0).await.expect("there are threads");
                }
                sleep(rng.duration(Duration::ZERO, Duration::from_secs(12))).await;
                simulation.weather(NetworkConfig::calm());
                tell();
                for (one, other) in nodes.iter().flat_map(|one| nodes.iter().map(move |other| (one, other))) {
                    let found = one.wait_for::<Counting>(other.name().as_str(), LONG).await;
                    let asked = found.expect("it is there").ask(Count).await;
                    assert!(asked.is_ok(), "seed {seed}: {} asks {}: {asked:?}", one.name(), other.name());
                }
                let present = |(name, incarnation): &(PeerName, u64)| {
                    nodes
                        .iter()
                        .any(|node| (node.name(), node.system().incarnation()) == (name, *incarnation))
                };
                let shut = nodes.iter().flat_map(|node| node.system().quarantined()).find(present);
                assert_eq!(shut, None, "seed {seed}");
            }
        });
    }
}
