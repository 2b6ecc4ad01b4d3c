//! Changes that were submitted and are not yet durable, by key. What the index says holds for all other keys.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use synod_wire::address::MachineId;

use crate::keys::submission::Work;

/// What is known of a key from the changes under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// It gets this value.
    Value(Bytes),
    /// It is deleted.
    Absent,
    /// No change is under way.
    Unchanged,
}

/// The changes under way.
#[derive(Default)]
pub(crate) struct PendingChanges {
    machines: BTreeMap<MachineId, PendingMachine>,
}

#[derive(Default)]
struct PendingMachine {
    /// The submissions that remove the machine.
    removals: Vec<u64>,
    /// The changes of each key with the numbers of their submissions, in order.
    changes: BTreeMap<Bytes, Vec<(u64, Option<Bytes>)>>,
}

impl PendingChanges {
    /// Takes up a submission, the newest one.
    pub(crate) fn add(&mut self, number: u64, work: &Work) {
        match work {
            Work::Changes(changes) => {
                for change in changes {
                    let machine = self.machines.entry(change.machine).or_default();
                    let versions = machine.changes.entry(change.key.clone()).or_default();
                    versions.push((number, change.value.clone()));
                }
            }
            Work::Remove(machine) => self.machines.entry(*machine).or_default().removals.push(number),
        }
    }

    /// Forgets a submission that is durable, or was refused.
    pub(crate) fn settle(&mut self, number: u64, work: &Work) {
        match work {
            Work::Changes(changes) => {
                for change in changes {
                    let Some(machine) = self.machines.get_mut(&change.machine) else { continue };
                    if let Some(versions) = machine.changes.get_mut(&change.key) {
                        versions.retain(|(of, _)| *of != number);
                        if versions.is_empty() {
                            machine.changes.remove(&change.key);
                        }
                    }
                    self.forget_unchanged(change.machine);
                }
            }
            Work::Remove(id) => {
                if let Some(machine) = self.machines.get_mut(id) {
                    machine.removals.retain(|of| *of != number);
                }
                self.forget_unchanged(*id);
            }
        }
    }

    fn forget_unchanged(&mut self, id: MachineId) {
        if self.machines.get(&id).is_some_and(|it| it.removals.is_empty() && it.changes.is_empty()) {
            self.machines.remove(&id);
        }
    }

    /// What becomes of a key.
    pub(crate) fn find(&self, machine: MachineId, key: &[u8]) -> Awaited {
        let Some(machine) = self.machines.get(&machine) else { return Awaited::Unchanged };
        machine.changes.get(key).map_or_else(|| machine.rest(), |versions| machine.newest(versions))
    }

    /// Whether a change under way gives the key a value, be it overtaken by another one.
    pub(crate) fn writes(&self, machine: MachineId, key: &[u8]) -> bool {
        let versions = self.machines.get(&machine).and_then(|machine| machine.changes.get(key));
        versions.is_some_and(|versions| versions.iter().any(|(_, value)| value.is_some()))
    }

    /// Whether the machine is being removed, so that only what comes from here counts.
    pub(crate) fn removes(&self, machine: MachineId) -> bool {
        self.machines.get(&machine).is_some_and(|machine| !machine.removals.is_empty())
    }

    /// The keys of a machine that change, from a bound on and in order, each with whether it will be there.
    pub(crate) fn from<'a>(
        &'a self,
        machine: MachineId,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = (&'a [u8], bool)> + use<'a> {
        let machine = self.machines.get(&machine);
        let changes = machine.map(|machine| {
            let changes = machine.changes.range::<[u8], _>((from, Bound::Unbounded));
            changes
                .map(|(key, versions)| (key.as_ref(), matches!(machine.newest(versions), Awaited::Value(_))))
        });
        changes.into_iter().flatten()
    }
}

impl PendingMachine {
    fn newest(&self, versions: &[(u64, Option<Bytes>)]) -> Awaited {
        match versions.last() {
            Some((number, value)) if self.removals.last().is_none_or(|removal| removal < number) => {
                value.clone().map_or(Awaited::Absent, Awaited::Value)
            }
            Some(_) | None => self.rest(),
        }
    }

    /// What becomes of the keys that do not change by themselves.
    fn rest(&self) -> Awaited {
        if self.removals.is_empty() { Awaited::Unchanged } else { Awaited::Absent }
    }
}
