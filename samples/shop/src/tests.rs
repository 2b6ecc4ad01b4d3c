//! Tests of single entities without a node, and of the whole shop in simulation.

mod costs;
mod one_shard;
mod paths;
mod refusals;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::synod::services::entities::TestEntity;
use synod_app::synod::sim::{SimCluster, for_each_seed};

use crate::app;
use crate::entities::{Order, OrderCheckout, OrderEvent, Phase, Refusal, Stock, User};
use crate::settings::Settings;

fn refused<T>(reason: &str) -> Result<T, Refusal> {
    Err(Refusal(reason.to_owned()))
}

#[test]
fn nine_of_ten_stored_fields_are_traced() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    app(SHARDS).assert_schema(&file);
    synod_testkit::assert_mostly_traced("shop", &["order", "stock", "user"], &file);
}

#[test]
fn stock_never_becomes_negative_and_refuses_to_overflow() -> Result<(), AskError> {
    let mut stock = TestEntity::<Stock>::new("apple");
    assert_eq!(stock.call(|it| it.add(1))?, refused("there is no such item"));
    stock.call(|it| it.create(3, 2))?;
    assert_eq!(stock.call(|it| it.subtract(3))?, refused("there is too little stock"));
    assert_eq!(stock.call(|it| it.add(u64::MAX))?, refused("the stock would overflow"));
    assert_eq!(stock.call(|it| it.subtract(2))?, Ok(()));
    assert_eq!(stock.call(|it| it.add(u64::MAX))?, Ok(()));
    stock.call(|it| it.put_back(2))?;
    stock.restart().unwrap();
    assert_eq!(stock.call(|it| it.find())?, Ok((u128::from(u64::MAX) + 2, 3)));
    Ok(())
}

#[test]
fn a_charge_beyond_the_credit_takes_nothing() -> Result<(), AskError> {
    let mut user = TestEntity::<User>::new("ada");
    user.call(|it| it.create(5))?;
    assert_eq!(user.call(|it| it.pay(6))?, refused("the user has too little credit"));
    assert_eq!(user.call(|it| it.credit())?, Ok(5));
    Ok(())
}

#[test]
fn an_order_starts_one_workflow_however_often_it_is_checked_out() -> Result<(), AskError> {
    let mut order = TestEntity::<Order>::new("o").with_settings(Settings::default());
    order.call(|it| it.create("ada", vec!["apple".into(), "pear".into()], 3))?.unwrap();
    let id = order.call(|it| it.begin_checkout())?;
    assert_eq!(order.take_sent().len(), 1);
    order.restart().unwrap();
    assert_eq!(order.call(|it| it.begin_checkout())?, id);
    assert_eq!(order.take_sent(), []);
    assert_eq!(order.call(|it| it.add_item("fig", 1, 1))?, refused("the order is not open any more"));
    assert_eq!(order.call(|it| it.create("bob", vec![], 1))?, refused("the order is being checked out"));
    Ok(())
}

/// An order as the version without workflows stored it.
#[derive(Default, Serialize, Deserialize)]
pub struct EarlierOrder {
    user: String,
    items: Vec<(String, u64)>,
    total_cost: u64,
    phase: Phase,
    failures: u64,
    refusal: Option<Refusal>,
}

#[entity("order")]
impl EarlierOrder {
    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderEvent::Refused(reason) => (self.failures, self.refusal) = (1, Some(reason)),
            OrderEvent::Entered(phase) => self.phase = phase,
            OrderEvent::Created { .. } | OrderEvent::ItemAdded { .. } => {}
        }
    }

    pub fn fail_into(order: &mut Live<Self>, phase: Phase) {
        order.persist(OrderEvent::Refused(Refusal("no pears".into())));
        order.persist(OrderEvent::Entered(phase));
    }
}

#[test]
fn orders_of_the_earlier_version_open_and_one_that_is_half_way_stays_locked() -> Result<(), AskError> {
    let half_way = refused("an earlier version of the shop left this checkout half way");
    for (phase, answer) in [
        (Phase::Open, Ok(true)),
        (Phase::Paid, Ok(false)),
        (Phase::Taking(1), half_way.clone()),
        (Phase::GivingBack(0), half_way),
    ] {
        let mut earlier = TestEntity::<EarlierOrder>::new("o");
        earlier.call(|it| it.fail_into(Phase::Open))?;
        earlier.save_state().unwrap();
        earlier.call(|it| it.fail_into(phase))?;
        let mut order = TestEntity::<Order>::new("o").with_settings(Settings::default());
        order.restore(&earlier.stored()).unwrap();
        assert_eq!(order.call(|it| it.begin_checkout())?.map(|id| id.is_some()), answer);
    }
    Ok(())
}

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// With so many, most checkouts cross shards.
const SHARDS: u32 = 12;
const USERS: u32 = 1000;
const PIECES: u64 = 100;
const DEADLINE: Duration = Duration::from_secs(60);

