//! What released versions stored: the directories of a cluster open, and its backups are restored.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::backup::{by_key, configs, data, restore, rows, strings, synod};
use super::{Demo, json};

/// The directories of a cluster (`d`), two backups, and what `synod kv range --json` gave (`dump.json`).
const STORED_BY_815B648: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/demo/815b648.tar.xz");
/// What the key `leased/1` vanishes with.
const LEASE: &str = "307";

fn put_in_place(root: &Path, backup: &Path) -> Demo {
    data(root).iter().for_each(|place| fs::remove_dir_all(place).unwrap());
    let restored = synod(&strings(&restore(backup.to_str().unwrap(), &configs(root))));
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    Demo::start(root)
}

#[test]
#[ignore = "step stored_maps: starts clusters from released data"]
fn directories_and_backups_of_815b648_hold_what_they_held() {
    let directory = tempfile::tempdir().unwrap();
    let unpacked =
        Command::new("tar").args(["-xJf", STORED_BY_815B648, "-C"]).arg(directory.path()).output().unwrap();
    assert!(unpacked.status.success(), "{}", String::from_utf8_lossy(&unpacked.stderr));
    let root = directory.path().join("d");
    let dump: Value = serde_json::from_slice(&fs::read(directory.path().join("dump.json")).unwrap()).unwrap();
    let expected = by_key(&dump);
    assert_eq!(expected.len(), 309);

    for config in configs(&root) {
        let migrated = synod(&["migrate", "--config", &config, "--all-stopped", "--json"]);
        assert_eq!(json(&migrated)["result"], "migrated");
    }
    let demo = Demo::start(&root);
    assert_eq!(rows(&demo), expected);
    let groups = json(&demo.synod(&["group", "list", "--json"]));
    assert_eq!((&groups[0]["name"], &groups[0]["index"]), (&"orders".into(), &311.into()), "{groups}");
    let orders = by_key(&json(&demo.synod(&["kv", "--group", "orders", "range", "--json"])));
    assert_eq!(orders, BTreeMap::from([("a".to_owned(), ("MQ==".to_owned(), 4))]));
    vanishes_with_its_lease(&demo, &expected);
    demo.stop();

    let demo = put_in_place(&root, &directory.path().join("first.backup"));
    assert_eq!(rows(&demo), expected);
    vanishes_with_its_lease(&demo, &expected);
    demo.stop();

    let demo = put_in_place(&root, &directory.path().join("orders.backup"));
    assert_eq!(rows(&demo), orders);
    demo.stop();
}

fn vanishes_with_its_lease(demo: &Demo, before: &BTreeMap<String, (String, u64)>) {
    for step in ["keep-alive", "revoke"] {
        let done = demo.synod(&["kv", "lease", step, LEASE]);
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    }
    let mut left = before.clone();
    left.remove("leased/1");
    assert_eq!(rows(demo), left);
}
