//! A payment provider that keeps books and moves no money. The document `provider` slows it down.

use std::time::Duration;

use synod_app::actix_web::http::StatusCode;
use synod_app::actix_web::rt::time::sleep;
use synod_app::prelude::*;

pub fn add(app: App) -> App {
    app.entity::<Charge>().config::<Behaviour>("provider").post("/charges", charge).post("/refunds", refund)
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Behaviour {
    delay_ms: u16,
}

#[derive(Deserialize)]
struct Request {
    id: String,
    amount: u64,
}

async fn charge(node: Data<Node>, live: LiveConfig<Behaviour>, request: Json<Request>) -> HttpResult<String> {
    sleep(Duration::from_millis(live.get().delay_ms.into())).await;
    if node.entities_of::<Charge>()?.get(&request.id).take(request.amount).await? {
        Ok("charged".to_owned())
    } else {
        Err(HttpError::new(StatusCode::PAYMENT_REQUIRED, "the payment was refunded"))
    }
}

async fn refund(node: Data<Node>, live: LiveConfig<Behaviour>, request: Json<Request>) -> HttpResult<String> {
    sleep(Duration::from_millis(live.get().delay_ms.into())).await;
    node.entities_of::<Charge>()?.get(&request.id).refund().await?;
    Ok("refunded".to_owned())
}

/// One payment. A repeated request sets the same state again, so it counts once.
#[derive(Default, Serialize, Deserialize)]
pub struct Charge {
    amount: u64,
    is_refunded: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum ChargeEvent {
    Taken(u64),
    Refunded,
}

#[entity("charge", strict)]
impl Charge {
    fn apply(&mut self, event: ChargeEvent) {
        match event {
            ChargeEvent::Taken(amount) => self.amount = amount,
            ChargeEvent::Refunded => *self = Self { amount: 0, is_refunded: true },
        }
    }

    /// Declines a charge that its refund has overtaken.
    pub fn take(charge: &mut Live<Self>, amount: u64) -> bool {
        if !charge.is_refunded {
            charge.persist(ChargeEvent::Taken(amount));
        }
        !charge.is_refunded
    }

    pub fn refund(charge: &mut Live<Self>) {
        charge.persist(ChargeEvent::Refunded);
    }
}
