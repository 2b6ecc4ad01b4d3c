//! An entity that was erased after a point does not come back with that point. All others stay as they were.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use synod::internal::ProgramMachines;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::entities::WorkflowStatus;
use synod::sim::group_states;
use tokio::time::sleep;

use super::files::{BUDGETS, Chain, PointFiles, full_backup};
use crate::entities::erasure::SECRET;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_cluster};

#[derive(Default, Serialize, Deserialize)]
struct Guest {
    email: String,
    note: Option<String>,
}

#[derive(Serialize, Deserialize)]
enum GuestEvent {
    Email(String),
    Note(String),
}

#[entity("guest")]
impl Guest {
    fn apply(&mut self, event: GuestEvent) {
        match event {
            GuestEvent::Email(email) => self.email = email,
            GuestEvent::Note(note) => self.note = Some(note),
        }
    }

    pub(super) fn register(guest: &mut Live<Self>, email: String) {
        guest.persist(GuestEvent::Email(email));
    }

    pub(super) fn write_down(guest: &mut Live<Self>, note: String) {
        guest.persist(GuestEvent::Note(note));
    }

    pub(super) fn pass_on(guest: &mut Live<Self>, to: String, note: String) {
        Guest::at(to).write_down(note).send(guest);
    }

    pub(super) async fn keep(flow: Workflow<Self>, note: String) -> Result<(), StepError> {
        flow.change("note", move |guest| guest.persist(GuestEvent::Note(note))).await
    }

    pub(super) fn texts(&self) -> (String, Option<String>) {
        (self.email.clone(), self.note.clone())
    }

    #[index]
    pub(super) fn by_note(&self) -> Option<String> {
        self.note.clone()
    }

    #[unique("email")]
    fn email(&self) -> String {
        self.email.clone()
    }
}

/// Brings the secret to the guest with its own id, in each way that involves a workflow.
#[derive(Default, Serialize, Deserialize)]
struct Messenger;

#[entity("messenger")]
impl Messenger {
    fn apply(&mut self, (): ()) {}

    pub(super) fn by_start(messenger: &mut Live<Self>, to: String) {
        Guest::at(to).keep(SECRET).send("keep", messenger);
    }

    pub(super) async fn by_step(flow: Workflow<Self>) -> Result<(), StepError> {
        let guest = Guest::at(flow.entity_id());
        match flow.entity_id() {
            "ask" => flow.ask("write", guest.write_down(SECRET)).await,
            "kept" => flow.ask("write", guest.write_down("kept")).await,
            "child" => flow.child("write", guest.keep(SECRET)).await,
            _ => {
                let both = (guest.write_down(SECRET), Guest::at("other").write_down("x"));
                flow.transact("write", both).await??;
                Ok(())
            }
        }
    }
}

fn with_guests(seed: u64, test: impl AsyncFnOnce(World)) {
    run_cluster(&NAMES, seed, async |world| {
        world.rest().await;
        world.restart(Some(Kinds::default().entity::<Guest>().with_feed("guest"))).await;
        world.rest().await;
        test(world).await;
    });
}

fn guest(world: &World, id: &str) -> GuestRef {
    world.node("writer").entities_of::<Guest>().unwrap().get(id)
}

async fn fill(world: &World, id: &str, text: &str) {
    GUEST_EMAIL.claim(&world.node("writer"), text, Guest::at(id).register(text)).await.unwrap();
    guest(world, id).write_down(text).await.unwrap();
}

async fn erase(world: &World, id: &str) {
    world.entities().erase("guest", id, TIMEOUT).await.unwrap();
}

async fn texts(world: &World, id: &str) -> (String, Option<String>) {
    guest(world, id).texts().deadline(TIMEOUT).await.unwrap()
}

/// Gives the number of erased entities too.
fn fold(files: &PointFiles, budget: usize) -> (Vec<u8>, u64) {
    let (file, report) = files.fold(&ProgramMachines::default(), budget).unwrap();
    (file, report.erased)
}

