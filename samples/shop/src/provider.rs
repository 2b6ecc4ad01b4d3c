//! The client of a payment provider. The README says what a provider has to do.

use std::time::Duration;

use synod_app::prelude::*;
use ureq::Agent;
use ureq::http::Uri;

#[derive(Deserialize)]
#[serde(try_from = "String")]
pub struct Provider {
    url: String,
    agent: Agent,
}

impl TryFrom<String> for Provider {
    type Error = &'static str;

    fn try_from(url: String) -> Result<Self, Self::Error> {
        if !url.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https"))) {
            return Err("has to be an http or https URL");
        }
        let config = Agent::config_builder().http_status_as_error(false).max_redirects(0).proxy(None);
        let agent = config.timeout_global(Some(Duration::from_secs(5))).build().into();
        Ok(Self { url: url.trim_end_matches('/').to_owned(), agent })
    }
}

impl Provider {
    /// One attempt of a charge or a refund. Only a declined charge is not repeated.
    pub async fn post(&self, path: &str, key: String, body: String) -> Result<(), CallError> {
        let request = self.agent.post(format!("{}/{path}", self.url)).header("Idempotency-Key", key);
        // This client blocks, so it must leave the shard's thread.
        let answer = web::block(move || request.content_type("application/json").send(body)).await??;
        match (answer.status().as_u16(), path) {
            (200..300, _) => Ok(()),
            (402, "charges") => Err(CallError::permanent("the provider declined the payment")),
            (status, _) => Err(CallError::retry(format!("the provider answered with status {status}"))),
        }
    }
}
