//! The state machines of a program, for its commands `check` and `export` and for its schema file. It needs no node.

use std::io::{self, Read, Write};
use std::path::Path;

use serde_json::Value;

use crate::node::KV;
use crate::services::entities::DifferenceClass::{Misreads, Refuses, Unchecked};
use crate::services::entities::{
    DifferenceClass, ExportReport, PoolName, SchemaDifference, read_schema_file, refuse_in_file, text_of,
};
use crate::services::replicated::part_of_service;
use crate::services::state_machine::StateMachine;
use crate::services::state_machines::backup::MachineBackup;
use crate::services::state_machines::comparison::{compare_machine, difference, is_in};
use crate::services::state_machines::types::{MachineTypes, STATE};
use crate::storage::ArchiveContents;
use crate::wire::SchemaNode;

const UNDECLARED: &str = "this program does not declare it with App::state_machine, and a voter without it cannot run its data: keep its name";
/// A store without registers writes one frame with an empty list.
const EMPTY_PART_BYTES_MAX: u64 = 5;

/// The state machines that a program declares.
#[doc(hidden)]
#[derive(Default)]
pub struct ProgramMachines(Vec<MachineTypes>);

impl ProgramMachines {
    /// Declares one.
    pub fn add<S: StateMachine>(&mut self, name: &str) {
        self.0.push(MachineTypes::of::<S>(name));
    }

    /// Whether the program has none.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The differences from a cluster's schemas, of which a machine's oldest comes first. `None` if the text is malformed.
    #[must_use]
    pub fn schema_differences(&self, stored: &str) -> Option<Vec<SchemaDifference>> {
        // Another program of the cluster may declare a machine that this one lacks, and so may a start hook.
        Some(self.compare(&SchemaNode::parse(stored)?, Unchecked))
    }

    /// Compares the machines with those at the end of a schema file, and updates these after a compatible change.
    ///
    /// # Errors
    /// The program would refuse or misread data of those schemas, or the file cannot be read or written.
    pub fn compare_with_file(&self, file: &Path) -> Result<(), String> {
        let (kinds, stored) = read_schema_file(file)?;
        let differences = self.compare(&SchemaNode::parse(&stored).ok_or("this is no schema")?, Refuses);
        refuse_in_file(&differences)?;
        let own = text_of(&Vec::from_iter(self.0.iter().map(MachineTypes::schema)));
        if own.lines().eq(stored.lines()) {
            return Ok(());
        }
        let text = kinds.lines().chain(own.lines()).flat_map(|line| [line, "\n"]);
        match std::fs::write(file, String::from_iter(text)) {
            // Release 0.3.0 wrote no machines, and its file may be in a checkout that is read-only.
            Err(_) if stored.is_empty() && file.exists() => Ok(()),
            written => written.map_err(|error| format!("cannot write the schema: {error}")),
        }
    }

    /// The differences from the schemas and the states in a verified backup of a whole cluster. `None` if it has nothing to compare. Blocks.
    ///
    /// # Errors
    /// The backup cannot be read.
    pub fn try_backup(&self, backup: (&mut dyn Read, &Path)) -> io::Result<Option<Vec<SchemaDifference>>> {
        let MachineBackup { schemas, states, .. } = MachineBackup::read(&self.0, backup)?;
        let mut found = (!schemas.is_empty()).then(|| self.compare(&schemas, Unchecked));
        for state in states {
            if let Err(reason) = state.value() {
                let text = format!("this program cannot read the state in the backup: {reason}");
                found.get_or_insert_default().push(difference(Refuses, &state.machine.path(), &text));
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
        let found = MachineBackup::read(&self.0, backup)?;
        for state in &found.states {
            // A type may read a value without an error, and still misread it.
            for it in compare_machine(&found.schemas, &state.machine.schema()) {
                if it.class == Misreads && is_in(&it, STATE) {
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

    /// `undeclared` is the class of a stored machine that the program lacks.
    fn compare(&self, stored: &[SchemaNode], undeclared: DifferenceClass) -> Vec<SchemaDifference> {
        let mut found = Vec::from_iter(self.0.iter().flat_map(|it| compare_machine(stored, &it.schema())));
        for old in stored.iter().filter(|old| self.0.iter().all(|it| it.path() != old.name)) {
            let lacking = difference(undeclared, &old.name, UNDECLARED);
            if !found.contains(&lacking) {
                found.push(lacking);
            }
        }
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
