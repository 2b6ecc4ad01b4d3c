//! Clusters that nodes join, leave and come back to.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use synod::Node;
use synod::env::Env;
use synod::node::{LogOptions, NodeBuilder, NodeOperations};
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::kv::{Call, Put};
use synod::services::members::{Cluster, MemberState, View};
use synod::sim::{Medium, Simulation, simulate, simulate_on};
use synod::transport::PeerName;
use tokio::time::{Instant, sleep, timeout};

use crate::setup::{Disturbance, disturb};
use crate::sim_nodes::PORT;

const TIMEOUT: Duration = Duration::from_secs(20);

/// A node that knows nobody.
pub(super) fn bare(name: &PeerName, env: Env) -> NodeBuilder {
    let builder = Node::builder("test", name.as_str()).env(env).log(LogOptions::sim());
    builder.bind(([0, 0, 0, 0], PORT).into())
}

/// A founder, which knows the other founders.
pub(super) async fn found(
    simulation: &Simulation,
    founders: &[PeerName],
    name: &PeerName,
    env: Env,
) -> (Node, Cluster) {
    let mut builder = bare(name, env);
    for other in founders.iter().filter(|other| *other != name) {
        builder = builder.peer(other.as_str(), simulation.endpoint(other, PORT)).expect("a proper name");
    }
    let node = builder.start().await.expect("it starts");
    let cluster = Cluster::found(&node, founders.iter().map(PeerName::as_str)).await.expect("it founds");
    (node, cluster)
}

/// A node that knows one address.
pub(super) async fn join(
    simulation: &Simulation,
    name: &PeerName,
    member: &PeerName,
    env: Env,
) -> (Node, Cluster) {
    let builder = bare(name, env).join([simulation.endpoint(member, PORT)]);
    let node = builder.start().await.expect("it starts");
    let cluster = timeout(TIMEOUT, Cluster::join(&node)).await.expect("a member answers").expect("it joins");
    (node, cluster)
}

/// Waits until a node sees these members in this state.
pub(super) async fn sees(cluster: &Cluster, names: &[PeerName], state: MemberState) {
    let is_so = |view: &View| {
        names.iter().all(|name| view.members.get(name).is_some_and(|member| member.state == state))
    };
    let mut views = cluster.views();
    let seen = timeout(TIMEOUT, views.wait_for(|view| is_so(view))).await;
    assert!(seen.is_ok(), "{names:?} are not {state:?}: {:#?}", cluster.view());
}

#[test]
fn a_node_joins_by_one_address_and_everybody_sees_it() {
    simulate(1, &["a", "b", "c", "d"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in &names[..3] {
            clusters.push(found(&simulation, &names[..3], name, simulation.boot(name)).await);
        }
        clusters.push(join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await);
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
        }
        let views: Vec<_> = clusters.iter().map(|(_, cluster)| cluster.view()).collect();
        assert!(views.iter().all(|view| *view == views[0]), "{views:#?}");
        let (node, _) = &clusters[3];
        for peer in &names[1..3] {
            assert!(node.system().members().contains(peer), "it has found {peer}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_dies_is_down_for_all_and_comes_back() {
    simulate(2, &["a", "b", "c"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in names {
            clusters.push(found(&simulation, names, name, simulation.boot(name)).await);
        }
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
        }
        assert!(simulation.kill(&names[2]));
        clusters.pop();
        for (_, cluster) in &clusters {
            sees(cluster, &names[2..], MemberState::Down).await;
        }
        clusters.push(found(&simulation, names, &names[2], simulation.boot(&names[2])).await);
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
        }
        sleep(Duration::from_secs(30)).await;
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
            assert!(cluster.status().await.unreachable.is_empty());
        }
    });
}

#[test]
fn a_node_that_was_cut_off_comes_back_as_a_later_process_without_a_restart() {
    simulate(6, &["a", "b", "c"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in names {
            clusters.push(found(&simulation, names, name, simulation.boot(name)).await);
        }
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
        }
        let (node, _) = &clusters[2];
        let before = node.system().incarnation();
        simulation.partition(&names[2..]);
        sees(&clusters[0].1, &names[2..], MemberState::Down).await;
        simulation.weather(NetworkConfig::calm());
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
        }
        assert!(node.system().incarnation() > before, "the one before is dead for the others");
        for (other, _) in &clusters {
            assert!(other.system().quarantined().is_empty(), "{} talks with all", other.name());
        }
    });
}

#[test]
fn a_node_that_is_drained_gives_its_vote_away_and_leaves() {
    simulate(3, &["a", "b", "c", "d"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in &names[..3] {
            clusters.push(found(&simulation, &names[..3], name, simulation.boot(name)).await);
        }
        clusters.push(join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await);
        for (_, cluster) in &clusters {
            sees(cluster, names, MemberState::Up).await;
        }
        let running = clusters[0].1.remove("b").await;
        assert!(running.is_err(), "it runs");
        clusters[0].1.drain("b").await.expect("it runs");
        timeout(TIMEOUT, clusters[1].1.left()).await.expect("it has left");
        for (_, cluster) in &clusters {
            sees(cluster, &names[1..2], MemberState::Removed).await;
        }
        clusters[1].0.shutdown(Duration::from_secs(1)).await;
        let status = clusters[0].1.status().await;
        let voters = [&names[0], &names[2], &names[3]].map(PeerName::clone);
        assert_eq!((status.voters, status.unreachable.len()), (voters.into(), 0));
    });
}

