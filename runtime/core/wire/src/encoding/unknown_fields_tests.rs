//! Tests which fields and variants one version of a type finds unknown in the values of another.

use std::collections::{HashMap, HashSet};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::encoding::codec::{decode, encode};
use crate::encoding::unknown_fields::unknown_in;
use crate::form::Form;

fn unknown<T: Serialize + DeserializeOwned>(stored: &Value, removed: &[&str]) -> Option<String> {
    let mut bytes = bytes::BytesMut::new();
    encode(stored, Form::Named, &mut bytes).unwrap();
    unknown_in(&bytes, &decode::<T>(&bytes, usize::MAX).unwrap(), removed)
}

#[derive(Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
struct Item {
    id: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Named { name: String },
    Numbered { id: u32 },
}

#[derive(Serialize, Deserialize)]
enum Tier {
    #[serde(alias = "Basic")]
    Silver,
    #[serde(other)]
    Other,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct State {
    #[serde(alias = "things")]
    list: Vec<Item>,
    map: HashMap<String, Item>,
    set: HashSet<Item>,
    words: HashSet<String>,
    tagged: Vec<Tagged>,
    tiers: Vec<Tier>,
    #[serde(skip_serializing_if = "Value::is_null")]
    any: Value,
    #[serde(skip_deserializing)]
    derived: String,
    #[serde(skip_deserializing)]
    index: HashMap<String, Item>,
    #[serde(flatten)]
    flat: Item,
}

#[test]
fn a_field_or_variant_is_unknown_only_if_the_type_ignores_it() {
    let items = |extra: &str| -> Vec<Value> {
        (0..300)
            .map(|id| if id == 170 { json!({"id": id, extra: null}) } else { json!({"id": id}) })
            .collect()
    };
    let map = |extra| -> Value { (0..).map(|key: u32| key.to_string()).zip(items(extra)).collect() };
    let words: Vec<String> = (0..300).map(|word| format!("word {word}")).collect();
    let cases = [
        (json!({}), None),
        (json!({"list": items("note"), "map": map("note"), "set": items("note"), "words": words}), None),
        (json!({"things": items("note"), "tiers": ["Basic", "Other"]}), None),
        (json!({"any": null, "note": null, "derived": "from the rest"}), None),
        (json!({"any": {"whatever": [{"it": "holds"}]}}), None),
        (json!({"index": {"apple": {"id": 3}}}), None),
        (json!({"words": ["Gold"], "tiers": ["Gold"]}), Some("Gold")),
        (json!({"points": 0}), Some("points")),
        (json!({"list": items("points")}), Some("points")),
        (json!({"things": items("points")}), Some("points")),
        (json!({"map": map("points")}), Some("points")),
        (json!({"set": items("points"), "words": words}), Some("points")),
        (json!({"list": items("map")}), Some("map")),
        (
            json!({"tagged": [{"type": "Named", "name": "a"}, {"type": "Numbered", "id": 1, "name": "b"}]}),
            Some("name"),
        ),
        (json!({"tiers": ["Silver", "Gold"]}), Some("Gold")),
    ];
    for (number, (stored, expected)) in cases.iter().enumerate() {
        assert_eq!(unknown::<State>(stored, &[]).as_deref(), *expected, "case {number}");
        assert_eq!(unknown::<State>(stored, expected.as_slice()), None, "case {number}, removed");
    }
    assert_eq!(unknown::<Item>(&json!({"old": {"part": 1}, "new": 2}), &["old"]).as_deref(), Some("new"));
}