/// `SYNOD_SEEDS=0..20` runs other seeds.
#[test]
#[ignore = "slow"]
fn no_seed_sells_more_than_there_is() {
    for_each_seed(0..1, |seed| {
        SimCluster::run(
            seed,
            &NODES,
            |boot| app(SHARDS).start_simulated(boot, ""),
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
                audit_lists(&cluster, &answers).await;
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
        let client = SimClient::of(&cluster.any_node().await);
        match client.post(&format!("/orders/checkout/{user}"), ()).await.map(|answer| answer.status()) {
            Ok(200) => return true,
            Ok(400) => return false,
            Ok(503) | Err(_) => cluster.sleep(Duration::from_millis(100)).await,
            Ok(status) => panic!("user {user} got the status {status}"),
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

/// The list of each user has the one order as it ended.
async fn audit_lists(cluster: &SimCluster, answers: &[(u32, bool)]) {
    let client = SimClient::of(&cluster.any_node().await);
    for (user, paid) in &answers[..USERS as usize] {
        let id = user.to_string();
        let expected =
            json!({ "orders": [{ "order_id": id, "user_id": id, "paid": paid, "total_cost": 1 }] });
        let (path, mut waited) = (format!("/orders/list/{id}"), Duration::ZERO);
        let mut answer = client.get(&path).await.unwrap();
        // A shard may still lack a host after the faults. The first list has to be right.
        while answer.status() == 503 && waited < DEADLINE {
            cluster.sleep(Duration::from_secs(1)).await;
            waited += Duration::from_secs(1);
            answer = client.get(&path).await.unwrap();
        }
        assert_eq!(answer.json::<serde_json::Value>(), expected);
    }
}

#[test]
#[ignore = "slow"]
fn a_checkout_that_is_cancelled_at_any_step_takes_everything_or_nothing() {
    SimCluster::run(
        0,
        &NODES,
        |boot| app(SHARDS).start_simulated(boot, ""),
        async |cluster| {
            let mut ends = BTreeSet::new();
            for pears in [1, 0] {
                let mut delay = Duration::ZERO;
                while let Some(end) = cancel_after(&cluster, pears, delay).await {
                    ends.insert(end);
                    delay += Duration::from_millis(1);
                }
            }
            for step in ["take 0", "take 1", "close", "giving back"] {
                assert!(ends.contains(step), "no cancel came at {step}: {ends:?}");
            }
        },
    );
}

/// Orders an apple and a pear, cancels, and checks the books. Gives the step that got the cancel, or `None` if it was too late.
async fn cancel_after(cluster: &SimCluster, pears: u64, delay: Duration) -> Option<String> {
    let node = cluster.node("n1").await;
    let [apple, pear] = ["apple", "pear"].map(|id| node.entities_of::<Stock>().unwrap().get(id));
    let user = node.entities_of::<User>().unwrap().get("ada");
    let order = node.entities_of::<Order>().unwrap().get("o");
    apple.create(3, 1).deadline(DEADLINE).await.unwrap();
    pear.create(3, pears).deadline(DEADLINE).await.unwrap();
    user.create(6).deadline(DEADLINE).await.unwrap();
    order.create("ada", vec!["apple".into(), "pear".into()], 3).deadline(DEADLINE).await.unwrap().unwrap();

    let id = order.begin_checkout().await.unwrap().unwrap().unwrap();
    let checkout = order.workflow::<OrderCheckout>(&id.to_string());
    cluster.sleep(delay).await;
    let mut cancel = checkout.cancel().await;
    while cancel == Err(WorkflowError::NotFound) {
        cancel = checkout.cancel().await;
    }
    let (step, expected) = match checkout.result().await {
        Ok(()) => ("none".to_owned(), (Phase::Paid, 0, 0, 0)),
        Err(WorkflowError::Failed(error)) => {
            assert!(error.is_cancelled() || error.reason() == "there is too little stock", "{error}");
            let step = if error.is_cancelled() { error.step() } else { "giving back" };
            (step.to_owned(), (Phase::Open, 6, 1, pears.into()))
        }
        Err(error) => panic!("{error}"),
    };
    let (phase, credit) = (order.find().await.unwrap().unwrap().phase, user.credit().await.unwrap().unwrap());
    let (apples, pears) = (apple.find().await.unwrap().unwrap().0, pear.find().await.unwrap().unwrap().0);
    assert_eq!((phase, credit, apples, pears), expected, "cancelled after {delay:?}, at {step}");
    cancel.ok().map(|()| step)
}
