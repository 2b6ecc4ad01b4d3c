//! The names of actors on a node that takes a later incarnation.

use std::time::Duration;

use synod::node::LogOptions;
use synod::prelude::*;
use synod::services::kv::{KeyValue, Range};
use synod::services::members::Cluster;
use synod::services::names::{Choice, NamedActors};
use synod::sim::simulate;
use tokio::time::{sleep, timeout};

#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.Knock")]
struct Knock;

interface!(Door = "test.door" { Knock });

#[derive(Remote)]
#[remote(Door)]
struct Porter;

impl Actor for Porter {
    type Context = Context<Self>;
}

impl Handler<Knock> for Porter {
    type Result = ();

    fn handle(&mut self, _: Knock, _: &mut Context<Self>) {}
}

#[test]
fn names_follow_an_actor_whose_process_takes_a_later_incarnation() {
    simulate(1, &["a"], |simulation| async move {
        let env = simulation.boot(&simulation.names()[0]);
        let node = Node::builder("test", "a").env(env).log(LogOptions::sim()).start().await.unwrap();
        let map = node.kv("kv", ["a"]).await.unwrap();
        Cluster::start(&node, map).await.unwrap();
        let porter = node.spawn("porter", || Porter).await.unwrap().reference::<Door>();
        node.register("door", &porter).await.unwrap();
        node.join_group("doors", &porter).await.unwrap();
        let names = node.names().unwrap();
        let (one, group) =
            (names.actor::<Door>("door").await.unwrap(), names.group::<Door>("doors").await.unwrap());

        let later = node.system().incarnation() + 1;
        node.system().core.present.renew(later);
        // References to the actors of this process follow it by themselves: those that were read anew know it as well.
        let answers = async |actors: &NamedActors<Door>| {
            while actors.ask(Choice::Random, Knock, Duration::from_secs(1)).await.is_err() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(5), async {
            for key in ["synod/names/actors/door", "synod/names/groups/doors/"] {
                let range = || Range { prefix: key.to_owned(), after: None, limit: 9 };
                let is_later = |row: &KeyValue| row.value.starts_with(format!("a {later} ").as_bytes());
                let map = node.cluster().unwrap().map().clone();
                while !map.range(range(), Default::default()).await.unwrap().value.iter().any(is_later) {
                    sleep(Duration::from_millis(10)).await;
                }
            }
            answers(&one).await;
            answers(&group).await;
        })
        .await
        .expect("the rows are written again");
        node.join_group("doors", &porter).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(group.present().len(), 1, "it is in the group once");
        assert!(node.leave_group("doors", &porter) && node.unregister("door"));
    });
}
