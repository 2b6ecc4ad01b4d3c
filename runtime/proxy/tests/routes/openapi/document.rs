//! A gateway without the types, and a host on another node.

use std::time::Duration;

use serde_json::{Value, json};
use synod::internal::wire::FieldError;
use synod::prelude::*;
use synod::wire::Schema;
use synod_testkit::eventually;

use super::super::gateway::{Gateway, run};
use super::super::origin::request;
use super::program::{Desk, Line, ROUTES, Till};

const JSON: &str = "application/json";

/// A request's `form`, and the answer if it differs.
const ECHOES: &str = r#"
{"Lines": [{"itemName": "tea"}]} => {"Lines": [{"itemName": "tea", "count": 0, "note": null}]}
{"Tree": {"value": 1, "children": [{"value": 2, "children": []}]}}
{"Payments": [{"type": "in_cash"}, {"type": "card", "LAST-DIGITS": 7}, {"type": "split", "value": 1, "children": []}]}
{"Adjacent": [{"t": "Empty"}, {"t": "Pair", "c": [1, "é"]}, true]}
{"Flat": {"in": -1, "_secret": 1, "Fetched": null, "value": 1, "children": []}} => {"Flat": {"out": -1, "made": false, "Fetched": null, "value": 1, "children": []}}
{"Email": "a@b"}
{"Marker": null}
{"Cents": 18446744073709551615}
{"Cents": 9007199254740993}
{"Wide": 255}
{"Bytes": [[1, 255], [2]]}
{"Keys": [{"-7": 0.5, "0": 1.0}, {"extra-small": null, "XL": null}, {"true": [1, 2]}]}
{"Times": [{"secs": 1, "nanos": 2}, {"secs_since_epoch": 3, "nanos_since_epoch": 4}]}
{"Address": "127.0.0.1"}
{"Nested": {"Err": "no"}}"#;

/// A request's `form`, and the end of its error.
const REFUSALS: &str = r#"
{"Lines": [{"itemName": "a"}, {"count": 1}]} => form.Lines[1].itemName is missing
{"Lines": [{"itemName": "a", "count": 256}]} => form.Lines[0].count has to be a whole number from 0 to 255
{"Lines": [{"itemName": "a", "count": "1"}]} => form.Lines[0].count has to be a whole number from 0 to 255
{"Lines": [{"itemName": "a", "note": 1}]} => form.Lines[0].note has to be a string or null
{"Lines": [{"itemName": "a", "cuont": 1}]} => form.Lines[0].cuont is not allowed
{"Tree": {"value": 1, "children": [{"value": 2, "children": 3}]}} => form.Tree.children[0].children has to be an array
{"Payments": [{"type": "gold"}]} => form.Payments[0].type has to be "in_cash" or "card" or "split"
{"Payments": [{"type": "card"}]} => form.Payments[0].LAST-DIGITS is missing
{"Adjacent": [{"t": "Pair", "c": [1, "ab"]}]} => form.Adjacent[0].c[1] has to be one character
{"Flat": {"in": 1, "_secret": 1, "Posted": {}, "value": 1, "children": []}} => form.Flat.Posted.days is missing
{"Lines": [{"item": "a"}, {"title": 1}]} => form.Lines[1].title has to be a string
{"Bytes": [[1], [256]]} => form.Bytes[1][0] has to be a whole number from 0 to 255
{"WideKeys": {"x": 1}} => form.WideKeys.x has a value that its type refuses
{"Email": "nobody"} => form.Email has a value that its type refuses
{"Address": "nowhere"} => form.Address has a value that its type refuses
{"Cents": 1.5} => form.Cents has to be a whole number from 0 to 18446744073709551615
{"Keys": [{"07": 1}, {}, {}]} => form.Keys[0].07 needs a name that is a whole number from -32768 to 32767
{"Keys": [{}, {"L": null}, {}]} => form.Keys[1].L needs a name that is one of ["extra-small","XL"]
{"Keys": [{}]} => form.Keys has to be an array of 3"#;

#[test]
fn doc_comments_and_defaults_are_no_part_of_a_fingerprint() {
    assert_eq!(Schema::of::<Line>().fingerprint, 6_029_122_044_432_846_568);
}

