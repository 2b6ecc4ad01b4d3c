//! A patch shows its difference first, and writes only to the entity that it has shown.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use synod::internal::entities::PatchMode::{Merge, Remove, Replace, Restore};
use synod::internal::entities::{ExportFilter, ImportMode, PatchMode};
use synod::services::entities::NodeEntities;

use super::{GUEST_MAIL, Guest, GuestByAge, export, guest, import, kinds, run, visit};
use crate::entities::world::{TIMEOUT, World};

/// Writes with the version of `dry_run`, unless that is null.
async fn patch(world: &World, mode: PatchMode, lines: &str, dry_run: &Value) -> Result<Value, String> {
    let version = dry_run["version"].as_str().map(str::to_owned);
    world.entities().patch("guest/ann", lines, mode, version, TIMEOUT).await.unwrap()
}

async fn compare(world: &World, mode: PatchMode, lines: &str) -> Value {
    patch(world, mode, lines, &Value::Null).await.unwrap()
}

async fn apply(world: &World, mode: PatchMode, lines: &str) -> Result<Value, String> {
    let dry_run = patch(world, mode, lines, &Value::Null).await?;
    patch(world, mode, lines, &dry_run).await.map(|_| dry_run["changes"].clone())
}

fn fields(state: Value) -> String {
    json!({ "kind": "guest", "id": "ann", "state": state }).to_string()
}

#[test]
fn a_patch_fails_if_the_entity_has_changed() {
    run(0, async |world, node| {
        let (guests, age) = (node.entities_of::<Guest>().unwrap(), fields(json!({ "age": 40 })));
        assert!(apply(&world, Merge, &age).await.unwrap_err().contains("nothing is stored"));
        import(&world, &(guest("ann", "a", 30) + &guest("bob", "b", 50)), ImportMode::Keep).await;
        let stale = compare(&world, Merge, &age).await;
        assert_eq!(stale["changes"], json!(["state.age: 30 -> 40"]));
        assert_eq!(stale["version"], "1-01e07844", "the tutorial shows such a version");
        let other = fields(json!({ "age": 41 }));
        assert!(patch(&world, Merge, &other, &stale).await.unwrap_err().contains("another patch"));
        guests.get("ann").grow().await.unwrap();
        assert!(patch(&world, Merge, &age, &stale).await.unwrap_err().contains("has changed"));
        assert_eq!(guests.get("ann").age().await, Ok(31));

        let fresh = compare(&world, Merge, &age).await;
        world.restart(None).await;
        world.rest().await;
        let check = json!({ "version": "none" });
        assert!(patch(&world, Merge, &age, &check).await.is_err());
        for differs in [true, false] {
            assert_eq!(patch(&world, Merge, &age, &fresh).await.unwrap()["differs"], differs);
        }
        assert_eq!(guests.index(GuestByAge).await.unwrap().entries[0].key, 40);
        assert_eq!(patch(&world, Merge, &age, &check).await.unwrap()["differs"], false);
        apply(&world, Merge, &fields(json!({ "age": 31 }))).await.unwrap();
        assert!(
            patch(&world, Merge, &age, &fresh).await.unwrap_err().contains("has changed"),
            "it was undone"
        );
        for (mode, line, cause) in [
            (Merge, fields(json!({ "agee": 1 })), "agee"),
            (Merge, fields(json!({ "age": 300 })), "state.age"),
            (Merge, fields(json!({ "mail": "b" })), "belongs to another"),
            (Merge, guest("bob", "b", 1), "another entity"),
            (Replace, age.clone(), "missing field"),
            (Remove, age, "only a row"),
            (Restore, visit("ann", 1, &[]), "no line has its state"),
            (Restore, "{\"kind\":\"guest\",\"id\":\"ann\"}\n".repeat(10_001), "10,000 rows"),
        ] {
            let reason = apply(&world, mode, &line).await.unwrap_err();
            assert!(reason.contains(cause), "{line:.200}: {reason}");
        }
    });
}

#[test]
fn an_entity_comes_back_with_its_rows_unless_it_is_erased() {
    run(0, async |world, node| {
        world.restart(Some(kinds().with_history("guest"))).await;
        world.rest().await;
        let lines = guest("ann", "a", 30) + &visit("ann", 1, &[1]) + &visit("ann", 2, &[2]);
        apply(&world, Restore, &lines).await.unwrap();
        node.entities_of::<Guest>().unwrap().get("ann").grow().await.unwrap();
        let exported = async || {
            let (file, _) = export(&world, ExportFilter::of_entity("guest", "ann")).await;
            String::from_iter(file.split_inclusive('\n').filter(|line| line.contains("ann")))
        };
        let backup = exported().await;
        apply(&world, Merge, &fields(json!({ "mail": "b" }))).await.unwrap();
        apply(&world, Remove, &visit("ann", 2, &[])).await.unwrap();
        apply(&world, Replace, &visit("ann", 3, &[3])).await.unwrap();
        let stale = compare(&world, Restore, &backup).await;
        apply(&world, Merge, &visit("ann", 1, &[9])).await.unwrap();
        assert!(patch(&world, Restore, &backup, &stale).await.unwrap_err().contains("has changed"));

        let wanted = [
            r#"state.mail: "b" -> "a""#,
            "stays[1][0]: 9 -> 1",
            "stays[2]: (none) -> [2]",
            "stays[3]: [3] -> (none)",
        ];
        assert_eq!(apply(&world, Restore, &backup).await.unwrap(), json!(wanted));
        world.rest().await;
        assert_eq!(BTreeSet::from_iter(exported().await.lines()), BTreeSet::from_iter(backup.lines()));
        assert_eq!(GUEST_MAIL.owner_of(&node, "a").await.unwrap().as_deref(), Some("ann"));
        assert_eq!(world.entities().history("guest", "ann", 0, TIMEOUT).await.unwrap().events.len(), 1);
        world.entities().erase("guest", "ann", TIMEOUT).await.unwrap();
        assert_eq!(apply(&world, Restore, &backup).await.unwrap_err(), "its id was erased");
    });
}
