//! The projection into PostgreSQL. Without a database, orders have no feed.

use std::error::Error;
use std::sync::Arc;

use synod_app::prelude::*;
use synod_app::synod::services::entities::{FeedBatch, FeedOffset, Projection};

use crate::database::Connection;
use crate::entities::Order;
use crate::order_list::postgres;
use crate::settings::Settings;

pub struct OrderTable(Arc<Connection>);

impl OrderTable {
    pub fn of(node: &Node) -> Option<Self> {
        Settings::of(node).postgres.as_ref().map(|database| Self(database.writer.clone()))
    }
}

impl Projection for OrderTable {
    type Entity = Order;

    async fn apply(&self, batch: FeedBatch<Order>) -> Result<(), Box<dyn Error>> {
        self.0.with(async |client| postgres::apply(client, batch).await).await
    }

    /// The database has its own offsets, so one that the settings name later catches up.
    async fn offset(&self, shard: u32, _: Option<FeedOffset>) -> Result<Option<FeedOffset>, Box<dyn Error>> {
        self.0.with(async |client| postgres::offset(client, shard).await).await
    }
}
