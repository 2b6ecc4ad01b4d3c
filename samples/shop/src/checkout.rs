//! A checkout is one transaction where it can be, and otherwise the workflow [`Order::checkout`].
//!
//! Both begin only with an open order, and leave that phase in their first commit. So no order is paid twice.

use std::time::Duration;

use synod_app::actix_web::rt::time::timeout;
use synod_app::prelude::*;
use synod_app::synod::services::entities::TransactionError;

use crate::entities::{Order, OrderCheckout, OrderRef, Phase, Refusal, Stock, User};
use crate::settings::Settings;

/// Maximum time that a request waits for a checkout. The checkout itself goes on.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Begins a checkout or joins the one that is running, and waits for its end. After an error it is safe to call this again.
pub async fn check_out(node: &Node, id: &str) -> HttpResult<Result<(), Refusal>> {
    let order = node.entities_of::<Order>()?.get(id);
    // A transaction cannot call a provider.
    if Settings::of(node).provider.is_some() {
        return run_workflow(&order).await;
    }
    if !node.fixes_awaiting_upgrade().is_empty() {
        return check_out_as_seen(node, &order).await;
    }
    match node.transact(order.pay()).deadline(TIMEOUT).await {
        Ok(Ok(true)) => Ok(Ok(())),
        Ok(_) | Err(TransactionError::Unavailable) => run_workflow(&order).await,
        Err(error) => error.refusal().map(Err).ok_or_else(|| error.into()),
    }
}

/// Reads the order, and lists all messages of the transaction here. A host of release 0.4.0 lacks [`Order::pay`].
async fn check_out_as_seen(node: &Node, order: &OrderRef) -> HttpResult<Result<(), Refusal>> {
    let seen = order.find().await??;
    if seen.phase != Phase::Open {
        return run_workflow(order).await;
    }
    let lines: Vec<_> = seen.items.iter().map(|(item, n)| Stock::at(item).subtract(*n)).collect();
    let messages = (order.close(seen.clone()), User::at(&seen.user).pay(seen.total_cost), lines);
    let Err(error) = node.transact(messages).deadline(TIMEOUT).await else { return Ok(Ok(())) };
    match (error.refusal(), error) {
        // Credit and stock may be gone because another request has just paid this very order.
        (Some(refusal), error) if error.position() != Some(0) && order.find().await?? == seen => {
            Ok(Err(refusal))
        }
        (Some(_), _) | (_, TransactionError::TooLarge | TransactionError::Unavailable) => {
            run_workflow(order).await
        }
        (None, error) => Err(error.into()),
    }
}

async fn run_workflow(order: &OrderRef) -> HttpResult<Result<(), Refusal>> {
    let Some(id) = order.begin_checkout().await?? else { return Ok(Ok(())) };
    match timeout(TIMEOUT, order.workflow::<OrderCheckout>(&id.to_string()).result()).await {
        Ok(Err(WorkflowError::Failed(error))) => Ok(Err(Refusal(error.reason().to_owned()))),
        Ok(result) => result.map(Ok).map_err(HttpError::unknown),
        Err(_late) => Err(HttpError::unknown("the checkout has not ended yet")),
    }
}
