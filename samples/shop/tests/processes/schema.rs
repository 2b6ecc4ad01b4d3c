//! `shop check`.

use std::fs;
use std::process::Stdio;

use synod_app::prelude::json;

use crate::site::Site;

#[test]
#[ignore = "slow"]
fn the_shop_fits_its_own_cluster_and_all_its_stored_fields_are_traced() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    let check = format!("check --addr {}", shop.addresses());
    assert_eq!(site.json(&check), json!({ "differences": [] }));

    let url = format!("http://{}/admin/entities/schemas?kind=stock", shop.addresses());
    assert_eq!(shop.agent.delete(url).call().unwrap().status(), 200);
    let report = site.json(&check);
    assert_eq!(report["differences"][0]["path"], "stock");
    assert_eq!(report["differences"][0]["class"], "one-way");
    drop(shop);
    site.refuses(&check, "no node gave the schemas");
}

#[test]
#[ignore = "slow"]
fn the_shop_reads_its_own_backup_without_a_cluster() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    shop.ok("POST /stock/batch_init/5/10/1");
    site.json(&format!("backup all.backup --all --addr {}", shop.addresses()));
    site.json(&format!("backup map.backup --map --addr {}", shop.addresses()));
    drop(shop);

    let report = site.json("check --backup all.backup --config east.toml");
    assert!(report["has_schemas"] == true && report["failures"] == 0, "{report}");
    let text = String::from_utf8(site.run("check --backup all.backup", Stdio::null()).stdout).unwrap();
    assert!(
        text.starts_with("No stored type differs.") && text.contains("stock entities: 5 tried, 0 failed"),
        "{text}"
    );

    let whole = fs::read(site.path("all.backup")).unwrap();
    fs::write(site.path("cut.backup"), &whole[..whole.len() / 2]).unwrap();
    site.refuses("check --backup cut.backup", "cut.backup: the backup is cut off");
    site.refuses("check --backup east.toml", "east.toml: this is no backup");
    site.refuses("check --backup map.backup", "take a backup of the whole cluster");
    site.refuses("check --backup all.backup --service stock", "no entities of the pool stock");
}
