//! [`CallAttempt`]: what one attempt of a workflow's call gets from its host.

use std::sync::Arc;

use synod_cluster::node::Node;

use crate::model::workflow_steps::error::CallError;
use crate::model::workflow_steps::pending::TaskScope;
use crate::model::workflow_steps::progress::AttemptState;
use crate::model::workflow_steps::wakers::WakeFlag;

/// The argument of the closure of [`Workflow::call_with`](super::context::Workflow::call_with). Pass it to `flow.progress`.
pub struct CallAttempt {
    key: String,
    node: Node,
    pub(crate) state: Arc<AttemptState>,
    /// Identifies the function that has begun it.
    pub(crate) task: Arc<WakeFlag>,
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

    pub(super) fn new(key: String, state: Arc<AttemptState>, scope: &TaskScope) -> Result<Self, CallError> {
        match scope.system().as_ref().and_then(Node::around) {
            Some(node) => Ok(Self { key, node, state, task: scope.wake_flag.clone() }),
            None => Err(CallError::retry("its node has shut down")),
        }
    }
}
