//! The sample's money while nodes fail. `browser.test.js` tests the page and the routes.

#[path = "../src/lot.rs"]
mod lot;
#[path = "../src/user.rs"]
mod user;

use std::cell::RefCell;
use std::time::Duration;

use lot::{Item, Lot};
use synod::services::entities::{Principal, TestEntity};
use synod::sim::{SimCluster, for_each_seed};
use synod_app::prelude::*;
use user::{User, WELCOME_EUROS};

const USERS: [&str; 3] = ["seller", "ann", "bob"];
const SECOND: Duration = Duration::from_secs(1);

#[test]
#[ignore = "slow"]
fn the_sum_of_money_stays_the_same_while_nodes_fail() {
    for_each_seed(0..1, |seed| {
        let start = |boot| app().start_simulated(boot, "");
        SimCluster::run(seed, &["n1", "n2", "n3"], start, async |cluster| {
            open(&cluster.any_node().await).await;
            let accepted = RefCell::new(Vec::new());
            // Both bid at the same moments, so that one often reads a price that is about to change.
            let bidding = async {
                for round in 1..=8 {
                    let bid_as = async |name: &str, euros| {
                        if bid(&cluster, name, euros).await {
                            accepted.borrow_mut().push((euros, name.to_owned()));
                        }
                    };
                    tokio::join!(bid_as("ann", round * 100 + 1), bid_as("bob", round * 100 + round % 3));
                    balances(&cluster).await;
                    cluster.sleep(SECOND).await;
                }
            };
            tokio::join!(bidding, cluster.disturb(12 * SECOND));
            assert!(!bid(&cluster, "ann", WELCOME_EUROS + 1).await && !bid(&cluster, "seller", 2000).await);

            let vase = cluster.any_node().await.entities_of::<Lot>().unwrap().get("vase");
            while !matches!(vase.show().await, Ok(Ok(listing)) if listing.is_paid) {
                cluster.sleep(SECOND).await;
            }
            assert!(!bid(&cluster, "ann", 3000).await, "the lot is closed");
            let mut accepted = accepted.into_inner();
            accepted.sort();
            assert_eq!(vase.bids().await.unwrap().rows, accepted);
            let (price, buyer) = accepted.last().unwrap();
            let expected = USERS.map(|name| match name {
                "seller" => WELCOME_EUROS + price,
                _ if name == buyer => WELCOME_EUROS - price,
                _ => WELCOME_EUROS,
            });
            assert_eq!(balances(&cluster).await, expected.map(u64::from));
        });
    });
}

/// The first version of a user.
#[derive(Default, Serialize, Deserialize)]
struct EarlierUser {
    name: Option<String>,
    euros: u64,
}

#[entity("user")]
impl EarlierUser {
    fn apply(&mut self, next: EarlierUser) {
        *self = next;
    }

    pub(crate) fn save(user: &mut Live<Self>, name: String, euros: u64) {
        user.persist(Self { name: Some(name), euros });
    }
}

#[test]
fn a_user_of_the_first_version_keeps_name_and_money() {
    for events in [1, 101] {
        let (mut earlier, mut user) = (TestEntity::<EarlierUser>::new("ann"), TestEntity::<User>::new("ann"));
        (1..=events).for_each(|euros| earlier.call(|it| it.save("Ann", euros)).unwrap());
        user.restore(&earlier.stored()).unwrap();
        user.call(|it| it.deposit(5)).unwrap();
        user.restart().unwrap();
        assert_eq!((user.state().name.as_deref(), user.state().euros), (Some("Ann"), events + 5));
    }
}

fn app() -> App {
    let app = App::new("auction").entity::<User>().entity::<Lot>();
    app.shards(3)
}

fn caller(name: &str) -> Principal {
    Principal::new("test", name)
}

async fn open(node: &Node) {
    for name in USERS {
        node.entities_of::<User>().unwrap().get(caller(name).id()).join(name).run("join").await.unwrap();
    }
    let item = Item { title: "Vase".to_owned(), seconds: 50, ..Item::default() };
    node.entities_of::<Lot>().unwrap().get("vase").offer(caller("seller"), item).await.unwrap().unwrap();
}

/// Repeats a bid until it is accepted or refused, as the page does.
async fn bid(cluster: &SimCluster, name: &str, euros: u32) -> bool {
    let key = format!("{name}-{euros}");
    loop {
        let vase = cluster.any_node().await.entities_of::<Lot>().unwrap().get("vase");
        tokio::select! {
            biased;
            result = vase.bid(caller(name), euros).run(&key) => match result {
                Ok(()) => return true,
                Err(WorkflowError::Failed(_)) => return false,
                Err(_) => cluster.sleep(SECOND / 10).await,
            },
            () = cluster.sleep(3 * SECOND) => {}
        }
    }
}

/// Reads all money in one transaction, and checks its sum.
async fn balances(cluster: &SimCluster) -> Vec<u64> {
    loop {
        let users = Vec::from(USERS.map(|name| User::at(caller(name).id()).profile()));
        if let Ok((users, Ok(lot))) = cluster.any_node().await.transact((users, Lot::at("vase").show())).await
        {
            let euros: Vec<u64> = users.iter().map(|user| user.euros).collect();
            let held = if lot.is_paid { 0 } else { lot.price };
            assert_eq!(euros.iter().sum::<u64>() + u64::from(held), 3 * u64::from(WELCOME_EUROS));
            return euros;
        }
        cluster.sleep(SECOND / 10).await;
    }
}
