//! Takes a heartbeat to its instance's monitor, or else writes it into the row.

use std::sync::Arc;
use std::time::Duration;

use synod::prelude::*;
use tokio::time::Instant;

use crate::registry::check::Health;
use crate::registry::error::RegistryError;
use crate::registry::instance::actor_parts;
use crate::registry::list::RegisteredInstance;
use crate::registry::local::LocalRegistry;

/// Maximum wait for the monitor. A heartbeat with a short time to live waits for a quarter of that.
const MONITOR_TIMEOUT: Duration = Duration::from_secs(1);

/// The answer says whether the monitor's memory is enough. Otherwise the sender writes the row.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
#[wire(id = "synod.registry.Heartbeat")]
struct RenewCheck {
    instance: String,
    check: String,
    health: Health,
    output: String,
}

impl Message for RenewCheck {
    type Result = bool;
}

interface!(HeartbeatApi = "synod.registry" { RenewCheck });

#[derive(Remote)]
#[remote(HeartbeatApi)]
struct HeartbeatServer(Arc<LocalRegistry>);

impl Actor for HeartbeatServer {
    type Context = Context<Self>;
}

impl Handler<RenewCheck> for HeartbeatServer {
    type Result = bool;

    fn handle(&mut self, heartbeat: RenewCheck, _: &mut Context<Self>) -> bool {
        let RenewCheck { instance, check, health, output } = heartbeat;
        let tracker = self.0.monitored.lock().get(&instance).map(|tracker| tracker.borrow().clone());
        tracker.is_some_and(|tracker| tracker.lock().heartbeat(Instant::now(), &check, health, &output))
    }
}

/// Starts the actor that takes the heartbeats for this node's monitor, and returns its number.
pub(super) async fn serve(local: &Arc<LocalRegistry>) -> Result<u64, SpawnError> {
    let (name, shared) = (format!("synod/registry/{}", local.system.name()), local.clone());
    let server = local.system.spawn(name, move || HeartbeatServer(shared.clone())).await?;
    Ok(actor_parts(&server.reference::<HeartbeatApi>()).1)
}

pub(super) async fn send(
    local: &LocalRegistry,
    instance: &RegisteredInstance,
    check_id: &str,
    health: Health,
    output: String,
) -> Result<(), RegistryError> {
    let missing = || RegistryError::NoCheck(check_id.to_owned());
    let (check, state) =
        instance.check_states().find(|(check, _)| check.id == check_id).ok_or_else(missing)?;
    if check.is_active() {
        return Err(RegistryError::Invalid(format!(
            "the check {check_id:?} is active, and takes no heartbeat"
        )));
    }
    let heartbeat = RenewCheck { instance: instance.id.clone(), check: check.id.clone(), health, output };
    let monitor = local.mirror.lock().monitor_of(instance).cloned();
    if let Some(server) = monitor.and_then(|it| it.process.actor::<HeartbeatApi>(&local.system, it.server)) {
        let answer = server.ask(heartbeat.clone()).deadline(MONITOR_TIMEOUT.min(check.interval / 4)).await;
        // Either mirror may be behind, so both have to show this health.
        if answer == Ok(true) && state.health == health {
            local.metrics.heartbeats_in_memory.inc();
            return Ok(());
        }
    }
    let written = local.update(&instance.id, |row, _| {
        let mut row = row.filter(|row| row.instance.service == instance.service).ok_or_else(missing)?;
        let mut checks = row.instance.checks.iter().zip(&mut row.states);
        let (_, state) = checks.find(|(it, _)| it.id == check_id && !it.is_active()).ok_or_else(missing)?;
        (state.health, state.heartbeats) = (health, state.heartbeats.wrapping_add(1));
        state.output.clone_from(&heartbeat.output);
        Ok(Some(row))
    });
    written.await?;
    local.metrics.heartbeats_written.inc();
    Ok(())
}
