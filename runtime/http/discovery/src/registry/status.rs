//! The registry as a service of its node: status, problems and shutdown.

use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use serde_json::{Value, json};
use synod::node::Problem;
use synod::services::Service;

use crate::registry::check::Health;
use crate::registry::handle::Registry;
use crate::registry::presence;

const NAME: &str = "registry";
/// A node that has not read the registry so long after its start reports a problem.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);
/// A service without a healthy instance is a problem after so long.
const DEAD_AFTER: Duration = Duration::from_secs(10);

impl Service for Registry {
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(presence::leave(&self.local))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let (mirror, mut problems) = (self.local.mirror.lock(), Vec::new());
        if !mirror.is_synced() && self.local.started.elapsed() > SYNC_TIMEOUT {
            let text = "this node has not read the registry since its start: check that a majority of the voters runs";
            problems.push(Problem::new(NAME, text));
        }
        if let Some(first) = mirror.unreadable.first() {
            let count = mirror.unreadable.len();
            let text =
                format!("cannot read {count} of the registry's rows, such as {first:?}: upgrade this node");
            problems.push(Problem::new(NAME, text));
        }
        let dead = mirror.services.values().filter_map(|service| service.dead_since);
        if let count @ 1.. = dead.filter(|since| since.elapsed() >= DEAD_AFTER).count() {
            // It names none, because every client may read problems.
            let text = format!(
                "no instance is healthy in {count} of the registered services: see `synod service list`"
            );
            problems.push(Problem::new(NAME, text));
        }
        Box::pin(ready(problems))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let (mirror, metrics) = (self.local.mirror.lock(), &self.local.metrics);
        let status = json!({
            "synced": mirror.is_synced(),
            "services": mirror.service_count(),
            "passing": mirror.by_health[Health::Passing as usize],
            "warning": mirror.by_health[Health::Warning as usize],
            "critical": mirror.by_health[Health::Critical as usize],
            "monitors": mirror.monitors.len(),
            "monitored": metrics.monitored.get(),
        });
        Box::pin(ready(Some((NAME, status))))
    }
}
