//! [`CallAttempt`]: what one attempt of a workflow's call gets from its host.

use synod_cluster::node::Node;

use crate::model::workflow_steps::error::CallError;
use crate::model::workflow_steps::pending::TaskScope;

/// The argument of the closure of [`Workflow::call_with`](super::context::Workflow::call_with).
pub struct CallAttempt {
    key: String,
    node: Node,
}

impl CallAttempt {
    /// The idempotency key, of 32 hexadecimal digits. It is the same in each attempt of the step.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The node on which this attempt runs. The next attempt may run on another one, and repeats what this one did there.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    pub(super) fn new(key: String, scope: &TaskScope) -> Result<Self, CallError> {
        match scope.system().as_ref().and_then(Node::around) {
            Some(node) => Ok(Self { key, node }),
            None => Err(CallError::retry("its node has shut down")),
        }
    }
}
