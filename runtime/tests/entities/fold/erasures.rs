//! An entity that was erased after a point does not come back with that point. All others stay as they were.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::ProgramMachines;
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
