//! `shop patch`.

use std::process::Stdio;

use synod_app::prelude::json;

use crate::site::Site;

#[test]
#[ignore = "slow"]
fn an_item_is_patched_and_put_back_from_a_backup() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    let at = format!("--addr {}", shop.addresses());
    let write = |patch: &str| format!("{patch} --write {}", site.json(patch)["version"].as_str().unwrap());
    shop.ok("POST /stock/batch_init/20/10/1");
    site.json(&format!("backup monday --all {at}"));

    let patch = format!(r#"patch stock 1 {{"price":7}} {at}"#);
    let stale = write(&patch);
    shop.ok("POST /stock/add/1/5");
    site.refuses(&stale, "it has changed");
    site.json(&write(&patch));
    assert_eq!(shop.ok("GET /stock/find/1"), json!({ "stock": 15, "price": 7 }));

    site.refuses(&format!("patch stock 20 --backup monday {at}"), "no such id");
    let output = site.run(&write(&format!("patch stock 1 --backup monday {at}")), Stdio::null());
    assert!(String::from_utf8_lossy(&output.stderr).contains("other entities are not undone"));
    assert_eq!(shop.ok("GET /stock/find/1"), json!({ "stock": 10, "price": 1 }));
}
