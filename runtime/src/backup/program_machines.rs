//! The state machines of a program, for its commands `check` and `export` and for its schema file. It needs no node.

use std::io::{self, Read, Write};
use std::path::Path;

use serde_json::Value;
use synod_cluster::StateMachine;
use synod_cluster::node::KV;
use synod_cluster::replicated::{OpenReplay, VOTER_MACHINES, part_of_service};
use synod_cluster::state_machines::backup::MachineBackup;
use synod_cluster::state_machines::initial_state::InitialState;
use synod_cluster::state_machines::types::MachineTypes;
use synod_entities::{ExportReport, PoolName, SchemaSection, compare_with_file};
use synod_storage::ArchiveContents;
use synod_wire::SchemaNode;
use synod_wire::schema_changes::accepted_changes::AcceptedChanges;
use synod_wire::schema_changes::comparison::compare_schemas;
use synod_wire::schema_changes::difference::DifferenceClass::{Refuses, Unchecked};
use synod_wire::schema_changes::difference::SchemaDifference;

const NOT_STORED: &str = "its initial state has more than 256 KiB or cannot be written, so the cluster does not store it: make sure that it stays the same";
/// A store without registers writes one frame with an empty list.
pub(crate) const EMPTY_PART_BYTES_MAX: u64 = 5;

/// The state machines that a program declares.
#[doc(hidden)]
#[derive(Default)]
pub struct ProgramMachines {
    types: Vec<MachineTypes>,
    /// One for each initial state that no cluster stores.
    warnings: Vec<SchemaDifference>,
    accepted: AcceptedChanges,
}

impl ProgramMachines {
    /// Declares one by its types.
    pub fn add<S: StateMachine>(&mut self, name: &str) {
        self.types.push(MachineTypes::of::<S>(name));
    }

    /// Declares one with its initial state.
    pub fn add_with_initial<S: StateMachine + Sync>(&mut self, name: &str, initial: &S) {
        self.add::<S>(name);
        self.check_initial(initial);
    }

    /// Says that these changes are meant.
    pub fn accept_changes(&mut self, entries: &[&str]) {
        self.accepted.add(entries);
    }

    /// Whether the program has none.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.types.is_empty()
    }

    /// The differences from a cluster's schemas, of which a machine's oldest comes first. `None` if the text is malformed.
    #[must_use]
    pub fn schema_differences(&self, stored: &str) -> Option<Vec<SchemaDifference>> {
        Some(self.compare(&SchemaNode::parse(stored)?))
    }

    /// Compares the machines with those at the end of a schema file, and updates these after a compatible change.
    ///
    /// # Errors
    /// The program would refuse or misread data of those schemas, or the file cannot be read or written.
    pub fn compare_with_file(&self, file: &Path) -> Result<(), String> {
        compare_with_file(file, SchemaSection::Machines, &self.trees(), &self.accepted)
    }

    /// The differences from the schemas and the states in a verified backup of a whole cluster. `None` if it has nothing to compare. Blocks.
    ///
    /// # Errors
    /// The backup cannot be read.
    pub fn try_backup(&self, backup: (&mut dyn Read, &Path)) -> io::Result<Option<Vec<SchemaDifference>>> {
        let MachineBackup { schemas, states, .. } = MachineBackup::read(&self.types, backup)?;
        let mut found = (!schemas.is_empty()).then(|| self.compare(&schemas));
        for state in states {
            if let Err(reason) = state.value() {
                let text = format!("this program cannot read the state in the backup: {reason}");
                found.get_or_insert_default().push(SchemaDifference {
                    class: Refuses,
                    path: state.machine.path(),
                    text,
                });
            }
        }
        Ok(found)
    }

    /// Writes a line for each `SerdeStateMachine` in a verified backup. Names all other parts in the report, except the exported `pool`. Blocks.
    ///
    /// # Errors
    /// The backup cannot be read, or `out` fails.
    pub fn export_backup(
        &self,
        backup: (&mut dyn Read, &Path),
        (contents, pool): (&ArchiveContents, Option<&str>),
        out: &mut dyn Write,
        report: &mut ExportReport,
    ) -> io::Result<()> {
        let found = MachineBackup::read(&self.types, backup)?;
        for state in &found.states {
            // A type may read a value without an error, and still misread it.
            for it in compare_schemas(&found.schemas, &state.machine.trees(), &self.accepted) {
                if it.may_misread() && it.path.split('/').nth(1) == Some("state") {
                    report.fail(it.to_string());
                }
            }
            match state.to_json() {
                Ok(json) => {
                    write!(out, r#"{{"machine":{},"state":"#, Value::from(state.machine.name.as_str()))?;
                    out.write_all(&json.text)?;
                    out.write_all(b"}\n")?;
                    report.machines += 1;
                    if json.has_hollow {
                        report.leave_out_beside("differences between Some(None) and None", 1);
                    }
                    if json.has_unknown_field {
                        report.leave_out_beside("stored fields that this program lacks", 1);
                    }
                }
                Err(reason) => report.fail(format!("{}: {reason}", state.machine.path())),
            }
        }
        name_other_parts(&found, contents, pool, report);
        Ok(())
    }

    /// The part of each in a backup, and the function that reads its state.
    pub(crate) fn replays(&self) -> Vec<(String, OpenReplay)> {
        let part = |name: &str| part_of_service(&format!("{VOTER_MACHINES}{name}"));
        self.types.iter().map(|it| (part(&it.name), it.replay)).collect()
    }

    /// That of the last machine.
    fn check_initial(&mut self, initial: &(dyn InitialState + 'static)) {
        if let Some(machine) = self.types.last().filter(|_| initial.to_row().is_none()) {
            self.warnings.push(SchemaDifference {
                class: Unchecked,
                path: machine.path(),
                text: NOT_STORED.to_owned(),
            });
        }
    }

    fn trees(&self) -> Vec<SchemaNode> {
        let mut all = Vec::new();
        self.types.iter().for_each(|it| all.extend_from_slice(&it.trees()));
        all
    }

    fn compare(&self, stored: &[SchemaNode]) -> Vec<SchemaDifference> {
        let mut found = compare_schemas(stored, &self.trees(), &self.accepted);
        // Another program of the cluster may declare a machine that this one lacks, and so may a start hook.
        for lacking in stored.iter().filter(|old| self.types.iter().all(|own| own.path() != old.name)) {
            found.iter_mut().filter(|it| it.path == lacking.name).for_each(|it| it.class = Unchecked);
        }
        found.extend_from_slice(&self.warnings);
        found
    }
}

fn name_other_parts(
    found: &MachineBackup<'_>,
    contents: &ArchiveContents,
    pool: Option<&str>,
    report: &mut ExportReport,
) {
    let mut known = vec![part_of_service(KV)];
    known.extend(pool.map(|pool| PoolName::new(pool).backup_part()));
    known.extend(found.states.iter().map(|state| state.part.clone()));
    let filled = contents.parts.iter().filter(|part| part.bytes > EMPTY_PART_BYTES_MAX);
    for part in filled.map(|part| &part.name).chain(&contents.left_out).filter(|it| !known.contains(it)) {
        report.leave_out_beside(&format!("the part {part}"), 1);
    }
    if found.user_keys > 0 {
        report.leave_out_beside("keys of the first map", found.user_keys);
    }
}
