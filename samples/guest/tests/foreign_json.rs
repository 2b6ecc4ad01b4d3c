//! The JSON of foreign types comes back with the same value, and fits its schema. The test calls the host as a route does.

use bytes::BytesMut;
use futures_util::StreamExt;
use synod::actor::{CallEffect, CallRules};
use synod::address::stable_hash;
use synod::services::entities::json_of;
use synod::wire::{FieldError, Form, JsonForm, encode};
use synod_app::prelude::*;
use synod_testkit::{TIMEOUT, eventually, soon};
use uuid::Uuid;

#[derive(PartialEq, Wire, Serialize, Deserialize)]
pub(crate) struct Foreign {
    id: Uuid,
    price: rust_decimal::Decimal,
    of_chrono: (chrono::DateTime<chrono::Utc>, chrono::NaiveDate, chrono::TimeDelta),
    of_time: (time::OffsetDateTime, time::Date, time::Duration),
    of_jiff: (jiff::Timestamp, jiff::SignedDuration),
}

#[derive(Default, Serialize, Deserialize)]
struct Archive(Uuid);

#[entity("archive", strict, clients)]
impl Archive {
    fn apply(&mut self, id: Uuid) {
        self.0 = id;
    }

    pub(crate) fn draw(&self, seed: u8) -> Foreign {
        drawn(seed)
    }

    pub(crate) fn compare(archive: &mut Live<Self>, seed: u8, value: Foreign) -> bool {
        archive.persist(value.id);
        value == drawn(seed)
    }

    #[index]
    pub(crate) fn by_id(&self) -> Uuid {
        self.0
    }
}

fn drawn(seed: u8) -> Foreign {
    let bits = stable_hash(&[seed; 8]);
    let nanos = bits.cast_signed();
    let utc = chrono::DateTime::from_timestamp_nanos(nanos);
    let offset = time::OffsetDateTime::from_unix_timestamp_nanos(nanos.into()).unwrap();
    Foreign {
        id: Uuid::from_u64_pair(bits, !bits),
        price: rust_decimal::Decimal::new(nanos, seed.into()),
        of_chrono: (utc, utc.date_naive(), chrono::TimeDelta::nanoseconds(nanos)),
        of_time: (offset, offset.date(), time::Duration::nanoseconds(nanos)),
        of_jiff: (utc.to_rfc3339().parse().unwrap(), jiff::SignedDuration::from_millis(nanos)),
    }
}

fn encoded(value: &serde_json::Value) -> Bytes {
    let mut bytes = BytesMut::new();
    encode(value, Form::Named, &mut bytes).unwrap();
    bytes.freeze()
}

async fn come_back(node: &Node, form: JsonForm, seed: u8) {
    let pool = soon(node.reach_pools().of_kind("archive")).await.unwrap();
    let schemas = node.reach_pools().hosted_schemas("archive", form).unwrap();
    let call = async |id: &str, request: &serde_json::Value| {
        let asking = Box::pin(pool.call("archive", "1", id, encoded(request), TIMEOUT));
        let (answer, refusal) = CallRules::of_route(form, CallEffect::Write).around(asking).await;
        assert!(refusal.is_none(), "{refusal:?} {request}");
        let (answer, schema) = (json_of(&answer.unwrap()).unwrap(), &schemas["calls"][id]);
        assert!(
            FieldError::find(&schema["request"], &schemas["request_types"], request).is_none(),
            "{request}"
        );
        assert!(FieldError::find(&schema["answer"], &schemas["answer_types"], &answer).is_none(), "{answer}");
        answer
    };
    let (request, id) = (json!({ "seed": seed }), drawn(seed).id.to_string());
    let value = call("archive.Draw", &request).await;
    assert_eq!(value["id"] == id, form == JsonForm::Strict);
    assert_eq!(
        call("archive.Compare", &json!({ "seed": seed, "value": value })).await,
        json!(true),
        "{value}"
    );

    let mut read = pool.live("archive", "1", "archive.Draw", encoded(&request)).with_json(form).into_stream();
    let event = soon(read.next()).await.unwrap().unwrap();
    assert_eq!(serde_json::from_slice::<serde_json::Value>(event.json().unwrap()).unwrap(), value);

    eventually("the index finds the id by its text", async || {
        let page = pool.raw_index("archive", "by_id").part(&id).json_page_in(form).await;
        page.is_ok_and(|page| page.entries.iter().any(|it| it.key == id))
    })
    .await;
}

#[tokio::test]
async fn foreign_values_come_back_by_call_live_read_and_index_key() {
    let app = || {
        App::new("demo")
            .entity::<Archive>()
            .entity_options(EntityOptions { shards: 1, ..EntityOptions::default() })
    };
    let node = App::start_temporary(app).await.unwrap();
    for seed in 0..16 {
        for form in [JsonForm::Loose, JsonForm::Strict] {
            Box::pin(come_back(&node, form, seed)).await;
        }
    }
    node.shutdown(TIMEOUT).await;
}
