//! The problems that the services of a node report to `/readyz`, `synod status` and the metrics.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Something that is wrong with a service of a node and needs an operator, or time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// The service, such as `cluster` or `shards`. It is the label of a metric, so use few different ones.
    pub service: String,
    /// What is wrong, and what to do.
    pub text: String,
}

impl Problem {
    /// A problem of `service`.
    pub fn new(service: impl Into<String>, text: impl Into<String>) -> Self {
        Self { service: service.into(), text: text.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
