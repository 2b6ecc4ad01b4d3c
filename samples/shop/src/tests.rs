//! Tests of single entities without a node, and of the whole shop in simulation.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod_app::prelude::*;
use synod_app::synod::services::entities::TestEntity;
use synod_app::synod::sim::{SimCluster, for_each_seed};

use crate::entities::{Order, Phase, Refusal, Stock, User};
use crate::{app, check_out};

fn refused<T>(reason: &str) -> Result<T, Refusal> {
    Err(Refusal(reason.to_owned()))
}

/// Ada's order of an apple and a pear for 3 each, whose checkout has begun.
fn order_in_checkout() -> Result<TestEntity<Order>, AskError> {
    let mut order = TestEntity::<Order>::new("o");
    order.call(|it| it.create("ada", vec!["apple".into(), "pear".into()], 3))?.unwrap();
    assert_eq!(order.call(|it| it.checkout())?, Ok(0));
    assert_eq!(order.take_sent(), [User::at("ada").charge("o", 6).into()]);
    Ok(order)
}

#[test]
fn stock_never_becomes_negative_and_refuses_to_overflow() -> Result<(), AskError> {
    let mut stock = TestEntity::<Stock>::new("apple");
    assert_eq!(stock.call(|it| it.add(1))?, refused("there is no such item"));
    stock.call(|it| it.create(3, 2))?;
    assert_eq!(stock.call(|it| it.subtract(3))?, refused("there is too little stock"));
    assert_eq!(stock.call(|it| it.add(u64::MAX))?, refused("the stock would overflow"));
    stock.call(|it| it.reserve("o", 2))?;
    assert_eq!(stock.take_sent(), [Order::at("o").step_ended(Ok(())).into()]);
    assert_eq!(stock.call(|it| it.add(u64::MAX))?, Ok(()));
    stock.call(|it| it.release("o", 2))?;
    stock.restart().unwrap();
    assert_eq!(stock.call(|it| it.find())?, Ok((u128::from(u64::MAX) + 2, 3)));
    Ok(())
}

#[test]
fn a_charge_beyond_the_credit_takes_nothing() -> Result<(), AskError> {
    let mut user = TestEntity::<User>::new("ada");
    user.call(|it| it.create(5))?;
    user.call(|it| it.charge("o", 6))?;
    let reply = Order::at("o").step_ended(refused("the user has too little credit"));
    assert_eq!(user.take_sent(), [reply.into()]);
    assert_eq!(user.call(|it| it.credit())?, Ok(5));
    Ok(())
}

#[test]
fn an_order_is_charged_once_however_often_it_is_checked_out() -> Result<(), AskError> {
    let mut order = order_in_checkout()?;
    assert_eq!(order.call(|it| it.add_item("fig", 1, 1))?, refused("the order is not open any more"));
    for _ in 0..3 {
        order.call(|it| it.checkout())?.unwrap();
        order.restart().unwrap();
        order.call(|it| it.step_ended(Ok(())))?;
    }
    order.call(|it| it.checkout())?.unwrap();
    let reserved = ["apple", "pear"].map(|item| Stock::at(item).reserve("o", 1).into());
    assert_eq!(order.take_sent(), reserved);
    assert_eq!(order.state().phase, Phase::Paid);
    Ok(())
}

#[test]
fn a_checkout_fails_only_after_everything_is_given_back() -> Result<(), AskError> {
    let mut order = order_in_checkout()?;
    for reply in [Ok(()), Ok(()), refused("no pears"), Ok(())] {
        order.call(|it| it.step_ended(reply))?;
        assert_eq!(order.state().failures, 0);
    }
    let undone = [Stock::at("apple").release("o", 1).into(), User::at("ada").refund("o", 6).into()];
    assert_eq!(order.take_sent()[2..], undone);
    order.call(|it| it.step_ended(Ok(())))?;
    assert_eq!(order.state().refusal, Some(Refusal("no pears".into())));
    assert_eq!(order.call(|it| it.checkout())?, Ok(1));
    assert_eq!(order.take_sent(), [User::at("ada").charge("o", 6).into()]);
    Ok(())
}

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const USERS: u32 = 1000;
const PIECES: u64 = 100;
const DEADLINE: Duration = Duration::from_secs(60);

/// `SYNOD_SEEDS=0..20` runs other seeds.
#[test]
fn no_seed_sells_more_than_there_is() {
    for_each_seed(0..1, |seed| {
        SimCluster::run(
            seed,
            &NODES,
            |boot| app().start_simulated(boot, ""),
            async |cluster| {
                fill(&cluster.node("n1").await).await;
                let answered = Cell::new(0);
                // Every tenth order is checked out twice at the same time.
                let buyers = (0..USERS).chain((0..USERS).step_by(10)).map(async |user| {
                    cluster.sleep(Duration::from_millis(4) * user).await;
                    let paid = buy(&cluster, user).await;
                    answered.set(answered.get() + 1);
                    (user, paid)
                });
                let faults = async {
                    while answered.get() < 20 {
                        cluster.sleep(Duration::from_millis(1)).await;
                    }
                    let victim = NODES[seed as usize % NODES.len()];
                    cluster.kill(victim);
                    assert!(answered.get() < PIECES, "the node dies while pieces are left");
                    cluster.sleep(Duration::from_secs(1)).await;
                    cluster.restart(victim);
                    cluster.disturb(Duration::from_secs(10)).await;
                };
                let (answers, ()) = join(join_all(buyers), faults).await;
                audit(&cluster.any_node().await, &answers).await;
            },
        );
    });
}

/// Creates one item, and users with one credit and an order for one piece each.
async fn fill(node: &Node) {
    node.entities_of::<Stock>().unwrap().get("ticket").create(1, PIECES).deadline(DEADLINE).await.unwrap();
    let (users, orders) = (node.entities_of::<User>().unwrap(), node.entities_of::<Order>().unwrap());
    join_all((0..USERS).map(async |user| {
        let id = user.to_string();
        users.get(&id).create(1).deadline(DEADLINE).await.unwrap();
        orders.get(&id).create(&id, vec!["ticket".into()], 1).deadline(DEADLINE).await.unwrap().unwrap();
    }))
    .await;
}

/// Checks out at any node until the outcome is known.
async fn buy(cluster: &SimCluster, user: u32) -> bool {
    loop {
        match check_out(&cluster.any_node().await, &user.to_string()).await {
            Ok(outcome) => return outcome.is_ok(),
            Err(_) => cluster.sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn audit(node: &Node, answers: &[(u32, bool)]) {
    let (users, orders) = (node.entities_of::<User>().unwrap(), node.entities_of::<Order>().unwrap());
    join_all(answers.iter().map(async |(user, paid)| {
        let id = user.to_string();
        let order = orders.get(&id).find().deadline(DEADLINE).await.unwrap().unwrap();
        let credit = users.get(&id).credit().deadline(DEADLINE).await.unwrap().unwrap();
        assert_eq!(
            (order.phase, credit),
            if *paid { (Phase::Paid, 0) } else { (Phase::Open, 1) },
            "user {id}"
        );
    }))
    .await;
    let sold = answers[..USERS as usize].iter().filter(|(_, paid)| *paid).count();
    let stock = node.entities_of::<Stock>().unwrap().get("ticket").find().deadline(DEADLINE).await.unwrap();
    assert_eq!((sold as u64, stock), (PIECES, Ok((0, 1))));
}
