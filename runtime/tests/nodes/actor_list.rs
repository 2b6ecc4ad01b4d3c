//! The list of a node's actors: the five built-in roles, the program's actors, and the limit.

use std::error::Error;
use std::time::Duration;

use synod::node::LogOptions;
use synod::prelude::*;
use synod::services::ActorList;
use synod::sim::{Boot, SimCluster};
use tokio::time::sleep;

use crate::entities::ledger::{Ledger, Ledgers};

#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.listed.Fail")]
struct Fail;

interface!(Clerks = "test.listed" { Fail });

#[derive(Remote)]
#[remote(Clerks)]
struct Clerk;

impl Actor for Clerk {
    type Context = Context<Self>;
}

impl Handler<Fail> for Clerk {
    type Result = ();

    fn handle(&mut self, _: Fail, _: &mut Context<Self>) {
        panic!("on purpose");
    }
}

async fn member(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().log(LogOptions::sim()).start().await?;
    Cluster::found(&node, ["a"]).await?;
    node.registers("seats", ["a"]).await?;
    node.byte_cache("prices", CacheOptions::default())?;
    let options = EntityOptions { shards: 2, ..EntityOptions::default() };
    node.host_pool("stock", ["a"], Kinds::default().with::<Ledger, Ledgers>("ledger"), options).await?;
    Ok(node)
}

fn rows(list: &ActorList) -> Vec<String> {
    list.actors.iter().map(|it| format!("{}: {}: {}", it.role, it.name, it.state)).collect()
}

#[test]
fn the_five_roles_stand_before_the_actors_of_the_program() {
    SimCluster::run(1, &["a"], member, async |cluster| {
        let node: Node = cluster.node("a").await;
        node.spawn("desk", || Clerk).await.unwrap();
        node.system().spawn_anonymous(|| Clerk).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        let list = node.list_actors(10).await;
        let expected = [
            "Raft: kv: leader",
            "Paxos: seats: voter",
            "failure detector: members: running",
            "cache: prices: running",
            "shard: stock: leads 2 of 2 here",
            "program: desk: running",
        ];
        assert_eq!(rows(&list), expected);
        assert_eq!((list.total, list.unnamed, list.actors[5].queued), (6, 1, Some(0)));
        assert!(list.actors[5].type_name.as_ref().unwrap().ends_with("::Clerk"));
    });
}

#[test]
fn the_limit_keeps_failed_actors_and_all_are_counted() {
    simulate(1, &["a"], |simulation| async move {
        let env = simulation.boot(&simulation.names()[0]);
        let node = Node::builder("test", "a").env(env).start().await.unwrap();
        // More than the registry reads under one lock.
        for number in (0..300).rev() {
            node.spawn(format!("desk-{number}"), || Clerk).await.unwrap();
        }
        let weak = node.spawn("weak", || Clerk).await.unwrap().reference::<Clerks>();
        for _ in 0..40 {
            weak.ask(Fail).await.unwrap_err();
        }
        let list = node.list_actors(2).await;
        let expected =
            ["program: weak: has ended (panicked), and does not restart", "program: desk-0: running"];
        assert_eq!(rows(&list), expected);
        assert_eq!(list.total, 301);
    });
}
