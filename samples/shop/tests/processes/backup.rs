//! `shop backup` and `shop restore`.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use synod_app::prelude::serde_json::{self, Value, json};
use synod_testkit::until;

use crate::site::Site;
use crate::{Shop, in_parallel};

const ORDERS: usize = 400;
const USERS: usize = 20;
const ITEMS: usize = 5;
/// The credit of each user, and the stock of each item. Each piece costs 1.
const PLENTY: u64 = 10_000;

fn orders(shop: &Shop) -> Vec<Value> {
    let mut orders = in_parallel(ORDERS, |id| (id, shop.ok(&format!("GET /orders/find/{id}"))));
    orders.sort_by_key(|(id, _)| *id);
    orders.into_iter().map(|(_, order)| order).collect()
}

/// Whether exactly the paid orders have taken credit and stock.
fn is_balanced(shop: &Shop, orders: &[Value]) -> bool {
    let (mut credits, mut stocks) = ([PLENTY; USERS], [PLENTY; ITEMS]);
    let number = |id: &Value| id.as_str().unwrap().parse::<usize>().unwrap();
    for order in orders.iter().filter(|order| order["paid"] == true) {
        credits[number(&order["user_id"])] -= 2;
        for line in order["items"].as_array().unwrap() {
            stocks[number(&line[0])] -= line[1].as_u64().unwrap();
        }
    }
    (0..USERS).all(|id| shop.ok(&format!("GET /payment/find_user/{id}"))["credit"] == credits[id])
        && (0..ITEMS).all(|id| shop.ok(&format!("GET /stock/find/{id}"))["stock"] == stocks[id])
}

