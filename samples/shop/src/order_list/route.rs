//! `GET /orders/list/{user}`. The settings choose the source.

use std::error::Error;

use futures_util::future::try_join_all;
use synod_app::actix_web::http::StatusCode;
use synod_app::prelude::*;
use synod_app::synod::services::entities::IndexError;

use crate::entities::{Order, OrderByUser, Phase, User};
use crate::order_list::projection::OrderTable;
use crate::order_list::row::{PAGE, Row};
use crate::order_list::{postgres, upgrade};
use crate::settings::Settings;

pub fn add(app: App) -> App {
    app.optional_projection("orders", OrderTable::of)
        .on_start(upgrade::start)
        .get("/orders/list/{user}", list_orders)
}

#[derive(Deserialize)]
struct Paging {
    #[serde(default)]
    after: String,
}

async fn list_orders(
    node: Data<Node>,
    user: Path<String>,
    paging: web::Query<Paging>,
) -> HttpResult<Json<serde_json::Value>> {
    node.entities_of::<User>()?.get(&*user).credit().await??;
    let rows = match &Settings::of(&node).postgres {
        Some(database) => {
            database.reader.with(async |it| postgres::page(it, &user, &paging.after).await).await
        }
        None => page(&node, &user, paging.after.clone()).await,
    };
    let rows = rows.map_err(|error| HttpError::new(StatusCode::SERVICE_UNAVAILABLE, error))?;
    Ok(Json(json!({ "orders": rows })))
}

/// The index has only ids, so a checkout does not write to it.
async fn page(node: &Node, user: &str, mut after: String) -> Result<Vec<Row>, Box<dyn Error>> {
    let (orders, mut rows) = (node.entities_of::<Order>()?, Vec::new());
    loop {
        let limit = usize::from(PAGE) - rows.len();
        let ids = match orders.index(OrderByUser).equal(user).after_entry(user, &after).limit(limit).await {
            Err(IndexError::Building { .. }) if upgrade::has_earlier_lists(node).await? => {
                upgrade::ids(node, user, &after, limit).await?
            }
            page => page?.entries.into_iter().map(|entry| entry.id).collect(),
        };
        let found = try_join_all(ids.iter().map(|id| orders.get(id).find().into_future())).await?;
        for (id, order) in ids.iter().zip(found) {
            // An order that was just replaced may belong to another user.
            if let Some(Order { user, phase, total_cost, .. }) = order.ok().filter(|it| it.user == user) {
                rows.push(Row {
                    order_id: id.clone(),
                    user_id: user,
                    paid: phase == Phase::Paid,
                    total_cost,
                });
            }
        }
        if ids.len() < limit || rows.len() == usize::from(PAGE) {
            return Ok(rows);
        }
        after.clone_from(&ids[limit - 1]);
    }
}
