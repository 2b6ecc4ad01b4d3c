//! The projection and its route. The settings choose the sink.

use std::error::Error;
use std::sync::Arc;

use synod_app::actix_web::http::StatusCode;
use synod_app::prelude::*;
use synod_app::synod::services::entities::{FeedBatch, FeedOffset, Projection};

use crate::entities::{Order, User};
use crate::order_list::row::Row;
use crate::order_list::{map, postgres};
use crate::settings::Settings;

pub struct OrderList {
    map: Kv,
    settings: Arc<Settings>,
}

impl OrderList {
    pub fn of(node: &Node) -> Result<Self, ServiceError> {
        let settings = synod_app::settings(node).expect("the app reads its settings first");
        Ok(Self { map: node.cluster()?.map().clone(), settings })
    }

    /// The first orders of a user whose ids are above `after`.
    pub async fn page(&self, user: &str, after: &str) -> Result<Vec<Row>, Box<dyn Error>> {
        match &self.settings.postgres {
            Some(database) => database.reader.with(async |it| postgres::page(it, user, after).await).await,
            None => map::page(&self.map, user, after).await,
        }
    }
}

impl Projection for OrderList {
    type Entity = Order;

    async fn apply(&self, batch: FeedBatch<Order>) -> Result<(), Box<dyn Error>> {
        match &self.settings.postgres {
            Some(database) => database.writer.with(async |it| postgres::apply(it, batch).await).await,
            None => map::apply(&self.map, batch).await,
        }
    }

    /// Each sink has its own offsets, so one that the settings choose later catches up.
    async fn offset(&self, shard: u32, _: Option<FeedOffset>) -> Result<Option<FeedOffset>, Box<dyn Error>> {
        match &self.settings.postgres {
            Some(database) => database.writer.with(async |it| postgres::offset(it, shard).await).await,
            None => map::offset(&self.map, shard).await,
        }
    }
}

#[derive(Deserialize)]
pub struct Paging {
    #[serde(default)]
    after: String,
}

pub async fn list_orders(
    node: Data<Node>,
    user: Path<String>,
    paging: web::Query<Paging>,
) -> HttpResult<Json<serde_json::Value>> {
    node.entities_of::<User>()?.get(&*user).credit().await??;
    let rows = OrderList::of(&node)?.page(&user, &paging.after).await;
    let rows = rows.map_err(|error| HttpError::new(StatusCode::SERVICE_UNAVAILABLE, error))?;
    Ok(Json(json!({ "orders": rows })))
}
