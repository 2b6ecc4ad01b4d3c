//! `shop check`.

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
