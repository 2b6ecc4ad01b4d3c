//! The steps of a checkout that call the payment provider. They do nothing in a checkout that began without one.

use synod_app::prelude::*;

use crate::settings::Settings;

#[derive(Serialize)]
pub struct Payment {
    /// Tells the provider which charge a refund belongs to.
    id: String,
    user: String,
    amount: u64,
    #[serde(skip)]
    has_provider: bool,
}

impl Payment {
    pub fn new<E>(flow: &Workflow<E>, user: &str, amount: u64, has_provider: bool) -> Self {
        Self {
            id: format!("{}/{}", flow.entity_id(), flow.id()),
            user: user.to_owned(),
            amount,
            has_provider,
        }
    }

    /// Fails for good after a few attempts, so that the customer gets an answer.
    pub async fn charge<E: Entity>(&self, flow: &Workflow<E>) -> Result<(), StepError> {
        self.call(&flow.with_retry(RetryPolicy::fail_after(8)), "charge", "charges").await
    }

    pub async fn refund<E: Entity>(&self, flow: &Workflow<E>) -> Result<(), StepError> {
        self.call(flow, "refund", "refunds").await
    }

    async fn call<E: Entity>(&self, flow: &Workflow<E>, step: &str, path: &str) -> Result<(), StepError> {
        let attempt = async |key| match &flow.settings::<Settings>().provider {
            Some(provider) => provider.post(path, key, serde_json::to_string(self)?).await,
            None => Err(CallError::retry("app.provider is not set")),
        };
        if self.has_provider { flow.call(step, attempt).await } else { Ok(()) }
    }
}
