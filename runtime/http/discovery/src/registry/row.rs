//! The rows of the registry: one for each instance, and one for each member that monitors.

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use crate::registry::check::{Check, CheckState, Health};
use crate::registry::instance::{ActorId, Binding, Instance, MemberProcess};

/// The name of the rows.
pub(super) const ROWS: &str = "synod-services";
/// The prefix of an instance's id.
pub(super) const INSTANCES: &str = "instances/";
/// The prefix of a member's name.
pub(super) const MONITORS: &str = "monitors/";

/// One type for both kinds, so that one stream gives them in order.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum RegistryRow {
    Instance(Box<InstanceRow>),
    Monitor(MonitorRow),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct InstanceRow {
    pub(super) instance: Instance,
    /// Changes with each registration that is written. The monitor then starts its times again.
    pub(super) registration: u64,
    pub(super) states: Vec<CheckState>,
    pub(super) maintenance: Option<String>,
    pub(super) is_flapping: bool,
    pub(super) process: Option<MemberProcess>,
    pub(super) actor: Option<ActorId>,
}

/// Says that a process runs the registry. Members of earlier versions write none, and get no work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MonitorRow {
    pub(super) process: MemberProcess,
    /// The number of the actor that takes its heartbeats.
    pub(super) server: u64,
}

/// Any row, so that an unreadable one can be deleted.
#[derive(Serialize)]
pub(super) struct OpaqueRow;

impl RegistryRow {
    pub(super) fn into_instance(self) -> Option<InstanceRow> {
        match self {
            Self::Instance(row) => Some(*row),
            Self::Monitor(_) => None,
        }
    }
}

impl InstanceRow {
    /// The registration and its maintenance, unless a member would register it again after a restore.
    pub(super) fn lasting_part(&self) -> Option<(Instance, Option<String>)> {
        self.process.is_none().then(|| (self.instance.clone(), self.maintenance.clone()))
    }

    /// Whether a check is critical by a result. Most checks begin as critical, before their first result.
    pub(super) fn has_failed_check(&self) -> bool {
        self.instance.checks.iter().zip(&self.states).any(|(check, state)| {
            let has_result =
                state.health != check.initial || !state.output.is_empty() || state.heartbeats > 0;
            state.health == Health::Critical && has_result
        })
    }

    /// The row after `process` has registered `instance`. `index` is a recent log index, which tells it from a deleted row with the same id.
    pub(super) fn registered(
        before: Option<Self>,
        instance: &Instance,
        process: &MemberProcess,
        index: u64,
    ) -> Self {
        let actor = match &instance.binding {
            Some(Binding::Actor(_, actor)) => Some(actor.clone()),
            Some(Binding::Process) | None => None,
        };
        let process = instance.binding.is_some().then(|| process.clone());
        let instance = Instance { binding: None, ..instance.clone() };
        let states = instance.checks.iter().map(|check| Self::state_after(before.as_ref(), check)).collect();
        let mut row = Self {
            instance,
            registration: index,
            states,
            maintenance: None,
            is_flapping: false,
            process,
            actor,
        };
        let Some(before) = before else { return row };
        // An instance that registers again while it is critical may have restarted. Its time before deregistration begins again.
        let is_same =
            (&before.instance, &before.process, &before.actor) == (&row.instance, &row.process, &row.actor);
        if is_same && before.states.iter().all(|state| state.health != Health::Critical) {
            return before;
        }
        row.registration = index.max(before.registration + 1);
        row.maintenance = before.maintenance;
        row.is_flapping = before.is_flapping && !row.states.is_empty();
        row
    }

    fn state_after(before: Option<&Self>, check: &Check) -> CheckState {
        let mut known = before.into_iter().flat_map(|row| row.instance.checks.iter().zip(&row.states));
        match known
            .find(|(known, _)| known.id == check.id && known.kind == check.kind && known.tls == check.tls)
        {
            Some((_, state)) => state.clone(),
            None => CheckState { health: check.initial, output: String::new(), heartbeats: 0 },
        }
    }
}

impl<'de> Deserialize<'de> for OpaqueRow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}