fn parts(report: &Value) -> Vec<&str> {
    report["parts"].as_array().unwrap().iter().map(|part| part["name"].as_str().unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn a_backup_under_load_restores_every_order_and_credit_into_another_cluster() {
    let (site, shop) = (Site::new(), Shop::start());
    shop.ok(&format!("POST /stock/batch_init/{ITEMS}/{PLENTY}/1"));
    shop.ok(&format!("POST /payment/batch_init/{USERS}/{PLENTY}"));
    shop.ok(&format!("POST /orders/batch_init/{ORDERS}/{ITEMS}/{USERS}/1"));
    // Three orders get too many lines for a transaction, so that workflows run during the backup.
    in_parallel(3 * 61, |line| shop.ok(&format!("POST /orders/addItem/{}/0/0", line % 3)));
    let (created, paid, is_taken) = (orders(&shop), Mutex::new(Vec::new()), AtomicBool::new(false));
    let acknowledged = thread::scope(|scope| {
        scope.spawn(|| {
            in_parallel(ORDERS, |id| {
                if !is_taken.load(Ordering::Relaxed) {
                    shop.ok(&format!("POST /orders/checkout/{id}"));
                    paid.lock().unwrap().push(id);
                }
            })
        });
        let before =
            until("orders are paid", || Some(paid.lock().unwrap().clone()).filter(|it| it.len() >= 30));
        let report = site.json(&format!("backup shop.backup --addr {}", shop.addresses()));
        is_taken.store(true, Ordering::Relaxed);
        assert!(parts(&report).contains(&"entities/default") && report["left_out"] == json!([]), "{report}");
        before
    });
    drop(shop);

    // One machine at a time. The directory of the first is there, like a volume.
    fs::create_dir(site.path("east")).unwrap();
    for name in ["east", "west"] {
        site.json(&format!("restore shop.backup --floor 7000000000000 --partly --config {name}.toml"));
    }
    let (east, west) = (site.start("east", &[]), site.start("west", &[]));
    // The checkouts that were under way end without a new request.
    let mut restored = until("the books balance", || Some(orders(&west)).filter(|it| is_balanced(&east, it)));
    assert!(acknowledged.iter().all(|id| restored[*id]["paid"] == true));
    restored.iter_mut().for_each(|order| order["paid"] = json!(false));
    assert_eq!(restored, created);
    assert!(east.request("http", 0, "GET /status").1["commit_index"].as_u64().unwrap() > 7_000_000_000_000);
    in_parallel(ORDERS, |id| east.ok(&format!("POST /orders/checkout/{id}")));
    let paid = orders(&east);
    assert!(is_balanced(&east, &paid));
    for user in (0..USERS).map(|id| id.to_string()) {
        let row = |it: &Value| json!({ "order_id": it["order_id"], "user_id": user, "paid": true, "total_cost": 2 });
        let mut rows: Vec<_> = paid.iter().filter(|it| it["user_id"] == user).map(row).collect();
        rows.sort_by_key(|row| row["order_id"].as_str().unwrap().to_owned());
        west.lists(&user, &json!(rows));
    }
}

#[test]
#[ignore = "slow"]
fn streams_and_skipped_parts_work_and_bad_input_changes_nothing() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    shop.ok("POST /payment/batch_init/100/7");
    let at = format!("--addr {}", shop.addresses());
    let piped = site.run(&format!("backup - --json {at}"), Stdio::null());
    assert!(piped.status.success(), "{}", String::from_utf8_lossy(&piped.stderr));
    fs::write(site.path("piped"), &piped.stdout).unwrap();
    let checked = site.run("backup - --check --json", File::open(site.path("piped")).unwrap());
    let [taken, checked] =
        [&piped.stderr, &checked.stdout].map(|it| serde_json::from_slice::<Value>(it).unwrap());
    assert_eq!((&taken, &taken["bytes"]), (&checked, &json!(piped.stdout.len())));
    // Without frames, the body is the file.
    let body = shop.agent.get(format!("http://{}/backup/all", shop.addresses())).call().unwrap().into_body();
    io::copy(&mut body.into_reader(), &mut File::create(site.path("fetched")).unwrap()).unwrap();
    assert_eq!(parts(&site.json("backup fetched --check --all")), parts(&taken));

    let lacking = site.run(&format!("backup lacking --all --skip entities {at}"), Stdio::null());
    assert!(String::from_utf8(lacking.stderr).unwrap().contains("the backup lacks entities"));
    assert_eq!(site.json("backup lacking --check --skip entities")["left_out"], json!(["entities"]));
    assert_eq!(fs::metadata(site.path("lacking")).unwrap().permissions().mode() & 0o777, 0o600);
    let map = String::from_utf8(site.run(&format!("backup map --map {at}"), Stdio::null()).stdout).unwrap();
    assert!(map.contains("not in this backup: entities") && map.contains("--map"), "{map}");
    for (line, cause) in [
        ("piped --all", "it is there already"),
        ("new --all --skip nothing", "400: cannot skip \"nothing\""),
        ("new --all --group orders", "--all contains every group"),
        ("new --all --map", "--all contains every group"),
        ("new --config east.toml", "add --map or --group"),
        ("new --map --skip entities/default", "--skip applies only"),
        ("- --map", "name a file"),
        ("map --check", "add --map"),
        ("map --check --all", "add --map"),
    ] {
        site.refuses(&format!("backup {line} {at}"), cause);
    }
    drop(shop);
    assert_eq!(site.json("backup map --check --map")["service"], "kv");
    fs::remove_dir_all(site.path("east")).unwrap();
    bad_restores_write_nothing(&site, &piped.stdout);
    let restored = site.json("restore piped --skip entities/default --config west.toml --config east.toml");
    assert_eq!(restored["left_out"], json!(["entities/default"]));
    site.start("east", &[]).refuses("GET /payment/find_user/0", "no such user");
}

#[test]
#[ignore = "slow"]
fn a_restore_divides_the_shards_of_an_unchanged_program() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    shop.ok("POST /payment/batch_init/100/7");
    site.json(&format!("backup early --all --addr {}", shop.addresses()));
    for name in ["outdated", "whole"] {
        assert_eq!(shop.request("http", 0, "DELETE /admin/writes/closure").1["closed"], false);
        assert_eq!(shop.request("http", 0, "PUT /admin/writes/closure").1["closed"], true);
        assert_eq!(site.json(&format!("backup {name} --all --addr {}", shop.addresses()))["final"], true);
    }
    drop(shop);
    fs::rename(site.path("east"), site.path("east.old")).unwrap();
    let old_data = || ["east.old", "whole"].map(|name| contents(&site, name));
    let before = old_data();
    only_the_old_directory_shows_a_later_opening(&site);
    let restore = "restore whole --config east.toml --shards";
    for (shards, cause) in
        [("18", "a multiple of its 12"), ("other=24", "has no part"), ("24 --shards default=36", "twice")]
    {
        site.refuses(&format!("{restore} {shards}"), cause);
    }
    site.refuses("restore early --config east.toml --shards 24", "synod writes close");
    kill_while_dividing(&site, &format!("{restore} 24"));
    assert!(old_data() == before, "a refused or killed division changed the old data");
    site.json(&format!("{restore} 24"));
    assert!(old_data() == before, "the division changed the old data");
    let shop = site.start("east", &[]);
    assert!((0..100).all(|id| shop.ok(&format!("GET /payment/find_user/{id}"))["credit"] == 7));
    let report = site.json(&format!("backup divided --all --addr {}", shop.addresses()));
    let pool = parts(&report).iter().position(|name| *name == "entities/default").unwrap();
    assert_eq!(report["parts"][pool]["sections"], 24);
    drop(shop);
    fs::rename(site.path("east"), site.path("east.divided")).unwrap();
    site.refuses(
        &format!("{restore} 48 --stayed-closed"),
        "east.divided shows that this node has run in a cluster",
    );
}

/// The path and bytes of a file, or of each file below a folder.
fn contents(site: &Site, path: &str) -> Vec<(String, Vec<u8>)> {
    if !site.path(path).is_dir() {
        return vec![(path.to_owned(), fs::read(site.path(path)).unwrap())];
    }
    site.names(path).iter().flat_map(|name| contents(site, &format!("{path}/{name}"))).collect()
}

