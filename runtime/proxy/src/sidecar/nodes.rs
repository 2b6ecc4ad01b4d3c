//! A sidecar's requests to the nodes. It stays with a node until that one fails.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use rcgen::KeyPair;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_commands::connection::Connection;
use synod_commands::failure::Failure;
use tokio::task::spawn_blocking;
use ureq::Agent;

use crate::mesh::messages::{CertificateRequest, IssuedCertificate, SidecarReport, SidecarView, VIEW_WAIT};
use crate::sidecar::options::SidecarOptions;
use crate::sidecar::saved::KeyAndCertificate;

/// For one node, unless `--timeout` says otherwise.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct NodeClient {
    connection: Connection,
    agent: RefCell<Agent>,
    /// The position of the node that answered last.
    preferred: Cell<usize>,
    service: String,
    calls: String,
}

/// No node gave a usable answer.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct NodeFailure {
    text: String,
    /// All nodes rejected the request itself, such as its token.
    pub(super) is_refusal: bool,
}

impl NodeClient {
    pub(super) fn new(options: &SidecarOptions, seed: u64) -> Result<Self, Failure> {
        Ok(Self {
            connection: options.connection.clone(),
            agent: RefCell::new(options.connection.agent()?),
            preferred: Cell::new(seed as usize % options.connection.addr.0.len()),
            service: options.service.clone(),
            calls: options.call.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(","),
        })
    }

    pub(super) async fn view(&self) -> Result<SidecarView, NodeFailure> {
        self.ask(&format!("?calls={}", self.calls), None, Duration::ZERO).await
    }

    /// Waits for a view with another digest. `None` if there is none yet.
    pub(super) async fn next_view(&self, digest: &str) -> Result<Option<SidecarView>, NodeFailure> {
        self.ask(&format!("?calls={}&after={digest}", self.calls), None, VIEW_WAIT).await
    }

    /// Each certificate has a new key, which never leaves this machine.
    pub(super) async fn certificate(&self) -> Result<KeyAndCertificate, NodeFailure> {
        let key = KeyPair::generate().map_err(NodeFailure::of)?;
        let request = json!(CertificateRequest { public_key: key.public_key_pem() });
        let IssuedCertificate { certificate } =
            self.ask("/certificates", Some(request), Duration::ZERO).await?;
        KeyAndCertificate::new(key.serialize_pem(), certificate).map_err(NodeFailure::of)
    }

    pub(super) async fn report(&self, report: &SidecarReport) -> Result<(), NodeFailure> {
        self.ask("/reports", Some(json!(report)), Duration::ZERO).await
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        rest: &str,
        body: Option<Value>,
        wait: Duration,
    ) -> Result<T, NodeFailure> {
        let answer = self.ask_in_turn(rest, body, wait + self.connection.timeout.unwrap_or(TIMEOUT)).await?;
        serde_json::from_str(&answer)
            .map_err(|error| NodeFailure::of(format!("cannot read a node's answer: {error}")))
    }

    #[expect(clippy::disallowed_methods, reason = "a sidecar has no node")]
    async fn ask_in_turn(
        &self,
        rest: &str,
        body: Option<Value>,
        timeout: Duration,
    ) -> Result<String, NodeFailure> {
        let (nodes, mut reasons, mut refusals) = (&self.connection.addr.0, Vec::new(), 0);
        for (position, node) in nodes.iter().enumerate().cycle().skip(self.preferred.get()).take(nodes.len())
        {
            let url = node.url(&format!("/mesh/services/{}{rest}", self.service));
            let (agent, body) = (self.agent.borrow().clone(), body.as_ref().map(Value::to_string));
            let sent =
                spawn_blocking(move || send(&agent, &url, body, timeout)).await.map_err(NodeFailure::of)?;
            let reason = match sent {
                Ok((status @ (200 | 204), text)) => {
                    self.preferred.set(position);
                    return Ok(if status == 204 { "null".to_owned() } else { text });
                }
                Ok((status, text)) => {
                    refusals += usize::from(matches!(status, 400 | 401 | 403 | 404));
                    let answer: Value = serde_json::from_str(&text).unwrap_or_default();
                    answer["error"].as_str().map_or_else(|| format!("status {status}"), str::to_owned)
                }
                Err(error) => error.to_string(),
            };
            reasons.push(format!("{node}: {reason}"));
        }
        // The file may have a rotated token.
        if refusals > 0
            && let Ok(agent) = self.connection.agent()
        {
            self.agent.replace(agent);
        }
        Err(NodeFailure { text: reasons.join("; "), is_refusal: refusals == nodes.len() })
    }
}

impl NodeFailure {
    pub(super) fn of(reason: impl ToString) -> Self {
        Self { text: reason.to_string(), is_refusal: false }
    }
}

fn send(
    agent: &Agent,
    url: &str,
    body: Option<String>,
    timeout: Duration,
) -> Result<(u16, String), ureq::Error> {
    let mut response = match body {
        Some(body) => agent.post(url).config().timeout_per_call(Some(timeout)).build().send(body)?,
        None => agent.get(url).config().timeout_per_call(Some(timeout)).build().call()?,
    };
    Ok((response.status().as_u16(), response.body_mut().read_to_string()?))
}
