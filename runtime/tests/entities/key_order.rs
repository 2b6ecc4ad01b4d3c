//! No range and no order depends on a part of a key that sorts otherwise than its values.

use std::cmp::Reverse;
use std::net::Ipv4Addr;

use chrono::{DateTime, Utc, Weekday};
use synod::error::Cause;
use synod::prelude::*;
use synod::services::entities::{Collection, HostedEntity, IndexError, JobError, TestEntity};
use synod::sim::{Boot, SimCluster};

use crate::entities::world::{TIMEOUT, World, run_cluster};

const TASKS: Collection<(Priority, u8), ()> = Collection::new("tasks");
const TEXTS: Collection<String, ()> = Collection::new("hosts");
const ADDRESSES: Collection<Ipv4Addr, ()> = Collection::new("hosts");
const PAIRS: Collection<(u8, Ipv4Addr), ()> =
    Collection::new("pairs").converted_from(&ADDRESSES, &|address, ()| ((0, address), ()));
const OCTETS: Collection<[u8; 4], ()> =
    Collection::new("octets").converted_from(&PAIRS, &|(_, address), ()| (address.octets(), ()));

#[derive(Clone, Copy, Debug, Default, PartialEq, Wire, Serialize, Deserialize)]
pub(crate) enum Priority {
    #[default]
    Low,
    Medium,
    High,
}

#[derive(Debug, Serialize, Deserialize)]
enum Grade {
    A,
    B,
}

#[derive(Debug, Serialize, Deserialize)]
struct Nested {
    owner: String,
    priorities: Option<Vec<Priority>>,
}

#[derive(Default, Serialize, Deserialize)]
struct Ticket(Priority);

#[entity("ticket")]
impl Ticket {
    fn apply(&mut self, priority: Priority) {
        self.0 = priority;
    }

    pub(crate) fn set(ticket: &mut Live<Self>, priority: Priority) {
        ticket.persist(priority);
        TASKS.put(ticket, (priority, 2), ());
        TASKS.put(ticket, (priority, 1), ());
    }

    pub(crate) fn tasks(ticket: &Live<Self>, selection: String) -> Vec<u8> {
        let rows = match selection.as_str() {
            "prefix" => TASKS.prefix(Priority::High).descending(),
            "within a variant" => TASKS.range((Priority::Low, 2)..(Priority::Low, 9)),
            "any order" => TASKS.range(..).any_order(),
            "all" => TASKS.range(..),
            _ => TASKS.range((Priority::Medium, 0)..).any_order(),
        };
        rows.iter(ticket).map(|((_, number), ())| number).collect()
    }

    #[index]
    fn by_priority(&self) -> Priority {
        self.0
    }

    #[index]
    fn by_pair(&self) -> (Priority, bool) {
        (self.0, true)
    }

    #[index]
    fn by_grade(&self) -> Grade {
        if self.0 == Priority::Low { Grade::B } else { Grade::A }
    }

    #[index]
    fn by_nested(&self) -> Nested {
        Nested { owner: "ann".to_owned(), priorities: Some(vec![self.0]) }
    }

    #[index]
    fn by_weekday(&self) -> Weekday {
        Weekday::Mon
    }
}

#[derive(Default, Serialize, Deserialize)]
struct EarlierNetwork;

