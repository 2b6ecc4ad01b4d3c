//! Renamed kinds and collections, and a state's new version in running workflows, through rolling deploys.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join;
use synod::prelude::*;
use synod::services::entities::{Collection, HostedEntity, StateVersion, WorkflowStatus};
use tokio::time::sleep;

use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, run_cluster};

/// A version of a program whose block passes its `Live` on.
macro_rules! desk {
    ($module:ident, $seats:expr, $($options:tt)*) => {
        mod $module {
            use super::*;

            const SEATS: Collection<u32, u32> = $seats;

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Desk;

            #[entity($($options)*)]
            impl Desk {
                fn apply(&mut self, (): ()) {}

                /// Gives the number of seats up to this one.
                pub(crate) fn sell(desk: &mut Live<Self>, seat: u32) -> u32 {
                    pass_on(desk);
                    let count = SEATS.get(desk, seat - 1).unwrap_or(0) + 1;
                    SEATS.put(desk, seat, count);
                    count
                }
            }
        }
    };
}

const NEW_PLACES: Collection<u32, u32> = Collection::new("places");

desk!(first, Collection::new("places"), "reservation");
desk!(renamed, Collection::new("seats").was("places"), "booking", was = "reservation");
desk!(lost_rows, Collection::new("seats"), "reservation");
desk!(lost_kind, Collection::new("places"), "booking");
desk!(shared_rows, Collection::new("seats").was("places"), "reservation", collections(NEW_PLACES));

fn pass_on<E: Entity>(_: &mut Live<'_, E>) {}

fn kinds<E: HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>()
}

async fn begin_with(world: &World, program: Kinds) {
    // A cluster that restarts before it has its format level would wait for `upgrade finish`.
    seconds(3).await;
    world.restart(Some(program)).await;
    world.rest().await;
}

/// Deploys the programs host by host. Meanwhile it calls `traffic` with 1, 2 and so on, and gives the last number.
async fn roll(world: &World, programs: Vec<Kinds>, traffic: impl AsyncFn(u32)) -> u32 {
    let (is_done, mut count) = (Cell::new(false), 0);
    let deploys = async {
        for program in programs {
            world.deploy(program);
            for host in NAMES {
                world.node(host).shutdown(Duration::from_secs(5)).await;
                world.kill_if_running(host);
                world.start(host).await;
                seconds(4).await;
            }
        }
        is_done.set(true);
    };
    let calls = async {
        while !is_done.get() {
            count += 1;
            traffic(count).await;
            sleep(Duration::from_millis(300)).await;
        }
    };
    join(deploys, calls).await;
    count
}

