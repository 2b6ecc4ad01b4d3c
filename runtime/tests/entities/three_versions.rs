//! One program goes through the usual migrations under traffic.
//!
//! Version 2 renames its kind. Version 3 changes a key and a row, splits a field that workflows have stored, and fills a new field.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::prelude::*;
use synod::services::entities::{Collection, JobState, StateVersion};
use tokio::time::{sleep, timeout};

use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, run_cluster};

const DAY: Duration = Duration::from_secs(86_400);
const MAILS: usize = 80;

macro_rules! early_version {
    ($module:ident, $($kind:tt)+) => {
        mod $module {
            use super::*;

            /// The number of the booking at each day and hour.
            pub(super) const HOURS: Collection<(u32, u32), u32> = Collection::new("hours");
            /// The euros of each booking.
            const PRICES: Collection<u32, u32> = Collection::new("prices");

            #[derive(Clone, Default, Wire, Serialize, Deserialize)]
            pub(crate) struct Guest {
                pub(super) name: String,
            }

            #[entity($($kind)+, strict)]
            impl Guest {
                fn apply(&mut self, name: String) {
                    self.name = name;
                }

                pub(crate) fn register(guest: &mut Live<Self>, name: String) {
                    guest.persist(name);
                }

                /// Gives the cents of the booking that it replaces. The number is also the price in euros.
                pub(crate) fn book(guest: &mut Live<Self>, day: u32, hour: u32, number: u32) -> Option<u32> {
                    let earlier = HOURS.get(guest, (day, hour));
                    HOURS.put(guest, (day, hour), number);
                    PRICES.put(guest, number, number);
                    Some(100 * PRICES.get(guest, earlier?)?)
                }

                pub(crate) async fn mail(flow: Workflow<Self>, from: Guest) -> Result<String, StepError> {
                    let to = flow.change("read", |guest| (**guest).clone()).await?;
                    flow.signal::<bool>("due", DAY).await?;
                    Ok(format!("{} to {}", from.name, to.name))
                }
            }
        }
    };
}

early_version!(first, "customer");
early_version!(second, "guest", was = "customer");

mod third {
    use super::*;

    const HOURS: Collection<Slot, u32> = Collection::new("slots")
        .converted_from(&second::HOURS, &|(day, hour), number| (Slot { hour, day }, number));
    const PRICES: Collection<u32, Price> = Collection::new("prices").with_earlier::<u32>();

    #[derive(Serialize, Deserialize)]
    struct Slot {
        hour: u32,
        day: u32,
    }

    #[derive(Serialize, Deserialize)]
    struct Price {
        cents: u32,
    }

    impl From<u32> for Price {
        fn from(euros: u32) -> Self {
            Self { cents: 100 * euros }
        }
    }

    #[derive(Clone, Default, Wire, Serialize, Deserialize)]
    pub(crate) struct Guest {
        given: String,
        family: String,
        points: u32,
    }

    impl From<second::Guest> for Guest {
        fn from(old: second::Guest) -> Self {
            old.name.into()
        }
    }

    impl From<String> for Guest {
        fn from(name: String) -> Self {
            let (given, family) = name.split_once(' ').unwrap_or((name.as_str(), ""));
            Self { given: given.to_owned(), family: family.to_owned(), points: 0 }
        }
    }

    #[entity("guest", was = "customer", strict)]
    impl Guest {
        const STATE_VERSION: StateVersion<Self> = StateVersion::after::<second::Guest>();

        fn apply(&mut self, next: Guest) {
            *self = next;
        }

        pub(crate) fn register(guest: &mut Live<Self>, name: String) {
            guest.persist(name.into());
        }

        pub(crate) fn book(guest: &mut Live<Self>, day: u32, hour: u32, number: u32) -> Option<u32> {
            let earlier = HOURS.get(guest, Slot { hour, day });
            HOURS.put(guest, Slot { hour, day }, number);
            PRICES.put(guest, number, Price { cents: 100 * number });
            Some(PRICES.get(guest, earlier?)?.cents)
        }

        pub(crate) async fn mail(flow: Workflow<Self>, from: Guest) -> Result<String, StepError> {
            let to = flow.change("read", |guest| (**guest).clone()).await?;
            flow.signal::<bool>("due", DAY).await?;
            Ok(format!("{} to {}", from.given, to.family))
        }

        pub(crate) fn welcome(guest: &mut Live<Self>) {
            let next = Self { points: guest.points + 10, ..(**guest).clone() };
            guest.persist(next);
        }

        pub(crate) fn profile(&self) -> (String, u32) {
            (self.family.clone(), self.points)
        }
    }
}

