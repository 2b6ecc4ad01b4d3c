//! The mark of a node that runs on a copy of another cluster's data.

use futures_util::future::{BoxFuture, ready};
use serde_json::Value;

use crate::node::service::Service;

/// Marks a node of a cluster that `--copy-of` has made from a backup. `App` adds it to the node's services and to the settings of its kinds.
///
/// Such a host drops due reminders, and runs no job, projection or `call` of a workflow.
/// Before your own code reaches other systems, check `node.service::<TrialCopy>()`.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct TrialCopy;

impl Service for TrialCopy {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(ready(Some(("trial_copy", Value::Bool(true)))))
    }
}
