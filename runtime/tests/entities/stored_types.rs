//! A version of a program reads what another one stored, or refuses it. It never acts on a default in place of a stored value.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod::error::Cause;
use synod::internal::actors::actor::CallRules;
use synod::prelude::*;
use synod::services::entities::{
    Entity, FeedBatch, FeedChange, Kinds, Projection, Receive, StateVersion, TestEntity, WorkflowStatus,
};
use synod::sim::SimCluster;

use crate::entities::repetitions::host;
use crate::entities::world::TIMEOUT;

/// Its last event is its state.
#[derive(Default, Serialize, Deserialize)]
struct Holder<T>(Option<T>);

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.holder.Hold")]
struct Hold(String);

interface!(Holders = "test.holders" { Hold });

impl<T: Default + Serialize + DeserializeOwned + Send + 'static> Entity for Holder<T> {
    type Event = T;
    const REMOVED: &'static [&'static str] = &["dropped"];

    fn apply(&mut self, value: T) {
        self.0 = Some(value);
    }
}

impl<T: Default + Serialize + DeserializeOwned + Send + 'static> Receive<Hold> for Holder<T> {
    fn receive(holder: &mut Live<'_, Self>, Hold(json): Hold) {
        holder.persist(serde_json::from_str(&json).unwrap());
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Known {
    #[serde(alias = "gift")]
    bonus: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    coupon: Option<String>,
    inner: Vec<Self>,
    tagged: Option<Tagged>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Paid { cents: Option<u64> },
}

#[test]
fn a_field_that_may_be_renamed_is_refused_in_events_and_states() {
    for (stored, lacking) in [
        (json!({"bonus_cents": 5}), Some("bonus")),
        (json!({"bonus": 5, "voucher": "x"}), Some("coupon")),
        (json!({"inner": [{"bonus_cents": 0}, {"bonus_cents": 5}]}), Some("bonus")),
        (json!({"tagged": {"type": "Paid", "amount": 5}}), Some("cents")),
        (json!({"bonus_cents": 0}), None),
        (json!({"bonus": 5, "added": 6}), None),
        (json!({"gift": 5, "added": 6}), None),
        (json!({"dropped": 5, "added": true}), None),
        (json!({"inner": [{"bonus": 1, "added": 6}]}), None),
    ] {
        let mut other = TestEntity::<Holder<Value>>::with_interface::<Holders>("holder", "1");
        other.ask(Hold(stored.to_string())).unwrap();
        for _ in ["event", "state"] {
            let mut own = TestEntity::<Holder<Known>>::with_interface::<Holders>("holder", "1");
            match (own.restore(&other.stored()), lacking) {
                (Ok(()), None) => {}
                (Err(error), Some(name)) if error.to_string().contains(&format!("lacks {name:?}")) => {}
                (read, _) => panic!("{stored}: {read:?}"),
            }
            other.save_state().unwrap();
        }
    }
}

#[test]
fn a_record_of_a_release_opens_with_a_field_that_was_removed_and_never_listed() {
    let mut other = TestEntity::<Holder<Value>>::with_interface::<Holders>("holder", "1");
    other.ask(Hold(json!({"points": 5}).to_string())).unwrap();
    let mut own = TestEntity::<Holder<Known>>::with_interface::<Holders>("holder", "1");
    let mut stored = other.stored();
    assert!(own.restore(&stored).is_err());
    // The event as releases wrote it. A longer name keeps its length.
    let at = stored.windows(10).position(|event| event == b"\xDE\0\x01\xA6points").unwrap();
    stored[at..at + 10].copy_from_slice(b"\x81\xA8mypoints");
    own.restore(&stored).unwrap();
}

/// Versions that differ in the name of a parameter with a default.
macro_rules! plan {
    ($module:ident, $cents:ident) => {
        mod $module {
            use super::*;

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Plan;

            #[entity("plan", strict, clients)]
            impl Plan {
                const REMOVED: &'static [&'static str] = &["dropped"];

                fn apply(&mut self, (): ()) {}

                pub(crate) fn quote(&self, $cents: Option<u8>) -> Option<u8> {
                    $cents
                }

                pub(crate) async fn renew(
                    flow: Workflow<Self>,
                    $cents: Option<u8>,
                ) -> Result<Option<u8>, StepError> {
                    flow.call("offer", async |_| Ok(Known::default())).await?;
                    flow.sleep("term", Duration::from_secs(10)).await?;
                    Ok($cents)
                }
            }
        }
    };
}