#[test]
#[ignore = "slow"]
fn calls_fail_only_while_an_old_host_meets_converted_data() {
    migrate(1_000);
}

#[test]
#[ignore = "long: it writes, visits and reads 50,000 entities"]
fn the_same_holds_for_fifty_thousand_entities() {
    migrate(50_000);
}

#[derive(Default)]
struct Traffic {
    may_fail: Cell<bool>,
    is_over: Cell<bool>,
    /// The answers that have shown an earlier booking.
    answers: Cell<u32>,
}

fn migrate(count: usize) {
    run_cluster(&NAMES, 0, async |world| {
        // A cluster that restarts before it has its format level would wait for `upgrade finish`.
        seconds(3).await;
        world.restart(Some(Kinds::default().entity::<first::Guest>())).await;
        world.rest().await;
        let guests = &world.node("writer").entities_of::<first::Guest>().unwrap();
        let ids = Vec::from_iter((0..count).map(|number| number.to_string()));
        for some in ids.chunks(100) {
            join_all(some.iter().map(|id| async move {
                guests.get(id).register(format!("Ann {id}")).deadline(TIMEOUT).await.unwrap();
            }))
            .await;
        }
        for id in &ids[..MAILS] {
            guests.get(id).mail(first::Guest { name: "Bob Host".to_owned() }).start("mail").await.unwrap();
        }
        let traffic = Traffic::default();
        let callers = join_all(ids[..8].iter().map(|id| keep_booking(guests.get(id), &traffic)));
        join(operate(&world, &ids, &traffic), callers).await;
    });
}

/// The caller keeps the types of version 1.
async fn keep_booking(guest: first::GuestRef, traffic: &Traffic) {
    let mut cents = BTreeMap::new();
    for number in (1_u32..).take_while(|_| !traffic.is_over.get()) {
        let (day, hour, could_fail) = (number % 2, number % 3, traffic.may_fail.get());
        match guest.book(day, hour, number).deadline(TIMEOUT).await {
            Ok(earlier) => {
                assert_eq!(earlier, cents.insert((day, hour), 100 * number), "{guest:?}");
                traffic.answers.set(traffic.answers.get() + u32::from(earlier.is_some()));
            }
            Err(error) => {
                assert!(could_fail || traffic.may_fail.get(), "{guest:?}: {error}");
                assert_eq!(error, AskError::not_executed(Cause::Decode));
            }
        }
        sleep(Duration::from_millis(400)).await;
    }
}

async fn operate(world: &World, ids: &[String], traffic: &Traffic) {
    await_answers(traffic).await;
    roll_out(world, Kinds::default().entity::<second::Guest>()).await;
    await_answers(traffic).await;
    traffic.may_fail.set(true);
    roll_out(world, Kinds::default().entity::<third::Guest>().with_jobs::<third::Guest>()).await;
    traffic.may_fail.set(false);
    await_answers(traffic).await;

    let guests = &world.node("writer").entities_of::<third::Guest>().unwrap();
    for id in &ids[..MAILS] {
        let mail = guests.get(id).workflow::<third::GuestMail>("mail");
        mail.signal("due", true).await.unwrap();
        let text = timeout(TIMEOUT, mail.result()).await.expect("no mail is stuck").unwrap();
        assert_eq!(text, format!("Bob to {id}"));
    }

    let job = guests.job("welcome").per_second(ids.len() as u32 / 20);
    job.start(|it| it.welcome()).await.unwrap();
    while job.progress().await.unwrap().visited == 0 {
        seconds(1).await;
    }
    assert_eq!(job.progress().await.unwrap().state, JobState::Running);
    restart_each_host(world).await;
    let end = timeout(30 * TIMEOUT, job.wait()).await.expect("the job ends").unwrap();
    assert_eq!((end.state, end.visited, end.failed), (JobState::Finished, ids.len() as u64, 0));
    for some in ids.chunks(100) {
        join_all(some.iter().map(|id| async move {
            assert_eq!(guests.get(id).profile().deadline(TIMEOUT).await, Ok((id.clone(), 10)));
        }))
        .await;
    }
    traffic.is_over.set(true);
}

async fn roll_out(world: &World, kinds: Kinds) {
    world.deploy(kinds);
    restart_each_host(world).await;
}

async fn restart_each_host(world: &World) {
    for host in NAMES {
        world.kill(host);
        world.start(host).await;
        seconds(5).await;
    }
}

async fn await_answers(traffic: &Traffic) {
    let enough = traffic.answers.get() + 50;
    while traffic.answers.get() < enough {
        seconds(1).await;
    }
}
