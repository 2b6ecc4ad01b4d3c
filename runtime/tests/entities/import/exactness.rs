//! Two values of a type may have the same JSON. No export, patch or rebuild takes one for the other silently.

use std::collections::HashSet;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use serde::de::{MapAccess, Visitor};
use serde::{Deserializer, Serializer};
use serde_json::json;
use synod::internal::entities::{ExportFilter, ImportCheck, ImportMode, PatchMode};
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, RebuildMode};

use super::{export, import, kinds, run};
use crate::entities::backup::back_up;
use crate::entities::world::TIMEOUT;

const READINGS: Collection<u8, Reading> = Collection::new("readings");
const NAMED_PEERS: Collection<u8, String> = Collection::new("peers");
const PEERS: Collection<u8, IpAddr> = Collection::new("peers");

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Reading {
    Number(f64),
    /// It reads back as a `Number`.
    Negative(f32),
    Text(String),
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Limit {
    Upper { at: f64 },
}

/// A map that keeps its order, like an `IndexMap`.
#[derive(Default)]
struct OrderedKeys(Vec<String>);

impl Serialize for OrderedKeys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|key| (key, true)))
    }
}

impl<'de> Deserialize<'de> for OrderedKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for OrderedKeys {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, _)) = map.next_entry::<String, bool>()? {
            self.0.push(key);
        }
        Ok(self)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Sensor {
    room: u8,
    last: Option<Reading>,
    seen: OrderedKeys,
    limit: Option<Limit>,
    shared: Option<(Reading, HashSet<u8>)>,
}

#[entity("sensor", strict)]
impl Sensor {
    fn apply(&mut self, number: f64) {
        self.last =
            Some(if number < 0.0 { Reading::Negative(number as f32) } else { Reading::Number(number) });
        self.seen.0.extend(number.is_finite().then(|| number.to_string()));
    }

    pub(super) fn measure(sensor: &mut Live<Self>, number: f64) {
        sensor.persist(number);
        READINGS.put(sensor, 1, Reading::Number(number));
    }

    pub(super) fn freeze(sensor: &mut Live<Self>, times: u8) {
        (1..=times).for_each(|degrees| sensor.persist(-f64::from(degrees)));
    }

    pub(super) fn connect(sensor: &mut Live<Self>) {
        sensor.persist(0.0);
        NAMED_PEERS.put(sensor, 1, "hub".to_owned());
        PEERS.put(sensor, 2, IpAddr::from([192, 0, 2, 1]));
    }

    pub(super) fn has_number(&self) -> bool {
        matches!(self.last, Some(Reading::Number(_)))
    }

