//! The lists of orders in a PostgreSQL server of the test's own, which listens on a socket in a temporary folder.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use synod_app::prelude::serde_json::{Value, json};
use synod_testkit::{Process, Signal, until};

use crate::{Shop, in_parallel};

const ORDERS: usize = 100;
/// PostgreSQL does not run as root.
const NOBODY: u32 = 65_534;

/// Dropping it stops the server as a crash does.
struct Server(Process);

impl Server {
    fn start(folder: &Path) -> Self {
        let mut server = program("postgres", folder);
        server.args(["-D", "data", "-c", "listen_addresses=", "-p", "5432", "-k"]).arg(folder);
        let server = Self(Process::spawn(&mut server));
        until("PostgreSQL is ready", || sql(folder, "SELECT 1"));
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.signal(Signal::QUIT);
        self.0.wait();
    }
}

/// A program from Debian's folder, or else from `PATH`. It runs as the owner of `folder`.
fn program(name: &str, folder: &Path) -> Command {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let bin = versions.map(|it| it.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max();
    let (mut command, owner) = (Command::new(bin.unwrap_or_default().join(name)), folder.metadata().unwrap());
    command.current_dir(folder).uid(owner.uid()).gid(owner.gid()).stdin(Stdio::null());
    command
}

fn sql(folder: &Path, text: &str) -> Option<String> {
    let output = program("psql", folder).args(["-XAt", "-c", text, &address(folder)]).output().unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap().trim().to_owned())
}

fn address(folder: &Path) -> String {
    format!("host={} port=5432 user=shop dbname=postgres", folder.display())
}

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
    let folder = root.path();
    if folder.metadata().unwrap().uid() == 0 {
        chown(folder, Some(NOBODY), Some(NOBODY)).unwrap();
    }
    let created = program("initdb", folder)
        .args(["-D", "data", "-U", "shop", "-A", "trust", "-N", "--no-locale"])
        .output();
    assert!(created.as_ref().is_ok_and(|it| it.status.success()), "initdb: {created:?}");

    // The shop sells while the database is down.
    let mut shop = Shop::start_with(&["--set", &format!("app.postgres={}", address(folder))]);
    shop.ok("POST /stock/batch_init/1/1000/1");
    shop.ok("POST /payment/batch_init/1/1000");
    shop.ok(&format!("POST /orders/batch_init/{ORDERS}/1/1/1"));
    shop.ok("POST /orders/checkout/0");
    let list = format!("http://{}/orders/list/0", shop.nodes[0]["app"].as_str().unwrap());
    let mut answer = shop.agent.get(list).call().unwrap();
    assert!(answer.status() == 503 && answer.body_mut().read_to_string().unwrap().contains("PostgreSQL"));
    let server = Server::start(folder);
    agrees(&shop);

    // An event that was applied twice, or not at all, would show in a total.
    let add =
        |shop: &Shop| in_parallel(ORDERS - 1, |id| shop.ok(&format!("POST /orders/addItem/{}/0/1", id + 1)));
    add(&shop);
    shop.kill(&shop.inspect("1")["host"]);
    add(&shop);
    drop(server);
    add(&shop);
    let _server = Server::start(folder);
    in_parallel(ORDERS / 2, |id| shop.ok(&format!("POST /orders/checkout/{id}")));
    shop.ok(&format!("POST /orders/addItem/99/0/{}", 1_u64 << 63));
    agrees(&shop);
    assert_eq!(sql(folder, "SELECT count(*) FROM shop_orders WHERE paid").unwrap(), "50");
    assert_eq!(shop.ok("GET /orders/list/0?after=98%27")["orders"][0]["order_id"], json!("99"));

    // Without its offset, a shard begins again from the states at its next event.
    sql(folder, "UPDATE shop_orders SET total_cost = 0 WHERE id = '99'; DELETE FROM shop_offsets").unwrap();
    shop.ok("POST /orders/addItem/99/0/1");
    agrees(&shop);

    // A read-only database still gives the lists.
    sql(folder, "ALTER ROLE shop SET default_transaction_read_only = on").unwrap();
    let others = "FROM pg_stat_activity WHERE datname = 'postgres' AND pid <> pg_backend_pid()";
    sql(folder, &format!("SELECT pg_terminate_backend(pid) {others}")).unwrap();
    agrees(&shop);
}
