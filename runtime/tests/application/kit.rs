//! `TestEntity`: one entity without a node.

use std::time::{Duration, SystemTime};

use synod::prelude::*;
use synod::services::entities::TestEntity;

use super::shop::{MINUTE, Order, OrderExpire, Stock, StockApi, StockCount, StockEvent, StockReserve};

#[test]
fn an_order_without_an_answer_expires() -> Result<(), Box<dyn std::error::Error>> {
    let mut order = TestEntity::<Order>::new("o1");
    order.call(|it| it.place("apple", 2))?;
    assert_eq!(order.take_events(), [Order::Placed]);
    assert_eq!(order.take_sent(), [Stock::at("apple").reserve(2, Order::at("o1")).into()]);
    assert_eq!(order.reminders(), [(MINUTE, Order::at("o1").expire().into())]);

    order.restart()?;
    order.advance(MINUTE)?;
    assert_eq!(*order.state(), Order::Expired);
    Ok(())
}

#[test]
fn two_entities_exchange_their_messages() {
    let (mut order, mut stock) = (TestEntity::<Order>::new("o1"), TestEntity::<Stock>::new("apple"));
    assert_eq!(stock.call(|it| it.add(5)), Ok(5));
    order.call(|it| it.place("apple", 2)).unwrap();
    let [reserve] = &order.take_sent()[..] else { panic!("one message") };
    assert_eq!((reserve.kind(), reserve.id()), ("stock", "apple"));
    assert_eq!(reserve.message::<StockReserve>().map(|it| it.pieces), Some(2));
    assert!(reserve.message::<OrderExpire>().is_none());
    assert_eq!(order.deliver(reserve), Err(AskError::not_executed(Cause::NoSuchActor)));

    stock.deliver(reserve).unwrap();
    order.deliver(&stock.take_sent()[0]).unwrap();
    assert_eq!(stock.take_events(), [StockEvent::Added(5), StockEvent::Taken(2)]);
    assert_eq!((*order.state(), order.reminders()), (Order::Confirmed, vec![]));
    assert_eq!(TestEntity::<Stock>::with_interface::<StockApi>("shelf", "a").ask(StockCount), Ok(0));
}

/// Counts ticks, and forgets `unsaved` when its state is saved.
#[derive(Default, Serialize, Deserialize)]
struct Ticker {
    ticks: Vec<SystemTime>,
    #[serde(skip)]
    unsaved: u32,
}

struct Period(Duration);

#[entity("ticker")]
impl Ticker {
    fn apply(&mut self, at: SystemTime) {
        self.ticks.push(at);
        self.unsaved += 1;
    }

    pub(crate) fn tick(ticker: &mut Live<Self>) {
        ticker.persist(ticker.now());
        ticker.this().tick().remind_at(ticker, ticker.now() + ticker.settings::<Period>().0);
    }

    pub(crate) fn numbers(ticker: &Live<Self>) -> (u64, u64) {
        (ticker.event_number(), ticker.token())
    }

    pub(crate) fn remind_another(ticker: &mut Live<Self>) {
        ticker.persist(ticker.now());
        Stock::at("apple").add(1).send(ticker);
        Ticker::at("another").tick().remind(ticker, MINUTE);
    }
}

fn ticker(period: Duration) -> TestEntity<Ticker> {
    let mut ticker = TestEntity::<Ticker>::new("t").with_settings(Period(period));
    ticker.call(|it| it.tick()).unwrap();
    ticker
}

#[test]
fn each_reminder_is_handled_at_its_own_time() {
    let mut ticker = ticker(MINUTE);
    let start = ticker.now();
    ticker.advance(MINUTE * 5 / 2).unwrap();
    assert_eq!(ticker.take_events(), [start, start + MINUTE, start + 2 * MINUTE]);
    assert_eq!((ticker.now(), ticker.reminders()[0].0), (start + MINUTE * 5 / 2, MINUTE / 2));
    assert_eq!(ticker.take_sent(), []);
}

#[test]
#[should_panic(expected = "ticker/t keeps reminding itself")]
#[ignore = "slow"]
fn reminders_without_a_delay_do_not_hang_the_test() {
    ticker(Duration::ZERO).advance(MINUTE).unwrap();
}

#[test]
fn a_restart_reads_what_a_host_would_have_stored() {
    let mut ticker = ticker(MINUTE);
    ticker.advance(102 * MINUTE).unwrap();
    assert_eq!((ticker.state().unsaved, ticker.call(|it| it.numbers())), (103, Ok((103, 1))));
    ticker.restart().unwrap();
    assert_eq!((ticker.state().unsaved, ticker.call(|it| it.numbers())), (3, Ok((103, 2))));
    ticker.save_state().unwrap();
    ticker.restart().unwrap();
    assert_eq!((ticker.state().unsaved, ticker.call(|it| it.numbers())), (0, Ok((103, 3))));
    assert_eq!(ticker.state().ticks.len(), 103);
}

#[test]
fn a_message_that_panics_changes_nothing() {
    let mut ticker = TestEntity::<Ticker>::new("t");
    assert_eq!(ticker.call(|it| it.remind_another()), Err(AskError::not_executed(Cause::Panicked)));
    assert_eq!((ticker.take_events(), ticker.take_sent(), ticker.reminders()), (vec![], vec![], vec![]));
    assert_eq!(ticker.state().unsaved, 0);
}

#[test]
fn a_reminder_that_fails_is_tried_again() {
    let mut bare = TestEntity::<Ticker>::new("t");
    bare.restore(&ticker(MINUTE).stored()).unwrap();
    assert_eq!(bare.advance(MINUTE), Err(AskError::not_executed(Cause::Panicked)), "it has no settings");
    let mut ticker = bare.with_settings(Period(MINUTE));
    ticker.restart().unwrap();
    ticker.advance(Duration::ZERO).unwrap();
    assert_eq!(ticker.state().ticks.len(), 2);
}

#[derive(Default, Serialize, Deserialize)]
struct Forgetful {}

#[derive(Serialize, Deserialize)]
enum OnlyTaken {
    Taken(u32),
}

#[entity("stock")]
impl Forgetful {
    fn apply(&mut self, _: OnlyTaken) {}

    pub(crate) fn count(&self) -> u32 {
        0
    }
}

#[test]
fn a_version_that_cannot_read_stored_events_is_found_out() {
    let mut stock = TestEntity::<Stock>::new("apple");
    stock.call(|it| it.add(1)).unwrap();
    let error = TestEntity::<Forgetful>::new("apple").restore(&stock.stored()).unwrap_err().to_string();
    assert!(error.starts_with("stock/apple cannot wake up: an event cannot be read"), "{error}");
    let error = TestEntity::<Stock>::new("pear").restore(&stock.stored()).unwrap_err().to_string();
    assert_eq!(error, "the bytes belong to stock/apple, not to stock/pear");
    assert!(stock.restore(b"other").unwrap_err().to_string().starts_with("these are no bytes of"));
    assert_eq!(stock.call(|it| it.count()), Ok(1));
}