fn has_secret(file: &[u8]) -> bool {
    group_states(file).iter().any(|group| String::from_utf8_lossy(&group.bytes).contains(SECRET))
}

/// Waits until the messages in the backup have arrived.
async fn restore(world: &World, file: &[u8]) -> World {
    let world = world.restore(&NAMES, &NAMES, file, &RestoreOptions::default()).await;
    world.rest().await;
    sleep(Duration::from_secs(3)).await;
    world
}

/// The numbers of index entries and of claims.
async fn derived(world: &World) -> (u64, usize) {
    let index =
        world.node("writer").entities_of::<Guest>().unwrap().index(GuestByNote).count().await.unwrap();
    (index.entries, world.entities().ids("email", None, 100, TIMEOUT).await.unwrap().ids.len())
}

#[test]
#[ignore = "slow"]
fn a_later_segment_or_base_erases_state_feed_index_and_claim() {
    with_guests(1, async |world| {
        let mut chain = Chain::begin(&world).await;
        fill(&world, "back", "before").await;
        erase(&world, "back").await;
        for (id, text) in [("back", "again"), ("gone", SECRET), ("kept", "kept")] {
            fill(&world, id, text).await;
        }
        let point = chain.cut().await;
        // The erasure's own changes then name other rows than the point has.
        fill(&world, "gone", "changed").await;
        erase(&world, "gone").await;
        chain.cut().await;
        let (by_segment, erasures) = (chain.files.at(point), world.entities().erasures(None, TIMEOUT).await);
        let by_base = PointFiles { later: vec![full_backup(&world).await], ..by_segment.clone() };
        let unerased = PointFiles { later: Vec::new(), ..by_segment.clone() };
        assert!(has_secret(&fold(&unerased, BUDGETS[2]).0));
        drop(chain);

        for (files, budget) in [(&by_segment, BUDGETS[2]), (&by_base, BUDGETS[0])] {
            let (file, erased) = fold(files, budget);
            assert_eq!((has_secret(&file), erased), (false, 1));
            let world = restore(&world, &file).await;
            assert_eq!(texts(&world, "gone").await, (String::new(), None));
            for (id, text) in [("back", "again"), ("kept", "kept")] {
                assert_eq!(texts(&world, id).await, (text.to_owned(), Some(text.to_owned())));
            }
            assert_eq!(derived(&world).await, (2, 2));
            assert_eq!(world.entities().erasures(None, TIMEOUT).await, erasures);
            fill(&world, "heir", SECRET).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_send_or_transaction_that_was_under_way_brings_the_data_back() {
    with_guests(3, async |world| {
        // A transaction visits the shards in their order, so an erased entity is its first link or its last.
        let [first, other, last, receiver, owner] =
            [("first", 0), ("other", 1), ("last", 3), ("receiver", 2), ("owner", 0)]
                .map(|(name, shard)| id_in("guest", name, shard));
        let (mut chain, is_over, node) = (Chain::begin(&world).await, Cell::new(false), world.node("writer"));
        let client = async |number: u32| {
            for round in 0_u32.. {
                let both =
                    |id: &str| (guest(&world, id).write_down(SECRET), guest(&world, &other).write_down("x"));
                let email = format!("{SECRET}{round}");
                match number {
                    _ if is_over.get() => return,
                    0 => _ = node.transact(both(&first)).await,
                    1 => _ = node.transact(both(&last)).await,
                    2 => _ = GUEST_EMAIL.claim(&node, &email, Guest::at(&owner).register(&email)).await,
                    _ => _ = guest(&world, "sender").pass_on(&receiver, SECRET).await,
                }
            }
        };
        let cutting = async {
            for _ in 0..5 {
                sleep(Duration::from_millis(73)).await;
                chain.cut().await;
            }
            is_over.set(true);
        };
        tokio::join!(biased; join_all([client(0), client(1), client(2), client(3)]), cutting);
        sleep(Duration::from_secs(2)).await;
        for id in [&first, &last, &receiver, &owner] {
            erase(&world, id).await;
        }
        chain.cut().await;
        let files = chain.files.clone();
        drop(chain);

        for point in 1..=5 {
            let world = restore(&world, &fold(&files.at(point), BUDGETS[point % 3]).0).await;
            for id in [&first, &last, &receiver, &owner] {
                assert_eq!(texts(&world, id).await, (String::new(), None), "{id} at point {point}");
            }
            assert_eq!(texts(&world, &other).await.1.as_deref(), Some("x"));
            assert_eq!(derived(&world).await, (1, 0), "point {point}");
            assert!(!has_secret(&full_backup(&world).await), "point {point}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_message_of_a_workflow_that_was_under_way_brings_the_data_back() {
    const STEPS: [&str; 4] = ["ask", "child", "transaction", "kept"];
    const ERASED: [&str; 4] = ["ask", "child", "transaction", "start"];
    let messenger =
        |world: &World, id: &str| world.node("writer").entities_of::<Messenger>().unwrap().get(id);
    run_cluster(&NAMES, 4, async |world| {
        // While the program lacks the guests, their messages stay in the outboxes.
        world.rest().await;
        world.restart(Some(Kinds::default().entity::<Messenger>())).await;
        world.rest().await;
        for id in STEPS {
            messenger(&world, id).by_step().start("step").await.unwrap();
        }
        messenger(&world, "start").by_start("start").await.unwrap();
        sleep(Duration::from_secs(2)).await;
        let base = full_backup(&world).await;

        world.restart(Some(Kinds::default().entity::<Messenger>().entity::<Guest>())).await;
        world.rest().await;
        sleep(Duration::from_secs(3)).await;
        for id in ERASED {
            assert_eq!(texts(&world, id).await.1.as_deref(), Some(SECRET), "{id}");
            erase(&world, id).await;
        }
        let files = PointFiles { base, later: vec![full_backup(&world).await], ..PointFiles::default() };
        let (file, _) = fold(&files, BUDGETS[2]);
        assert!(!has_secret(&file));

        let world = restore(&world, &file).await;
        for id in STEPS {
            let workflow = messenger(&world, id).workflow::<MessengerByStep>("step");
            let status = workflow.status(TIMEOUT).await.unwrap();
            assert_eq!(matches!(status, WorkflowStatus::Failed(_)), ERASED.contains(&id), "{id}: {status:?}");
        }
        for id in ERASED.into_iter().chain(["other"]) {
            assert_eq!(texts(&world, id).await, (String::new(), None), "{id}");
        }
        assert_eq!(texts(&world, "kept").await.1.as_deref(), Some("kept"));
    });
}

#[test]
#[ignore = "slow"]
fn a_send_that_waits_for_the_decision_of_a_transaction_is_dropped() {
    with_guests(5, async |world| {
        let [sender, other] = [("sender", 0), ("other", 3)].map(|(name, shard)| id_in("guest", name, shard));
        let (mut bases, is_over, node) = (Vec::new(), Cell::new(false), world.node("writer"));
        let client = async {
            while !is_over.get() {
                let send = guest(&world, &sender).pass_on("receiver", SECRET);
                _ = node.transact((send, guest(&world, &other).write_down("x"))).await;
            }
        };
        let backing_up = async {
            for _ in 0..8 {
                sleep(Duration::from_millis(73)).await;
                bases.push(full_backup(&world).await);
            }
            is_over.set(true);
        };
        tokio::join!(biased; client, backing_up);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(texts(&world, "receiver").await.1.as_deref(), Some(SECRET));
        erase(&world, "receiver").await;
        let later = vec![full_backup(&world).await];
        for base in bases {
            let files = PointFiles { base, later: later.clone(), ..PointFiles::default() };
            assert!(!has_secret(&fold(&files, BUDGETS[2]).0));
        }
    });
}
