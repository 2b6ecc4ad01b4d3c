//! Stock, users and orders. A checkout is a saga: step 0 takes the credit, and each further step one line from the stock.
//! After a refusal the earlier steps are undone. `send` delivers each message exactly once, whichever nodes fail.

use synod_app::prelude::*;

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
    /// Wider than what `add` accepts, so that `release` cannot overflow.
    pieces: u128,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum StockEvent {
    Created(u64, u64),
    Added(u64),
    Subtracted(u64),
}

#[entity("stock")]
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

    /// A step of a checkout. The event and the reply are stored together.
    pub fn reserve(stock: &mut Live<Self>, order: String, n: u64) {
        Order::at(&order).step_ended(Self::subtract(stock, n)).send(stock);
    }

    /// Undoes `reserve`.
    pub fn release(stock: &mut Live<Self>, order: String, n: u64) {
        stock.persist(StockEvent::Added(n));
        Order::at(&order).step_ended(Ok(())).send(stock);
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct User {
    exists: bool,
    /// Wider than what `add_funds` accepts, so that `refund` cannot overflow.
    credit: u128,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum UserEvent {
    Created(u64),
    Credited(u64),
    Debited(u64),
}

#[entity("user")]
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

    /// A step of a checkout. The event and the reply are stored together.
    pub fn charge(user: &mut Live<Self>, order: String, n: u64) {
        Order::at(&order).step_ended(Self::pay(user, n)).send(user);
    }

    /// Undoes `charge`.
    pub fn refund(user: &mut Live<Self>, order: String, n: u64) {
        user.persist(UserEvent::Credited(n));
        Order::at(&order).step_ended(Ok(())).send(user);
    }
}

#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub struct Order {
    pub user: String,
    pub items: Vec<(String, u64)>,
    pub total_cost: u64,
    pub phase: Phase,
    /// How many checkouts were undone, and the last reason.
    pub failures: u64,
    pub refusal: Option<Refusal>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Wire, Serialize, Deserialize)]
pub enum Phase {
    #[default]
    Absent,
    Open,
    Taking(usize),
    GivingBack(usize),
    Paid,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum OrderEvent {
    Created { user: String },
    ItemAdded { item: String, n: u64, cost: u64 },
    Entered(Phase),
    Refused(Refusal),
}

#[entity("order")]
impl Order {
    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderEvent::Created { user } => *self = Self { user, phase: Phase::Open, ..Self::default() },
            OrderEvent::ItemAdded { item, n, cost } => {
                self.items.push((item, n));
                self.total_cost += cost;
            }
            OrderEvent::Entered(phase) => {
                self.failures += u64::from(phase == Phase::Open);
                self.phase = phase;
            }
            OrderEvent::Refused(reason) => self.refusal = Some(reason),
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

    /// Begins a checkout, unless one is running or the order is paid. Returns the failures so far.
    pub fn checkout(order: &mut Live<Self>) -> Result<u64, Refusal> {
        if order.find()?.phase == Phase::Open {
            Self::enter(order, Phase::Taking(0));
        }
        Ok(order.failures)
    }

    /// The reply to the one step that is under way.
    pub fn step_ended(order: &mut Live<Self>, result: Result<(), Refusal>) {
        let next = match (order.phase, &result) {
            (Phase::Taking(step), Ok(())) if step == order.items.len() => Phase::Paid,
            (Phase::Taking(step), Ok(())) => Phase::Taking(step + 1),
            (Phase::Taking(0) | Phase::GivingBack(0), _) => Phase::Open,
            (Phase::Taking(step) | Phase::GivingBack(step), _) => Phase::GivingBack(step - 1),
            (Phase::Absent | Phase::Open | Phase::Paid, _) => return,
        };
        result.unwrap_or_else(|reason| order.persist(OrderEvent::Refused(reason)));
        Self::enter(order, next);
    }

    fn enter(order: &mut Live<Self>, phase: Phase) {
        order.persist(OrderEvent::Entered(phase));
        let (id, user) = (order.id(), User::at(&order.user));
        let line = |step: usize| (Stock::at(&order.items[step - 1].0), order.items[step - 1].1);
        match phase {
            Phase::Taking(0) => user.charge(id, order.total_cost).send(order),
            Phase::Taking(step) => line(step).0.reserve(id, line(step).1).send(order),
            Phase::GivingBack(0) => user.refund(id, order.total_cost).send(order),
            Phase::GivingBack(step) => line(step).0.release(id, line(step).1).send(order),
            Phase::Absent | Phase::Open | Phase::Paid => {}
        }
    }
}
