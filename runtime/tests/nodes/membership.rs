//! Groups whose members were configured at different times, and a version that cannot read what an earlier one committed.

use std::io::{self, Read};
use std::time::Duration;

use synod::internal::wire::address::node_id;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::services::replicated::{Change, Unfit};

const NODES: [&str; 5] = ["a", "b", "c", "d", "e"];
const PORT: u16 = 7400;
const DEADLINE: Duration = Duration::from_secs(5);

/// Two versions of a program: the second one has changed the form of its command.
macro_rules! version {
    ($state:ident, $command:ident { $($field:ident : $type:ty),* }) => {
        #[derive(Serialize, Deserialize)]
        struct $command {
            $($field: $type),*
        }

        #[derive(Default)]
        struct $state(u64);

        impl StateMachine for $state {
            type Command = $command;
            type Reply = u64;
            type Query = ();
            type Answer = u64;

            fn apply(&mut self, _at: Applied, command: $command) -> u64 {
                self.0 += command.n;
                self.0
            }

            fn query(&self, (): ()) -> u64 {
                self.0
            }

            fn snapshot(&self) -> Frozen {
                let total = self.0;
                Frozen::new(move |writer| writer.write_all(&total.to_le_bytes()))
            }

            fn restore(reader: &mut dyn Read) -> io::Result<Self> {
                let mut total = [0; 8];
                reader.read_exact(&mut total)?;
                Ok(Self(u64::from_le_bytes(total)))
            }
        }
    };
}
version!(Old, Add { n: u64 });
version!(New, AddBy { n: u64, by: String });

/// A node that was told of these peers.
async fn start(simulation: &Simulation, name: &str, peers: &[&str]) -> Node {
    let own = PeerName::new(name).unwrap();
    let mut builder = Node::builder("f", name)
        .log(LogOptions::sim())
        .env(simulation.boot(&own))
        .open_to_clients("x")
        .bind(([0, 0, 0, 0], PORT).into());
    for peer in peers.iter().filter(|peer| **peer != name) {
        builder = builder.peer(peer, simulation.endpoint(&PeerName::new(peer).unwrap(), PORT)).unwrap();
    }
    builder.start().await.unwrap()
}

fn ids(names: &[&str]) -> std::collections::BTreeSet<NodeId> {
    names.iter().map(|name| node_id(&PeerName::new(name).unwrap())).collect()
}

fn voters(names: &[&str]) -> Change {
    Change { voters: ids(names), ..Change::default() }
}

/// Three founders, and two that come later and were told of some of them only.
async fn grown(simulation: &Simulation, told: &[&str]) -> Vec<Replicated<Old>> {
    let founders = Group::of(&NODES[..3]);
    let mut replicas = Vec::new();
    for name in &NODES[..3] {
        let node = start(simulation, name, &NODES[..3]).await;
        replicas.push(node.replicated_by("x", &founders, Old::default()).await.unwrap());
    }
    for name in &NODES[3..] {
        let node = start(simulation, name, told).await;
        let group = founders.clone().others([name]);
        replicas.push(node.replicated_by("x", &group, Old::default()).await.unwrap());
    }
    replicas
}

#[test]
fn members_find_each_other_that_nobody_has_told_of_each_other() {
    for seed in 0..4 {
        simulate(seed, &NODES, |simulation| async move {
            let replicas = grown(&simulation, &["a"]).await;
            // At once: the group is a moment old.
            replicas[0].change_members(&voters(&NODES), 4 * DEADLINE).await.unwrap();
            for leader in ["d", "e"] {
                let leader = node_id(&PeerName::new(leader).unwrap());
                replicas[0].transfer(Some(leader), DEADLINE).await.unwrap();
                for replica in &replicas {
                    replica.execute(&Add { n: 1 }, DEADLINE).await.unwrap();
                }
            }
            assert_eq!(replicas[1].query(&(), DEADLINE).await.unwrap().0, 10);
            assert_eq!(replicas[1].name_of(*ids(&["e"]).first().unwrap()), PeerName::new("e"));
        });
    }
}

