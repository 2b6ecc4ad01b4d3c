//! Checkouts with a payment provider that fails, and on nodes that are killed.

use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use synod_app::prelude::serde_json::{Value, json};
use synod_testkit::{TIMEOUT, until};

use crate::Shop;
use crate::mock_provider::Fault::{FailAfter, Reject, StallAfter, StallBefore};
use crate::mock_provider::MockProvider;
use crate::site::Site;

/// The credit of user 0, and the stock of item 0. Each piece costs 1, and item 1 is sold out.
const PLENTY: u64 = 1000;

fn open_shop(provider: &MockProvider) -> Shop {
    let shop = Shop::start_with(&["--set", &provider.setting]);
    shop.ok("POST /stock/batch_init/2/0/1");
    shop.ok(&format!("POST /stock/batch_init/1/{PLENTY}/1"));
    // It waits until every shard has a leader.
    shop.ok(&format!("POST /payment/batch_init/200/{PLENTY}"));
    shop
}

/// A new order of user 0, with a line for each item.
fn order_of(shop: &Shop, items: &[u8]) -> String {
    // A repeated `addItem` could add two pieces.
    until("an order has its lines", || {
        let order = shop.ok("POST /orders/create/0")["order_id"].as_str().unwrap().to_owned();
        items.iter().for_each(|item| drop(shop.ok(&format!("POST /orders/addItem/{order}/{item}/1"))));
        (shop.ok(&format!("GET /orders/find/{order}"))["total_cost"] == items.len()).then_some(order)
    })
}

/// Sends one request, and does not repeat it: after a failed checkout, that would begin another.
fn begin_checkout(shop: &Shop, order: &str) {
    let url = format!("http://{}/orders/checkout/{order}", shop.nodes[0]["app"].as_str().unwrap());
    let request = shop.agent.post(url);
    thread::spawn(move || request.send_empty().map(drop));
}

/// The credit and the stock that are gone.
fn taken(shop: &Shop) -> (u64, u64) {
    let gone = |line, key| PLENTY - shop.ok(line)[key].as_u64().unwrap();
    (gone("GET /payment/find_user/0", "credit"), gone("GET /stock/find/0", "stock"))
}

fn amounts(payments: &[(String, u64)]) -> Vec<u64> {
    payments.iter().map(|payment| payment.1).collect()
}

#[test]
#[ignore = "slow"]
fn a_provider_that_fails_and_stalls_charges_once_and_refunds() {
    let provider = MockProvider::start();
    let shop = open_shop(&provider);
    let checkout = format!("POST /orders/checkout/{}", order_of(&shop, &[0, 0]));
    provider.plan(&[Reject(402)], &[]);
    shop.refuses(&checkout, "declined");
    assert_eq!((taken(&shop), provider.books().charges.len()), ((0, 0), 0));

    provider.plan(&[Reject(503), FailAfter, StallAfter], &[]);
    shop.ok(&checkout);
    assert_eq!((taken(&shop), amounts(&provider.books().charges)), ((2, 2), vec![2]));
    let key = provider.books().requests[0].clone();
    assert_eq!(provider.books().requests, vec![key; 4]);

    // A later step is refused, and then the charge never gets a good answer.
    for (items, charges, reason) in [([0, 1], &[][..], "too little stock"), ([0, 0], &[FailAfter; 8], "500")]
    {
        provider.plan(charges, &[Reject(402), FailAfter]);
        shop.refuses(&format!("POST /orders/checkout/{}", order_of(&shop, &items)), reason);
        assert_eq!(taken(&shop), (2, 2));
        let books = provider.books();
        assert_eq!((amounts(&books.charges), &books.refunds), (vec![2], &books.charges));
    }
}

