//! What a route accepts, and how it names a field or a limit.

use serde_json::{Value, json};

use super::program::{TARGETS, serve};

/// An item, and its echo or the field of its error.
const CASES: &str = r#"
{"Float": 0.1} => {"Float": 0.1}
{"Float": "NaN"} => {"Float": "NaN"}
{"Float": 1e300} => item.Float
{"Time": {"secs": 1.0, "nanos": 1e3}} => {"Time": {"secs": 1, "nanos": 1000}}
{"Time": {"secs": 1e17, "nanos": 0}} => item.Time.secs
{"Time": [1, 2]} => item.Time
{"Wide": [-5.0, "7", {}]} => {"Wide": [-5, 7, {}]}
{"Wide": [0, "-1", {}]} => item.Wide[1]
{"Wide": [123456789012345678901234567890, 0, {}]} => item.Wide[0]
{"Slice": "0x01"} => item.Slice
{"Opaque": [null, [], "", [0, 0], {}, {}, {}, {}]} => item.Opaque
{"Adjacent": {"t": "Pair", "c": [[1], 2.0]}} => {"Adjacent": {"t": "Pair", "c": [[1], 2]}}
{"Adjacent": {"t": "Pair", "c": ["text", 2]}} => item.Adjacent.c[0]
{"Internal": {"type": "fields", "DATA": [], "COUNT": 1, "WAIT": [1, 2]}} => item.Internal.WAIT
{"Internal": {"type": "whole", "floats": [1e39, 0], "converted": [], "text": "", "byPair": {}, "byBytes": {}, "byOption": {}}} => item.Internal.floats[0]
{"Internal": {"type": "new"}} => {"Internal": {"type": "other"}}
{"Foreign": {"ids": ["FF"], "address": "0::1"}} => {"Foreign": {"ids": ["000000ff"], "address": "::1", "socket": null}}
{"Foreign": {"ids": ["1", "x"], "address": "::1"}} => item.Foreign.ids[1]
{"Foreign": {"ids": [], "address": {"V4": [1, 2, 3, 4]}}} => item.Foreign.address"#;

#[test]
fn a_value_outside_the_schema_gets_400_with_its_field() {
    serve(async |gateway| {
        for (item, expected) in CASES.lines().skip(1).map(|line| line.split_once(" => ").unwrap()) {
            for target in TARGETS {
                let answer =
                    gateway.post(&format!("/{target}/Echo"), &[], &format!(r#"{{"item": {item}}}"#)).await;
                match expected.parse::<Value>() {
                    Ok(echo) => assert_eq!(answer.json, echo),
                    Err(_) => assert_eq!(
                        (answer.status, &answer.json["field"]),
                        (400, &json!(expected)),
                        "{answer:?}"
                    ),
                }
            }
        }
        assert_eq!(
            gateway.post("/pass/1", &[], r#"{"items": [{"Time": [1, 2]}]}"#).await.json["field"],
            "items[0].Time"
        );
        assert_eq!(gateway.post("/shelf/Secret", &[], r#"{"id": "000000FF", "word": "a"}"#).await.json, "a");
    });
}

#[test]
fn an_error_names_the_limit() {
    serve(async |gateway| {
        let nested = |value: String| format!(r#"{{"items": [{{"Nested": {{"Err": {value}}}}}]}}"#);
        for (path, body, status, limit) in [
            ("/pass/1", nested("[".repeat(100) + &"]".repeat(100)), 400, "deeper than 64 levels"),
            ("/shelf/Pad", r#"{"bytes": 1100000, "events": 1}"#.to_owned(), 413, "more than 1048576 bytes"),
            ("/shelf/Pad", r#"{"bytes": 1000000, "events": 4}"#.to_owned(), 413, "the maximum is 3145728"),
        ] {
            let answer = gateway.post(path, &[], &body).await;
            assert!(
                answer.status == status && answer.json["error"].as_str().unwrap().contains(limit),
                "{answer:?}"
            );
        }
    });
}
