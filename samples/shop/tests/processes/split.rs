//! The shop as microservices, through its gateway.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use synod_app::prelude::serde_json::Value;
use synod_testkit::until;

use crate::{Shop, in_parallel, kill};

const BUYERS: usize = 200;
const ROUTES: &str = include_str!("../../routes.toml");

impl Shop {
    /// Stores a document through the gateway's operator port. Repeating that changes nothing.
    fn put(&self, name: &str, text: &str) {
        let url = format!("http://{}/config/{name}", self.nodes[0]["http"].as_str().unwrap());
        until(&format!("{name} is stored"), || {
            let mut answer = self.agent.put(&url).content_type("application/toml").send(text).ok()?;
            assert!(!answer.status().is_client_error(), "{name}: {:?}", answer.body_mut().read_to_string());
            answer.status().is_success().then_some(())
        });
    }

    /// One request to the gateway, which has to answer. Gives the status, the body and the header `x-routes`.
    fn through_gateway(&self, line: &str) -> (u16, String, Option<String>) {
        let (method, path) = line.split_once(' ').unwrap();
        let url = format!("http://{}{path}", self.nodes[0]["app"].as_str().unwrap());
        let sent =
            if method == "GET" { self.agent.get(url).call() } else { self.agent.post(url).send_empty() };
        let mut answer = sent.unwrap_or_else(|error| panic!("{line}: {error}"));
        let routes = answer.headers().get("x-routes").map(|it| it.to_str().unwrap().to_owned());
        (answer.status().as_u16(), answer.body_mut().read_to_string().unwrap(), routes)
    }

    /// Repeats a request until the gateway answers 200.
    fn eventually(&self, line: &str) -> Value {
        let succeeded = || Some(self.through_gateway(line)).filter(|answer| answer.0 == 200);
        until(line, succeeded).1.parse().unwrap()
    }

    /// An order of one piece. A repeated `addItem` could add two, so a failed one begins a new order.
    fn order_one(&self, user: usize) -> String {
        until("an order has its piece", || {
            let order =
                self.eventually(&format!("POST /orders/create/{user}"))["order_id"].as_str()?.to_owned();
            (self.through_gateway(&format!("POST /orders/addItem/{order}/0/1")).0 == 200).then_some(order)
        })
    }
}

#[test]
#[ignore = "slow"]
fn the_race_for_a_hundred_pieces_holds_while_a_process_is_killed_and_routes_change() {
    let mut shop = Shop::start_nodes(11, &["--split"]);
    shop.eventually("POST /stock/batch_init/1/100/2");
    shop.eventually(&format!("POST /payment/batch_init/{BUYERS}/2"));
    let mut orders = in_parallel(BUYERS, |user| (user, shop.order_one(user)));
    orders.sort();

    let change_routes =
        |n| shop.put("synod-proxy", &format!("defaults.response_headers.set.x-routes = '{n}'\n{ROUTES}"));
    // Any process but the only gateway.
    let (answered, victim) = (AtomicUsize::new(0), shop.victim(1..11));
    let answers = in_parallel(BUYERS, |user| {
        let (paid, routes) = until("the checkout has ended", || {
            match shop.through_gateway(&format!("POST /orders/checkout/{}", orders[user].1)) {
                (200, _, routes) => Some((true, routes)),
                (400, body, routes) if body.contains("too little stock") => Some((false, routes)),
                (400, body, _) if body.contains("provider") => None,
                (502..=504, ..) => None,
                other => panic!("{other:?}"),
            }
        });
        match answered.fetch_add(1, Ordering::Relaxed) {
            20 => kill(&victim),
            n @ (0 | 25 | 50 | 100) => change_routes(n),
            _ => {}
        }
        (user, paid, routes)
    });
    assert_eq!(shop.wait_for("back")["node"], victim["node"]);
    let versions: BTreeSet<_> = answers.iter().map(|answer| &answer.2).collect();
    assert!(versions.len() > 1, "the routes did not change during the race");
    assert_eq!(answers.iter().filter(|answer| answer.1).count(), 100);
    assert_eq!(shop.eventually("GET /stock/find/0")["stock"], 0);
    in_parallel(BUYERS, |index| {
        let (user, paid, _) = answers[index];
        assert_eq!(
            shop.eventually(&format!("GET /orders/find/{}", orders[user].1))["paid"],
            paid,
            "user {user}"
        );
        let credit = &shop.eventually(&format!("GET /payment/find_user/{user}"))["credit"];
        assert_eq!(credit, if paid { 0 } else { 2 }, "user {user}");
    });

    shop.put("offer", "discount_percent = 50");
    until("the discount applies", || {
        (shop.eventually(&format!("GET /orders/find/{}", shop.order_one(0)))["total_cost"] == 1).then_some(())
    });
}
