//! State machines, queues and caches refuse what they could not read again.

use std::io::{self, Read};
use std::net::IpAddr;
use std::time::Duration;

use serde_json::{Value, json};
use synod::Node;
use synod::prelude::*;
use synod::services::caches::CacheOptions;
use synod::services::members::Cluster;
use synod::services::queues::SenderOptions;
use synod::sim::simulate;

use crate::setup::start;

const DEADLINE: Duration = Duration::from_secs(10);

/// Serde writes the address as bytes, and reads it as a text.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Peer {
    At { address: IpAddr },
}

const PEER: Peer = Peer::At { address: IpAddr::V4(std::net::Ipv4Addr::LOCALHOST) };

fn tree(levels: usize) -> Value {
    (0..levels).fold(Value::Null, |inner, _| json!([inner]))
}

#[derive(Serialize, Deserialize)]
enum Edit {
    Nest(usize),
    Meet(Peer),
}

/// Its snapshots are JSON. The second version also counts its edits.
#[derive(Default, Serialize, Deserialize)]
struct Document<Edits> {
    tree: Value,
    #[serde(flatten)]
    edits: Edits,
}

#[derive(Default, Serialize, Deserialize)]
struct Uncounted {}

#[derive(Default, Serialize, Deserialize)]
struct Counted {
    #[serde(default)]
    edits: u32,
}

trait Version: Serialize + serde::de::DeserializeOwned + Send + Sync + 'static {
    fn count(&mut self) -> u32 {
        0
    }
}

impl Version for Uncounted {}

impl Version for Counted {
    fn count(&mut self) -> u32 {
        self.edits += 1;
        self.edits
    }
}

impl<V: Version> StateMachine for Document<V> {
    const VERIFIES_SNAPSHOTS: bool = true;
    type Command = Edit;
    type Reply = u32;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Applied, edit: Edit) -> u32 {
        if let Edit::Nest(levels) = edit {
            self.tree = tree(levels);
        }
        self.edits.count()
    }

    fn admit(_: &[u8]) -> Result<(), synod::services::Objection> {
        Ok(())
    }

    fn query(&self, (): ()) {}

    fn snapshot(&self) -> Frozen {
        let json = serde_json::to_vec(self);
        Frozen::new(move |writer| writer.write_all(&json?))
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        Ok(serde_json::from_reader(reader)?)
    }
}

async fn restart(simulation: &Simulation) -> Node {
    let name = &simulation.names()[0];
    simulation.kill(name);
    start(simulation, name, simulation.boot(name)).await
}

async fn document<V: Version + Default>(simulation: &Simulation) -> (Node, Replicated<Document<V>>) {
    let node = restart(simulation).await;
    let document = node.replicated("document", ["a"], Document::default()).await.expect("it starts");
    (node, document)
}

#[test]
fn a_state_machine_stores_no_command_and_no_snapshot_that_it_cannot_read() {
    simulate(1, &["a"], |simulation| async move {
        let (_node, before) = document::<Counted>(&simulation).await;
        let error = before.execute(&Edit::Meet(PEER), DEADLINE).await.unwrap_err();
        assert!(error.to_string().contains("does not read back"), "{error}");
        assert_eq!(before.execute(&Edit::Nest(200), DEADLINE).await, Ok(1));
        before.snapshot().await.unwrap_err();
        let (_node, after) = document::<Counted>(&simulation).await;
        assert_eq!(after.execute(&Edit::Nest(1), DEADLINE).await, Ok(2));
        after.snapshot().await.unwrap();
    });
}

#[test]
fn a_roll_back_of_a_state_machine_keeps_the_snapshot_that_it_does_not_know() {
    simulate(2, &["a"], |simulation| async move {
        let (_node, second) = document::<Counted>(&simulation).await;
        assert_eq!(second.execute(&Edit::Nest(1), DEADLINE).await, Ok(1));
        second.snapshot().await.unwrap();
        let (_node, first) = document::<Uncounted>(&simulation).await;
        first.execute(&Edit::Nest(2), DEADLINE).await.unwrap();
        first.snapshot().await.unwrap_err();
        let (_node, second) = document::<Counted>(&simulation).await;
        assert_eq!(second.execute(&Edit::Nest(3), DEADLINE).await, Ok(3));
        second.snapshot().await.unwrap();
    });
}

#[test]
fn queues_and_caches_take_no_value_that_does_not_read_back() {
    simulate(3, &["a"], |simulation| async move {
        let (node, options) = (restart(&simulation).await, SenderOptions::in_order().durable());
        Cluster::found(&node, ["a"]).await.unwrap();
        let trees = node.reliable_sender::<Value>("trees", options).await.unwrap();
        trees.send(tree(64)).await.unwrap();
        let peers = node.reliable_sender::<Peer>("peers", options).await.unwrap().verified();
        let cache = node.cache::<u32, Peer>("peers", CacheOptions::default()).unwrap();
        cache.ready().await.unwrap();
        let errors = [
            trees.send(tree(65)).await.unwrap_err().to_string(),
            peers.send(PEER).await.unwrap_err().to_string(),
            cache.insert(1, PEER).await.unwrap_err().to_string(),
        ];
        assert!(errors.iter().all(|error| error.contains("does not read back")), "{errors:?}");
        assert!(matches!(cache.get(&1).await, Ok(None)));
    });
}
