//! The addresses behind one endpoint, looked up beside its dials. The last good answer is kept for as long as there is no other.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::contract::TransportError;
use crate::quic::shared_state::QuicShared;
use crate::resolver::{Lookup, Resolver};

/// After this long without a first answer the silence is told. The lookup goes on: one silent name server costs five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a dial waits for an answer that may be newer than the one that is known.
const REFRESH_WAIT: Duration = Duration::from_millis(500);

/// What an endpoint means.
pub(crate) struct NameLookup {
    endpoint: String,
    /// `None` where there are no names.
    resolver: Option<Arc<dyn Resolver>>,
    v4_only: bool,
    known: Vec<SocketAddr>,
    question: Option<Lookup>,
}

impl NameLookup {
    pub(crate) fn new(shared: &QuicShared, endpoint: &str) -> Self {
        Self {
            endpoint: endpoint.to_owned(),
            resolver: shared.resolver.clone(),
            v4_only: shared.config.bind.is_ipv4(),
            known: Vec::new(),
            question: None,
        }
    }

    /// Whether the endpoint is a name, which may mean other addresses later.
    pub(crate) fn may_change(&self) -> bool {
        self.endpoint.parse::<SocketAddr>().is_err()
    }

    /// Whether an answer is awaited.
    pub(crate) fn is_asking(&self) -> bool {
        self.question.is_some()
    }

    /// The addresses to dial now, and what went wrong with the lookup.
    pub(crate) async fn look(&mut self) -> (Vec<SocketAddr>, Option<TransportError>) {
        if let Ok(address) = self.endpoint.parse() {
            return (vec![address], None);
        }
        let trouble = self.ask().await.err().map(TransportError::Unreachable);
        (self.known.clone(), trouble)
    }

    async fn ask(&mut self) -> Result<(), String> {
        let Some(resolver) = &self.resolver else {
            return Err("a simulated network has no names".to_owned());
        };
        let question = self.question.get_or_insert_with(|| resolver.resolve(&self.endpoint));
        let patience = if self.known.is_empty() { LOOKUP_TIMEOUT } else { REFRESH_WAIT };
        let answer = match timeout(patience, question).await {
            Ok(answer) => answer,
            Err(_) if self.known.is_empty() => {
                return Err(format!("no name server has answered within {LOOKUP_TIMEOUT:?}"));
            }
            Err(_) => return Ok(()),
        };
        self.question = None;
        let mut found = answer.map_err(|error| self.failed(&format!("cannot be resolved: {error}")))?;
        found.retain(|address| address.is_ipv4() || !self.v4_only);
        if found.is_empty() {
            let kind =
                if self.v4_only { "IPv4 address, and this node listens on IPv4 only" } else { "address" };
            return Err(self.failed(&format!("has no {kind}")));
        }
        self.known = found;
        Ok(())
    }

    fn failed(&self, how: &str) -> String {
        let instead = if self.known.is_empty() { "" } else { "; its last addresses are dialled" };
        format!("the name {how}{instead}")
    }
}
