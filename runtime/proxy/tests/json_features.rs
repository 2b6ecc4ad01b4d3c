//! Numbers and objects have the same forms with and without serde_json's `arbitrary_precision` and `preserve_order`.
//!
//! The package `samples/guest` runs these tests with both features.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::ExitCode;

use bytes::BytesMut;
use serde_json::Value;
use synod::internal::wire::{JSON_NUMBER, normalize_json};
use synod::wire::{Form, decode, encode};
use synod_app::prelude::*;
use synod_commands::processes::{Place, prepare};
use synod_proxy::GatewayApp;
use synod_testkit::{Ports, TIMEOUT, http, until};

const ROUTES: &str = r#"

    [[route]]
    name = "weigh"
    methods = ["POST"]
    path = "/parcels/{id}/{count}"
    auth = "none"
    to = { entity = "parcel", id = "{id}", message = "parcel.Weigh", arguments = { count = "{count:integer}" } }
"#;

/// Its numbers are not in their shortest spelling, and its keys are not sorted.
const BODY: &str =
    r#"{"size":{"type":"Round","radius":2.50},"kilos":1e3,"notes":{"z":[-1,0.10],"a":18446744073709551615}}"#;
const PARCEL: &str = r#"{"count":3,"kilos":1000.0,"notes":{"a":18446744073709551615,"z":[-1,0.1]},"size":{"radius":2.5,"type":"Round"}}"#;

#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub(crate) struct Parcel {
    size: Option<Size>,
    kilos: f64,
    notes: Value,
    count: u32,
}

#[derive(Clone, Wire, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(crate) enum Size {
    Round { radius: f64 },
}

#[entity("parcel", strict, clients)]
impl Parcel {
    fn apply(&mut self, next: Parcel) {
        *self = next;
    }

    pub(crate) fn weigh(parcel: &mut Live<Self>, size: Size, kilos: f64, notes: Value, count: u32) -> Parcel {
        let next = Parcel { size: Some(size), kilos, notes, count };
        parcel.persist(next.clone());
        next
    }

    pub(crate) fn show(&self) -> Parcel {
        self.clone()
    }
}

fn app() -> App {
    App::new("post").shards(1).entity::<Parcel>().gateway(ROUTES)
}

fn encoded(value: &impl Serialize, form: Form) -> BytesMut {
    let mut bytes = BytesMut::new();
    encode(value, form, &mut bytes).unwrap();
    bytes
}

fn post(address: SocketAddr, path: &str, body: &str) -> (u16, String) {
    let head = format!("POST {path} HTTP/1.0\r\nhost: {address}\r\ncontent-type: application/json\r\n");
    let request = format!("{head}content-length: {}\r\n\r\n{body}", body.len());
    let answer = || http::answer(http::send_raw(address, &request)?).filter(|(status, _)| *status < 502);
    let (status, text) = until("the node answers", answer);
    (status, text.trim_end().to_owned())
}

#[test]
fn a_number_is_stored_as_a_scalar_and_keeps_its_digits() {
    for form in [Form::Named, Form::Compact] {
        let plain = (7, -1, 0.5, u64::MAX, BTreeMap::from([("a", 1e300)]));
        assert_eq!(encoded(&json!(plain), form), encoded(&plain, form));
        let long: Value = serde_json::from_str("[1.50, 123456789012345678901234567890, -0]").unwrap();
        assert_eq!(decode::<Value>(&encoded(&long, form), 1_000).unwrap(), long);
        assert_eq!(synod::internal::wire::json::untyped::json_of(&encoded(&long, form)).unwrap(), long);
    }
}

#[test]
fn a_number_with_its_digits_is_read_as_a_number_with_and_without_the_feature() {
    let spelt = |digits| encoded(&BTreeMap::from([(JSON_NUMBER, digits)]), Form::Named);
    assert_eq!(decode::<Value>(&spelt("7"), 1_000).unwrap(), json!(7));
    assert_eq!(decode::<Value>(&spelt("1.50"), 1_000).unwrap().as_f64(), Some(1.5));
    assert_eq!(decode::<u8>(&spelt("7"), 1_000).unwrap(), 7);
    assert!(decode::<u8>(&spelt("seven"), 1_000).is_err());
    assert_eq!(decode::<BTreeMap<String, String>>(&spelt("7"), 1_000).unwrap()[JSON_NUMBER], "7");

    let long: Value = serde_json::from_str("0.50000000000000000001").unwrap();
    let mut request = long.clone();
    normalize_json(&mut request);
    assert_eq!(request, long);
    assert_eq!(decode::<f32>(&encoded(&request, Form::Named), 1_000).unwrap(), 0.5);
}

#[tokio::test]
async fn numbers_and_objects_pass_a_route_the_http_api_an_export_and_an_import() {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let (api, gateway) = (ports.address(0), ports.address(1));
    let places = Place::all(root.path(), &[api], &[ports.port(2)]);
    prepare(root.path(), &places).unwrap();
    let config = fs::read_to_string(places[0].config()).unwrap();
    fs::write(places[0].config(), format!("{config}\n[proxy]\nlisten = \"{gateway}\"\n")).unwrap();
    let node = App::start(places[0].config(), app).await.unwrap();
    let expected = (200, PARCEL.to_owned());

    assert_eq!(post(gateway, "/parcels/routed/3", BODY), expected);
    assert_eq!(post(gateway, "/parcels/routed/18446744073709551616", BODY).0, 400);
    let with_count = BODY.replacen('{', r#"{"count":3,"#, 1);
    assert_eq!(post(api, "/entities/parcel/called/parcel.Weigh", &with_count), expected);

    let (file, api_text) = (root.path().join("lines"), api.to_string());
    let run = |command: &str| {
        let arguments = ["post", command, file.to_str().unwrap(), "--addr", &api_text];
        assert_eq!(App::run_command(arguments, app), Some(ExitCode::SUCCESS), "{command}");
    };
    run("export");
    let exported = fs::read_to_string(&file).unwrap();
    assert_eq!(exported.matches(PARCEL).count(), 2, "{exported}");
    let copied = exported.replace("routed", "copied").replace("called", "respelt");
    let respelt = |line: &str| match line.contains("respelt") {
        true => line.replace("1000.0", "1e3").replace("2.5", "2.50") + "\n",
        false => format!("{line}\n"),
    };
    fs::write(&file, copied.lines().map(respelt).collect::<String>()).unwrap();
    run("import");
    for id in ["copied", "respelt"] {
        assert_eq!(post(api, &format!("/entities/parcel/{id}/parcel.Show"), ""), expected);
    }
    node.shutdown(TIMEOUT).await;
}
