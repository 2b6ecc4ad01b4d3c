//! Tickets of several teams, in two programs with different versions of their indexes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use synod::prelude::*;
use synod::services::entities::{Collection, EntitiesOf};

use crate::entities::indexes::items::{kinds, with_items};
use crate::entities::world::{TIMEOUT, World};

const NOTES: Collection<(), u64> = Collection::new("notes");

macro_rules! program {
    ($name:ident, $version:literal) => {
        #[derive(Default, Serialize, Deserialize)]
        pub(super) struct $name {
            status: u8,
            amounts: Vec<i64>,
        }

        #[entity("ticket@team")]
        impl $name {
            fn apply(&mut self, (status, amounts): (u8, Vec<i64>)) {
                *self = Self { status, amounts };
            }

            pub(crate) fn set(ticket: &mut Live<Self>, status: u8, amounts: Vec<i64>) {
                ticket.persist((status, amounts));
            }

            /// Changes no key, and not the state.
            pub(crate) fn note(ticket: &mut Live<Self>, note: u64) {
                NOTES.put(ticket, (), note);
            }

            pub(crate) fn view(ticket: &Live<Self>) -> u64 {
                assert_ne!(ticket.status, 13, "on purpose");
                NOTES.get(ticket, ()).unwrap_or_default()
            }

            /// Has 100 kB for each step of its status.
            pub(crate) fn text(&self) -> String {
                "x".repeat(100_000 * usize::from(self.status))
            }

            pub(crate) fn remove(ticket: &mut Live<Self>) {
                ticket.delete();
            }

            pub(crate) fn refuse(&self) -> Result<(), String> {
                Err("refused".to_owned())
            }

            #[index(placed, version = $version)]
            pub(crate) fn by_status(&self) -> Vec<(u8, i64)> {
                self.amounts.iter().map(|amount| (self.status, *amount)).collect()
            }

            #[index(version = $version)]
            pub(crate) fn by_amount(&self) -> Vec<i64> {
                self.amounts.clone()
            }

            /// Its groups have two parts.
            #[index]
            pub(crate) fn by_day(&self) -> Option<(SystemTime, i64)> {
                Some((day(self.status), *self.amounts.first()?))
            }
        }
    };
}

program!(Ticket, 1);
program!(Rebuilt, 2);

pub(super) fn day(number: u8) -> SystemTime {
    UNIX_EPOCH + Duration::from_hours(24 * u64::from(number))
}

pub(super) fn with_tickets(seed: u64, test: impl AsyncFnOnce(World)) {
    with_items(seed, kinds::<Ticket>(), test);
}

pub(super) fn tickets(world: &World) -> EntitiesOf<Ticket> {
    world.node("writer").entities_of().unwrap()
}

pub(super) async fn set(world: &World, id: &str, status: u8, amount: i64) {
    tickets(world).get(id).set(status, vec![amount]).deadline(TIMEOUT).await.unwrap();
}
