//! An erased entity leaves nothing in its shard, in new backups, or on purged disks. Other entities keep everything.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use synod::internal::storage::Disk;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{ErasureError, ResetReason, WorkflowError};

use crate::entities::backup::back_up;
use crate::entities::feed_sink::{Delivery, KIND, ReadSide};
use crate::entities::ledger::{Add, Ledger, Ledgers, Note};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster};

pub(super) const SECRET: &str = "zq7xk2vw9@example.org";
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Default, Serialize, Deserialize)]
struct Person(Vec<String>);

#[entity("person", clients)]
impl Person {
    fn apply(&mut self, text: String) {
        self.0.push(text);
    }

    pub(crate) fn note(person: &mut Live<Self>, text: String) -> Vec<String> {
        person.remind("note", DAY, PersonNote { text: text.clone() });
        person.persist(text);
        person.0.clone()
    }

    pub(crate) fn notes(&self) -> Vec<String> {
        self.0.clone()
    }

    pub(crate) fn leave(person: &mut Live<Self>) {
        person.persist(SECRET.to_owned());
        person.erase_entity();
    }

    /// Stores the text again and again.
    pub(crate) async fn repeat(flow: Workflow<Self>, text: String, times: u32) -> Result<String, StepError> {
        for time in 0..times {
            let text = text.clone();
            let pause = async |_| {
                tokio::time::sleep(Duration::from_millis(300)).await;
                Ok(())
            };
            flow.call(&format!("pause {time}"), pause).await?;
            flow.change(&format!("note {time}"), move |person| person.persist(text)).await?;
        }
        Ok(text)
    }

    pub(crate) async fn close(flow: Workflow<Self>, text: String) -> Result<(), StepError> {
        flow.change("erase", |person| person.erase_entity()).await?;
        flow.change("too late", move |person| person.persist(text)).await
    }
}

fn with_persons(purge_interval: Duration, test: impl AsyncFnOnce(World)) {
    run_cluster(&NAMES, 1, async |world| {
        let kinds = Kinds::default().entity::<Person>().with::<Ledger, Ledgers>(KIND);
        world
            .restart(Some(kinds.with_feed("person").with_feed(KIND).with_purge_interval(purge_interval)))
            .await;
        world.rest().await;
        test(world).await;
    });
}

fn person(world: &World, id: &str) -> PersonRef {
    world.node("writer").entities_of::<Person>().unwrap().get(id)
}

async fn notes(world: &World, id: &str) -> Vec<String> {
    person(world, id).notes().deadline(TIMEOUT).await.unwrap()
}

/// Puts the text into a state, a feed, a reminder, a key, a result, an open workflow, a receipt, and their pages.
async fn fill(world: &World, id: &str, text: &str) {
    let (it, text) = (person(world, id), text.repeat(8));
    it.note(&text).idempotent("key").await.unwrap();
    it.repeat(&text, 0).start("ended").await.unwrap();
    it.repeat(&text, 15).start("open").await.unwrap();
    world.node("a").entities_of::<Person>().unwrap().get(id).note(&text).await.unwrap();
    seconds(2).await;
}

/// The files with the secret, each as `NODE/FOLDER`.
pub(super) fn traces(world: &World) -> Vec<String> {
    fn has_secret(disk: &dyn Disk, path: &Path) -> bool {
        let Ok(file) = disk.open(path, false) else {
            return disk.list(path).unwrap().iter().any(|name| has_secret(disk, &path.join(name)));
        };
        let mut bytes = vec![0; file.length().unwrap() as usize];
        file.read_at(0, &mut bytes).unwrap();
        String::from_utf8_lossy(&bytes).contains(SECRET)
    }
    let mut found = Vec::new();
    for node in world.running() {
        let Some(disk) = &node.env().disk else { continue };
        let folders = disk.list(Path::new("")).unwrap().into_iter().filter(|it| has_secret(&**disk, it));
        found.extend(folders.map(|folder| format!("{}/{}", node.name(), folder.display())));
    }
    found
}