#[test]
#[ignore = "slow"]
fn the_registers_of_a_cluster_outlive_its_founders() {
    simulate(7, &["a", "b", "c", "d", "e"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in &names[..2] {
            clusters.push(found(&simulation, &names[..2], name, simulation.boot(name)).await);
        }
        for name in &names[2..] {
            clusters.push(join(&simulation, name, &names[0], simulation.boot(name)).await);
        }
        let mut stores = Vec::new();
        for (node, cluster) in &clusters {
            let store = node.registers("default", ["a", "b"]).await.expect("it begins");
            cluster.entrust(&store);
            stores.push(store);
        }
        stores[4].put("k", "v").await.expect("the founders are there");
        for (node, cluster) in clusters.drain(..2) {
            cluster.drain(node.name().as_str()).await.expect("others are there");
            timeout(TIMEOUT, cluster.left()).await.expect("it has left");
            node.shutdown(Duration::from_secs(1)).await;
        }
        let read = stores[4].get("k").await.expect("others keep the registers now");
        assert_eq!(read.value, Some("v".into()));
        let kept_by_voters = async {
            loop {
                let voters = clusters[0].1.status().await.voters;
                let status = stores[2].status().await.expect("it runs");
                let members = status.members.iter().filter_map(|name| PeerName::new(name)).collect();
                if voters == members && !status.is_changing {
                    break;
                }
                sleep(Duration::from_millis(500)).await;
            }
        };
        timeout(TIMEOUT, kept_by_voters).await.expect("the voters keep them in the end");
    });
}

#[test]
fn a_node_finds_its_cluster_again_when_the_address_it_was_given_is_gone() {
    simulate(4, &["a", "b", "c", "d"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in &names[..3] {
            clusters.push(found(&simulation, &names[..3], name, simulation.boot(name)).await);
        }
        let (node, cluster) = join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await;
        sees(&cluster, names, MemberState::Up).await;
        // It writes down what it knows.
        sleep(Duration::from_secs(1)).await;
        drop((node, cluster));
        assert!(simulation.kill(&names[3]) && simulation.kill(&names[0]));
        sees(&clusters[1].1, &[names[0].clone(), names[3].clone()], MemberState::Down).await;
        let (_node, cluster) = join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await;
        sees(&cluster, &names[1..], MemberState::Up).await;
    });
}

#[test]
fn a_node_that_keeps_nothing_is_a_member_and_writes_the_map_also_after_its_holders_have_changed() {
    simulate(5, &["a", "b", "c", "d", "e"], |simulation| async move {
        let names = simulation.names();
        let mut clusters = Vec::new();
        for name in &names[..2] {
            clusters.push(found(&simulation, &names[..2], name, simulation.boot(name)).await);
        }
        clusters.push(join(&simulation, &names[2], &names[0], simulation.boot(&names[2])).await);
        clusters.push(join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await);
        let env = Env { disk: None, ..simulation.boot(&names[4]) };
        let (_node, cluster) = join(&simulation, &names[4], &names[0], env).await;
        sees(&cluster, names, MemberState::Up).await;
        for (node, cluster) in clusters.drain(..2) {
            cluster.drain(node.name().as_str()).await.expect("others are there");
            timeout(TIMEOUT, cluster.left()).await.expect("it has left");
            node.shutdown(Duration::from_secs(1)).await;
        }
        cluster.map().put(Put::new("k", "v"), Call::default()).await.expect("others hold the map now");
        assert_eq!(cluster.status().await.voters, [names[2].clone(), names[3].clone()].into());
    });
}

/// What the nodes of one run were told.
#[derive(Default)]
struct History {
    /// By number.
    views: RefCell<BTreeMap<u64, View>>,
    /// The last one of each process.
    seen: RefCell<BTreeMap<PeerName, View>>,
    /// The nodes that something happens to.
    victims: RefCell<BTreeSet<PeerName>>,
    /// How often a victim was down.
    downs: Cell<usize>,
    /// What was not as it has to be. A panic in the life of a node would end that, and not the test.
    breaches: RefCell<Vec<String>>,
}

impl History {
    fn note(&self, name: &PeerName, view: &View) {
        let mut views = self.views.borrow_mut();
        let known = views.entry(view.number).or_insert_with(|| {
            let down = view.members.iter().filter(|(_, member)| member.state == MemberState::Down);
            let down: BTreeSet<_> = down.map(|(name, _)| name.clone()).collect();
            let victims = self.victims.borrow();
            self.check(down.is_subset(&victims), || {
                format!("{down:?} are down, and something happened to {victims:?}")
            });
            self.downs.set(self.downs.get() + down.len());
            view.clone()
        });
        self.check(known == view, || format!("two views have the number {}", view.number));
        if let Some(before) = self.seen.borrow_mut().insert(name.clone(), view.clone()) {
            self.check(before.number <= view.number, || format!("{name} went back"));
        }
    }

