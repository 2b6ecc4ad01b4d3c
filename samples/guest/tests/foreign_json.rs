//! The JSON of foreign types comes back with the same value, and fits its schema. The test calls the host as a route does.

use bytes::BytesMut;
use futures_util::StreamExt;
use synod::internal::actors::actor::{CallEffect, CallRules};
use synod::internal::entities::{ExportFilter, ImportMode};
use synod::internal::wire::address::stable_hash;
use synod::internal::wire::json::untyped::json_of;
use synod::internal::wire::{FieldError, JsonForm};
use synod::services::backup::ClusterBackupOptions;
use synod::wire::{Form, encode};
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

#[entity("archive", clients)]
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

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Vault(Vec<(Foreign, Stamp)>);

#[derive(PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Stamp {
    Signed { by: Uuid, on: chrono::NaiveDate },
}

#[entity("vault")]
impl Vault {
    fn apply(&mut self, count: u8) {
        *self = filled(count);
    }

    pub(crate) fn fill(vault: &mut Live<Self>, count: u8) {
        vault.persist(count);
    }

    pub(crate) fn holds(&self, count: u8) -> bool {
        *self == filled(count)
    }
}

fn filled(count: u8) -> Vault {
    let stamp = |it: Foreign| Stamp::Signed { by: it.id, on: it.of_chrono.1 };
    Vault((0..count).map(|seed| (drawn(seed), stamp(drawn(seed)))).collect())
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
        let page = pool.raw_index("archive", "by_id").part(&id).json(form).await;
        page.is_ok_and(|page| page["entries"][0]["key"] == id)
    })
    .await;
}

async fn come_back_from_an_export(node: &Node) {
    let vaults = node.entities_of::<Vault>().unwrap();
    vaults.get("old").fill(16_u8).deadline(TIMEOUT).await.unwrap();
    let mut backup = node.backup_all(ClusterBackupOptions::default()).await.unwrap();
    let (mut file, mut out) = (Vec::<u8>::new(), Vec::<u8>::new());
    while let Some(piece) = backup.next().await.unwrap() {
        file.extend_from_slice(&piece);
    }
    let (kinds, filter) = (Kinds::default().entity::<Vault>(), ExportFilter::of_entity("vault", "old"));
    kinds
        .export_backup("default", (&mut &file[..], std::path::Path::new("file")), &filter, &mut out)
        .unwrap();
    let line =
        str::from_utf8(&out).unwrap().lines().nth(1).unwrap().replace(r#""id":"old""#, r#""id":"new""#);
    assert!(line.contains(&drawn(0).id.to_string()), "{line}");
    for counts in [(1, 0), (0, 1)] {
        let report = node.entities().unwrap().import_lines(&line, ImportMode::Keep, TIMEOUT).await.unwrap();
        assert_eq!((report.written, report.unchanged), counts, "{report:?}");
    }
    assert!(vaults.get("new").holds(16_u8).deadline(TIMEOUT).await.unwrap());
}

#[tokio::test]
async fn foreign_values_come_back_by_call_live_read_index_key_and_import() {
    let app = || App::new("demo").entity::<Archive>().entity::<Vault>();
    let node = App::start_temporary(app).await.unwrap();
    for seed in 0..16 {
        for form in [JsonForm::Loose, JsonForm::Strict] {
            Box::pin(come_back(&node, form, seed)).await;
        }
    }
    Box::pin(come_back_from_an_export(&node)).await;
    node.shutdown(TIMEOUT).await;
}
