//! The lists in the cluster's map. A batch may need several transactions, so a row skips the events that it has already.
//!
//! | key | value |
//! |---|---|
//! | `shop/users/USER/ORDER` | the row |
//! | `shop/orders/SHARD/ORDER` | the number of its last event, and the row |
//! | `shop/offsets/SHARD` | the offset, or nothing before the first batch |

use std::collections::BTreeMap;
use std::error::Error;

use synod_app::prelude::*;
use synod_app::synod::services::entities::{FeedBatch, FeedChange, FeedOffset};
use synod_app::synod::services::kv::{
    Call, Compare, Consistency, Expect, KeyValue, KvError, Operation, OperationResult, Put, PutOutcome,
    Range, Txn, TxnOutcome,
};

use crate::entities::{Order, OrderEvent, Phase};
use crate::order_list::row::{PAGE, Row};

/// Maximum number of orders in one transaction.
const CHUNK: usize = 256;

pub async fn page(map: &Kv, user: &str, after: &str) -> Result<Vec<Row>, Box<dyn Error>> {
    let prefix = format!("shop/users/{user}/");
    let found = range(map, &prefix, after, PAGE.into()).await?;
    Ok(found.iter().map(|it| serde_json::from_slice(&it.value)).collect::<Result<_, _>>()?)
}

pub async fn offset(map: &Kv, shard: u32) -> Result<Option<FeedOffset>, Box<dyn Error>> {
    let key = format!("shop/offsets/{shard}");
    if let Some(stored) = map.get(&key, Consistency::Linearizable).await?.value {
        return Ok(str::from_utf8(&stored.value)?.parse().ok());
    }
    let create = Put { expect: Expect::Absent, ..Put::new(key, "") };
    Ok(match map.put(create, Call::default()).await? {
        PutOutcome::Conflict { present: Some(stored), .. } => str::from_utf8(&stored.value)?.parse().ok(),
        _ => None,
    })
}

pub async fn apply(map: &Kv, batch: FeedBatch<Order>) -> Result<(), Box<dyn Error>> {
    let (key, prefix) = (format!("shop/offsets/{}", batch.shard), format!("shop/orders/{}/", batch.shard));
    // Writing the offset again gives it a new index, which stops the writes of a replaced host.
    let previous = batch.previous.map(|it| it.to_string()).unwrap_or_default();
    let reads_of = |chunk: usize| {
        let items = batch.items.iter().skip(chunk * CHUNK).take(CHUNK);
        items.map(|item| Operation::Get { key: format!("{prefix}{}", item.id) })
    };
    let opening = reads_of(0).chain([put(&key, previous.clone())]).collect();
    let claim = txn(map, &key, Expect::Value(previous.into()), opening).await?;
    // A reset deletes the rows that were just read.
    let mut first_read = batch.reset.is_none().then_some(claim.results);
    let run = async |operations| txn(map, &key, Expect::Index(claim.index), operations).await;

    while batch.reset.is_some()
        && let found = range(map, &prefix, "", CHUNK).await?
        && !found.is_empty()
    {
        let mut deletions = Vec::new();
        for KeyValue { key, value, .. } in found {
            let (_, row): (u64, Row) = serde_json::from_slice(&value)?;
            deletions.extend([key, user_key(&row)].map(|key| Operation::Delete { key }));
        }
        run(deletions).await?;
    }
    let mut writes = Vec::new();
    for (chunk, items) in batch.items.chunks(CHUNK).enumerate() {
        if !writes.is_empty() {
            run(std::mem::take(&mut writes)).await?;
        }
        let found = match first_read.take() {
            Some(found) => found,
            None => run(reads_of(chunk).collect()).await?.results,
        };
        let mut rows = BTreeMap::<_, (u64, Row)>::new();
        for (item, stored) in items.iter().zip(found) {
            if let OperationResult::Get(Some(stored)) = stored
                && !rows.contains_key(&item.id)
            {
                let (number, row) = serde_json::from_slice(&stored.value)?;
                // The order may pass to another user.
                writes.push(Operation::Delete { key: user_key(&row) });
                rows.insert(&item.id, (number, row));
            }
            let (number, row) = rows.entry(&item.id).or_default();
            if item.number > *number {
                *number = item.number;
                update(row, item.id.clone(), &item.change);
            }
        }
        for (id, (number, row)) in rows {
            writes.push(put(&user_key(&row), json!(row).to_string()));
            writes.push(put(&format!("{prefix}{id}"), json!([number, row]).to_string()));
        }
    }
    writes.push(put(&key, batch.offset.to_string()));
    run(writes).await.map(drop)
}

fn update(row: &mut Row, order_id: String, change: &FeedChange<Order>) {
    match change {
        FeedChange::State(Order { user, phase, total_cost, .. }) => {
            *row =
                Row { order_id, user_id: user.clone(), paid: *phase == Phase::Paid, total_cost: *total_cost };
        }
        FeedChange::Event(OrderEvent::Created { user }) => {
            *row = Row { order_id, user_id: user.clone(), ..Row::default() };
        }
        FeedChange::Event(OrderEvent::ItemAdded { cost, .. }) => row.total_cost += cost,
        FeedChange::Event(OrderEvent::Entered(Phase::Paid)) => row.paid = true,
        _ => {}
    }
}

fn user_key(row: &Row) -> String {
    format!("shop/users/{}/{}", row.user_id, row.order_id)
}

fn put(key: &str, value: String) -> Operation {
    Operation::Put { key: key.to_owned(), value: value.into(), lease: None }
}

async fn range(map: &Kv, prefix: &str, after: &str, limit: usize) -> Result<Vec<KeyValue>, KvError> {
    let range = Range { prefix: prefix.to_owned(), after: Some(format!("{prefix}{after}")), limit };
    Ok(map.range(range, Consistency::Linearizable).await?.value)
}

/// Runs the operations if the offset's `key` is as expected.
async fn txn(
    map: &Kv,
    key: &str,
    expect: Expect,
    then: Vec<Operation>,
) -> Result<TxnOutcome, Box<dyn Error>> {
    let compare = vec![Compare { key: key.to_owned(), expect }];
    let outcome = map.txn(Txn { compare, then, otherwise: Vec::new() }, Call::default()).await?;
    if outcome.succeeded { Ok(outcome) } else { Err("the shard's offset has changed".into()) }
}