#[test]
#[ignore = "slow"]
fn no_call_fails_while_a_rename_is_deployed_and_rolled_back() {
    run_cluster(&NAMES, 1, async |world| {
        begin_with(&world, kinds::<first::Desk>()).await;
        let writer = world.node("writer");
        let old = writer.entities_of::<first::Desk>().unwrap().get("one");
        let new = writer.entities_of::<renamed::Desk>().unwrap().get("one");
        let sell = async |round: u32| {
            let seat = 2 * round - 1;
            assert_eq!(old.sell(seat).deadline(TIMEOUT).await, Ok(seat));
            assert_eq!(new.sell(seat + 1).deadline(TIMEOUT).await, Ok(seat + 1));
        };
        assert!(roll(&world, vec![kinds::<renamed::Desk>(), kinds::<first::Desk>()], sell).await > 10);
        let alias = writer.reach_pools().alias("booking").expect("the name outlasts the roll-back");
        assert_eq!(alias.stored_message("booking.Sell"), "reservation.Sell");
        assert_eq!(writer.reach_pools().kinds("default"), ["ledger", "purse", "reservation"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_collection_that_is_renamed_without_was_never_starts_empty() {
    run_cluster(&NAMES, 1, async |world| {
        begin_with(&world, kinds::<first::Desk>()).await;
        let desk = world.node("writer").entities_of::<first::Desk>().unwrap().get("one");
        let sell = async |seat: u32| desk.sell(seat).deadline(TIMEOUT).await.map_err(|it| it.cause);
        assert_eq!(sell(1).await, Ok(1));
        let again = async |_: u32| assert_ne!(sell(2).await, Ok(1));
        roll(&world, vec![kinds::<lost_rows::Desk>()], again).await;
        assert_eq!(sell(2).await, Err(Cause::Decode));
        let report = world.entities().stored_schemas().await.unwrap();
        let kind = &report["reservation"];
        let trees = kind["schemas"].as_array().unwrap()[..1].iter().chain(kind["facts"].as_array().unwrap());
        let stored: String = trees.map(|tree| tree.as_str().unwrap()).collect();
        let hints = |program: Kinds| -> String {
            program.schema_differences(&stored).unwrap().iter().map(ToString::to_string).collect()
        };
        assert!(hints(kinds::<lost_rows::Desk>()).contains(".was(\"places\")"));
        assert!(hints(kinds::<lost_kind::Desk>()).contains("was = \"reservation\""));
        assert_eq!(hints(kinds::<renamed::Desk>()), "");
    });
}

#[test]
fn a_name_with_two_meanings_is_refused_at_the_start() {
    run_cluster(&["a"], 1, async |world| {
        begin_with(&world, kinds::<renamed::Desk>()).await;
        let node = world.boot("b").await;
        Cluster::join(&node).await.unwrap();
        seconds(3).await;
        let named = |name: &str| kinds::<first::Desk>().renamed("reservation", name);
        for (program, words) in [
            (kinds::<renamed::Desk>().entity::<lost_kind::Desk>(), "a kind of this program has that name"),
            (kinds::<lost_kind::Desk>(), "write `was = \"reservation\"`"),
            (kinds::<shared_rows::Desk>(), "two collections"),
            (kinds::<whole::Guest>().renamed("guest", "booking"), "another kind of this cluster"),
            (named("ledger"), "another kind of this cluster"),
            (named("stay@hotel"), "a placement key cannot change"),
            (named("a=b"), "a kind has 1 to 63"),
        ] {
            let options = EntityOptions { shards: SHARDS, ..EntityOptions::default() };
            let error = node.host_entities(["a"], program, options).await.unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    });
}

/// A version of a program whose workflow stores the state in each possible place.
macro_rules! guest {
    ($module:ident, [$($field:ident),*], $version:expr) => {
        mod $module {
            use super::*;

            #[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
            pub(crate) struct Guest {
                $(pub(crate) $field: String),*
            }

            #[entity("guest")]
            impl Guest {
                const STATE_VERSION: StateVersion<Self> = $version;

                fn apply(&mut self, (): ()) {}

                pub(crate) fn view(&self) -> Guest {
                    self.clone()
                }

                pub(crate) async fn invite(flow: Workflow<Self>, guests: Vec<Guest>) -> Result<String, StepError> {
                    let (mut all, hour) = (guests.clone(), Duration::from_secs(3_600));
                    all.extend(flow.change("copy", move |_| guests).await?);
                    all.push(flow.ask("view", Guest::at("host").view()).await?);
                    all.extend(flow.signal::<Guest>("taken", hour).await?);
                    flow.signal::<bool>("go", hour).await?;
                    all.extend(flow.signal::<Guest>("early", hour).await?);
                    Ok(Vec::from_iter(all.into_iter().map(|it| [$(it.$field),*].join("+"))).join(","))
                }
            }
        }
    };
}

guest!(whole, [name], StateVersion::FIRST);
guest!(split, [given, family], StateVersion::after::<whole::Guest>());

impl From<whole::Guest> for split::Guest {
    fn from(old: whole::Guest) -> Self {
        let (given, family) = old.name.split_once(' ').unwrap_or_default();
        Self { given: given.to_owned(), family: family.to_owned() }
    }
}

#[test]
#[ignore = "medium"]
fn running_workflows_read_the_states_that_an_earlier_version_has_stored() {
    run_cluster(&NAMES, 1, async |world| {
        begin_with(&world, kinds::<whole::Guest>()).await;
        // It asks only itself, so no old host gets a new answer.
        let host = world.node("writer").entities_of::<whole::Guest>().unwrap().get("host");
        let guest = |name: &str| whole::Guest { name: name.to_owned() };
        let invite = async |number: u32| {
            let run = host.invite(vec![guest("A B"), guest("C D")]).start(&number.to_string()).await.unwrap();
            run.signal("taken", guest("E F")).await.unwrap();
            run.signal("early", guest("G H")).await.unwrap();
        };
        invite(0).await;
        seconds(1).await;
        for number in 0..=roll(&world, vec![kinds::<split::Guest>()], invite).await {
            let run = host.workflow::<whole::GuestInvite>(&number.to_string());
            run.signal("go", true).await.unwrap();
            let WorkflowStatus::Done(names) = run.status(TIMEOUT).await.unwrap() else {
                panic!("the run {number} is stuck")
            };
            assert_eq!(names, "A+B,C+D,A+B,C+D,+,E+F,G+H");
        }
    });
}

#[test]
fn a_roll_back_keeps_a_later_state_in_a_signal_and_the_next_deploy_resumes_the_run() {
    run_cluster(&["a"], 1, async |world| {
        begin_with(&world, kinds::<whole::Guest>()).await;
        let host = || world.node("writer").entities_of::<whole::Guest>().unwrap().get("host");
        let run = host().invite(Vec::<whole::Guest>::new()).start("one").await.unwrap();
        run.signal("taken", whole::Guest { name: "A B".to_owned() }).await.unwrap();
        let run = || host().workflow::<whole::GuestInvite>("one");
        begin_with(&world, kinds::<split::Guest>()).await;
        run().signal("early", split::Guest { given: "C".to_owned(), family: "D".to_owned() }).await.unwrap();
        begin_with(&world, kinds::<whole::Guest>()).await;
        run().signal("go", true).await.unwrap();
        seconds(1).await;
        assert!(matches!(run().status(Duration::ZERO).await, Ok(WorkflowStatus::Paused)));
        begin_with(&world, kinds::<split::Guest>()).await;
        seconds(3).await;
        assert!(
            matches!(run().status(TIMEOUT).await, Ok(WorkflowStatus::Done(names)) if names == "+,A+B,C+D")
        );
    });
}

/// A version of a program whose state reads any map.
macro_rules! badge {
    ($module:ident, $field:ident, $version:expr) => {
        mod $module {
            use super::*;

            #[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
            pub(crate) struct Badge {
                pub(crate) $field: Option<String>,
            }

            #[entity("badge", strict)]
            impl Badge {
                const STATE_VERSION: StateVersion<Self> = $version;

                fn apply(&mut self, (): ()) {}

                pub(crate) fn look(&self) {}

                pub(crate) async fn print(flow: Workflow<Self>) -> Result<String, StepError> {
                    let hour = Duration::from_secs(3_600);
                    flow.signal::<bool>("begin", hour).await?;
                    let badge = flow.signal::<Badge>("badge", hour).await?;
                    flow.signal::<bool>("end", hour).await?;
                    Ok(badge.and_then(|it| it.$field).unwrap_or_default())
                }
            }
        }
    };
}

badge!(with_name, name, StateVersion::FIRST);
badge!(with_title, title, StateVersion::after::<with_name::Badge>());

impl From<with_name::Badge> for with_title::Badge {
    fn from(old: with_name::Badge) -> Self {
        Self { title: old.name }
    }
}

#[test]
fn defaults_do_not_hide_a_later_state_in_a_signal() {
    run_cluster(&["a"], 1, async |world| {
        begin_with(&world, kinds::<with_name::Badge>()).await;
        begin_with(&world, kinds::<with_title::Badge>()).await;
        let badge = || world.node("writer").entities_of::<with_name::Badge>().unwrap().get("one");
        let run = |id: &str| badge().workflow::<with_name::BadgePrint>(id);
        for id in ["taken", "early"] {
            badge().print().start(id).await.unwrap();
            run(id).signal("badge", with_title::Badge { title: Some("Dr".to_owned()) }).await.unwrap();
        }
        run("taken").signal("begin", true).await.unwrap();
        begin_with(&world, kinds::<with_name::Badge>()).await;
        run("early").signal("begin", true).await.unwrap();
        for id in ["taken", "early"] {
            run(id).signal("end", true).await.unwrap();
            seconds(1).await;
            assert!(matches!(run(id).status(Duration::ZERO).await, Ok(WorkflowStatus::Paused)), "{id}");
        }
        begin_with(&world, kinds::<with_title::Badge>()).await;
        seconds(3).await;
        for id in ["taken", "early"] {
            assert!(
                matches!(run(id).status(TIMEOUT).await, Ok(WorkflowStatus::Done(it)) if it == "Dr"),
                "{id}"
            );
        }
    });
}
