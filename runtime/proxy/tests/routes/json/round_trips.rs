//! Each answer is valid input with the same value, and fits the document.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use synod::internal::actors::actor::{CallEffect, CallRules};
use synod::internal::entities::{GatewayAccess, RawLiveRead};
use synod::internal::wire::json::untyped::json_of;
use synod::internal::wire::{JsonForm, with_literal_text};
use synod::prelude::*;
use synod::wire::{Form, encode};
use synod_testkit::eventually;

use super::super::gateway::{Gateway, run};
use super::super::live::Source;
use super::super::openapi::document::assert_meets;
use super::program::{TARGETS, serve, target_of};

fn encoded(body: &Value) -> Bytes {
    let mut message = BytesMut::new();
    encode(body, Form::Named, &mut message).unwrap();
    message.freeze()
}

/// Calls the shelf as a lax route of a gateway of release 0.4.0 does.
async fn call_loosely(gateway: &Gateway, id: &str, message: Bytes) -> Value {
    let pool = gateway.node.reach_pools().of_kind("shelf").await.unwrap();
    let call =
        pin!(pool.call_with(GatewayAccess::Member, ("shelf", "1"), id, message, Duration::from_secs(60)));
    let (answer, _) = CallRules::of_route(JsonForm::Loose, CallEffect::Write).around(call).await;
    json_of(&answer.unwrap()).unwrap()
}

#[test]
fn values_come_back_in_the_loose_form() {
    serve(async |gateway| {
        for seed in 0..2 {
            let items = call_loosely(gateway, "shelf.Draw", encoded(&json!({ "seed": seed }))).await;
            let drawn = encoded(&json!({ "seed": seed, "items": items }));
            assert_eq!(call_loosely(gateway, "shelf.Compare", drawn).await, json!({ "Ok": seed + 1 }));
        }
    });
}

#[test]
#[ignore = "slow"]
fn values_come_back_in_the_strict_form() {
    let key = json!(["000000ff", "10.0.0.1", 0.1, -5, [1, 255]]);
    serve(async |gateway| come_back(gateway, &key).await);
}

#[test]
#[ignore = "slow"]
fn values_of_many_seeds_come_back() {
    serve(async |gateway| {
        let document = document_of(gateway).await;
        for seed in 100..200 {
            by_route_and_live_read(gateway, &document, seed).await;
        }
    });
}

#[test]
fn data_is_no_result_and_no_body_is_an_empty_object() {
    serve(async |gateway| {
        assert_eq!(gateway.post("/shelf/Maybe", &[], "").await.json, json!({ "Err": 1 }));
        let cases = [
            ("Votes?word=Ok", json!({ "Ok": 1 })),
            ("Votes?word=Err", json!({ "Err": 1 })),
            ("Count", json!(0)),
        ];
        for (path, expected) in cases {
            for target in TARGETS {
                assert_eq!(
                    gateway.send(&format!("GET /{target}/{path}"), &[]).await.json,
                    expected,
                    "{target}"
                );
            }
            assert_eq!(Source::open(gateway, &format!("/shelf/{path}"), "").await.next().await.1, expected);
        }
    });
}