pub(super) async fn purge(world: &World) {
    let report = world.entities().purge_disks(None, TIMEOUT).await.unwrap();
    assert_eq!(report.purged, NAMES, "{report:?}");
}

async fn backup(world: &World) -> Vec<u8> {
    back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap()
}

async fn restore(world: &World, file: &[u8]) -> World {
    let world = world.restore(&NAMES, &NAMES, file, &RestoreOptions::default()).await;
    world.rest().await;
    world
}

#[test]
#[ignore = "slow"]
fn a_purge_clears_every_file_and_keeps_other_entities() {
    with_persons(DAY, async |world| {
        let gone = id_in("person", "gone", 0);
        let kept = id_in("person", &format!("{gone}\nkey"), 0);
        fill(&world, &kept, "kept").await;
        person(&world, &gone).note(SECRET).await.unwrap();
        purge(&world).await;
        fill(&world, &gone, SECRET).await;
        assert_eq!(traces(&world)[..3], ["a/keys", "a/log", "a/snapshots"]);
        person(&world, &gone).leave().await.unwrap();
        purge(&world).await;
        assert_eq!(traces(&world), [""; 0]);

        world.restart(None).await;
        assert_eq!((notes(&world, &gone).await.len(), notes(&world, &kept).await.len()), (0, 17));
        assert_eq!(person(&world, &kept).note("kept".repeat(8)).idempotent("key").await.unwrap().len(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_purge_fails_and_names_damaged_files_until_they_are_deleted() {
    with_persons(DAY, async |world| {
        person(&world, "gone").leave().await.unwrap();
        let disk = world.disk("b").inner.clone();
        let paths = ["keys.damaged-2", "log.damaged-1", "snapshots/000000000000000a.damaged-1"];
        for path in paths {
            disk.open(Path::new(path), true).unwrap().write_at(0, SECRET.as_bytes()).unwrap();
        }
        let report = world.entities().purge_disks(None, TIMEOUT).await.unwrap();
        assert!(report.purged == ["a", "c"] && report.failed[0].ends_with(&paths.join(", ")), "{report:?}");
        for path in paths {
            disk.remove(Path::new(path)).unwrap();
        }
        purge(&world).await;
        assert_eq!(traces(&world), [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn hosts_purge_by_themselves_also_one_that_was_down() {
    with_persons(Duration::from_secs(10), async |world| {
        fill(&world, "gone", SECRET).await;
        world.kill("c");
        world.entities().erase("person", "gone", TIMEOUT).await.unwrap();
        seconds(20).await;
        assert_eq!(traces(&world), [""; 0]);
        let report = world.entities().purge_disks(None, TIMEOUT).await.unwrap();
        assert!(report.purged == ["a", "b"] && report.failed[0].starts_with("c: "), "{report:?}");
        world.start("c").await;
        seconds(35).await;
        assert_eq!(traces(&world), [""; 0]);
        assert_eq!(world.gauge("c", "synod_entity_purges_total"), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_new_backup_lacks_the_data_and_an_older_one_is_erased_again() {
    with_persons(DAY, async |world| {
        person(&world, "back").leave().await.unwrap();
        person(&world, "back").note("again").await.unwrap();
        fill(&world, "gone", SECRET).await;
        let older = backup(&world).await;
        world.entities().erase("person", "gone", TIMEOUT).await.unwrap();
        let newer = backup(&world).await;
        let exported = world.entities().erasures(None, TIMEOUT).await.unwrap();
        assert_eq!(exported.erasures.len(), 2);

        // A backup is compressed, and a restored disk is not.
        assert_eq!(traces(&restore(&world, &newer).await), [""; 0]);
        let world = restore(&world, &older).await;
        assert_ne!(traces(&world), [""; 0]);
        for it in &exported.erasures {
            let erased = world.entities().erase_again(&it.kind, &it.id, it.erased_ms, TIMEOUT).await;
            assert_eq!(erased, Ok(it.id == "gone"));
        }
        purge(&world).await;
        assert_eq!(traces(&world), [""; 0]);
        assert_eq!(notes(&world, "back").await, ["again"]);
        assert_eq!(world.entities().erasures(None, TIMEOUT).await, Ok(exported));
    });
}

#[test]
#[ignore = "medium"]
fn messages_right_behind_an_erasure_find_a_new_entity() {
    with_persons(DAY, async |world| {
        let (it, entities) = (person(&world, "one"), world.entities());
        let open = it.repeat("old", 100).start("open").await.unwrap();
        it.note("old").idempotent("key").await.unwrap();
        let erasing = entities.erase("person", "one", TIMEOUT);
        let (waited, erased, noted) =
            tokio::join!(open.status(TIMEOUT), erasing, it.note("new").idempotent("key"));
        assert_eq!((waited.err(), erased), (Some(WorkflowError::NotFound), Ok(())));
        assert_eq!(noted.unwrap(), ["new"]);
        seconds(2).await;
        assert_eq!(notes(&world, "one").await, ["new"]);

        let closing = it.close("late").start("open").await.unwrap();
        assert_eq!(closing.status(TIMEOUT).await.err(), Some(WorkflowError::NotFound));
        assert_eq!(notes(&world, "one").await, [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn projections_get_a_deletion_and_no_erased_event() {
    with_persons(DAY, async |world| {
        let [current, late] =
            ["current", "late"].map(|it| ReadSide::start(&world, it, Delivery::ExactlyOnce));
        seconds(2).await;
        late.lock().down.extend(NAMES.map(str::to_owned));
        let [gone, back, kept] = ["gone", "back", "kept"].map(|name| id_in(KIND, name, 0));
        for (id, is_erased) in [(&gone, true), (&kept, false), (&back, true), (&back, false)] {
            let diary = world.entity::<Ledgers>("writer", KIND, id);
            diary.ask(Add(Note { writer: 0, number: 0 })).await.unwrap();
            seconds(1).await;
            if is_erased {
                world.entities().erase(KIND, id, TIMEOUT).await.unwrap();
            }
        }
        late.lock().down.clear();
        seconds(7).await;
        for (side, events) in [(current.lock(), 4), (late.lock(), 2)] {
            assert_eq!(Vec::from_iter(side.notes().keys()), [&back, &kept]);
            assert_eq!(
                (side.events, side.breaches.len(), side.resets_of(0)),
                (events, 0, vec![ResetReason::New])
            );
        }
    });
}

#[test]
#[ignore = "slow"]
fn only_members_erase_and_the_list_has_each_erasure_once() {
    with_persons(DAY, async |world| {
        let (client, entities) = (world.client(SHARDS).await.entities().unwrap(), world.entities());
        let denied = ErasureError::Ask(AskError::not_executed(Cause::Denied));
        assert_eq!(client.erase("person", "one", TIMEOUT).await, Err(denied));
        assert_eq!(entities.erase("persn", "one", TIMEOUT).await, Err(ErasureError::NoKind("persn".into())));
        let future = entities.erase_again("person", "one", u64::MAX, TIMEOUT).await;
        assert!(matches!(future, Err(ErasureError::Invalid(_))));

        let ids = Vec::from_iter((100..620).map(|id| id.to_string()));
        join_all(ids.iter().map(|id| entities.erase("person", id, TIMEOUT))).await;
        let first = entities.erasures(None, TIMEOUT).await.unwrap();
        let second = entities.erasures(first.next.as_deref(), TIMEOUT).await.unwrap();
        let mut listed = Vec::from_iter(first.erasures.into_iter().chain(second.erasures).map(|it| it.id));
        listed.sort();
        assert_eq!((listed, second.next), (ids, None));
    });
}
