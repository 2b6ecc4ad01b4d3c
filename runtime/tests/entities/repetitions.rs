//! Equal requests get the first answer however they are encoded, and different ones are conflicts.

use std::cell::Cell;
use std::collections::HashSet;
use std::error::Error;

use bytes::BytesMut;
use serde_json::{Value, json};
use synod::prelude::*;
use synod::services::entities::{EntityOptions, IdempotencyError, Kinds, StepError, Workflow, WorkflowError};
use synod::sim::{Boot, SimCluster};
use synod::wire::{Form, encode};

use crate::entities::world::TIMEOUT;

#[derive(Clone, Default, Serialize, Deserialize, Wire)]
#[serde(default)]
pub(crate) struct Sale {
    #[serde(alias = "amount")]
    cents: u64,
    memo: Option<String>,
    way: Way,
    rate: f32,
    tags: HashSet<u8>,
    lines: Vec<Line>,
    counts: std::collections::BTreeMap<String, u8>,
    padding: String,
}

#[derive(Clone, Default, Serialize, Deserialize, Wire)]
pub(crate) enum Way {
    #[default]
    Cash,
    #[serde(alias = "Plastic")]
    Card,
}

#[derive(Clone, Serialize, Deserialize, Wire)]
pub(crate) struct Line {
    item: u8,
    #[serde(default)]
    discount: u8,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Till;

#[entity("till")]
impl Till {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn sell(till: &mut Live<Self>, _sale: Sale) -> u64 {
        till.persist(());
        till.event_number()
    }

    pub(crate) async fn settle(_flow: Workflow<Self>, _sale: Sale) -> Result<(), StepError> {
        Ok(())
    }
}

#[derive(Serialize, Deserialize, Wire)]
pub(crate) struct EarlierSale {
    renamed_cents: u64,
    padding: String,
}

#[derive(Default, Serialize, Deserialize)]
struct EarlierTill;

#[entity("till")]
impl EarlierTill {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn sell(till: &mut Live<Self>, _sale: EarlierSale) -> u64 {
        till.persist(());
        till.event_number()
    }

    pub(crate) async fn settle(_flow: Workflow<Self>, _sale: EarlierSale) -> Result<(), StepError> {
        Ok(())
    }
}

pub(super) async fn host(boot: Boot, kinds: Kinds) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    node.host_entities(boot.names(), kinds, EntityOptions { shards: 1, ..EntityOptions::default() }).await?;
    Ok(node)
}

/// Sends the first of each pair, restarts the host, and sends the second. Gives which were taken for repetitions.
fn repeated(pairs: &Value, padding: usize) -> Vec<bool> {
    repeated_after(Kinds::default().entity::<Till>(), pairs, padding)
}

/// The same, with another program before the restart.
fn repeated_after(earlier: Kinds, pairs: &Value, padding: usize) -> Vec<bool> {
    let body = |sale: &Value| {
        let (mut message, mut bytes) = (json!({ "sale": sale }), BytesMut::new());
        message["sale"]["padding"] = "x".repeat(padding).into();
        encode(&message, Form::Named, &mut bytes).unwrap();
        bytes.freeze()
    };
    let next = Cell::new(earlier);
    let start =
        move |boot| host(boot, next.replace(Kinds::default().entity::<Till>()).open_to_clients("till"));
    let outcome = SimCluster::run(1, &["a"], start, async |cluster| {
        let send = async |id: usize, sale: &Value| {
            let (entities, id) = (cluster.node("a").await.entities().unwrap(), id.to_string());
            let answer = entities.call_once(("till", &id), "key", "till.Sell", body(sale), TIMEOUT).await;
            let workflow = entities.workflow("till", &id, "id");
            let started = workflow.start("till.Settle", body(sale)).await;
            workflow.status(TIMEOUT).await.unwrap();
            match (answer, started) {
                (Ok(answer), Ok(())) if answer[..] == [1] => true,
                (Err(IdempotencyError::Conflict), Err(WorkflowError::Conflict)) => false,
                other => panic!("{sale}: {other:?}"),
            }
        };
        let (pairs, mut verdicts) = (pairs.as_array().unwrap(), Vec::new());
        for (id, pair) in pairs.iter().enumerate() {
            assert!(send(id, &pair[0]).await);
        }
        cluster.restart("a");
        for (id, pair) in pairs.iter().enumerate() {
            verdicts.push(send(id, &pair[1]).await);
        }
        verdicts
    });
    outcome.value
}

#[test]
fn defaults_and_aliases_do_not_count_also_if_only_a_fingerprint_is_stored() {
    let pairs = json!([
        [{"cents": 5}, {"cents": 5, "memo": null, "way": "Cash"}],
        [{"cents": 5, "memo": null, "rate": 0}, {"cents": 5}],
        [{"amount": 5, "way": "Plastic"}, {"cents": 5, "way": "Card", "memo": null}],
        [{"cents": 5}, {"amount": 5}],
        [{"cents": 5}, {"cents": 5, "of_a_later_version": null}],
        [{"lines": [{"item": 1}, {"item": 2, "discount": 3}]}, {"lines": [[1, 0], [2, 3]]}],
    ]);
    for padding in [0, 600] {
        assert_eq!(repeated(&pairs, padding), [true; 6], "{padding}");
    }
}

#[test]
fn removed_fields_rounding_and_the_order_of_sets_do_not_count_in_short_requests() {
    let pairs = json!([
        [{"cents": 5, "removed": null}, {"cents": 5}],
        [{"rate": 0.1}, {"rate": 0.1_f32}],
        [{"tags": [1, 2, 3, 4, 5, 6]}, {"tags": [6, 5, 4, 3, 2, 1]}],
    ]);
    assert_eq!(repeated(&pairs, 0), [true; 3]);
}

#[test]
fn different_requests_are_conflicts() {
    // A host takes an unknown field only if no missing one could be its new name.
    let complete_with = |field: &str, value: Value| {
        let mut sale = json!({"cents": 0, "memo": null, "way": "Cash", "rate": 0, "tags": [], "lines": [], "counts": {}});
        sale[field] = value;
        sale
    };
    let gift =
        |is_gift: bool| complete_with("lines", json!([{"item": 1, "discount": 0, "is_gift": is_gift}]));
    let pairs = json!([
        [{"cents": 5}, {"amount": 6}],
        [{"cents": 5}, {"cents": 5, "memo": ""}],
        [{"way": "Card"}, {}],
        [{"counts": {}}, {"counts": {"a": 0}}],
        [{"lines": [{"item": 1}, {"item": 2}]}, {"lines": [{"item": 2}, {"item": 1}]}],
        [complete_with("of_a_later_version", true.into()), complete_with("of_a_later_version", false.into())],
        [gift(true), gift(false)],
    ]);
    for padding in [0, 600] {
        assert_eq!(repeated(&pairs, padding), [false; 7], "{padding}");
        let renamed = json!([[{"renamed_cents": 5}, {}]]);
        assert_eq!(repeated_after(Kinds::default().entity::<EarlierTill>(), &renamed, padding), [false]);
    }
}