plan!(priced, price);
plan!(costed, cost);

#[test]
fn a_renamed_parameter_fails_a_message_and_pauses_a_workflow_and_json_may_have_surplus_fields() {
    let starts = Cell::new(0);
    let start = move |boot| match starts.replace(starts.get() + 1) {
        1 => host(boot, Kinds::default().entity::<costed::Plan>()),
        _ => host(boot, Kinds::default().entity::<priced::Plan>()),
    };
    let price = || Bytes::from_static(b"\x81\xA5price\x32");
    SimCluster::run(1, &["a"], start, async |cluster| {
        let run = async |id: &str| cluster.node("a").await.entities().unwrap().workflow("plan", "1", id);
        run("old").await.start("plan.Renew", price()).await.unwrap();
        let with_note = Box::pin(async {
            let input = Bytes::from_static(b"\x82\xA5price\xC0\xA4note\x32");
            run("noted").await.start("plan.Renew", input).await.unwrap();
        });
        CallRules::OF_HTTP_API.around(with_note).await;
        cluster.restart("a");
        let entities = cluster.node("a").await.entities().unwrap();
        let quote = |body| entities.call("plan", "1", "plan.Quote", body, TIMEOUT);
        assert_eq!(quote(price()).await.unwrap_err().cause, Cause::Decode);
        quote(Bytes::from_static(b"\x81\xA7dropped\x32")).await.unwrap();
        let as_json = Box::pin(async {
            assert_eq!(quote(price()).await.unwrap_err().cause, Cause::Decode);
            run("json").await.start("plan.Renew", price()).await.unwrap_err();
            quote(Bytes::from_static(b"\x82\xA4cost\x32\xA5price\x32")).await.unwrap();
        });
        CallRules::OF_HTTP_API.around(as_json).await;
        cluster.sleep(Duration::from_secs(20)).await;
        assert!(matches!(run("old").await.status(Duration::ZERO).await, Ok(WorkflowStatus::Paused)));
        assert!(matches!(run("noted").await.status(TIMEOUT).await, Ok(WorkflowStatus::Done(_))));
        cluster.restart("a");
        run("old").await.resume().await.unwrap();
        assert!(
            matches!(run("old").await.status(TIMEOUT).await, Ok(WorkflowStatus::Done(it)) if it[..] == [50])
        );
    });
}

#[test]
fn a_renamed_field_in_the_result_of_a_step_pauses_its_workflow() {
    for (result, pauses) in [
        (json!({"bonus_cents": 5}), true),
        (json!({"tagged": {"type": "Paid", "amount": 5}}), true),
        (json!({"gift": 5, "added": 6}), false),
        (json!({"dropped": 5}), false),
    ] {
        let mut run = TestEntity::<priced::Plan>::new("1").start(|it| it.renew(Some(1_u8)));
        run.complete("offer", &result);
        assert_eq!(run.pause_reason().is_some(), pauses, "{result}");
    }
}

/// Versions whose bytes look alike. Each counts in a unit that is ten times smaller.
macro_rules! version {
    ($module:ident $(after $previous:ident)?) => {
        mod $module {
            use super::*;

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Meter(pub(crate) u64);

            #[derive(Debug, PartialEq, Serialize, Deserialize)]
            pub(crate) struct Added(pub(crate) u64);

            #[entity("meter")]
            impl Meter {
                $(const STATE_VERSION: StateVersion<Self> = StateVersion::after::<$previous::Meter>();)?

                fn apply(&mut self, added: Added) {
                    self.0 += added.0;
                }

                pub(crate) fn add(meter: &mut Live<Self>, n: u64) -> u64 {
                    meter.persist(Added(n));
                    meter.0
                }
            }

            $(
                impl From<$previous::Meter> for Meter {
                    fn from(old: $previous::Meter) -> Self {
                        Self(old.0 * 10)
                    }
                }

                impl From<$previous::Added> for Added {
                    fn from(old: $previous::Added) -> Self {
                        Self(old.0 * 10)
                    }
                }
            )?
        }
    };
}

