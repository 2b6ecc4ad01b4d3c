//! `check` calls a change safe only if no value is lost by a deploy, a roll-back and a deploy.
#![allow(dead_code, reason = "the kinds are only examined")]

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::de::{Deserializer, Visitor};
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::Collection;

use crate::entities::backup::back_up;
use crate::entities::workflows::job::seconds;
use crate::entities::world::run_cluster;

/// A version of the kind `club`. It has the types at the top of this file, except those that it defines itself.
macro_rules! version {
    ($module:ident $(removed $removed:literal)? { $($item:item)* }) => {
        mod $module {
            use super::*;

            $($item)*

            const ROWS: Collection<Key, Row> = Collection::new("rows");

            #[derive(Default, Serialize, Deserialize)]
            struct Club(State);

            #[entity("club", strict, collections(ROWS))]
            impl Club {
                const REMOVED: &'static [&'static str] = &[$($removed)?];

                fn apply(&mut self, _: Event) {}

                pub(crate) fn ask(&self, question: Question) -> Answer {
                    let _unused = question;
                    Answer::default()
                }
            }

            pub(super) fn kinds() -> Kinds {
                Kinds::default().entity::<Club>()
            }
        }
    };
}

/// A struct with the field `count` and these further ones. The second form has its own `Default`.
macro_rules! counted {
    ($name:ident { $($fields:tt)* }) => {
        #[derive(Default, Serialize, Deserialize)]
        pub(crate) struct $name {
            count: u32,
            $($fields)*
        }
    };
    ($name:ident { $(#[$attribute:meta])* $field:ident: $type:ty } = $start:expr) => {
        #[derive(Serialize, Deserialize)]
        pub(crate) struct $name {
            count: u32,
            $(#[$attribute])*
            $field: $type,
        }

        impl Default for $name {
            fn default() -> Self {
                Self { count: 0, $field: $start }
            }
        }
    };
}

/// The same for a part of a message or an answer.
macro_rules! sent {
    ($name:ident { $($fields:tt)* }) => {
        #[derive(Default, Wire, Serialize, Deserialize)]
        pub(crate) struct $name {
            count: u32,
            $($fields)*
        }
    };
}

counted!(State {});
counted!(Event {});
counted!(Row {});
sent!(Question {});
sent!(Answer {});
type Key = String;

/// The schema file of a program.
pub(super) fn file_of(program: &Kinds) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    program.assert_schema(&file);
    std::fs::read_to_string(file).unwrap()
}

/// The class and path of each difference.
pub(super) fn classes(stored: &str, own: &Kinds) -> Vec<String> {
    let all = own.schema_differences(stored).unwrap().into_iter().map(|it| it.to_json());
    all.map(|it| format!("{} {}", it["class"], it["path"]).replace('"', "").replace("club/", "")).collect()
}

macro_rules! assert_change {
    ($old:ident => $new:ident, $expected:expr) => {
        let expected: &[&str] = &$expected;
        assert_eq!(classes(&file_of(&$old::kinds()), &$new::kinds()), expected);
    };
}

version!(first {});
version!(noted { counted!(State { #[serde(default)] note: String }); });
version!(unnoted removed "note" {});
version!(noted_row removed "note" { counted!(Row { #[serde(default)] note: String }); });
version!(noted_event {
    counted!(State { #[serde(default)] note: String });
    counted!(Event { #[serde(default)] note: String });
});
version!(noted_question { sent!(Question { #[serde(default)] note: String }); });
version!(single { counted!(State { ratio: f32 }); });
version!(double { counted!(State { ratio: f64 }); });
version!(enum_key {
    #[derive(Serialize, Deserialize)]
    enum Key {
        Gold,
    }
});

#[test]
fn a_new_field_is_safe_unless_the_earlier_program_can_lose_its_value() {
    assert_change!(first => noted, ["safe state/note"]);
    assert_change!(first => noted_event, ["safe state/note", "unchecked event/note"]);
    assert_change!(noted => noted_event, ["unchecked event/note"]);
    assert_change!(first => noted_question, ["unchecked message club.Ask/question/note"]);
}

version!(listed { counted!(Item {}); counted!(Row { items: Vec<Item>, first: Item }); });
version!(listed_note {
    counted!(Item { #[serde(default)] note: String });
    counted!(Row { items: Vec<Item>, first: Item });
});

#[test]
fn a_new_field_in_a_list_of_a_row_is_unchecked() {
    assert_change!(listed => listed_note, ["unchecked collection rows/row/items/item/note", "safe collection rows/row/first/note"]);
}

version!(rated { counted!(Event { #[serde(default)] rate: f64 }); });
version!(ranked removed "rate" { counted!(Event { #[serde(default)] rank: u32 }); });

#[test]
fn a_new_field_is_unchecked_if_the_earlier_program_may_take_it_for_a_removed_one() {
    assert_change!(rated => ranked, ["unchecked event/rank", "safe event/rate"]);
}

#[derive(Default, Serialize, Deserialize)]
struct Floor(u8);

version!(keyed { counted!(Key { floor: Floor, #[serde(default)] seat: u8 }); });
version!(unwritten_key { counted!(Key { floor: Floor, #[serde(default, skip_serializing)] seat: u8 }); });

#[test]
fn a_part_of_a_key_that_is_no_longer_written_fails_the_check() {
    assert_change!(keyed => unwritten_key, ["alters collection rows/key/seat"]);
}

#[test]
fn a_removed_name_is_not_safe_for_a_new_field() {
    assert_change!(unnoted => noted_row, ["unchecked collection rows/row/note"]);
    assert_change!(unnoted => noted, ["unchecked state/note"]);
}

#[test]
fn a_removal_is_safe_only_if_it_is_listed_or_a_roll_back() {
    assert_change!(noted => first, ["unchecked state/note"]);
    assert_change!(noted => unnoted, ["safe state/note"]);
    let both = file_of(&first::kinds()) + &file_of(&noted::kinds());
    assert_eq!(classes(&both, &first::kinds()), ["safe state/note"]);
}

#[test]
fn a_type_that_decodes_with_another_result_is_unchecked() {
    assert_change!(single => double, ["unchecked state/ratio"]);
    assert_change!(first => enum_key, ["unchecked collection rows/key"]);
}

fn ten() -> u32 {
    10
}

version!(credit { counted!(State { #[serde(default)] credit: u32 }); });
version!(other_start { counted!(State { #[serde(default)] credit: u32 } = 10); });
version!(other_default { counted!(State { #[serde(default = "ten")] credit: u32 }); });
version!(ten_credits { counted!(State { #[serde(default = "ten")] credit: u32 } = 10); });
version!(row_credit { counted!(Row { #[serde(default)] credit: u32 }); });
version!(other_row_default { counted!(Row { #[serde(default = "ten")] credit: u32 }); });

#[test]
fn a_changed_default_of_serde_alters_and_one_of_the_state_is_unchecked() {
    assert_change!(credit => other_start, ["unchecked state/credit"]);
    assert_change!(credit => other_default, ["alters state/credit"]);
    assert_change!(row_credit => other_row_default, ["alters collection rows/row/credit"]);
}

version!(nested {
    counted!(Inner {});
    counted!(State { #[serde(default)] inner: Inner, all: Vec<(u8, Inner)> });
});
version!(nested_credit {
    counted!(Inner { #[serde(default)] credit: u32 });
    counted!(State { all: Vec<(u8, Inner)>, #[serde(default)] inner: Inner });
});
version!(nested_ten {
    counted!(Inner { #[serde(default = "ten")] credit: u32 });
    counted!(State { #[serde(default)] inner: Inner, all: Vec<(u8, Inner)> });
});

#[test]
fn a_new_field_is_safe_only_if_its_defaults_agree() {
    assert_change!(first => credit, ["safe state/credit"]);
    assert_change!(first => ten_credits, ["safe state/credit"]);
    assert_change!(first => other_start, ["unchecked state/credit"]);
    assert_change!(first => other_default, ["unchecked state/credit"]);
    assert_change!(nested => nested_credit, ["safe state/all/item/1/credit", "safe state/inner/credit"]);
    assert_change!(nested => nested_ten, ["unchecked state/inner/credit", "safe state/all/item/1/credit"]);
    assert_change!(nested_credit => nested_ten, ["alters state/all/item/1/credit", "alters state/inner/credit"]);
}

/// A minute passes with each schema file, and none between the calls of one examination.
static MINUTES: AtomicU64 = AtomicU64::new(0);

#[allow(clippy::disallowed_methods, reason = "a program's default reads the real clock")]
fn now() -> SystemTime {
    SystemTime::now()
}

fn unix_time() -> u64 {
    now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 60 * MINUTES.load(Ordering::Relaxed)
}

fn next_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

version!(expiring { counted!(State { #[serde(default = "now")] at: SystemTime } = now() + Duration::from_secs(1 << 30)); });
version!(stamped { counted!(State { #[serde(default = "unix_time")] at: u64 } = unix_time()); });
version!(numbered { counted!(State { #[serde(default = "next_id")] at: u64 } = next_id()); });
version!(unordered { counted!(State { tags: HashSet<u8> } = (0..20).collect()); });

#[test]
fn a_default_that_varies_is_no_change_but_is_not_safe_for_a_new_field() {
    for program in [expiring::kinds(), stamped::kinds(), numbered::kinds()] {
        let stored = file_of(&program);
        MINUTES.fetch_add(1, Ordering::Relaxed);
        assert_eq!(file_of(&program), stored);
        assert_eq!(classes(&stored, &program), [""; 0]);
        assert_eq!(classes(&file_of(&first::kinds()), &program), ["unchecked state/at"]);
    }
    assert_change!(unordered => unordered, []);
}

fn trial_end() -> u64 {
    now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 30 * 86_400
}

/// As the crate `time` writes it, but with a day that runs on beyond its year.
fn today() -> (u16, u16) {
    (1970, u16::try_from(trial_end() / 86_400 - 29).unwrap())
}

version!(trial { counted!(State { at: u64 } = trial_end()); });
version!(dated { counted!(State { at: Vec<(u16, u16)> } = vec![today()]); });
version!(season { counted!(State { at: (u16, String) } = (2026, "2027-12-31".to_owned())); });
version!(next_season { counted!(State { at: (u16, String) } = (2027, "2001-06-30".to_owned())); });

#[test]
fn a_default_from_the_clock_is_told_from_a_constant_date() {
    for program in [trial::kinds(), dated::kinds()] {
        assert!(file_of(&program).contains("state/at: start=varies"));
    }
    assert_change!(season => next_season, ["unchecked state/at/0", "unchecked state/at/1"]);
}

fn masked<S: serde::Serializer>(_: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str("***")
}

/// It refuses each made-up text.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Email(String);

impl TryFrom<String> for Email {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.contains('@') { Ok(Self(text)) } else { Err("no address") }
    }
}

impl Default for Email {
    fn default() -> Self {
        Self("@".to_owned())
    }
}

version!(unwritten { counted!(State { #[serde(default, skip_serializing)] note: String }); });
version!(unwritten_removed removed "note" { counted!(State { #[serde(default, skip_serializing)] note: String }); });
version!(masked_note { counted!(State { #[serde(default, serialize_with = "masked")] note: String }); });
version!(sparse { counted!(State { #[serde(default, skip_serializing_if = "String::is_empty")] note: String }); });
version!(validated {
    #[derive(Default, Serialize, Deserialize)]
    struct State { email: Email, #[serde(rename = "größe")] size: Option<u8> }
});
version!(validated_unwritten {
    #[derive(Default, Serialize, Deserialize)]
    struct State { email: Email, #[serde(rename = "größe", skip_serializing)] size: Option<u8> }
});

#[test]
fn a_field_that_is_no_longer_written_fails_the_check() {
    assert_change!(noted => unwritten, ["alters state/note"]);
    assert_change!(noted => unwritten_removed, ["unchecked state/note"]);
    assert_change!(first => unwritten, ["unchecked state/note"]);
    assert_change!(noted => masked_note, ["alters state/note"]);
    assert_change!(noted => sparse, ["alters state/note"]);
    assert_change!(sparse => noted, []);
    let found = classes(&file_of(&validated::kinds()), &validated_unwritten::kinds());
    assert!(found.len() == 1 && found[0].starts_with("alters state/gr"), "{found:?}");
}

version!(sparse_city {
    counted!(State { #[serde(default, skip_serializing_if = "String::is_empty")] note: String, #[serde(default)] city: String });
});
version!(sparse_credit {
    counted!(State { #[serde(default, skip_serializing_if = "String::is_empty")] note: String, #[serde(default)] credit: u32 });
});
version!(dense_city { counted!(State { #[serde(default)] note: String, #[serde(default)] city: String }); });

#[test]
fn a_new_field_is_one_way_if_a_field_that_is_left_out_would_take_its_value() {
    assert_change!(sparse => sparse_city, ["one-way state/city"]);
    assert_change!(sparse_city => sparse, ["refuses state/city"]);
    assert_change!(sparse => sparse_credit, ["safe state/credit"]);
    assert_change!(sparse => dense_city, ["safe state/city"]);
}

/// A module for `#[serde(with)]` that stores a duration in one unit, as those of chrono do.
macro_rules! unit {
    ($module:ident, $visitor:ident, $read:ident, $write:ident) => {
        mod $module {
            use super::*;

            struct $visitor;

            impl Visitor<'_> for $visitor {
                type Value = Duration;

                fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str("a duration")
                }

                fn visit_u64<E>(self, number: u64) -> Result<Duration, E> {
                    Ok(Duration::$read(number))
                }
            }

            pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
                from.deserialize_u64($visitor)
            }

            pub(super) fn serialize<S: serde::Serializer>(it: &Duration, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_u64(it.$write().try_into().unwrap())
            }
        }
    };
}

unit!(in_micros, MicrosVisitor, from_micros, as_micros);
unit!(in_millis, MillisVisitor, from_millis, as_millis);
version!(micros { counted!(State { #[serde(with = "in_micros")] age: Duration } = Duration::ZERO); });
version!(plain_age { counted!(State { age: u64 }); });
version!(aliased_millis { counted!(State { #[serde(with = "in_millis", alias = "age")] span: Duration } = Duration::ZERO); });
version!(optional_micros {
    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    struct Age(#[serde(with = "in_micros")] Duration);
    counted!(State { #[serde(deserialize_with = "Option::deserialize")] age: Option<Age> });
});
version!(optional_millis {
    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    struct Age(#[serde(with = "in_millis")] Duration);
    counted!(State { #[serde(deserialize_with = "Option::deserialize")] age: Option<Age> });
});
version!(millis { counted!(State { #[serde(with = "in_millis")] age: Duration } = Duration::ZERO); });

#[test]
fn another_visitor_alters_stored_values() {
    assert_change!(micros => millis, ["alters state/age"]);
    assert_change!(plain_age => millis, ["unchecked state/age", "alters state/age"]);
    assert_change!(millis => plain_age, ["unchecked state/age", "alters state/age"]);
    assert_change!(micros => aliased_millis, ["one-way state/age|span", "alters state/age|span"]);
    assert_change!(micros => optional_micros, ["unchecked state/age", "unchecked state/age"]);
    assert_change!(micros => optional_millis, ["unchecked state/age", "unchecked state/age", "alters state/age/some"]);
}

version!(noted_answer { sent!(Answer { #[serde(default)] note: String }); });
version!(longer_answer { sent!(Answer { note: String }); });

#[test]
fn an_answer_is_named_if_a_caller_may_not_read_it() {
    assert_change!(first => longer_answer, ["unchecked message club.Ask/answer/note"]);
    assert_change!(longer_answer => first, ["unchecked message club.Ask/answer/note"]);
    assert_change!(first => noted_answer, []);
    assert_change!(noted_answer => first, []);
}

#[test]
fn a_schema_without_facts_is_compared_and_gets_them() {
    let whole = file_of(&credit::kinds());
    let schema = &whole[..whole.find("\nclub ").unwrap() + 1];
    assert_eq!(classes(schema, &credit::kinds()), [""; 0]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    std::fs::write(&file, schema).unwrap();
    credit::kinds().assert_schema(&file);
    assert_eq!(std::fs::read_to_string(file).unwrap(), whole);
}

/// Clusters and the repositories of users keep this text.
#[test]
fn the_words_of_facts_stay_the_same() {
    let file = file_of(&other_start::kinds());
    assert!(file.contains("state/credit: default@1=0aa487fc start=93940467 written=always\n"), "{file}");
}

#[test]
fn a_cluster_and_its_backup_have_the_facts_of_the_last_program() {
    run_cluster(&["a"], 1, async |world| {
        seconds(3).await;
        for program in [other_start::kinds(), credit::kinds()] {
            world.restart(Some(program)).await;
            world.rest().await;
        }
        let report = world.entities().stored_schemas().await.unwrap();
        let texts = ["schemas", "facts"].map(|it| report["club"][it].as_array().unwrap());
        let stored: String = texts.into_iter().flatten().map(|it| it.as_str().unwrap()).collect();
        assert_eq!(classes(&stored, &credit::kinds()), [""; 0]);
        assert_eq!(classes(&stored, &other_start::kinds()), ["unchecked state/credit"]);

        let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let trial =
            other_start::kinds().try_backup("default", &mut &backup[..], "club.backup".as_ref()).unwrap();
        let changed = other_start::kinds().schema_differences(&stored).unwrap();
        assert!(trial.differences.unwrap().contains(&changed[0]));
    });
}
