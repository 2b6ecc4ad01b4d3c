//! The entities and operations of `synod bench operations`, and the check of their results.
//!
//! A checkout makes the calls of `samples/shop`. Amounts begin at zero and may be negative, so a run needs no time to create entities.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::error::Error;

use clap::ValueEnum;
use futures_util::{StreamExt, TryStreamExt, stream};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod_app::App;

use crate::bench::entities::host::options_with;

/// Number of users, and of items. Among so many, few transactions wait for a lock.
const IDS: u64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum ShopOperation {
    Checkout,
    Transfer,
    Event,
    Read,
    ReadBesideWriters,
}

/// Calls the entities from one node, and records the amounts that they must have.
pub(crate) struct ShopClient {
    node: Node,
    orders: EntitiesOf<ShopOrder>,
    users: EntitiesOf<ShopUser>,
    items: EntitiesOf<ShopStock>,
    rng: RefCell<Prng>,
    next_order: Cell<u64>,
    expected: RefCell<BTreeMap<ShopId, i64>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ShopId {
    Order(u64),
    User(u64),
    Stock(u64),
}

pub(crate) fn shop_app(shards: u32) -> App {
    let app = App::new("bench").entity::<ShopStock>().entity::<ShopUser>().entity::<ShopOrder>();
    app.entity_options(options_with(shards))
}

impl ShopClient {
    pub(crate) fn new(node: Node, seed: u64) -> Result<Self, ServiceError> {
        Ok(Self {
            orders: node.entities_of()?,
            users: node.entities_of()?,
            items: node.entities_of()?,
            node,
            rng: RefCell::new(Prng::new(seed)),
            next_order: Cell::new(0),
            expected: RefCell::default(),
        })
    }

    pub(crate) async fn perform(&self, operation: ShopOperation) -> Result<(), Box<dyn Error>> {
        let credit = |amount: i64| self.users.get(self.draw(ShopId::User, amount)).add(amount);
        match operation {
            ShopOperation::Checkout => {
                let id = self.next_order.replace(self.next_order.get() + 1);
                self.expected.borrow_mut().insert(ShopId::Order(id), 1);
                let order = self.orders.get(id.to_string());
                let seen = order.payments().await?;
                let line = || self.items.get(self.draw(ShopId::Stock, -1)).add(-1);
                let _answers =
                    self.node.transact((order.close(seen), credit(-2), vec![line(), line()])).await?;
            }
            ShopOperation::Transfer => {
                self.node.transact((credit(-1), credit(1))).await?;
            }
            ShopOperation::Event => credit(1).await?,
            // Only checkouts change the stock, and none runs beside reads.
            ShopOperation::Read | ShopOperation::ReadBesideWriters => {
                let item = self.rng.borrow_mut().below(IDS);
                self.check(ShopId::Stock(item)).await?;
            }
        }
        Ok(())
    }

    /// Fails unless each changed entity has the total of its operations. All of them must have ended.
    pub(crate) async fn check_totals(&self) -> Result<(), Box<dyn Error>> {
        let changed: Vec<ShopId> = self.expected.borrow().keys().copied().collect();
        stream::iter(changed).map(|id| self.check(id)).buffer_unordered(1_024).try_collect::<()>().await
    }

    /// Draws the id of an entity that is about to change by `amount`.
    fn draw(&self, kind: fn(u64) -> ShopId, amount: i64) -> String {
        let id = self.rng.borrow_mut().below(IDS);
        *self.expected.borrow_mut().entry(kind(id)).or_default() += amount;
        id.to_string()
    }

    async fn check(&self, entity: ShopId) -> Result<(), Box<dyn Error>> {
        let found = match entity {
            ShopId::Order(id) => self.orders.get(id.to_string()).payments().await?,
            ShopId::User(id) => self.users.get(id.to_string()).credit().await?,
            ShopId::Stock(id) => self.items.get(id.to_string()).pieces().await?,
        };
        let expected = self.expected.borrow().get(&entity).copied().unwrap_or(0);
        if found != expected {
            return Err(format!("{entity:?} has {found}, but its operations add up to {expected}").into());
        }
        Ok(())
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ShopOrder(i64);

#[entity("order")]
impl ShopOrder {
    fn apply(&mut self, payments: i64) {
        self.0 += payments;
    }

    pub(crate) fn close(order: &mut Live<Self>, seen: i64) -> Result<(), ()> {
        (order.0 == seen).then(|| order.persist(1)).ok_or(())
    }

    pub(crate) fn payments(&self) -> i64 {
        self.0
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ShopUser(i64);

#[entity("user")]
impl ShopUser {
    fn apply(&mut self, amount: i64) {
        self.0 += amount;
    }

    pub(crate) fn add(user: &mut Live<Self>, amount: i64) {
        user.persist(amount);
    }

    pub(crate) fn credit(&self) -> i64 {
        self.0
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ShopStock(i64);

#[entity("stock", transact_last)]
impl ShopStock {
    fn apply(&mut self, amount: i64) {
        self.0 += amount;
    }

    pub(crate) fn add(stock: &mut Live<Self>, amount: i64) {
        stock.persist(amount);
    }

    pub(crate) fn pieces(&self) -> i64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use synod::sim::{Boot, SimCluster};

    use super::*;

    #[test]
    fn a_lost_event_fails_the_check() {
        let start = |boot: Boot| shop_app(1).start_simulated(boot, "");
        SimCluster::run(1, &["n1"], start, async |cluster| {
            let shop = ShopClient::new(cluster.node("n1").await, 1).unwrap();
            cluster.sleep(Duration::from_secs(10)).await;
            for &operation in ShopOperation::value_variants() {
                shop.perform(operation).await.unwrap();
            }
            shop.check_totals().await.unwrap();
            let id = shop.draw(ShopId::User, 5);
            let error = shop.check_totals().await.unwrap_err().to_string();
            assert_eq!(error, format!("User({id}) has 0, but its operations add up to 5"));
        });
    }
}
