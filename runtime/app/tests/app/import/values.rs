//! The check of an import gives each value exactly, or refuses it with its column and what to write.

use serde_json::Value;
use synod::internal::entities::{CheckedLine, ImportCheck, ImportColumns};
use synod_app::prelude::*;

use super::{Customer, FIRM_TYPES, with_entities};

const KINDS: [&str; 2] = ["customer", "firm"];

/// Gives one line or row to a check.
type Feed<'a> = &'a dyn Fn(&mut ImportCheck<'_>) -> Result<Option<CheckedLine>, String>;

/// The state that a host would store. A firm is checked again with the types of its fields if it is refused without them.
fn state_of(kinds: &Kinds, kind: &str, feed: Feed<'_>) -> Result<Value, String> {
    let mut checked = feed(&mut ImportCheck::new(kinds));
    if checked.is_err() && kind == "firm" {
        let mut check = ImportCheck::new(kinds);
        check.name_field_types(FIRM_TYPES.split(',').map(|it| it.parse().unwrap()).collect());
        checked = feed(&mut check);
    }
    let checked = checked?.unwrap().text;
    assert_eq!(
        ImportCheck::new(kinds).line(&checked).unwrap().unwrap().text,
        checked,
        "a host reads the same"
    );
    let sent: Value = serde_json::from_str(&checked).unwrap();
    Ok(json!(serde_json::from_value::<Customer>(sent["state"].clone()).unwrap()))
}

fn from_json(kinds: &Kinds, kind: &str, field: &str, json: &str) -> Result<Value, String> {
    let line = format!(r#"{{"kind":"{kind}","id":1,"state":{{"name":"n","{field}":{json}}}}}"#);
    let line = line.replace(r#""name":"n","name""#, r#""name""#);
    Ok(state_of(kinds, kind, &|check| check.line(&line))?[field].clone())
}

fn from_cell(kinds: &Kinds, kind: &str, field: &str, cell: Option<&str>) -> Result<Value, String> {
    let columns = ImportColumns::new(kinds, kind, None, &["id", field], &[]).unwrap();
    Ok(state_of(kinds, kind, &|check| check.row(&columns, &[Some("1"), cell]))?[field].clone())
}

/// The JSON that is sent for one cell, without named types.
fn sent_for(kinds: &Kinds, kind: &str, field: &str, cell: Option<&str>) -> Result<Value, String> {
    let columns = ImportColumns::new(kinds, kind, None, &["id", field], &[]).unwrap();
    let line = ImportCheck::new(kinds).row(&columns, &[Some("1"), cell])?.unwrap().text;
    Ok(serde_json::from_str::<Value>(&line).unwrap()["state"][field].clone())
}

#[test]
fn a_decimal_keeps_its_digits_or_is_refused() {
    let kinds = with_entities(Kinds::default());
    for (length, scale, last) in (1..=32).flat_map(|it| [(it, 0, "9"), (it, it / 2, "0"), (it, it - 1, "7")])
    {
        let all = format!("{}{last}", &"123456789".repeat(4)[..length - 1]);
        let (whole, fraction) = all.split_at(length - scale);
        let digits = format!("{whole}.{fraction}").trim_end_matches('.').to_owned();
        // A decimal has at most 29 digits, but a zero at its end may go.
        let kept = if length == 30 && last == "0" { &digits[..30] } else { &digits[..] };
        for (field, json, cell, stored) in [
            ("balance", "#", "#", json!(kept)),
            ("balance", "\"#\"", " # ", json!(kept)),
            ("fees", "[1,#]", "{1,#}", json!(["1", kept])),
            ("limits", "[#,-1]", "[#,-1]", json!(["-1", kept])),
        ] {
            let (json, cell) = (json.replace('#', &digits), cell.replace('#', &digits));
            for kind in KINDS {
                for read in
                    [from_json(&kinds, kind, field, &json), from_cell(&kinds, kind, field, Some(&cell))]
                {
                    let is_right = match &read {
                        Ok(value) => *value == stored,
                        Err(reason) => length > 28 && reason.starts_with(&format!("state.{field}")),
                    };
                    assert!(is_right, "{kind}.{field}: {digits} gives {read:?}");
                }
            }
        }
    }
}

#[test]
fn only_a_float_takes_the_nearest_value() {
    let (kinds, long) = (with_entities(Kinds::default()), "0.1000000000000000055511");
    for kind in KINDS {
        let read = |field: &str, json: &str| from_json(&kinds, kind, field, &json.replace('#', long));
        assert_eq!(read("score", "#"), Ok(json!(0.1)));
        assert_eq!(read("prices", r#"{"a":#,"b":2.0}"#), Ok(json!({ "a": long, "b": "2.0" })));
        assert_eq!(read("meta", "[1.10,1000000000000000000000000000000]"), Ok(json!([1.1, 1e30])));
        for (field, json) in [("meta", r#"{"a":[#]}"#), ("meta", "123456789012345678901234567890")] {
            assert!(read(field, json).is_err_and(|it| it.contains("would round")), "{kind}: {json}");
        }
        assert!(read("ratio", "1e300").is_err_and(|it| it.starts_with("state.ratio")), "{kind}");
        assert!(read("big", "1.00000000000000000001").is_err_and(|it| it.starts_with("state.big")));
    }
}

#[test]
fn a_cell_means_the_same_inside_flatten() {
    let kinds = with_entities(Kinds::default());
    let texts =
        ["\"Acme\"", "null", "t", "01067", "1.50", "[1]", "{a}", "\\x41", " a ", "2024-03-04 05:06:07", ""];
    let mut cases = vec![
        ("note", None, json!(null)),
        ("name", None, json!("")),
        ("big", None, json!(0)),
        ("big", Some(" +007"), json!(7)),
        ("active", Some("t"), json!(true)),
        ("active", Some("1"), json!(true)),
        ("score", Some("1e+100"), json!(1e100)),
        ("joined", Some("2024-07-04 05:06:07.123456+02"), json!("2024-07-04T03:06:07.123456Z")),
        ("seen", Some("2024-03-04 05:06:07"), json!("2024-03-04T05:06:07")),
        ("born", Some(" 2024-03-04 "), json!("2024-03-04")),
        ("tags", Some(r#"{1,"a b",NULL,"NULL",""}"#), json!(["1", "a b", null, "NULL", ""])),
        ("tags", Some("{}"), json!([])),
        ("grid", Some("{{1,2},{3,4}}"), json!([[1, 2], [3, 4]])),
        ("flags", Some("{t,f}"), json!([true, false])),
        ("logins", Some(r#"{"2024-03-04 05:06:07+05:30"}"#), json!(["2024-03-03T23:36:07Z"])),
        ("prices", Some(r#"{"a": 1.10}"#), json!({ "a": "1.10" })),
        ("meta", Some(r#""123""#), json!("123")),
        ("meta", Some("123"), json!(123)),
        ("meta", Some("{}"), json!({})),
        ("photo", Some("\\x00ff"), json!([0, 255])),
        ("plan", Some("paid"), json!("paid")),
    ];
    for text in texts {
        cases.extend(["name", "note"].map(|field| (field, Some(text), json!(text))));
    }
    for (field, cell, stored) in cases {
        for kind in KINDS {
            assert_eq!(
                from_cell(&kinds, kind, field, cell).as_ref(),
                Ok(&stored),
                "{kind}.{field}: {cell:?}"
            );
        }
    }
}

#[test]
fn a_hidden_field_takes_a_plain_cell_and_asks_for_its_type_otherwise() {
    let kinds = with_entities(Kinds::default());
    for (field, cell, sent) in [
        ("name", "Acme", json!("Acme")),
        ("big", "7", json!(7)),
        ("active", "true", json!(true)),
        ("balance", "1.50", json!("1.50")),
        ("grid", "[[1]]", json!([[1]])),
    ] {
        assert_eq!(sent_for(&kinds, "firm", field, Some(cell)), Ok(sent));
    }
    for (field, cell) in [
        ("name", Some("7")),
        ("name", Some("\"a\"")),
        ("note", Some("null")),
        ("active", Some("t")),
        ("plan", None),
    ] {
        let reason = sent_for(&kinds, "firm", field, cell).unwrap_err();
        assert!(reason.starts_with(&format!("state.{field}")) && reason.contains("--field-type"), "{reason}");
    }
}

#[test]
fn a_cell_with_bad_json_never_becomes_a_text() {
    let kinds = with_entities(Kinds::default());
    for (cell, cause) in [
        (r#"{"plan": "free", "plan": "paid"}"#, "the same name \"plan\""),
        (r#"[{"a": "\ud83c"}]"#, "half a character"),
        (r#""\ud83c""#, "half a character"),
        (r#"{"a": 1e400}"#, "too large"),
        (r#"{"a": 1"#, "no JSON"),
    ] {
        for kind in KINDS {
            let reason = from_cell(&kinds, kind, "meta", Some(cell)).unwrap_err();
            assert!(reason.starts_with("state.meta") && reason.contains(cause), "{kind}: {reason}");
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Setting {
    name: String,
    value: Value,
}

#[entity("setting")]
impl Setting {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn name(&self) -> String {
        self.name.clone()
    }
}

/// Such a state looks like an enum with a tag and a content.
#[test]
fn a_cell_with_bad_json_is_refused_in_a_state_with_two_fields() {
    let kinds = Kinds::default().entity::<Setting>();
    let columns = ImportColumns::new(&kinds, "setting", None, &["id", "name", "value"], &[]).unwrap();
    let row = |cell| ImportCheck::new(&kinds).row(&columns, &[Some("1"), Some("Ann"), Some(cell)]).map(drop);
    assert_eq!(row(r#"{"plan": 1}"#), Ok(()));
    for cell in [r#"{"plan": 1, "plan": 2}"#, r#""\ud83c""#, "hello"] {
        assert!(row(cell).is_err_and(|it| it.starts_with("state.value")), "{cell}");
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Parcel {
    label: Bytes,
    weight: f64,
    #[serde(deserialize_with = "borrowed")]
    code: String,
    inner: Option<Box<Parcel>>,
    areas: Vec<String>,
    #[serde(alias = "cost")]
    price: rust_decimal::Decimal,
}

fn borrowed<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    <&str>::deserialize(deserializer).map(str::to_owned)
}

#[entity("parcel", strict)]
impl Parcel {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn weight(&self) -> f64 {
        self.weight
    }
}

#[test]
fn the_forms_of_postgresql_count_at_any_depth() {
    let kinds = Kinds::default().entity::<Parcel>();
    let sent = |field: &str, cell: &str| sent_for(&kinds, "parcel", field, Some(cell));
    let inner = sent("inner", r#"{"label": "\\x00ff", "weight": "-Infinity", "code": "a\"b"}"#);
    assert_eq!(inner, Ok(json!({ "label": [0, 255], "weight": "-inf", "code": "a\"b" })));
    assert_eq!(sent("inner", "null"), Ok(Value::Null));
    assert!(sent("areas", "{(1,1),(0,0);(3,3),(2,2)}").is_err_and(|it| it.starts_with("state.areas")));
}

#[test]
fn a_decimal_under_an_alias_keeps_its_digits_or_is_refused() {
    let kinds = Kinds::default().entity::<Parcel>();
    let sent = |digits: &str| sent_for(&kinds, "parcel", "cost", Some(digits));
    assert_eq!(sent("1.234567890123456789"), Ok(json!("1.234567890123456789")));
    assert!(sent("1.2345678901234567890123456789012").is_err_and(|it| it.contains("would round")));
}

/// Like the civil types of jiff, it reads a longer text and keeps its date.
#[derive(Default, Serialize, Deserialize)]
struct Invoice {
    #[serde(deserialize_with = "date_only")]
    due: String,
    #[serde(default, alias = "memo", skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

fn date_only<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(format!("{:.10}", String::deserialize(deserializer)?))
}

#[entity("invoice", strict)]
impl Invoice {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn due(&self) -> String {
        self.due.clone()
    }
}

#[test]
fn a_time_keeps_its_end_and_a_skipped_field_counts_as_omitted() {
    let kinds = Kinds::default().entity::<Invoice>();
    let omitted = |head: &str, state: Value| {
        let mut check = ImportCheck::new(&kinds);
        check.guard_omitted_fields(Vec::new());
        head.lines().for_each(|line| assert!(check.line(line).unwrap().is_none()));
        let line = check.line(&json!({ "kind": "invoice", "id": 1, "state": state }).to_string());
        line.map(|it| serde_json::from_str::<Value>(&it.unwrap().text).unwrap()["omitted"].clone())
    };
    assert!(omitted("", json!({ "due": "2024-03-04 05:06:07" })).unwrap_err().contains("would drop the end"));
    assert_eq!(omitted("", json!({ "due": "2024-03-04" })), Ok(json!(["/memo", "/note"])));
    assert_eq!(omitted("", json!({ "due": "2024-03-04", "memo": "m" })), Ok(Value::Null));
    assert_eq!(omitted(r#"{"export":"begin"}"#, json!({ "due": "2024-03-04" })), Ok(Value::Null));
}

#[test]
fn a_time_keeps_the_decimals_of_its_seconds_or_is_refused() {
    let kinds = with_entities(Kinds::default());
    for kind in KINDS {
        for (decimals, stored) in [("5", "500"), ("123456789", "123456789"), ("1234567890", "123456789")] {
            let joined =
                from_cell(&kinds, kind, "joined", Some(&format!("2024-03-04 05:06:07.{decimals}+00")));
            assert_eq!(joined, Ok(json!(format!("2024-03-04T05:06:07.{stored}Z"))), "{kind}");
        }
        let time = "2024-03-04T05:06:07.1234567891Z";
        for (place, refused) in [
            ("joined", from_cell(&kinds, kind, "joined", Some(time))),
            ("seen", from_json(&kinds, kind, "seen", r#""2024-03-04T05:06:07.0000000001""#)),
            ("wakes", from_cell(&kinds, kind, "wakes", Some("05:06:07.1234567891"))),
            ("logins[0]", from_json(&kinds, kind, "logins", &format!("[{time:?}]"))),
        ] {
            let reason = refused.unwrap_err();
            assert!(
                reason.starts_with(&format!("state.{place}: its type would drop decimals")),
                "{kind}: {reason}"
            );
        }
        assert_eq!(from_cell(&kinds, kind, "note", Some(time)), Ok(json!(time)), "{kind}");
    }
}

#[test]
fn a_refusal_names_its_column_and_what_to_write() {
    let kinds = with_entities(Kinds::default());
    for (field, cell, advice) in [
        ("balance", "1,5", "like 1234.5, not \"1,5\""),
        ("score", "1e400", "like 1234.5"),
        ("big", "1.000", "1.000"),
        ("active", "maybe", "like true"),
        ("born", "03/04/2024", "like \"2024-03-04\""),
        ("joined", "2024-03-04 05:06:07", "like \"2024-03-04T05:06:07Z\""),
        ("born", "24-03-04", "the year with four digits"),
        ("joined", "infinity", "like \"2024-03-04T05:06:07Z\""),
        ("flags", "[0:1]={t,f}", "like [true]"),
        ("plan", "gold", "`free` or `paid`"),
    ] {
        for kind in KINDS {
            let reason = sent_for(&kinds, kind, field, Some(cell)).unwrap_err();
            assert!(
                reason.starts_with(&format!("state.{field}")) && reason.contains(advice),
                "{kind}: {reason}"
            );
        }
    }
    for kind in KINDS {
        let reason = from_json(&kinds, kind, "name", "5").unwrap_err();
        assert!(reason.starts_with("state.name") && reason.contains("like \"text\""), "{kind}: {reason}");
    }
}