#[test]
fn a_client_finds_a_leader_that_came_later_than_it() {
    let names = [&NODES[..], &["app"]].concat();
    simulate(1, &names, |simulation| async move {
        let replicas = grown(&simulation, &["a"]).await;
        let name = PeerName::new("app").unwrap();
        let mut client = Node::client("f", "app").env(simulation.boot(&name));
        for node in &simulation.names()[..3] {
            client = client.peer(node.as_str(), simulation.endpoint(node, PORT)).unwrap();
        }
        let client = client.start().await.unwrap().remote::<Old>("x", &NODES[..3]).unwrap();
        assert_eq!(client.execute(&Add { n: 1 }, DEADLINE).await, Ok(1));
        replicas[0].change_members(&voters(&["a", "d", "e"]), 4 * DEADLINE).await.unwrap();
        replicas[0].transfer(ids(&["d"]).pop_first(), DEADLINE).await.unwrap();
        assert_eq!(client.execute(&Add { n: 1 }, DEADLINE).await, Ok(2));
    });
}

#[test]
fn nobody_gets_a_vote_whom_another_voter_does_not_reach() {
    simulate(1, &NODES[..3], |simulation| async move {
        let founders = Group::of(["a", "b"]);
        let mut replicas = Vec::new();
        // To b and c, each of the two is where nobody listens.
        for (own, ports) in [("a", [PORT, PORT, PORT]), ("b", [PORT, PORT, 1]), ("c", [PORT, 1, PORT])] {
            let name = PeerName::new(own).unwrap();
            let builder = Node::builder("f", own).log(LogOptions::sim()).env(simulation.boot(&name));
            let mut builder = builder.bind(([0, 0, 0, 0], PORT).into());
            for (peer, port) in simulation.names().iter().zip(ports).filter(|(peer, _)| **peer != name) {
                builder = builder.peer(peer.as_str(), simulation.endpoint(peer, port)).unwrap();
            }
            let group = founders.clone().others([own].into_iter().filter(|own| *own == "c"));
            let node = builder.start().await.unwrap();
            replicas.push(node.replicated_by("x", &group, Old::default()).await.unwrap());
        }
        replicas[0].execute(&Add { n: 1 }, DEADLINE).await.unwrap();
        let refused = replicas[0].change_members(&voters(&NODES[..3]), 4 * DEADLINE).await.unwrap_err();
        let unfit = Unfit::OutOfReach { name: "c".into(), from: "b".into() };
        assert_eq!(refused, ReplicaError::not_executed(ReplicaCause::Members(unfit)));
        assert_eq!(replicas[0].status().await.unwrap().voters, ids(&NODES[..2]));
    });
}

#[test]
fn a_minority_says_whom_it_does_not_reach() {
    simulate(1, &NODES, |simulation| async move {
        let replicas = grown(&simulation, &["a"]).await;
        replicas[0].execute(&Add { n: 1 }, DEADLINE).await.unwrap();
        for gone in ["b", "c"] {
            simulation.kill(&PeerName::new(gone).unwrap());
        }
        actix::clock::sleep(DEADLINE).await;
        let refused = replicas[0].execute(&Add { n: 1 }, DEADLINE).await.unwrap_err().to_string();
        assert!(refused.ends_with("no majority can be reached; there is no link to b, c"), "{refused}");
    });
}

#[test]
fn a_version_that_cannot_read_the_log_adds_nothing_to_it() {
    for seed in 0..8 {
        let total = simulate(seed, &NODES[..1], |simulation| async move {
            let name = simulation.names()[0].clone();
            let node = start(&simulation, "a", &[]).await;
            let replica = node.replicated("x", ["a"], Old::default()).await.unwrap();
            replica.execute(&Add { n: 1 }, DEADLINE).await.unwrap();
            simulation.kill(&name);
            let node = start(&simulation, "a", &[]).await;
            let wrong = node.replicated("x", ["a"], New::default()).await.unwrap();
            let refused = wrong.execute_unsessioned(&AddBy { n: 1, by: "me".into() }, DEADLINE).await;
            assert!(refused.is_err(), "seed {seed}: {refused:?}");
            simulation.kill(&name);
            let node = start(&simulation, "a", &[]).await;
            let replica = node.replicated("x", ["a"], Old::default()).await.unwrap();
            replica.execute(&Add { n: 1 }, DEADLINE).await
        });
        assert_eq!(total.value, Ok(2), "seed {seed}: the version that worked before");
    }
}