version!(first);
version!(second after first);
version!(third after second);

#[test]
fn each_version_applies_its_own_events_and_refuses_those_of_a_later_one() {
    for saves in 0..8 {
        let mut one = TestEntity::<first::Meter>::new("1");
        let mut two = TestEntity::<second::Meter>::new("1");
        let mut three = TestEntity::<third::Meter>::new("1");
        one.call(|it| it.add(1)).unwrap();
        if saves & 1 != 0 {
            one.save_state().unwrap();
        }
        three.restore(&one.stored()).unwrap();
        assert_eq!(three.state().0, 100);
        one.restore(&three.stored()).expect("reading closes no way back");

        two.restore(&one.stored()).unwrap();
        assert_eq!(two.call(|it| it.add(2)), Ok(12));
        assert_eq!(two.take_events(), [second::Added(2)]);
        if saves & 2 != 0 {
            two.save_state().unwrap();
        }
        let refusal = one.restore(&two.stored()).unwrap_err().to_string();
        assert!(refusal.contains("it has version 2, and this program has version 1"), "{refusal}");

        three.restore(&two.stored()).unwrap();
        three.call(|it| it.add(3)).unwrap();
        if saves & 4 != 0 {
            three.save_state().unwrap();
        }
        three.restart().unwrap();
        assert_eq!(three.state().0, 123);
        assert!(two.restore(&three.stored()).is_err());
    }
}

thread_local! {
    static TOTAL: Cell<u64> = const { Cell::new(0) };
}

/// Adds up the events that it gets.
struct Total;

impl Projection for Total {
    type Entity = third::Meter;

    async fn apply(&self, batch: FeedBatch<third::Meter>) -> Result<(), Box<dyn Error>> {
        for item in batch.items {
            if let FeedChange::Event(added) = item.change {
                TOTAL.set(TOTAL.get() + added.0);
            }
        }
        Ok(())
    }
}

#[test]
fn a_projection_gets_the_events_of_earlier_versions_converted() {
    let starts = Cell::new(0);
    let start = move |boot| match starts.replace(starts.get() + 1) {
        1 => host(boot, Kinds::default().entity::<first::Meter>().with_feed("meter")),
        _ => host(boot, Kinds::default().entity::<third::Meter>().with_feed("meter")),
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        cluster.node("a").await.projection("total", "meter", Total).unwrap();
        // The projection records its first offset.
        cluster.sleep(Duration::from_secs(10)).await;
        for n in [1, 2] {
            cluster.restart("a");
            cluster.node("a").await.entities_of::<first::Meter>().unwrap().get("1").add(n).await.unwrap();
        }
        cluster.node("a").await.projection("total", "meter", Total).unwrap();
        cluster.sleep(Duration::from_secs(2)).await;
        assert_eq!(TOTAL.get(), 102);
    });
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Dispenser;

#[entity("dispenser")]
impl Dispenser {
    /// A program's own constant of this name stays its own.
    const STATE_VERSION: usize = 2;

    fn apply(&mut self, (): ()) {}

    pub(crate) fn draw(it: &mut Live<Self>) -> Vec<u64> {
        it.delete();
        (0..Self::STATE_VERSION).map(|_| it.new_unique_id()).collect()
    }
}

#[test]
fn unique_ids_do_not_repeat_after_a_delete_or_a_restore_but_in_each_run_of_a_test() {
    let run = || {
        let mut ids = BTreeSet::new();
        for mut entity in ["1", "2"].map(TestEntity::<Dispenser>::new) {
            let backup = entity.stored();
            for _ in 0..3 {
                ids.extend(entity.call(|it| it.draw()).unwrap());
                entity.restore(&backup).unwrap();
            }
        }
        SimCluster::run(
            1,
            &["a"],
            |boot| host(boot, Kinds::default().entity::<Dispenser>()),
            async |cluster| {
                for _ in 0..2 {
                    ids.extend(
                        cluster
                            .node("a")
                            .await
                            .entities_of::<Dispenser>()
                            .unwrap()
                            .get("1")
                            .draw()
                            .await
                            .unwrap(),
                    );
                    cluster.lose_disk("a");
                    cluster.restart("a");
                }
            },
        );
        ids
    };
    let ids = run();
    assert_eq!((ids.len(), run()), (16, ids));
}