    fn check(&self, is_so: bool, breach: impl FnOnce() -> String) {
        if !is_so {
            self.breaches.borrow_mut().push(breach());
        }
    }

    /// What each node knows.
    fn told(&self) -> String {
        let states = |view: &View| {
            let members =
                view.members.iter().map(|(name, member)| format!("{name} {}", member.state.as_str()));
            members.collect::<Vec<_>>().join(", ")
        };
        let seen = self.seen.borrow();
        let lines = seen.iter().map(|(name, view)| format!("{name} at {}: {}", view.number, states(view)));
        lines.collect::<Vec<_>>().join("\n")
    }

    fn all_are_up(&self, names: &[PeerName]) -> bool {
        let seen = self.seen.borrow();
        let is_up =
            |view: &View, name| view.members.get(name).is_some_and(|member| member.state == MemberState::Up);
        names
            .iter()
            .all(|name| seen.get(name).is_some_and(|view| names.iter().all(|other| is_up(view, other))))
    }
}

/// The life of one node, until it is killed. The first three are the founders.
fn live(simulation: &Simulation, book: &Rc<History>, name: &PeerName) {
    book.seen.borrow_mut().remove(name);
    let (inside, book, own) = (simulation.clone(), book.clone(), name.clone());
    simulation.start(name, move |env| async move {
        let names = inside.names();
        let (_node, cluster) = if names[..3].contains(&own) {
            found(&inside, &names[..3], &own, env).await
        } else {
            join(&inside, &own, &names[0], env).await
        };
        let mut views = cluster.views();
        loop {
            book.note(&own, &views.borrow_and_update());
            if views.changed().await.is_err() {
                return;
            }
        }
    });
}

/// Lets things happen to a third of the nodes at most, again and again. Gives how often one of them was down, and the longest time until all
/// were back.
fn storm(medium: Medium, seed: u64, rounds: usize) -> (usize, Duration) {
    let names = ["a", "b", "c", "d", "e", "f", "g"];
    let run = simulate_on(medium, seed, &names, |simulation| async move {
        let (names, book, mut chance) =
            (simulation.names(), Rc::<History>::default(), Prng::fork(seed, 0xC1));
        names.iter().for_each(|name| live(&simulation, &book, name));
        let back = async |limit: Duration| {
            let begun = Instant::now();
            while !book.all_are_up(names) {
                assert!(begun.elapsed() <= limit, "seed {seed}: not all are back:\n{}", book.told());
                sleep(Duration::from_millis(50)).await;
            }
            begun.elapsed()
        };
        back(TIMEOUT).await;
        let mut longest = Duration::ZERO;
        for _ in 0..rounds {
            let victims: BTreeSet<PeerName> =
                (0..names.len() / 3).filter_map(|_| chance.pick(names).cloned()).collect();
            book.victims.replace(victims.clone());
            let lasts = chance.duration(Duration::from_millis(500), Duration::from_secs(15));
            for victim in &victims {
                match chance.below(4) {
                    0 => drop(simulation.kill(victim)),
                    1 => simulation.pause(victim),
                    2 => {
                        disturb(&simulation, &mut chance, victim.clone(), Disturbance::Partition, lasts).await
                    }
                    _ => disturb(&simulation, &mut chance, victim.clone(), Disturbance::OneWay, lasts).await,
                }
            }
            sleep(lasts).await;
            simulation.weather(NetworkConfig::calm());
            for victim in &victims {
                if simulation.is_running(victim) {
                    simulation.resume(victim);
                } else {
                    live(&simulation, &book, victim);
                }
            }
            // A node that stood still learns of that when it goes on.
            sleep(Duration::from_millis(100)).await;
            longest = longest.max(back(Duration::from_secs(10)).await);
            // Some may still miss a node that was out of reach until a moment ago.
            sleep(Duration::from_secs(5)).await;
            back(Duration::from_secs(10)).await;
        }
        let breaches = book.breaches.borrow();
        assert!(breaches.is_empty(), "seed {seed}: {breaches:#?}");
        (book.downs.get(), longest)
    });
    run.value
}

#[test]
#[ignore = "slow"]
fn the_same_holds_over_quic_where_probes_are_datagrams() {
    let (downs, longest) = storm(Medium::Quic, 3, 4);
    assert!(downs > 0, "nothing happened to anybody");
    println!("{downs} times a node was down, all were back after {longest:?} at most");
}

#[test]
#[ignore = "slow"]
fn all_see_the_same_views_and_no_healthy_node_is_down_and_all_are_back_soon() {
    let runs: Vec<_> = crate::seeds::seeds_or(0..4).map(|seed| storm(Medium::Memory, seed, 6)).collect();
    let downs = runs.iter().map(|(downs, _)| downs).sum::<usize>();
    let longest = runs.iter().map(|(_, longest)| *longest).max().unwrap_or_default();
    println!(
        "{} clusters, {downs} times a node was down, all were back after {longest:?} at most",
        runs.len()
    );
    assert!(downs > 2 * runs.len(), "{runs:?}");
}
