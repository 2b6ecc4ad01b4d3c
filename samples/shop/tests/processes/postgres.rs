//! The lists of orders in a PostgreSQL server of the test's own, which listens on a socket in a temporary folder.

use synod_app::prelude::serde_json::{Value, json};
use synod_testkit::PostgresFolder;

use crate::{Shop, in_parallel};

const ORDERS: usize = 100;

/// Waits until the list of user 0 matches the order entities. All orders belong to that user.
fn agrees(shop: &Shop) {
    let mut rows = in_parallel(ORDERS, |id| shop.ok(&format!("GET /orders/find/{id}")));
    rows.iter_mut().for_each(|order| drop(order.as_object_mut().unwrap().remove("items")));
    rows.sort_by_key(|row| row["order_id"].as_str().unwrap().to_owned());
    shop.lists("0", &Value::Array(rows));
}

#[test]
#[ignore = "step postgres: needs PostgreSQL's programs"]
fn each_event_counts_once_while_nodes_and_the_database_crash() {
    let root = tempfile::tempdir().unwrap();
    let postgres = PostgresFolder::create(root.path());

    // The shop sells while the database is down.
    let mut shop = Shop::start_with(&["--set", &format!("app.postgres={}", postgres.address())]);
    shop.ok("POST /stock/batch_init/1/1000/1");
    shop.ok("POST /payment/batch_init/1/1000");
    shop.ok(&format!("POST /orders/batch_init/{ORDERS}/1/1/1"));
    shop.ok("POST /orders/checkout/0");
    let list = format!("http://{}/orders/list/0", shop.nodes[0]["app"].as_str().unwrap());
    let mut answer = shop.agent.get(list).call().unwrap();
    assert!(answer.status() == 503 && answer.body_mut().read_to_string().unwrap().contains("PostgreSQL"));
    let server = postgres.start();
    agrees(&shop);

    // An event that was applied twice, or not at all, would show in a total.
    let add =
        |shop: &Shop| in_parallel(ORDERS - 1, |id| shop.ok(&format!("POST /orders/addItem/{}/0/1", id + 1)));
    add(&shop);
    shop.kill(&shop.inspect("1")["host"]);
    add(&shop);
    drop(server);
    add(&shop);
    let _server = postgres.start();
    in_parallel(ORDERS / 2, |id| shop.ok(&format!("POST /orders/checkout/{id}")));
    shop.ok(&format!("POST /orders/addItem/99/0/{}", 1_u64 << 63));
    agrees(&shop);
    assert_eq!(postgres.sql("SELECT count(*) FROM shop_orders WHERE paid").unwrap(), "50");
    assert_eq!(shop.ok("GET /orders/list/0?after=98%27")["orders"][0]["order_id"], json!("99"));

    // Without its offset, a shard begins again from the states at its next event.
    postgres.sql("UPDATE shop_orders SET total_cost = 0 WHERE id = '99'; DELETE FROM shop_offsets").unwrap();
    shop.ok("POST /orders/addItem/99/0/1");
    agrees(&shop);

    // A read-only database still gives the lists.
    postgres.sql("ALTER ROLE shop SET default_transaction_read_only = on").unwrap();
    let others = "FROM pg_stat_activity WHERE datname = 'postgres' AND pid <> pg_backend_pid()";
    postgres.sql(&format!("SELECT pg_terminate_backend(pid) {others}")).unwrap();
    agrees(&shop);
}
