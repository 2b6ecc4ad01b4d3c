//! The client of a payment provider. The README says what a provider has to do.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use synod_app::discovery::calls::{BreakerConfig, CallTarget, ClientError, Policy, ServiceClient};
use synod_app::prelude::*;
use synod_app::synod::telemetry::TraceContext;
use synod_app::synod::transport::crypto_provider;
use ureq::Agent;
use ureq::http::Uri;
use ureq::tls::TlsConfig;

#[derive(Deserialize)]
#[serde(try_from = "String")]
pub struct Provider {
    address: Address,
    agent: Agent,
}

enum Address {
    Url(String),
    /// A name in the registry. Its client exists once the node has started.
    Service(String, OnceLock<ServiceClient>),
}

impl TryFrom<String> for Provider {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_url = text.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
        let address = match text.strip_prefix("service:") {
            Some(name) if !name.is_empty() => Address::Service(name.to_owned(), OnceLock::new()),
            _ if is_url => Address::Url(text.trim_end_matches('/').to_owned()),
            _ => return Err("has to be an http or https URL, or service:NAME"),
        };
        let config = Agent::config_builder().http_status_as_error(false).max_redirects(0).proxy(None);
        let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(Arc::new(crypto_provider()));
        let config = config.tls_config(tls.build()).timeout_global(Some(Duration::from_secs(5)));
        Ok(Self { address, agent: config.build().into() })
    }
}

impl Provider {
    pub fn connect(&self, node: &Node) -> Result<(), ClientError> {
        let Address::Service(name, slot) = &self.address else { return Ok(()) };
        let mut breaker = BreakerConfig::default();
        breaker.consecutive_failures = 3;
        // The workflow repeats its steps, so the client does not.
        let policy = Policy::default().attempts(1).deadline(Duration::from_secs(2)).breaker(breaker);
        let client = ServiceClient::new(node, name, policy)?;
        slot.get_or_init(|| client);
        Ok(())
    }

    /// One attempt of a charge or a refund. Only a declined charge is not repeated.
    pub async fn post(&self, path: &str, key: String, body: String) -> Result<(), CallError> {
        let send = |url: String| self.send(url, path, key.clone(), body.clone());
        let is_accepted = match &self.address {
            Address::Url(url) => send(url.clone()).await.map_err(CallError::retry)?,
            Address::Service(_, client) => {
                let client = client.get().ok_or_else(|| CallError::retry("the node is still starting"))?;
                let attempt = |to: CallTarget| async move { Ok(send(format!("http://{to}")).await?) };
                client.call::<_, String, _>(attempt).await.map_err(CallError::retry)?
            }
        };
        if is_accepted { Ok(()) } else { Err(CallError::permanent("the provider declined the payment")) }
    }

    /// Gives whether the provider accepted. A declined charge is an answer, and does not count for the breaker.
    async fn send(&self, url: String, path: &str, key: String, body: String) -> Result<bool, String> {
        let mut request = self.agent.post(format!("{url}/{path}")).header("Idempotency-Key", key);
        if let Some(context) = TraceContext::current() {
            request = request.header("traceparent", context.to_string());
        }
        // This client blocks, so it must leave the shard's thread.
        let answer = web::block(move || request.content_type("application/json").send(body)).await;
        let answer = answer.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        match (answer.status().as_u16(), path) {
            (200..300, _) => Ok(true),
            (402, "charges") => Ok(false),
            (status, _) => Err(format!("the provider answered with status {status}")),
        }
    }
}
