//! A program is tried on a backup, without a node.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use synod::internal::entities::BackupTrial;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, HostedEntity};

use crate::entities::backup::back_up;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, run_cluster};

const DAY: Duration = Duration::from_secs(86_400);
/// How many added steps have run.
static STEPS: AtomicUsize = AtomicUsize::new(0);

/// A version that stores its number in each part.
macro_rules! desk {
    ($module:ident, $number:ty, $rows:ty = $collection:expr, $least:literal, $adds_steps:literal) => {
        mod $module {
            use super::*;

            const NOTES: $rows = $collection;

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Desk {
                number: $number,
            }

            #[entity("desk", strict)]
            impl Desk {
                fn apply(&mut self, number: $number) {
                    self.number = number;
                }

                pub(crate) fn fill(desk: &mut Live<Self>, number: $number) {
                    desk.persist(number);
                    NOTES.put(desk, number, Note { number });
                    desk.remind("ring", DAY, DeskRing { number });
                }

                pub(crate) fn ring(desk: &mut Live<Self>, number: $number) {
                    desk.persist(number);
                }

                #[index]
                pub(crate) fn by_number(&self) -> u64 {
                    u64::from(self.number).checked_sub($least).expect("it is large enough")
                }

                pub(crate) async fn lend(flow: Workflow<Self>) -> Result<(), StepError> {
                    flow.change("read", |desk| desk.number).await?;
                    if $adds_steps {
                        flow.call("mail", async |_| Ok(STEPS.fetch_add(1, Ordering::SeqCst))).await?;
                    }
                    flow.sleep("wait", DAY).await
                }
            }
        }
    };
}

#[derive(Serialize, Deserialize)]
struct Note<T> {
    number: T,
}

impl From<Note<u32>> for Note<u8> {
    fn from(old: Note<u32>) -> Self {
        assert_ne!(old.number, 2);
        Self { number: 0 }
    }
}

desk!(wide, u32, Collection<u32, Note<u32>> = Collection::new("notes"), 0, false);
desk!(narrow, u8, Collection<u8, Note<u8>> = Collection::new("notes").with_earlier::<Note<u32>>(), 2, true);

/// It has a unique value, and none of the other parts.
#[derive(Default, Serialize, Deserialize)]
struct Labelled {
    number: u32,
}

#[entity("desk")]
impl Labelled {
    fn apply(&mut self, number: u32) {
        self.number = number;
    }

    pub(crate) fn look(&self) {}

    #[unique("label")]
    fn label(&self) -> String {
        u8::try_from(self.number).expect("it is small").to_string()
    }
}

fn kinds<E: HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>()
}

/// The desks 1, 2, 300 and 400. The second backup has no schemas.
fn backups() -> [Vec<u8>; 2] {
    run_cluster(&["a"], 1, async |world| {
        seconds(3).await;
        world.restart(Some(kinds::<wide::Desk>())).await;
        let node = world.node("writer");
        for number in [1_u32, 2, 300, 400] {
            let desk = node.entities_of::<wide::Desk>().unwrap().get(number.to_string());
            desk.fill(number).deadline(TIMEOUT).await.unwrap();
            desk.lend().start("loan").await.unwrap();
        }
        world.rest().await;
        let first = back_up(&node, ClusterBackupOptions::default()).await.unwrap();
        for kind in world.entities().stored_schemas().await.unwrap().as_object().unwrap().keys() {
            world.entities().forget_schemas(kind).await.unwrap();
        }
        [first, back_up(&node, ClusterBackupOptions::default()).await.unwrap()]
    })
}

fn trial(kinds: Kinds, mut backup: &[u8]) -> Result<BackupTrial, String> {
    kinds.try_backup("default", &mut backup, Path::new("file")).map_err(|fault| fault.to_string())
}

/// Each part with its failed and tried items.
fn summary(trial: &BackupTrial) -> String {
    Vec::from_iter(trial.counts.iter().map(|it| format!("{} {}/{}", it.part, it.failed, it.tried))).join(", ")
}

#[test]
fn each_unreadable_item_is_one_failure_and_no_step_runs() {
    let [backup, without_schemas] = backups();
    let same = trial(kinds::<wide::Desk>(), &backup).unwrap();
    assert_eq!(summary(&same), "entities 0/4, keys 0/4, messages 0/4, rows 0/4, workflows 0/4", "{same:?}");
    assert!(same.differences.unwrap().iter().all(|it| !it.to_string().contains("desk")));

    let [changed, untyped] =
        [&backup, &without_schemas].map(|it| trial(kinds::<narrow::Desk>(), it).unwrap());
    for it in [&changed, &untyped] {
        assert_eq!(summary(it), "entities 2/4, keys 1/2, messages 2/4, rows 3/4, workflows 2/4", "{it:?}");
        assert_eq!(it.counts[1].examples, ["desk/1: its index by_number panicked"]);
        assert!(it.counts[3].examples.iter().any(|text| text == "desk/2: its code panicked"));
        assert!(it.counts[4].examples[0].contains("\"loan\": step \"read\""));
    }
    assert!(
        changed
            .differences
            .unwrap()
            .iter()
            .any(|it| it.is_breaking() && it.to_string().contains("desk/state"))
    );
    assert_eq!((untyped.differences, STEPS.load(Ordering::SeqCst)), (None, 0));

    let labelled = trial(kinds::<Labelled>(), &backup).unwrap();
    assert_eq!(summary(&labelled), "entities 0/4, keys 2/4, messages 4/4, rows 4/4, workflows 4/4");

    let hand_written = trial(Kinds::default().with::<Labelled, LabelledApi>("desk"), &backup).unwrap();
    assert_eq!(summary(&hand_written), "entities 0/4, messages 4/4, rows 0/0, workflows 4/4");
    assert_eq!(hand_written.counts[2].skipped, 4);

    let unknown = trial(Kinds::default(), &backup).unwrap();
    assert_eq!(summary(&unknown), "entities 4/4, rows 4/4, workflows 4/4");
    assert_eq!(unknown.counts[0].examples.len(), 3);
}

#[test]
fn only_a_whole_backup_and_the_own_pool_count() {
    let [backup, _] = backups();
    assert_eq!(trial(Kinds::default(), b"a text that is no backup").unwrap_err(), "file: this is no backup");
    for end in (12..backup.len()).rev().step_by(97) {
        let error = trial(Kinds::default(), &backup[..end]).unwrap_err();
        assert!(error.ends_with(&format!("cut off after {end} bytes")), "{error}");
    }
    let other = kinds::<wide::Desk>().try_backup("other", &mut &backup[..], Path::new("file")).unwrap();
    assert_eq!(summary(&other), "messages 0/4");
}