#[entity("network")]
impl EarlierNetwork {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn add(network: &mut Live<Self>, address: String) {
        TEXTS.put(network, address, ());
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Network;

#[entity("network")]
impl Network {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn last_octets(network: &Live<Self>) -> Vec<u8> {
        OCTETS.range(..).iter(network).map(|(octets, ())| octets[3]).collect()
    }
}

#[derive(Serialize, Deserialize)]
struct Rank(Reverse<u32>);

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Peer(Ipv4Addr);

#[derive(Serialize, Deserialize)]
struct Visit<T> {
    user: String,
    part: Option<T>,
}

#[derive(Serialize, Deserialize)]
struct Second(#[serde(with = "chrono::serde::ts_seconds")] DateTime<Utc>);

/// Why a host does not start with this kind.
fn refusal<E: HostedEntity>() -> String {
    let mut refusal = String::new();
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(1, &["a"], start, async |cluster| {
        let (node, kinds) = (cluster.node("a").await, Kinds::default().entity::<E>());
        let hosted = node.host_entities(["a"], kinds, EntityOptions::default()).await;
        refusal = hosted.err().map(|error| error.to_string()).unwrap_or_default();
    });
    refusal
}

/// The refusals of a kind with an index of this key, and of one with a collection of it.
macro_rules! refusals {
    ($module:ident: $key:ty) => {
        mod $module {
            use super::*;

            const ROWS: Collection<$key, ()> = Collection::new("rows");

            #[derive(Default, Serialize, Deserialize)]
            struct Indexed;

            #[entity("indexed")]
            impl Indexed {
                fn apply(&mut self, (): ()) {}

                pub(crate) fn touch(it: &mut Live<Self>) {
                    it.persist(());
                }

                #[index]
                fn by_key(&self) -> Option<$key> {
                    None
                }
            }

            #[derive(Default, Serialize, Deserialize)]
            struct Collected;

            #[entity("collected")]
            impl Collected {
                fn apply(&mut self, (): ()) {}

                pub(crate) fn clear(it: &mut Live<Self>) {
                    ROWS.clear(it);
                }
            }

            pub(super) fn refusals() -> [String; 2] {
                [refusal::<Indexed>(), refusal::<Collected>()]
            }
        }
    };
}

refusals!(reversed: (u8, Rank));
refusals!(transparent: Visit<Peer>);
refusals!(number: Visit<Second>);

fn with_host(kinds: Kinds, test: impl AsyncFnOnce(&World)) {
    run_cluster(&["d"], 1, async |world| {
        world.rest().await;
        world.restart(Some(kinds)).await;
        world.rest().await;
        test(&world).await;
    });
}

/// The ids of a query without types, or its error.
async fn found(world: &World, index: &str, parameters: &[(&str, &str)]) -> String {
    let all = world.entities().raw_index("ticket", index);
    let query = parameters.iter().fold(all, |query, (name, text)| query.parameter(name, text));
    match query.json(synod::internal::wire::JsonForm::Loose).await {
        Ok(page) => {
            page["entries"].as_array().unwrap().iter().map(|entry| entry["id"].as_str().unwrap()).collect()
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn a_host_does_not_start_with_a_nested_type_that_sorts_wrongly() {
    for (refusals, cure) in [(reversed::refusals(), "descending"), (transparent::refusals(), "octets")] {
        assert!(refusals.iter().all(|it| it.contains(cure)), "{refusals:?}");
        assert!(refusals[1].contains("converted_from"), "{refusals:?}");
    }
    assert_eq!(number::refusals(), ["", ""]);
}

#[test]
fn stored_keys_that_sort_wrongly_are_converted() {
    with_host(Kinds::default().entity::<EarlierNetwork>(), async |world| {
        let earlier = world.node("writer").entities_of::<EarlierNetwork>().unwrap().get("one");
        for address in ["10.0.0.9", "10.0.0.100", "10.0.0.20"] {
            earlier.add(address).await.unwrap();
        }
        world.restart(Some(Kinds::default().entity::<Network>())).await;
        let network = world.node("writer").entities_of::<Network>().unwrap().get("one");
        assert_eq!(network.last_octets().deadline(TIMEOUT).await, Ok(vec![9, 20, 100]));
    });
}

#[test]
fn a_collection_refuses_a_range_and_an_order_that_depend_on_an_unsorted_enum() {
    let mut ticket = TestEntity::<Ticket>::new("one");
    for priority in [Priority::Low, Priority::High] {
        ticket.call(|it| it.set(priority)).unwrap();
    }
    let refused = || Err(AskError::not_executed(Cause::Encode));
    for (selection, expected) in [
        ("prefix", Ok(vec![2, 1])),
        ("within a variant", Ok(vec![2])),
        ("any order", Ok(vec![1, 2, 1, 2])),
        ("all", refused()),
        ("from a variant on", refused()),
    ] {
        assert_eq!(ticket.call(|it| it.tasks(selection)), expected, "{selection}");
    }
    assert_eq!(ticket.rows(TASKS).unwrap().len(), 4);
}

#[test]
fn an_index_refuses_a_range_and_an_order_that_depend_on_an_unsorted_enum() {
    with_host(Kinds::default().entity::<Ticket>().with_jobs::<Ticket>(), async |world| {
        let tickets = world.node("writer").entities_of::<Ticket>().unwrap();
        for (id, priority) in [("l", Priority::Low), ("m", Priority::Medium), ("h", Priority::High)] {
            tickets.get(id).set(priority).await.unwrap();
        }
        let (range, order) = ("the range depends on `Priority`", "the order depends on `Priority`");
        let queries: [(_, &[(&str, &str)], _); 11] = [
            ("by_priority", &[], order),
            ("by_priority", &[("order", "desc"), ("limit", "1")], order),
            ("by_priority", &[("from", "Medium"), ("order", "any")], range),
            ("by_priority", &[("order", "any")], "hlm"),
            ("by_priority", &[("from", "Low"), ("to", "Low")], "l"),
            ("by_pair", &[("prefix", "High"), ("from", "false")], "h"),
            ("by_grade", &[("from", "A")], "hml"),
            ("by_nested", &[("prefix", "ann")], order),
            ("by_nested", &[("prefix", r#"["ann", ["Low"]]"#)], "l"),
            ("by_weekday", &[], "Weekday"),
            ("by_weekday", &[("prefix", "Mon")], "hlm"),
        ];
        for (index, parameters, expected) in queries {
            let found = found(world, index, parameters).await;
            let is_refused = found.starts_with("the query is invalid") && expected.len() > 3;
            assert!(
                found == expected || (is_refused && found.contains(expected)),
                "{index} {parameters:?}: {found}"
            );
        }
        let all = || tickets.index(TicketByPriority);
        assert_eq!(all().equal(Priority::High).await.unwrap().entries[0].id, "h");
        assert_eq!(all().count().await.unwrap().entries, 3);
        assert!(matches!(all().range(Priority::Medium..).count().await, Err(IndexError::Invalid(_))));

        let urgent = tickets.job("urgent").over(all().range(Priority::Medium..));
        assert!(matches!(urgent.start(|it| it.set(Priority::Low)).await, Err(JobError::Index(_))));
        let job = tickets.job("all").over(all());
        job.start(|it| it.set(Priority::Low)).await.unwrap();
        assert_eq!(job.wait().await.unwrap().visited, 3);
    });
}
