//! The class of each change of a type.
#![allow(dead_code, reason = "the types are only traced")]

use bytes::Bytes;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::fingerprint::part_probe::probe_type;
use crate::fingerprint::schema_node::SchemaNode;
use crate::fingerprint::type_trace::{trace_key, trace_value};
use crate::schema_changes::accepted_changes::AcceptedChanges;
use crate::schema_changes::comparison::compare_schemas;
use crate::schema_changes::difference::DifferenceClass;
use crate::schema_changes::difference::DifferenceClass::{Misreads, OneWay, Refuses, Safe, Unchecked};
use crate::schema_changes::key_comparison::compare_keys;

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Deserialize)] $item)* };
}

types! {
    struct OnlyRow { row: u32 }
    struct RowAnd<T> { row: u32, number: T }
    struct Swapped { number: u32, row: u32 }
    struct Renamed { #[serde(default)] line: u32 }
    struct Aliased { #[serde(alias = "row")] line: u32 }
    struct WithGone { #[serde(default)] gone: u32 }
    struct Wrapped(u32);
    enum OneColour { Red }
    enum TwoColours { Blue, Red }
    enum OtherColour { Green }
}

fn kind<T: DeserializeOwned>(role: &str) -> SchemaNode {
    let removed = SchemaNode::new("removed", "names", vec![SchemaNode::new("gone", "name", Vec::new())]);
    SchemaNode::new("hall", "kind", vec![trace_value(role, probe_type::<T>), removed])
}

fn worst(stored: &[SchemaNode], own: SchemaNode) -> DifferenceClass {
    compare_schemas(stored, &[own], &AcceptedChanges::default())
        .iter()
        .map(|it| it.class)
        .max()
        .unwrap_or(Safe)
}

fn value<A: DeserializeOwned, B: DeserializeOwned>() -> DifferenceClass {
    worst(&[kind::<A>("state")], kind::<B>("state"))
}

fn key<A: DeserializeOwned, B: DeserializeOwned>() -> DifferenceClass {
    compare_keys(&trace_key(probe_type::<A>), &trace_key(probe_type::<B>)).map_or(Safe, |it| it.0)
}

#[test]
fn values_go_by_name() {
    assert_eq!(value::<RowAnd<u32>, Swapped>(), Safe);
    assert_eq!(value::<u32, Wrapped>(), Safe);
    assert_eq!(value::<IgnoredAny, IgnoredAny>(), Safe, "a message without parameters");
    assert_eq!(value::<OnlyRow, RowAnd<Option<u8>>>(), Safe);
    assert_eq!(value::<RowAnd<Option<u8>>, OnlyRow>(), Unchecked);
    assert_eq!(value::<RowAnd<Value>, RowAnd<Value>>(), Unchecked);
    assert_eq!(value::<String, Bytes>(), Unchecked);
    assert_eq!(value::<(), OnlyRow>(), Unchecked);
    assert_eq!(value::<WithGone, Renamed>(), Unchecked);
    assert_eq!(value::<OneColour, TwoColours>(), OneWay);
    assert_eq!(value::<OnlyRow, Aliased>(), OneWay);
    assert_eq!(value::<RowAnd<u8>, OnlyRow>(), OneWay);
    assert_eq!(value::<Vec<u32>, Vec<Option<i64>>>(), OneWay);
    assert_eq!(value::<TwoColours, OneColour>(), Refuses);
    assert_eq!(value::<u32, i32>(), Refuses);
    assert_eq!(value::<OnlyRow, RowAnd<u8>>(), Misreads);
    assert_eq!(value::<OnlyRow, Renamed>(), Misreads);
    assert_eq!(value::<(Value, u8), (Value, String)>(), Misreads);
}

#[test]
fn a_converted_row_keeps_no_unknown_field() {
    let seats = "hall: kind\n  collection seats: rows\n    row: struct\n";
    let schema = |rest: &str| SchemaNode::parse(&format!("{seats}{rest}")).unwrap().remove(0);
    for (rest, class) in [
        ("", Unchecked),
        ("  removed: names\n    note: name", Safe),
        ("    row v2: u8", Refuses),
        ("    row v2: u8\n  removed: names\n    note: name", OneWay),
        ("  collection places: rows\n    source seats: name", Refuses),
    ] {
        assert_eq!(worst(&[schema("      note: u8, default")], schema(rest)), class, "{rest}");
    }
}

#[test]
fn keys_go_by_position() {
    assert_eq!(key::<Swapped, Swapped>(), Safe);
    assert_eq!(key::<Value, (u8, u8)>(), Unchecked);
    assert_eq!(key::<OnlyRow, Renamed>(), OneWay);
    assert_eq!(key::<(u8, u32), RowAnd<u64>>(), OneWay);
    assert_eq!(key::<OneColour, String>(), Unchecked);
    assert_eq!(key::<TwoColours, OneColour>(), Refuses);
    assert_eq!(key::<RowAnd<u32>, Swapped>(), Misreads);
    assert_eq!(key::<(Wrapped, u32), (u32, Wrapped)>(), Misreads);
    assert_eq!(key::<(u32, u64), (u64, u32)>(), Misreads);
    assert_eq!(key::<u64, (u32, u64)>(), Misreads);
    assert_eq!(key::<u64, String>(), Misreads);
    assert_eq!(key::<OneColour, OtherColour>(), Misreads);
}

#[test]
fn old_schemas_count_but_neither_a_roll_back_nor_a_message_stops_a_host() {
    let stored = [kind::<RowAnd<u8>>("state"), kind::<OnlyRow>("state")];
    assert_eq!(worst(&stored, kind::<RowAnd<Option<String>>>("state")), Misreads);
    assert_eq!(worst(&stored, kind::<RowAnd<u8>>("state")), Refuses);
    assert_eq!(worst(&[kind::<u8>("message a")], kind::<String>("message a")), Unchecked);
}
