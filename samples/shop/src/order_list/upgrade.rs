//! The upgrade from the shop of release 0.2.0, which kept the lists in the cluster's map. A new project can delete this file.
//!
//! Until the index is built, a list comes from a scan of all orders.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::lock::Mutex;
use synod_app::actix_web::rt::spawn;
use synod_app::actix_web::rt::time::{Instant, sleep};
use synod_app::prelude::*;
use synod_app::synod::node::Service;
use synod_app::synod::services::kv::{Call, Consistency, Operation, Range, Txn};

use crate::entities::{Order, OrderByUser};

/// The user and the id of each order.
type Owners = BTreeSet<(String, String)>;

/// The latest scan, with its start. A node runs one at a time, and waiting requests share the next.
#[derive(Default)]
struct LatestScan(Mutex<(Option<Instant>, Owners)>);

impl Service for LatestScan {}

/// Frees the memory of the earlier lists in the background, once the index answers.
pub async fn start(node: Node) -> Result<(), Box<dyn Error>> {
    let latest = Arc::new(LatestScan::default());
    node.add_service(latest.clone());
    spawn(async move {
        while delete_lists(&node).await.is_err() {
            sleep(Duration::from_secs(5)).await;
        }
        *latest.0.lock().await = Default::default();
    });
    Ok(())
}

pub async fn has_earlier_lists(node: &Node) -> Result<bool, Box<dyn Error>> {
    let first = Range { prefix: "shop/users/".to_owned(), after: None, limit: 1 };
    Ok(!node.cluster()?.map().range(first, Consistency::Linearizable).await?.value.is_empty())
}

pub async fn ids(node: &Node, user: &str, after: &str, limit: usize) -> Result<Vec<String>, Box<dyn Error>> {
    let (asked, latest) =
        (Instant::now(), node.service::<LatestScan>().expect("start hooks run before routes"));
    let mut latest = latest.0.lock().await;
    if latest.0 <= Some(asked) {
        *latest = (Some(Instant::now()), scan(node).await?);
    }
    let later = latest.1.range((user.to_owned(), format!("{after}\0"))..);
    Ok(later.take_while(|(owner, _)| owner == user).take(limit).map(|(_, id)| id.clone()).collect())
}

async fn scan(node: &Node) -> Result<Owners, Box<dyn Error>> {
    let (orders, mut owners, mut after) = (node.entities_of::<Order>()?, Owners::new(), None::<String>);
    loop {
        let page = node.entities()?.ids("order", after.as_deref(), 1000, Duration::from_secs(10)).await?;
        let found = try_join_all(page.ids.iter().map(|id| orders.get(id).find().into_future())).await?;
        owners.extend(found.into_iter().zip(page.ids).filter_map(|(order, id)| Some((order.ok()?.user, id))));
        after = page.next;
        if after.is_none() {
            return Ok(owners);
        }
    }
}

async fn delete_lists(node: &Node) -> Result<(), Box<dyn Error>> {
    if has_earlier_lists(node).await? {
        node.entities_of::<Order>()?.index(OrderByUser).limit(1).await?;
    }
    let map = node.cluster()?.map().clone();
    for prefix in ["shop/offsets/", "shop/orders/", "shop/users/"] {
        let first = || Range { prefix: prefix.to_owned(), after: None, limit: 256 };
        while let found = map.range(first(), Consistency::Linearizable).await?.value
            && !found.is_empty()
        {
            let then = found.into_iter().map(|it| Operation::Delete { key: it.key }).collect();
            map.txn(Txn { compare: Vec::new(), then, otherwise: Vec::new() }, Call::default()).await?;
        }
    }
    Ok(())
}