    pub(super) fn seen(&self) -> Vec<String> {
        self.seen.0.clone()
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
struct FaultySensor(Sensor);

#[entity("sensor", strict)]
impl FaultySensor {
    fn apply(&mut self, number: f64) {
        self.0.last = Some(Reading::Text(number.to_string()));
    }

    pub(super) fn overflow(sensor: &mut Live<Self>, times: u8) {
        (0..times).for_each(|_| sensor.persist(f64::INFINITY));
    }
}

#[test]
fn an_export_names_values_that_would_not_come_back() {
    run(0, async |world, node| {
        for (id, number) in [("good", 1.5), ("broken", f64::INFINITY)] {
            node.entities_of::<Sensor>().unwrap().get(id).measure(number).deadline(TIMEOUT).await.unwrap();
        }
        let ((file, report), kinds) = (export(&world, ExportFilter::default()).await, kinds());
        assert_eq!((report.states, report.rows, report.failures.len()), (2, 2, 0));
        let mut check = ImportCheck::new(&kinds);
        assert!(file.lines().all(|line| check.line(line).is_ok()));
        assert_eq!(check.finish().unwrap(), ["exact forms of values: 2"]);
        assert_eq!(report.inexact, ["sensor/broken"]);

        // The address would come back as a row of the other type.
        node.entities_of::<Sensor>().unwrap().get("good").connect().await.unwrap();
        let (_, report) = export(&world, ExportFilter::of_entity("sensor", "good")).await;
        assert_eq!(json!(report.left_out), json!({ "exact forms of values": 1 }));
    });
}

#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
struct IndexedSensor(Sensor);

#[entity("sensor", strict)]
impl IndexedSensor {
    fn apply(&mut self, _: f64) {}

    pub(super) fn room(&self) -> u8 {
        self.0.room
    }

    #[index]
    pub(super) fn by_room(&self) -> String {
        "room".repeat(10 * usize::from(self.0.room))
    }
}

#[test]
fn an_export_names_a_state_whose_index_key_is_too_long() {
    run(0, async |world, node| {
        let line = |room: u8| json!({ "kind": "sensor", "id": room, "state": { "room": room, "seen": {} } });
        assert_eq!(import(&world, &format!("{}\n{}", line(1), line(200)), ImportMode::Keep).await.written, 2);
        let backup = back_up(&node, ClusterBackupOptions::default()).await.unwrap();
        let (kinds, filter) = (Kinds::default().entity::<IndexedSensor>(), ExportFilter::default());
        let report =
            kinds.export_backup("default", (&mut &backup[..], Path::new("file")), &filter, &mut Vec::new());
        let reason = ImportCheck::new(&kinds).line(&line(200).to_string()).unwrap_err();
        assert_eq!(report.unwrap().refused, [format!("an import would refuse sensor/200: {reason}")]);
    });
}

#[test]
fn a_patch_changes_no_field_that_it_does_not_name() {
    run(0, async |world, node| {
        let (sensor, entities) = (node.entities_of::<Sensor>().unwrap().get("s"), world.entities());
        for (room, number) in [(1, 1.5), (2, f64::INFINITY)] {
            sensor.measure(number).deadline(TIMEOUT).await.unwrap();
            let line = json!({ "kind": "sensor", "id": "s", "state": { "room": room } }).to_string();
            let patch = |version| entities.patch("sensor/s", &line, PatchMode::Merge, version, TIMEOUT);
            match patch(None).await.unwrap() {
                Ok(dry_run) => {
                    let version = dry_run["version"].as_str().map(str::to_owned);
                    assert_eq!(patch(version).await.unwrap().unwrap()["differs"], true);
                }
                Err(reason) => assert!(number.is_infinite() && reason.contains("would lose"), "{reason}"),
            }
            assert_eq!(sensor.has_number().await, Ok(true), "{number}");
        }
    });
}

#[test]
fn a_new_float_turns_no_text_into_one() {
    run(0, async |world, _| {
        let line = |state| json!({ "kind": "sensor", "id": "s", "state": state }).to_string();
        for (field, value) in [("last", json!("inf")), ("shared", json!(["inf", Vec::from_iter(0..30)]))] {
            let stored = line(json!({ "room": 1, field: value, "seen": {} }));
            assert_eq!(import(&world, &stored, ImportMode::Overwrite).await.written, 1);
            let change = line(json!({ "limit": { "type": "Upper", "at": "inf" } }));
            let answer = world.entities().patch("sensor/s", &change, PatchMode::Merge, None, TIMEOUT).await;
            assert!(answer.unwrap().unwrap_err().contains(&format!("exact form of {field:?}")));
        }
    });
}

#[test]
fn a_patch_keeps_the_order_of_other_maps() {
    run(0, async |world, node| {
        let (sensor, entities) = (node.entities_of::<Sensor>().unwrap().get("s"), world.entities());
        for number in [2.0, 3.0, 1.0] {
            sensor.measure(number).deadline(TIMEOUT).await.unwrap();
        }
        let line = json!({ "kind": "sensor", "id": "s", "state": { "room": 5 } }).to_string();
        let patch = |version| entities.patch("sensor/s", &line, PatchMode::Merge, version, TIMEOUT);
        let version = patch(None).await.unwrap().unwrap()["version"].as_str().map(str::to_owned);
        assert_eq!(patch(version).await.unwrap().unwrap()["differs"], true);
        assert_eq!(sensor.seen().await.unwrap(), ["2", "3", "1"]);
        world.restart(None).await;
        assert_eq!(sensor.seen().deadline(TIMEOUT).await.unwrap(), ["2", "3", "1"]);
    });
}

#[test]
fn a_rebuild_finds_a_difference_that_json_lacks() {
    run(0, async |world, node| {
        world.restart(Some(Kinds::default().entity::<FaultySensor>().with_history("sensor"))).await;
        world.rest().await;
        let faulty = node.entities_of::<FaultySensor>().unwrap().get("s");
        // So many events save the state.
        faulty.overflow(100).deadline(TIMEOUT).await.unwrap();
        world.restart(Some(kinds().with_history("sensor"))).await;
        world.rest().await;
        let sensor = node.entities_of::<Sensor>().unwrap().get("s");
        assert_eq!(sensor.has_number().deadline(TIMEOUT).await, Ok(false));
        assert!(world.entities().rebuild("sensor", "s", RebuildMode::Write, TIMEOUT).await.unwrap().differs);
        assert_eq!(sensor.has_number().await, Ok(true));
    });
}

#[test]
fn a_rebuild_takes_a_state_for_equal_that_reads_back_as_the_saved_one() {
    run(0, async |world, node| {
        world.restart(Some(kinds().with_history("sensor"))).await;
        world.rest().await;
        node.entities_of::<Sensor>().unwrap().get("s").freeze(100).deadline(TIMEOUT).await.unwrap();
        assert!(!world.entities().rebuild("sensor", "s", RebuildMode::Write, TIMEOUT).await.unwrap().differs);
    });
}
