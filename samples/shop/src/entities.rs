//! Stock, users and orders. [`Order::checkout`] is a workflow: if its node dies, another one goes on with the next step.

use synod_app::prelude::*;

use crate::payment::Payment;
use crate::settings::Settings;

/// A transaction has 64 messages, of which the order and the user take two.
const TRANSACTION_LINES_MAX: usize = 62;

/// Why a request was refused. It has changed nothing.
#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
pub struct Refusal(pub String);

/// Passes `value` on, or refuses with `reason` if there is none.
pub fn require<T>(value: Option<T>, reason: &str) -> Result<T, Refusal> {
    value.ok_or_else(|| Refusal(reason.to_owned()))
}

impl From<Refusal> for HttpError {
    fn from(refusal: Refusal) -> Self {
        Self::bad_request(refusal.0)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct Stock {
    price: Option<u64>,
    /// Wider than what `add` accepts, so that `put_back` cannot overflow.
    pieces: u128,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum StockEvent {
    Created(u64, u64),
    Added(u64),
    Subtracted(u64),
}

#[entity("stock", strict, transact_last)]
impl Stock {
    fn apply(&mut self, event: StockEvent) {
        match event {
            StockEvent::Created(price, pieces) => *self = Self { price: Some(price), pieces: pieces.into() },
            StockEvent::Added(n) => self.pieces += u128::from(n),
            StockEvent::Subtracted(n) => self.pieces -= u128::from(n),
        }
    }

    pub fn create(stock: &mut Live<Self>, price: u64, pieces: u64) {
        stock.persist(StockEvent::Created(price, pieces));
    }

    /// The pieces in stock, and the price of one.
    pub fn find(&self) -> Result<(u128, u64), Refusal> {
        Ok((self.pieces, require(self.price, "there is no such item")?))
    }

    pub fn add(stock: &mut Live<Self>, n: u64) -> Result<(), Refusal> {
        require(u64::try_from(stock.find()?.0 + u128::from(n)).ok(), "the stock would overflow")?;
        stock.persist(StockEvent::Added(n));
        Ok(())
    }

    pub fn subtract(stock: &mut Live<Self>, n: u64) -> Result<(), Refusal> {
        require(stock.find()?.0.checked_sub(n.into()), "there is too little stock")?;
        stock.persist(StockEvent::Subtracted(n));
        Ok(())
    }

    /// Undoes `subtract`, and cannot be refused.
    pub fn put_back(stock: &mut Live<Self>, n: u64) {
        stock.persist(StockEvent::Added(n));
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct User {
    exists: bool,
    /// Wider than what `add_funds` accepts, so that `repay` cannot overflow.
    credit: u128,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum UserEvent {
    Created(u64),
    Credited(u64),
    Debited(u64),
}

#[entity("user", strict)]
impl User {
    fn apply(&mut self, event: UserEvent) {
        match event {
            UserEvent::Created(credit) => *self = Self { exists: true, credit: credit.into() },
            UserEvent::Credited(n) => self.credit += u128::from(n),
            UserEvent::Debited(n) => self.credit -= u128::from(n),
        }
    }

    pub fn create(user: &mut Live<Self>, credit: u64) {
        user.persist(UserEvent::Created(credit));
    }

    pub fn credit(&self) -> Result<u128, Refusal> {
        require(self.exists.then_some(self.credit), "there is no such user")
    }

    pub fn add_funds(user: &mut Live<Self>, n: u64) -> Result<(), Refusal> {
        require(u64::try_from(user.credit()? + u128::from(n)).ok(), "the credit would overflow")?;
        user.persist(UserEvent::Credited(n));
        Ok(())
    }

    pub fn pay(user: &mut Live<Self>, n: u64) -> Result<(), Refusal> {
        require(user.credit()?.checked_sub(n.into()), "the user has too little credit")?;
        user.persist(UserEvent::Debited(n));
        Ok(())
    }

    /// Undoes `pay`, and cannot be refused.
    pub fn repay(user: &mut Live<Self>, n: u64) {
        user.persist(UserEvent::Credited(n));
    }
}

#[derive(Clone, Default, PartialEq, Wire, Serialize, Deserialize)]
pub struct Order {
    pub user: String,
    pub items: Vec<(String, u64)>,
    pub total_cost: u64,
    pub phase: Phase,
}

/// `CheckingOut` has the id of the workflow. Only earlier versions wrote `Taking` and `GivingBack`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Wire, Serialize, Deserialize)]
pub enum Phase {
    #[default]
    Absent,
    Open,
    Taking(usize),
    GivingBack(usize),
    Paid,
    CheckingOut(u64),
}

/// Only earlier versions wrote `Refused`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum OrderEvent {
    Created { user: String },
    ItemAdded { item: String, n: u64, cost: u64 },
    Entered(Phase),
    Refused(Refusal),
}

#[entity("order", strict)]
impl Order {
    const REMOVED: &'static [&'static str] = &["failures", "refusal"];

    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderEvent::Created { user } => *self = Self { user, phase: Phase::Open, ..Self::default() },
            OrderEvent::ItemAdded { item, n, cost } => {
                self.items.push((item, n));
                self.total_cost += cost;
            }
            OrderEvent::Entered(phase) => self.phase = phase,
            OrderEvent::Refused(_) => {}
        }
    }

    /// Creates or replaces the order, with one piece of each item in `ids`.
    pub fn create(order: &mut Live<Self>, user: String, ids: Vec<String>, price: u64) -> Result<(), Refusal> {
        let is_idle = matches!(order.phase, Phase::Absent | Phase::Open | Phase::Paid);
        require(is_idle.then_some(()), "the order is being checked out")?;
        order.persist(OrderEvent::Created { user });
        ids.into_iter().try_for_each(|item| Self::add_item(order, item, 1, price))
    }

    pub fn find(&self) -> Result<Order, Refusal> {
        require((self.phase != Phase::Absent).then(|| self.clone()), "there is no such order")
    }

    pub fn add_item(order: &mut Live<Self>, item: String, n: u64, price: u64) -> Result<(), Refusal> {
        require((order.find()?.phase == Phase::Open).then_some(()), "the order is not open any more")?;
        require((order.items.len() < 1000).then_some(()), "an order has at most 1,000 lines")?;
        let cost = n.checked_mul(price).filter(|cost| cost.checked_add(order.total_cost).is_some());
        order.persist(OrderEvent::ItemAdded { item, n, cost: require(cost, "the cost would overflow")? });
        Ok(())
    }

    #[index]
    pub fn by_user(&self) -> String {
        self.user.clone()
    }

    /// Takes the credit and the stock in one transaction. Gives whether the order is paid. If not, only the workflow can do that.
    pub fn pay(order: &mut Live<Self>) -> Result<bool, Refusal> {
        if order.phase != Phase::Open || order.items.len() > TRANSACTION_LINES_MAX {
            return Ok(order.find()?.phase == Phase::Paid);
        }
        let lines: Vec<_> = order.items.iter().map(|(item, n)| Stock::at(item).subtract(*n)).collect();
        order.include((User::at(&order.user).pay(order.total_cost), lines));
        order.persist(OrderEvent::Entered(Phase::Paid));
        Ok(true)
    }

    /// Until the upgrade from 0.4.0 is finished: part of a transaction that takes the credit and the stock for the order as it was `seen`.
    pub fn close(order: &mut Live<Self>, seen: Order) -> Result<(), Refusal> {
        require((order.phase == Phase::Open && **order == seen).then_some(()), "the order has changed")?;
        order.persist(OrderEvent::Entered(Phase::Paid));
        Ok(())
    }

    /// Locks the order and starts its checkout, unless one is running. Gives the workflow's id, or `None` if the order is paid.
    pub fn begin_checkout(order: &mut Live<Self>) -> Result<Option<u64>, Refusal> {
        match order.find()?.phase {
            Phase::Paid => Ok(None),
            Phase::CheckingOut(id) => Ok(Some(id)),
            Phase::Open => {
                let id = order.new_unique_id();
                let has_provider = order.settings::<Settings>().provider.is_some();
                order.persist(OrderEvent::Entered(Phase::CheckingOut(id)));
                order.this().checkout(order.find()?, has_provider).send(&id.to_string(), order);
                Ok(Some(id))
            }
            _ => Err(Refusal("an earlier version of the shop left this checkout half way".to_owned())),
        }
    }

    /// Takes the credit, the payment and the stock. After a refusal, a failure or a cancel, it gives back what it took.
    pub async fn checkout(flow: Workflow<Self>, order: Order, has_provider: bool) -> Result<(), StepError> {
        let (user, cost) = (User::at(&order.user), order.total_cost);
        let payment = Payment::new(&flow, &order.user, cost, has_provider);
        let enter = |phase| move |order: &mut Live<Self>| order.persist(OrderEvent::Entered(phase));
        let refused = |refusal: Refusal| StepError::new(refusal.0);
        let (mut has_credit, mut lines_taken) = (false, 0);
        let taking = async {
            flow.ask("take credit", user.pay(cost)).await?.map_err(refused)?;
            has_credit = true;
            payment.charge(&flow).await?;
            for (line, (item, n)) in order.items.iter().enumerate() {
                flow.ask(format!("take {line}"), Stock::at(item).subtract(*n)).await?.map_err(refused)?;
                lines_taken += 1;
            }
            flow.change("close", enter(Phase::Paid)).await
        };
        let (Err(error), undo) = (taking.await, flow.without_cancel()) else { return Ok(()) };
        for (line, (item, n)) in order.items[..lines_taken].iter().enumerate() {
            undo.ask(format!("put back {line}"), Stock::at(item).put_back(*n)).await?;
        }
        if has_credit {
            undo.ask("repay credit", user.repay(cost)).await?;
            // Also if the charge failed, because an attempt without an answer may have gone through.
            payment.refund(&undo).await?;
        }
        undo.change("reopen", enter(Phase::Open)).await?;
        Err(error)
    }
}