#[test]
#[ignore = "slow"]
fn bad_settings_stop_the_start() {
    let site = Site::new();
    site.refuses("--config east.toml --set app.provider=bank", "has to be an http or https URL");
    site.refuses("--config east.toml --set app.postgres=port=x", "invalid connection string");
    let (kept, shards) = ("SHOP_RESULTS_KEPT_SECONDS", "SHOP_SHARDS");
    for (name, value) in [(kept, "1h"), (kept, "0"), (kept, ""), (shards, "0"), (shards, "4097")] {
        let mut shop = Command::new(env!("CARGO_BIN_EXE_shop"));
        let output = shop.arg("--version").env(name, value).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains(&format!("{name} has to be a number")), "{said}");
    }
}

/// Where a checkout is when its node dies. The provider holds a call. The other steps are caught in passing.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Step {
    TakeCredit,
    ChargeSent,
    ChargeMade,
    TakeStock,
    PutBack,
    RefundMade,
}

const LINES: u64 = 20;

#[test]
#[ignore = "slow"]
fn a_checkout_survives_kill_9_at_each_step() {
    use Step::{ChargeMade, ChargeSent, PutBack, RefundMade, TakeCredit, TakeStock};
    let provider = MockProvider::start();
    let (mut shop, mut spent) = (open_shop(&provider), 0);
    for step in [TakeCredit, ChargeSent, ChargeMade, TakeStock, PutBack, RefundMade] {
        let is_paid = step < PutBack;
        let mut items = [0; LINES as usize];
        items[items.len() - 1] = u8::from(!is_paid);
        let order = order_of(&shop, &items);
        match step {
            ChargeSent => provider.plan(&[StallBefore], &[]),
            ChargeMade => provider.plan(&[StallAfter], &[]),
            RefundMade => provider.plan(&[], &[StallAfter]),
            TakeCredit | TakeStock | PutBack => provider.plan(&[], &[]),
        }
        begin_checkout(&shop, &order);
        reach(step, &shop, &provider, &order);
        shop.kill(&shop.inspect(&order)["host"]);

        // It ends without another request.
        let phase = until("the checkout ends", || Some(phase_of(&shop, &order)).filter(Value::is_string));
        spent += if is_paid { LINES } else { 0 };
        assert_eq!(
            (phase, taken(&shop)),
            (json!(if is_paid { "Paid" } else { "Open" }), (spent, spent)),
            "{step:?}"
        );
        let books = provider.books();
        assert_eq!(amounts(&books.charges), [LINES], "{step:?}");
        assert_eq!(books.refunds, if is_paid { &[][..] } else { &books.charges }, "{step:?}");
        let held = books.keys(if is_paid { "/charges" } else { "/refunds" });
        assert!(held.iter().all(|key| *key == held[0]), "{step:?}: {held:?}");
        assert!(held.len() > 1 || matches!(step, TakeCredit | TakeStock | PutBack), "{step:?} is repeated");
    }
    until("the list has each line once", || {
        let list = shop.ok("GET /orders/list/0");
        let rows = list["orders"].as_array().unwrap().iter().filter(|row| row["paid"] == true);
        (rows.map(|row| row["total_cost"].as_u64().unwrap()).sum::<u64>() == spent).then_some(())
    });
}

fn phase_of(shop: &Shop, order: &str) -> Value {
    shop.inspect(order)["state"]["phase"].take()
}

/// Returns as soon as the checkout has come to the step.
fn reach(step: Step, shop: &Shop, provider: &MockProvider, order: &str) {
    let has_called = |path| !provider.books().keys(path).is_empty();
    let stock = || shop.ok("GET /stock/find/0")["stock"].as_u64().unwrap();
    let (begun, mut lowest) = (Instant::now(), stock());
    while !match step {
        Step::TakeCredit => phase_of(shop, order) != "Open",
        Step::ChargeSent | Step::ChargeMade => has_called("/charges"),
        Step::TakeStock => stock() < lowest || phase_of(shop, order) == "Paid",
        Step::PutBack => {
            let now = stock();
            lowest = lowest.min(now);
            now > lowest || has_called("/refunds")
        }
        Step::RefundMade => has_called("/refunds"),
    } {
        assert!(begun.elapsed() < TIMEOUT, "the checkout never came to {step:?}");
        thread::sleep(Duration::from_millis(1));
    }
}
