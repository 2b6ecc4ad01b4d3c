//! An entity goes on with its event number after an export and an import, and after a patch from a backup.

use std::path::Path;

use serde_json::json;
use synod::internal::entities::{ExportFilter, ImportMode, PatchMode};
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, RebuildMode};

use super::{Ages, Guest, assert_refused, checked, guest, import, kinds, run};
use crate::entities::backup::back_up;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World};

const ENTRIES: Collection<u64, u8> = Collection::new("entries");
/// Around the saves of a state. Without an event, a ledger has only a row.
const COUNTS: [u64; 7] = [0, 1, 2, 99, 100, 101, 250];

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Cashbook(u64);

#[entity("cashbook", strict)]
impl Cashbook {
    fn apply(&mut self, cents: u64) {
        self.0 += cents;
    }

    /// Stores each entry under the number of its event, and gives the last number.
    pub(super) fn book(book: &mut Live<Self>, entries: u64) -> u64 {
        ENTRIES.put(book, 0, 0);
        for _ in 0..entries {
            book.persist(1);
            let number = book.event_number();
            ENTRIES.put(book, number, 1);
        }
        book.event_number()
    }

    pub(super) fn close(book: &mut Live<Self>) {
        book.delete();
    }
}

async fn book(world: &World, id: &str, entries: u64) -> u64 {
    let books = world.node("writer").entities_of::<Cashbook>().unwrap();
    books.get(id).book(entries).deadline(TIMEOUT).await.unwrap()
}

/// The lines of states and rows, sorted.
async fn export(world: &World, mut filter: ExportFilter) -> Vec<String> {
    let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
    let (kinds, path, mut out) = (kinds(), Path::new("file"), Vec::new());
    kinds.count_events("default", (&mut &backup[..], path), &mut filter).unwrap();
    kinds.export_backup("default", (&mut &backup[..], path), &filter, &mut out).unwrap();
    let text = String::from_utf8(out).unwrap();
    let has_value = |line: &&str| line.contains("\"state\"") || line.contains("\"collection\"");
    let mut lines = Vec::from_iter(text.lines().filter(has_value).map(str::to_owned));
    lines.sort();
    lines
}

#[test]
fn an_imported_entity_goes_on_with_its_number() {
    run(0, async |world, _| {
        world.restart(Some(kinds().with_history("cashbook"))).await;
        world.rest().await;
        for count in COUNTS {
            // The first turn saves the state, and the second leaves an event behind it.
            book(&world, &format!("old {count}"), count - count % 2).await;
            assert_eq!(book(&world, &format!("old {count}"), count % 2).await, count);
        }
        let copy = export(&world, ExportFilter::default()).await.join("\n").replace("old ", "new ");
        let lines = checked(&copy).unwrap();
        let (states, rows) = lines.split_at(lines.match_indices('\n').nth(COUNTS.len() - 1).unwrap().0 + 1);
        for part in [states, rows] {
            assert_eq!(import(&world, part, ImportMode::Keep).await.written, part.lines().count() as u64);
            assert_eq!(import(&world, part, ImportMode::Keep).await.unchanged, part.lines().count() as u64);
        }
        let only_new = ExportFilter::new(Vec::new(), None, Some("old".into()));
        assert_eq!(export(&world, only_new).await.join("\n"), copy);

        world.restart(None).await;
        for count in COUNTS {
            let id = format!("new {count}");
            assert_eq!(book(&world, &id, 1).await, count + 1);
            let report =
                world.entities().rebuild("cashbook", &id, RebuildMode::DryRun, TIMEOUT).await.unwrap();
            assert_eq!((report.base, report.last, report.differs), (count, count + 1, false));
        }
    });
}

#[test]
fn a_number_reaches_projections_and_never_goes_back() {
    run(0, async |world, node| {
        let ages = Ages::default();
        world.node("a").projection("ages", "guest", ages.clone()).unwrap();
        seconds(3).await;
        let numbered = |id: &str, age: u16, number: &str| {
            guest(id, id, age).replacen('{', &format!("{{\"event_number\":{number},"), 1)
        };
        // Their unique values need transactions, some of them across shards.
        let ids = ["a", "b", "c", "d", "e", "f"];
        for (age, number, stored) in [(7, "500", 500), (7, "600", 600), (8, "3", 601)] {
            let lines = String::from_iter(ids.map(|id| numbered(id, age, number)));
            assert_eq!(import(&world, &lines, ImportMode::Overwrite).await.written, 6);
            seconds(3).await;
            assert_eq!(Vec::from_iter(ages.0.lock().values().copied()), [(stored, age as u8); 6]);
        }
        assert_eq!(node.entities_of::<Guest>().unwrap().get("a").grow().await, Ok(602));
        for number in ["-1", "1.5", "\"7\"", "18446744073709551615"] {
            assert_refused(&world, &numbered("g", 7, number), ImportMode::Keep, "event_number: write").await;
        }
    });
}

#[test]
fn a_deleted_entity_gets_its_number_back_from_a_backup() {
    run(0, async |world, node| {
        book(&world, "ann", 4).await;
        let lines = export(&world, ExportFilter::of_entity("cashbook", "ann")).await.join("\n");
        node.entities_of::<Cashbook>().unwrap().get("ann").close().await.unwrap();
        let entities = world.entities();
        let patch = |version| entities.patch("cashbook/ann", &lines, PatchMode::Restore, version, TIMEOUT);
        let dry_run = patch(None).await.unwrap().unwrap();
        assert_eq!(dry_run["changes"][0], json!("event number: 0 -> 4"));
        patch(dry_run["version"].as_str().map(str::to_owned)).await.unwrap().unwrap();
        assert_eq!(book(&world, "ann", 1).await, 5);
    });
}