#[test]
#[ignore = "slow"]
fn the_document_describes_what_travels_and_an_error_names_the_field() {
    run(async |gateway| {
        let host = gateway.second_node().await;
        gateway.force(ROUTES).await;
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        host.host_pool("desks", ["b"], Kinds::default().entity::<Desk>().entity::<Till>(), options)
            .await
            .unwrap();
        for line in ["GET /sizes/XL", "GET /openapi.json"] {
            eventually(line, async || gateway.send(line, &[]).await.status == 200).await;
        }
        let document = &gateway.send("GET /openapi.json", &[]).await.json;
        refused_messages_name_their_field_and_have_no_effect(gateway, document).await;
        values_meet_their_schemas(gateway, document).await;
        envelopes_meet_their_schemas(gateway, document).await;
        types_have_their_names_and_comments(document);
        operations_have_only_what_a_client_sets(document);
        host.shutdown(Duration::from_secs(5)).await;
    });
}

#[test]
fn there_is_no_document_before_a_host_has_described_each_kind() {
    run(async |gateway| {
        gateway.force(ROUTES).await;
        assert_eq!(gateway.send("GET /openapi.json", &[]).await.error(), "503 no_schema not_executed");
    });
}

async fn refused_messages_name_their_field_and_have_no_effect(gateway: &Gateway, document: &Value) {
    for (form, error) in REFUSALS.lines().skip(1).map(|line| line.split_once(" => ").unwrap()) {
        let answer = gateway.post("/echo", &[], &format!(r#"{{"form": {form}}}"#)).await;
        assert_eq!(answer.error(), "400 bad_message not_executed", "{form}");
        assert_eq!(answer.json["error"], format!("the message desk.Echo failed: the field {error}"));
        assert_eq!(answer.json["field"], error.split(' ').next().unwrap());
        assert_meets(document, &document["paths"]["/echo"]["post"]["responses"]["400"], &answer.json);
    }
    assert_eq!(gateway.post("/echo", &["idempotency-key: k"], "").await.json["field"], "form");
    assert_eq!(gateway.send("GET /desks/echo", &[]).await.json, 0);
    assert_eq!(gateway.post("/ship/bad", &[], r#"{"line": {}}"#).await.json["field"], "line.itemName");
    assert_eq!(gateway.send("GET /ship/bad", &[]).await.status, 404);
}

async fn values_meet_their_schemas(gateway: &Gateway, document: &Value) {
    let operation = &document["paths"]["/echo"]["post"];
    assert_eq!(gateway.post("/echo", &[], r#"{"form": {"WideKeys": {"7": 1}}}"#).await.status, 200);
    for (form, expected) in ECHOES.lines().skip(1).map(|line| line.split_once(" => ").unwrap_or((line, line)))
    {
        let body = format!(r#"{{"form": {form}}}"#);
        let answer = gateway.post("/echo", &[], &body).await.json;
        assert_eq!(answer, expected.parse::<Value>().unwrap());
        assert_meets(document, &operation["requestBody"], &body.parse().unwrap());
        assert_meets(document, &operation["responses"]["200"], &answer);
        let as_answer = mismatch(document, &operation["responses"]["200"], &form.parse().unwrap());
        assert_eq!(as_answer.is_none(), form == expected, "{form}");
    }
}

async fn envelopes_meet_their_schemas(gateway: &Gateway, document: &Value) {
    let token = "authorization: Bearer ann";
    for (line, path, headers, body, status) in [
        ("POST /desks/1?size=XL", "/desks/{id}", &[token, "x-n: 2"][..], "", 200),
        ("POST /desks/1?size=XL", "/desks/{id}", &[token, "x-n: 0"], "", 409),
        ("POST /desks/1?size=XL", "/desks/{id}", &[], "", 401),
        ("GET /sizes/XL?limit=1", "/sizes/{size}", &[], "", 200),
        ("GET /pairs", "/pairs", &[], "", 200),
        ("GET /bill", "/bill", &[token], "", 200),
        ("PUT /ship/a", "/ship/{run}", &[], r#"{"line": {"itemName": "tea", "count": 1}}"#, 200),
        ("PUT /ship/a", "/ship/{run}", &[], r#"{"line": {"itemName": "tea"}}"#, 422),
        ("PUT /ship/b", "/ship/{run}", &[], r#"{"line": {"itemName": "tea"}}"#, 200),
        ("GET /ship/a", "/ship/{run}", &[], "", 200),
        ("DELETE /ship/c", "/ship/{run}", &[], "", 404),
    ] {
        let answer = request(gateway.address, line, headers, body).await;
        assert_eq!(answer.status, status, "{line}");
        let method = line.split(' ').next().unwrap().to_lowercase();
        let response = &document["paths"][path][method]["responses"][status.to_string()];
        assert_meets(document, response, &answer.json);
        assert!(mismatch(document, response, &json!({ "error": 1 })).is_some(), "{line}");
    }
}

fn types_have_their_names_and_comments(document: &Value) {
    let (schemas, names) = (&document["components"]["schemas"], keys(&document["components"]["schemas"]));
    let is_variant = |name: &str| {
        let is_of = |owner: &str| {
            name.starts_with(owner) && schemas[owner].to_string().contains(&format!("/{name}\""))
        };
        names.split(' ').any(|owner| owner != name && is_of(owner))
    };
    let types: Vec<_> = names.split(' ').filter(|name| !is_variant(name)).collect();
    assert_eq!(
        types.join(" "),
        "Adjacent Cents Duration Email Flat FlatInput Form FormInput GatewayError Line Line2 LineInput Marker \
         Payment Size SystemTime Tree_u8 WorkflowFailure"
    );
    let bill = &document["paths"]["/bill"]["get"]["responses"]["200"]["content"][JSON]["schema"];
    assert_eq!(bill["prefixItems"], json!([reference("Line"), reference("Line2")]));
    assert_eq!(schemas["Tree_u8"]["properties"]["children"]["items"], reference("Tree_u8"));
    assert_eq!(schemas["Line"]["description"], "One \"line\" of an order.");
    assert_eq!(schemas["Line"]["properties"]["itemName"]["description"], "As on the label.");
    assert_eq!(schemas["Line"]["required"], json!(["itemName", "count", "note"]));
    assert_eq!(schemas["LineInput"]["required"], json!(["itemName"]));
    assert_eq!(keys(&schemas["Flat"]["properties"]), "children made out tags value");
    assert_eq!(keys(&schemas["FlatInput"]["properties"]), "_secret children in tags value");
    assert_eq!(schemas["Email"]["type"], "string");
}

fn operations_have_only_what_a_client_sets(document: &Value) {
    let (paths, add) = (&document["paths"], &document["paths"]["/desks/{id}"]["post"]);
    assert_eq!(keys(paths), "/bill /desks/{id} /echo /pairs /plain /ship/{run} /sizes/{size}");
    assert!(document["info"]["description"].as_str().unwrap().ends_with(": typo."));
    assert_eq!([&add["operationId"], &add["summary"]], ["add", "Adds pieces."]);
    let body = &add["requestBody"]["content"][JSON]["schema"];
    assert_eq!((keys(&body["properties"]).as_str(), &body["required"]), ("hint", &json!([])));
    assert_eq!(body["properties"]["hint"]["description"], "For the packer.");
    let parameters = add["parameters"].as_array().unwrap();
    let places: Value = parameters.iter().map(|it| json!([it["in"], it["name"]])).collect();
    assert_eq!(
        places,
        json!([["path", "id"], ["header", "x-n"], ["query", "size"], ["header", "Idempotency-Key"]])
    );
    assert_eq!(
        (&parameters[1]["schema"]["maximum"], &parameters[2]["schema"]),
        (&json!(255), &reference("Size"))
    );
    assert_eq!(keys(&paths["/desks/{id}"]["get"]), "operationId parameters responses security tags");
    assert_eq!(paths["/sizes/{size}"]["get"]["parameters"][0]["schema"], reference("Size"));
    assert_eq!(
        keys(&paths["/bill"]["get"]),
        "operationId parameters responses security tags",
        "no client sets the caller"
    );
    assert_eq!(
        keys(&paths["/desks/{id}"]["get"]["responses"]["200"]["content"]),
        "application/json text/event-stream"
    );
    assert_eq!(paths["/ship/{run}"]["delete"]["operationId"], "ship_delete");
    assert_eq!(
        paths["/plain"]["get"]["security"],
        json!([{ "jwt.users": ["read"] }, { "cookie.jwt.users": ["read"] }])
    );
    assert_eq!(document["components"]["securitySchemes"]["cookie.jwt.users"]["name"], "session");
}

#[track_caller]
pub(crate) fn assert_meets(document: &Value, body: &Value, value: &Value) {
    assert_eq!(mismatch(document, body, value), None, "{value}");
}

/// `body` is a response or the body of a request.
fn mismatch(document: &Value, body: &Value, value: &Value) -> Option<FieldError> {
    let schemas = document["components"]["schemas"].as_object().unwrap().iter();
    let types = schemas.map(|(name, it)| (format!("#/components/schemas/{name}"), it.clone())).collect();
    FieldError::find(body["content"][JSON].get("schema").unwrap(), &types, value)
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn keys(object: &Value) -> String {
    object.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ")
}
