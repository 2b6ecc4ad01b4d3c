//! Asks to a group of actors whose nodes die, pause or are cut off.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use synod::prelude::*;
use synod::sim::for_each_seed;
use synod_discovery::calls::{
    ActorClient, BalancerConfig, CallCause, CallOptions, Failure, Policy, ServiceClient, Strategy,
};
use tokio::time::sleep;

use super::nodes::{ms, on_one_node, start};
use crate::world::{NODES, VOTERS, run, seconds};

/// The numbers that any clerk has handled.
type Ledger = Arc<Mutex<Vec<u64>>>;

/// Answers with the name of its node. Zero makes the clerk panic.
#[derive(Clone, Wire, Serialize, Deserialize)]
#[wire(id = "calls.Book")]
struct Book(u64);

impl Message for Book {
    type Result = String;
}

interface!(Booking = "calls.booking" { Book });

#[derive(Remote)]
#[remote(Booking)]
struct Clerk {
    node: String,
    ledger: Ledger,
}

impl Actor for Clerk {
    type Context = Context<Self>;
}

impl Handler<Book> for Clerk {
    type Result = String;

    fn handle(&mut self, Book(number): Book, _: &mut Context<Self>) -> String {
        self.ledger.lock().push(number);
        assert_ne!(number, 0, "the test asks for this panic");
        self.node.clone()
    }
}

async fn add_clerk(node: &Node, name: &str, ledger: Ledger) -> Result<(), Box<dyn Error>> {
    let own = node.name().to_string();
    node.spawn(name, move || Clerk { node: own.clone(), ledger: ledger.clone() }).await?;
    Ok(node.join_group("clerks", &node.lookup::<Booking>(name).await?).await?)
}

/// Asks every 20 ms, and gives the answering node of each ask.
async fn traffic(clerks: &ActorClient<Booking>, numbers: std::ops::Range<u64>) -> Vec<Option<String>> {
    let first = numbers.start;
    let ask = async |number| {
        sleep(ms(20 * (number - first))).await;
        clerks.ask(Book(number)).await.ok()
    };
    join_all(numbers.map(ask)).await
}

#[test]
#[ignore = "slow"]
fn no_seed_handles_an_ask_twice_or_keeps_asking_a_lost_actor() {
    for_each_seed(0..3, |seed| {
        let ledger = Ledger::default();
        let shared = ledger.clone();
        let start_clerk = move |node| {
            let ledger = shared.clone();
            async move {
                let node = start(node).await?;
                // The caller's zone has no clerk, so it prefers none.
                if node.name().as_str() != "d" {
                    add_clerk(&node, "clerk", ledger).await?;
                }
                Ok(node)
            }
        };
        run(seed, &NODES[..4], start_clerk, async |cluster| {
            join_all(VOTERS.map(|name| cluster.node(name))).await;
            sleep(seconds(1)).await;
            let policy = Policy::default().balancer(BalancerConfig::new(Strategy::RoundRobin));
            let clerks = ActorClient::<Booking>::new(&cluster.node("d").await, "clerks", policy).unwrap();
            let nodes = |answers: &[Option<String>]| {
                answers
                    .iter()
                    .map(|node| node.as_deref().unwrap_or("-"))
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect::<String>()
            };
            assert_eq!(nodes(&traffic(&clerks, 1..50).await), "abc");

            match seed % 3 {
                0 => cluster.kill("c"),
                1 => cluster.pause("c"),
                _ => cluster.partition(&["c"]),
            }
            assert_eq!(nodes(&traffic(&clerks, 100..400).await[150..]), "ab");
            match seed % 3 {
                0 => cluster.restart("c"),
                1 => cluster.resume("c"),
                _ => cluster.heal(),
            }
            sleep(seconds(30)).await;
            assert_eq!(nodes(&traffic(&clerks, 400..500).await), "abc", "{}", clerks.explain());
        });
        let handled = ledger.lock();
        assert_eq!(handled.iter().collect::<BTreeSet<_>>().len(), handled.len());
    });
}

#[test]
fn a_message_that_makes_an_actor_panic_goes_to_no_other() {
    on_one_node(async |node, _| {
        let ledger = Ledger::default();
        for name in ["one", "other"] {
            add_clerk(&node, name, ledger.clone()).await.unwrap();
        }
        sleep(ms(500)).await;
        let clerks = ActorClient::<Booking>::new(&node, "clerks", Policy::default()).unwrap();
        let ask = async move { clerks.ask_with(CallOptions::new().repeatable(), Book(0)).await };
        let error = tokio::spawn(ask).await.unwrap().unwrap_err();
        assert_eq!((error.cause, error.error), (CallCause::Failed, Some(AskError::unknown(Cause::Panicked))));
        assert_eq!(*ledger.lock(), [0]);

        let by_address = ServiceClient::new(&node, "clerks", Policy::default()).unwrap();
        let error = by_address.call(async |_| Ok::<_, Failure<String>>(())).await;
        assert_eq!(error.unwrap_err().cause, CallCause::NoMatch);
    });
}

/// An earlier version of the clerk's interface, without `Book`.
mod earlier {
    use synod::prelude::*;

    #[derive(Wire, Serialize, Deserialize)]
    #[wire(id = "calls.Wave")]
    pub(super) struct Wave;

    impl Message for Wave {
        type Result = ();
    }

    interface!(pub(super) Waving = "calls.booking" { Wave });

    #[derive(Default, Remote)]
    #[remote(Waving)]
    pub(super) struct Clerk;

    impl Actor for Clerk {
        type Context = Context<Self>;
    }

    impl Handler<Wave> for Clerk {
        type Result = ();

        fn handle(&mut self, _: Wave, _: &mut Context<Self>) {}
    }
}

#[test]
fn an_actor_of_a_version_without_the_message_is_passed_over_and_ejected() {
    run(1, &VOTERS, start, async |cluster| {
        let [caller, old, new] = [cluster.node("a").await, cluster.node("b").await, cluster.node("c").await];
        old.spawn("clerk", earlier::Clerk::default).await.unwrap();
        old.join_group("clerks", &old.lookup::<earlier::Waving>("clerk").await.unwrap()).await.unwrap();
        add_clerk(&new, "new", Ledger::default()).await.unwrap();
        sleep(seconds(1)).await;
        let policy = Policy::default().balancer(BalancerConfig::new(Strategy::RoundRobin));
        let clerks = ActorClient::<Booking>::new(&caller, "clerks", policy).unwrap();
        assert_eq!(traffic(&clerks, 1..31).await, vec![Some("c".to_owned()); 30]);
        assert!(clerks.explain().to_string().contains("ejected"), "{}", clerks.explain());
    });
}