#[test]
fn a_retry_is_recognised_after_its_route_has_become_strict() {
    serve(async |gateway| {
        let body = json!({ "seed": 0, "items": [{ "Slice": vec![1; 600] }] });
        // As a lax route of a gateway of release 0.4.0 sends it.
        let key = synod_http::internal::token_hash("k\n\nnone");
        let pool = gateway.node.reach_pools().of_kind("shelf").await.unwrap();
        let limit = Duration::from_secs(60);
        let first = pin!(pool.call_once_with(
            GatewayAccess::Member,
            ("shelf", "1"),
            &key,
            "shelf.Compare",
            encoded(&body),
            limit
        ));
        CallRules::of_route(JsonForm::Loose, CallEffect::Write).around(first).await.0.unwrap();
        let retry = async |body: &str| gateway.post("/shelf/Compare", &["idempotency-key: k"], body).await;
        assert_eq!(retry(r#"{"seed": 1, "items": []}"#).await.status, 422);
        assert_eq!(retry(&body.to_string()).await.error(), "400 - -");
    });
}

#[test]
fn an_argument_keeps_its_letters_where_its_type_takes_them() {
    serve(async |gateway| {
        let message = encoded(&json!({ "user": "0x61", "fixed": "0x62", "chosen": "0x63" }));
        let answer = call_loosely(gateway, "shelf.Whose", with_literal_text(&message, "user")).await;
        assert_eq!(answer, json!(["0x30783631", "0x62", "0x63"]));
        let to = format!("{}, arguments.n = '{{id}}'", target_of("shelf", "Wide"));
        gateway.force(&format!("route = [{{ name = 'b', path = '/{{id}}', to = {{ {to} }} }}]")).await;
        let number = u128::MAX.to_string();
        assert_eq!(gateway.send(&format!("GET /{number}"), &[]).await.json, number);
    });
}

async fn document_of(gateway: &Gateway) -> Value {
    let get = async || gateway.send("GET /openapi.json", &[]).await;
    eventually("the gateway has the schemas", async || get().await.status == 200).await;
    get().await.json
}

async fn come_back(gateway: &Gateway, key: &Value) {
    let document = &document_of(gateway).await;
    for seed in 0..2 {
        let body = json!({ "items": by_route_and_live_read(gateway, document, seed).await });
        for (path, body) in [("pass", &body), ("pass", &body), ("key", key), ("key", key)] {
            let answer = gateway.post(&format!("/{path}/{seed}"), &[], &body.to_string()).await;
            assert_eq!(answer.status, 202, "{path} {answer:?}");
        }
        let status = gateway.send(&format!("GET /passed/{seed}"), &[]).await.json;
        assert_meets(document, &document["paths"]["/passed/{run}"]["get"]["responses"]["200"], &status);
        assert_eq!(&status["result"][1], key);
        assert_drawn(gateway, "shelf", seed, &status["result"][0], &[]).await;
    }
    by_index_key(gateway, document).await;
}

async fn by_route_and_live_read(gateway: &Gateway, document: &Value, seed: u64) -> Value {
    let paths = &document["paths"];
    for target in TARGETS {
        let items = gateway.send(&format!("GET /{target}/Draw?seed={seed}"), &[]).await.json;
        assert_meets(document, &paths["/shelf/Draw"]["get"]["responses"]["200"], &items);
        assert_meets(
            document,
            &paths["/shelf/Compare"]["post"]["requestBody"],
            &json!({ "seed": seed, "items": items }),
        );
        assert_drawn(gateway, target, seed, &items, &[]).await;
    }
    let items = Source::open(gateway, &format!("/shelf/Draw?seed={seed}"), "").await.next().await.1;
    let key = format!("idempotency-key: {seed}");
    let first = assert_drawn(gateway, "shelf", seed, &items, &[&key]).await;
    assert_eq!(assert_drawn(gateway, "shelf", seed, &items, &[&key]).await, first);
    items
}

async fn assert_drawn(gateway: &Gateway, target: &str, seed: u64, items: &Value, headers: &[&str]) -> Value {
    let body = json!({ "seed": seed, "items": items }).to_string();
    let answer = gateway.post(&format!("/{target}/Compare"), headers, &body).await;
    assert_eq!(answer.status, 200, "{target} {} {body}", answer.json);
    answer.json
}

async fn by_index_key(gateway: &Gateway, document: &Value) {
    eventually("the index is built", async || gateway.send("GET /keys", &[]).await.status == 200).await;
    let page = gateway.send("GET /keys", &[]).await.json;
    assert_meets(document, &document["paths"]["/keys"]["get"]["responses"]["200"], &page);
    for entry in (0..8).map(|at| &page["entries"][at]) {
        assert!(entry["key"][1] == 0.1 || entry["key"][1] == -7.3, "{entry}");
        let line =
            format!("GET /keys?prefix={}", utf8_percent_encode(&entry["key"].to_string(), NON_ALPHANUMERIC));
        assert_eq!(gateway.send(&line, &[]).await.json["entries"], json!([entry]));
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Badge;

#[entity("badge")]
impl Badge {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn icons(&self) -> BTreeMap<String, Bytes> {
        [("Ok".to_owned(), Bytes::from_static(&[1, 255]))].into()
    }
}

#[test]
fn a_typed_live_read_shows_its_own_json() {
    run(async |gateway| {
        let node = &gateway.node;
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        node.host_pool("badges", ["a"], Kinds::default().entity::<Badge>(), options).await.unwrap();
        let read = RawLiveRead::from(node.entities_of::<Badge>().unwrap().get("1").icons().live());
        let answer = read.into_stream().next().await.unwrap().unwrap();
        assert_eq!(&answer.json().unwrap()[..], br#"{"Ok":[1,255]}"#);
    });
}
