//! A shop whose stock, users and orders are entities. In a route, `?` answers 400 to a refusal and 503 to a failed call.

mod allocator;
mod checkout;
mod database;
mod entities;
mod order_list;
mod payment;
mod provider;
mod settings;
mod split;
#[cfg(test)]
mod tests;

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use synod_app::prelude::*;

use crate::entities::{Order, Phase, Refusal, Stock, User, require};
use crate::settings::{Offer, Settings};

/// How many calls of a `batch_init` are under way at a time.
const BATCH_CALLS: usize = 2000;
const BATCH_CALL_TIMEOUT: Duration = Duration::from_secs(60);
type Reply = HttpResult<Json<serde_json::Value>>;

fn main() -> std::process::ExitCode {
    app(settings::shards(1)).run_with_services(split::services())
}

fn app(shards: u32) -> App {
    let app = App::new("shop").version(env!("CARGO_PKG_VERSION")).settings::<Settings>();
    orders(payment(stock(app))).shards(shards)
}

fn stock(app: App) -> App {
    app.entity::<Stock>()
        .post("/stock/item/create/{price}", create_item)
        .get("/stock/find/{item}", find_item)
        .get("/stock/watch/{item}", async |node: Data<Node>, id: Path<String>| {
            HttpResult::Ok(synod_app::LiveEvents::of(node.entities_of::<Stock>()?.get(&*id).find().live()))
        })
        .post("/stock/add/{item}/{n}", async |node: Data<Node>, path: Path<(String, u64)>| {
            done(node.entities_of::<Stock>()?.get(&path.0).add(path.1).await?)
        })
        .post("/stock/subtract/{item}/{n}", async |node: Data<Node>, path: Path<(String, u64)>| {
            done(node.entities_of::<Stock>()?.get(&path.0).subtract(path.1).await?)
        })
        .post("/stock/batch_init/{n}/{stock}/{price}", init_stock)
}

fn payment(app: App) -> App {
    app.entity::<User>()
        .post("/payment/create_user", create_user)
        .get("/payment/find_user/{user}", find_user)
        .post("/payment/add_funds/{user}/{n}", async |node: Data<Node>, path: Path<(String, u64)>| {
            done(node.entities_of::<User>()?.get(&path.0).add_funds(path.1).await?)
        })
        .post("/payment/pay/{user}/{n}", async |node: Data<Node>, path: Path<(String, u64)>| {
            done(node.entities_of::<User>()?.get(&path.0).pay(path.1).await?)
        })
        .post("/payment/batch_init/{n}/{credit}", init_users)
}

fn orders(app: App) -> App {
    order_list::add(app.entity::<Order>())
        .kinds(|kinds| kinds.with_workflow_options("order", settings::checkout_options()))
        .on_start(settings::connect_provider)
        .config_with("offer", Offer::default(), Offer::check)
        .post("/orders/create/{user}", create_order)
        .get("/orders/find/{order}", find_order)
        .post("/orders/addItem/{order}/{item}/{n}", add_item)
        .post("/orders/checkout/{order}", async |node: Data<Node>, id: Path<String>| {
            done(checkout::check_out(&node, &id).await?)
        })
        .post("/orders/batch_init/{n}/{items}/{users}/{price}", init_orders)
}

async fn create_item(node: Data<Node>, price: Path<u64>) -> Reply {
    let id = new_id();
    node.entities_of::<Stock>()?.get(&id).create(*price, 0).await?;
    Ok(Json(json!({ "item_id": id })))
}

async fn find_item(node: Data<Node>, id: Path<String>) -> Reply {
    let (stock, price) = node.entities_of::<Stock>()?.get(&*id).find().await??;
    Ok(Json(json!({ "stock": stock.min(u64::MAX.into()), "price": price })))
}

async fn init_stock(node: Data<Node>, path: Path<(u64, u64, u64)>) -> Reply {
    let ((n, pieces, price), stocks) = (*path, node.entities_of::<Stock>()?);
    batch(n, async |id| Ok(stocks.get(&id).create(price, pieces).deadline(BATCH_CALL_TIMEOUT).await?)).await
}

async fn create_user(node: Data<Node>) -> Reply {
    let id = new_id();
    node.entities_of::<User>()?.get(&id).create(0).await?;
    Ok(Json(json!({ "user_id": id })))
}

async fn find_user(node: Data<Node>, id: Path<String>) -> Reply {
    let credit = node.entities_of::<User>()?.get(&*id).credit().await??;
    Ok(Json(json!({ "user_id": *id, "credit": credit.min(u64::MAX.into()) })))
}

async fn init_users(node: Data<Node>, path: Path<(u64, u64)>) -> Reply {
    let ((n, credit), users) = (*path, node.entities_of::<User>()?);
    batch(n, async |id| Ok(users.get(&id).create(credit).deadline(BATCH_CALL_TIMEOUT).await?)).await
}

async fn create_order(node: Data<Node>, user: Path<String>) -> Reply {
    node.entities_of::<User>()?.get(&*user).credit().await??;
    let id = new_id();
    node.entities_of::<Order>()?.get(&id).create(user.as_str(), Vec::new(), 0).await??;
    Ok(Json(json!({ "order_id": id })))
}

async fn find_order(node: Data<Node>, id: Path<String>) -> Reply {
    let Order { user, items, total_cost, phase } = node.entities_of::<Order>()?.get(&*id).find().await??;
    let (id, paid) = (id.as_str(), phase == Phase::Paid);
    Ok(Json(json!({"order_id": id, "paid": paid, "items": items, "user_id": user, "total_cost": total_cost})))
}

async fn add_item(node: Data<Node>, offer: LiveConfig<Offer>, path: Path<(String, String, u64)>) -> Reply {
    let (order, item, n) = path.into_inner();
    let (_, price) = node.entities_of::<Stock>()?.get(&item).find().await??;
    done(node.entities_of::<Order>()?.get(&order).add_item(item, n, offer.get().price(price)).await?)
}

async fn init_orders(node: Data<Node>, path: Path<(u64, u64, u64, u64)>) -> Reply {
    let ((n, items, users, price), orders) = (*path, node.entities_of::<Order>()?);
    require(price.checked_mul(2), "the cost would overflow")?;
    require(items.min(users).checked_sub(1), "orders need at least one item and one user")?;
    let any = |count: u64| fastrand::u64(..count).to_string();
    let create = |id: String| orders.get(&id).create(any(users), vec![any(items), any(items)], price);
    batch(n, async |id| Ok(create(id).deadline(BATCH_CALL_TIMEOUT).await??)).await
}

/// Calls `create` with the ids 0 to `n - 1`, many at a time, so that each write to a log holds many of them.
async fn batch(n: u64, create: impl AsyncFn(String) -> HttpResult<()>) -> Reply {
    require((n <= 1_000_000).then_some(()), "a batch has at most 1,000,000 entries")?;
    let calls = stream::iter(0..n).map(|id| create(id.to_string())).buffer_unordered(BATCH_CALLS);
    let incomplete = |error| HttpError::unknown(format!("the batch is incomplete: {error}"));
    calls.try_collect::<()>().await.map_err(incomplete)?;
    Ok(Json(json!({ "created": n })))
}

fn done(result: Result<(), Refusal>) -> Reply {
    Ok(result.map(|()| Json(json!({ "done": true })))?)
}

fn new_id() -> String {
    format!("{:032x}", fastrand::u128(..))
}
