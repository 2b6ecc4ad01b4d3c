//! Tracks the nodes that cannot serve a request, so that a command ends when all have refused.

use super::endpoint::Endpoint;
use crate::failure::Failure;

/// Whether the body of a refusal says that only another node can serve the request.
pub fn is_for_another_node(body: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Value>(body).is_ok_and(|json| json["elsewhere"] == true)
}

/// The nodes that cannot serve a request however long a command waits.
#[derive(Default)]
pub struct Refusals(Vec<Endpoint>);

impl Refusals {
    /// Adds a node. Fails with its `reason` once `all` have refused.
    pub fn add(&mut self, node: &Endpoint, all: &[Endpoint], reason: &str) -> Result<(), Failure> {
        if self.are_all_with(node, all) { Err(Failure::new(format!("{node}: {reason}"))) } else { Ok(()) }
    }

    /// Adds a node. Says whether `all` have refused.
    pub fn are_all_with(&mut self, node: &Endpoint, all: &[Endpoint]) -> bool {
        if !self.0.contains(node) {
            self.0.push(node.clone());
        }
        all.iter().all(|node| self.0.contains(node))
    }
}