fn only_the_old_directory_shows_a_later_opening(site: &Site) {
    let restores = |line: &str| {
        site.json(line);
        fs::remove_dir_all(site.path("east")).unwrap();
    };
    let [early, outdated, whole] =
        ["early", "outdated", "whole"].map(|name| format!("restore {name} --config east.toml --shards 24"));
    site.refuses(&outdated, "east.old shows that the cluster was opened");
    site.refuses(&format!("{outdated} --stayed-closed"), "east.old shows that the cluster was opened");
    restores(&format!("{outdated} --accept-loss"));
    restores(&whole);
    fs::create_dir(site.path("elsewhere")).unwrap();
    fs::rename(site.path("east.old"), site.path("elsewhere/east.old")).unwrap();
    site.refuses(&outdated, "no old directory");
    site.refuses(&format!("{early} --stayed-closed"), "synod writes close");
    restores(&format!("{whole} --stayed-closed"));
    fs::rename(site.path("elsewhere/east.old"), site.path("east.old")).unwrap();
}

/// Kills a restore of `east` that has unpacked the backup and begun some new shards.
fn kill_while_dividing(site: &Site, line: &str) {
    let backup = site.json("backup whole --check");
    let unpacked: u64 =
        backup["parts"].as_array().unwrap().iter().map(|it| it["sections"].as_u64().unwrap()).sum();
    let is_dividing = || {
        let names = site.names("east/restoring/snapshots");
        names.iter().filter(|name| name.ends_with(".restored")).count() as u64 > unpacked
    };
    until("a division is interrupted", || {
        let _absent = fs::remove_dir_all(site.path("east"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_shop"));
        let mut child = command.args(line.split(' ')).current_dir(site.path(".")).spawn().unwrap();
        while !is_dividing() && child.try_wait().unwrap().is_none() {
            thread::sleep(Duration::from_millis(1));
        }
        child.kill().unwrap();
        child.wait().unwrap();
        is_dividing().then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_copy_has_the_data_and_is_still_a_copy_after_a_restart() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    shop.ok("POST /payment/batch_init/1/7");
    site.json(&format!("backup whole --all --addr {}", shop.addresses()));
    drop(shop);
    let [backup, directory] = ["whole", "copy"].map(|name| site.path(name).display().to_string());
    let arguments = ["--nodes", "1", "--dir", directory.as_str(), "--copy-of", backup.as_str()];
    for given in [6, 4] {
        let copy = Shop::start_nodes(1, &arguments[..given]);
        assert_eq!(copy.ok("GET /payment/find_user/0")["credit"], 7);
        assert_eq!(copy.request("http", 0, "GET /status").1["services"]["trial_copy"], true);
        if given == 4 {
            site.json(&format!("backup tried --all --addr {}", copy.addresses()));
        }
    }
    fs::remove_dir_all(site.path("east")).unwrap();
    site.refuses("restore tried --config east.toml", "a copy for trying");
    site.json("restore tried --config east.toml --accept-loss");
}

#[test]
#[ignore = "slow"]
fn a_node_does_not_start_after_a_failed_restore_until_another_one_succeeds() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    shop.ok("POST /payment/batch_init/1/7");
    site.json(&format!("backup whole --addr {}", shop.addresses()));
    drop(shop);
    for line in ["absent", "absent --newest", "whole --skip nothing", "-"] {
        fs::remove_dir_all(site.path("east")).unwrap();
        site.refuses(&format!("restore {line} --config east.toml"), "");
        assert_eq!(site.names("east"), ["restoring"], "{line}");
        let start = site.run("--config east.toml", Stdio::null());
        let said = String::from_utf8(start.stderr).unwrap();
        assert!(!start.status.success() && said.contains("a restore has failed"), "{line}: {said}");
    }
    site.json("restore whole --config east.toml");
    assert_eq!(site.start("east", &[]).ok("GET /payment/find_user/0")["credit"], 7);
}

fn bad_restores_write_nothing(site: &Site, whole: &[u8]) {
    let mut damaged = whole.to_vec();
    damaged[whole.len() - 1] ^= 1;
    for (bytes, cause) in [
        (&*damaged, "is damaged"),
        (&whole[..whole.len() - 1], "is cut off"),
        (&whole[..whole.len() / 2], "is cut off"),
        (&[whole, whole].concat(), "is damaged"),
        (&[], "this is no backup"),
    ] {
        fs::write(site.path("bad"), bytes).unwrap();
        site.refuses("backup bad --check", cause);
        site.refuses("restore bad --config east.toml", cause);
    }
    for (line, cause) in [
        ("piped --config east.toml --skip nothing", "the parts to skip are"),
        ("piped --config east.toml --skip service/kv", "cannot skip"),
        ("map --config east.toml --skip entities/default", "one map only"),
        ("map --config east.toml", "lacks the cluster's entities"),
        ("piped --config west.toml", "give the files of the voters too"),
        ("map --config west.toml --partly", "it has join and no members.voters"),
        ("- --config east.toml", "save it to a file first"),
    ] {
        site.refuses(&format!("restore {line}"), cause);
    }
}
