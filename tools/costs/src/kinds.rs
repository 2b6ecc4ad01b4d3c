//! The entities and the actor of the benchmark.

use std::time::Duration;

use futures_util::stream;
use synod::services::entities::{Collection, RowPage};
use synod::services::limits::Limit;
use synod_app::prelude::*;

use crate::load::{Deliveries, TEXT};

const ROWS: Collection<u64, String> = Collection::new("rows");
/// No call of the benchmark waits for it.
const WIDE_LIMIT: Limit = Limit::new("wide").each_key(10_000);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Counter(u64);

#[entity("counter")]
impl Counter {
    fn apply(&mut self, added: u64) {
        self.0 += added;
    }

    pub(crate) fn add(counter: &mut Live<Self>) {
        counter.persist(1);
    }

    pub(crate) fn value(&self) -> u64 {
        self.0
    }

    pub(crate) fn delete(counter: &mut Live<Self>) {
        counter.delete();
    }

    pub(crate) fn erase(counter: &mut Live<Self>) {
        counter.erase_entity();
    }

    pub(crate) fn expire(counter: &mut Live<Self>) {
        counter.expire_after(Duration::from_secs(1));
    }

    pub(crate) fn receive(counter: &mut Live<Self>) {
        counter.settings::<Deliveries>().add();
        counter.persist(1);
    }

    pub(crate) fn forward(counter: &mut Live<Self>, to: String) {
        Self::at(to).receive().send(counter);
    }

    pub(crate) fn remind(counter: &mut Live<Self>) {
        counter.this().receive().remind(counter, Duration::from_secs(1));
    }

    pub(crate) fn put_row(counter: &mut Live<Self>, key: u64, text: String) {
        ROWS.put(counter, key, text);
    }

    pub(crate) fn rows(counter: &Live<Self>, from: u64) -> RowPage<u64, String> {
        ROWS.range(from..).page(counter, 50)
    }

    pub(crate) async fn change_often(flow: Workflow<Self>, steps: u64) -> Result<(), StepError> {
        for step in 0..steps {
            flow.change(format!("add {step}"), |counter| counter.persist(1)).await?;
        }
        Ok(())
    }

    pub(crate) async fn call_limited(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.limited(WIDE_LIMIT, "tenant").call("call", async |_| Ok(())).await
    }

    pub(crate) async fn report_often(flow: Workflow<Self>, updates: u64) -> Result<(), StepError> {
        let report = async |attempt| {
            for _ in 0..updates {
                flow.progress(&attempt, |counter| counter.persist(1)).await?;
            }
            Ok(())
        };
        flow.call_with("report", report).await
    }

    /// The whole life of an entity that a rule of retention removes.
    pub(crate) async fn call_and_expire(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.call("call", async |_| Ok(())).await?;
        let finish = |counter: &mut Live<Self>| {
            counter.persist(1);
            counter.expire_after(Duration::from_secs(1));
        };
        flow.change("finish", finish).await
    }
}

/// PostgreSQL has a table with the same columns and the same index.
#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub(crate) struct Order {
    customer: String,
    cents: u64,
    note: String,
    visits: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum OrderEvent {
    Placed { customer: String, cents: u64 },
    Visited,
}

#[entity("order")]
impl Order {
    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderEvent::Placed { customer, cents } => (self.customer, self.cents) = (customer, cents),
            OrderEvent::Visited => self.visits += 1,
        }
    }

    pub(crate) fn place(order: &mut Live<Self>, customer: String, cents: u64) {
        order.persist(OrderEvent::Placed { customer, cents });
    }

    pub(crate) fn visit(order: &mut Live<Self>) {
        order.persist(OrderEvent::Visited);
    }

    pub(crate) fn view(&self) -> Order {
        self.clone()
    }

    #[index]
    pub(crate) fn by_customer(&self) -> (String, u64) {
        (self.customer.clone(), self.cents)
    }
}

/// Its state is large.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Sheet(Vec<(String, u64)>);

#[entity("sheet")]
impl Sheet {
    fn apply(&mut self, lines: u64) {
        self.0.extend((0..lines).map(|number| (format!("line {number}"), number)));
    }

    pub(crate) fn grow(sheet: &mut Live<Self>, lines: u64) {
        sheet.persist(lines);
    }

    pub(crate) fn refuse_late(sheet: &mut Live<Self>) -> Result<(), String> {
        sheet.persist(1);
        Err("refused".to_owned())
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account(Option<String>);

#[entity("account")]
impl Account {
    fn apply(&mut self, address: String) {
        self.0 = Some(address);
    }

    pub(crate) fn set_address(account: &mut Live<Self>, address: String) {
        account.persist(address);
    }

    #[unique("address")]
    pub(crate) fn address(&self) -> Option<String> {
        self.0.clone()
    }
}

/// It keeps its history.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Ledger(u64);

#[entity("ledger")]
impl Ledger {
    fn apply(&mut self, (_, cents): (String, u64)) {
        self.0 += cents;
    }

    pub(crate) fn book(ledger: &mut Live<Self>, cents: u64) {
        ledger.persist((TEXT.to_owned(), cents));
    }
}

pub(crate) struct Echo(pub(crate) Scope);

#[actor("echo")]
impl Echo {
    pub(crate) fn echo(&self, text: String) -> String {
        text
    }

    pub(crate) fn repeat(&self, times: u64) -> Streaming<String> {
        self.0.stream(stream::iter(std::iter::repeat_n(TEXT.to_owned(), times as usize)))
    }
}
