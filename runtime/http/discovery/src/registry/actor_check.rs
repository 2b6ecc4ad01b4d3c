//! The interface of an actor that answers health checks.

use synod::prelude::*;

use crate::registry::check::Health;

/// Asks an actor for its health, and a line of text. No answer in time counts as critical.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
#[wire(id = "synod.registry.CheckHealth")]
#[non_exhaustive]
pub struct CheckHealth;

impl Message for CheckHealth {
    type Result = (Health, String);
}

interface!(
    /// What an actor serves to be the target of [`Check::actor`](crate::registry::Check::actor).
    pub HealthCheck = "synod.registry.health" { CheckHealth }
);
