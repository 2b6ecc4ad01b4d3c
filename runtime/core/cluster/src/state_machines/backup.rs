//! Reads the schemas and the states of state machines from the backup of a whole cluster, without a node.

use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use synod_storage::{ArchiveReader, BackupReader, SectionHeader};
use synod_wire::{ProgramValue, SchemaNode, StoredJson, encode_named, unknown_name};

use crate::kv::{is_needed_by_nodes, visit_snapshot};
use crate::node::KV;
use crate::replicated::{VOTER_MACHINES, part_of_service, read_sessions};
use crate::schema_rows::trees_in;
use crate::state_machines::schema_row::SCHEMA_KEYS;
use crate::state_machines::types::{MachineTypes, ReadState};

#[derive(Default)]
pub struct MachineBackup<'a> {
    /// Those of all machines, and their facts.
    pub schemas: Vec<SchemaNode>,
    /// The number of keys in the first map that the nodes did not write for themselves.
    pub user_keys: u64,
    pub states: Vec<BackupState<'a>>,
}

/// The snapshot of a `SerdeStateMachine`.
pub struct BackupState<'a> {
    pub machine: &'a MachineTypes,
    pub part: String,
    read: ReadState,
    snapshot: Vec<u8>,
}

/// A state as JSON, and what that lacks.
pub struct StateJson {
    pub text: Vec<u8>,
    /// Whether the state has a `Some(None)`.
    pub has_hollow: bool,
    pub has_unknown_field: bool,
}

impl<'a> MachineBackup<'a> {
    /// Reads no further than the last state of these machines, so the backup has to be verified. `path` names it in errors. Blocks.
    pub fn read(machines: &'a [MachineTypes], (backup, path): (&mut dyn Read, &Path)) -> io::Result<Self> {
        let mut archive = ArchiveReader::open(backup, path).map_err(io::Error::other)?;
        let mut found = Self::default();
        let wanted = machines.iter().filter(|it| it.state.is_some()).count();
        // The first map comes first.
        while let Some(SectionHeader { part, .. }) = archive.next_section().map_err(io::Error::other)? {
            let is_named =
                |it: &&MachineTypes| part == part_of_service(&format!("{VOTER_MACHINES}{}", it.name));
            if part == part_of_service(KV) {
                let mut state = open_state(&mut archive, path)?;
                visit_snapshot(&mut state, &mut |key, value| found.note_row(key, value))?;
            } else if let Some(machine) = machines.iter().find(is_named)
                && let Some((read, _)) = machine.state
            {
                let mut snapshot = Vec::new();
                open_state(&mut archive, path)?.read_to_end(&mut snapshot)?;
                found.states.push(BackupState { machine, part, read, snapshot });
            }
            if found.states.len() == wanted {
                break;
            }
        }
        Ok(found)
    }

    fn note_row(&mut self, key: &str, value: &[u8]) {
        if key.starts_with(SCHEMA_KEYS) {
            self.schemas.extend(trees_in(value));
        } else if !is_needed_by_nodes(key) {
            self.user_keys += 1;
        }
    }
}

impl BackupState<'_> {
    /// The state by the program's type, or why it has none.
    pub fn value(&self) -> Result<Box<dyn ProgramValue>, String> {
        without_panic(&|| (self.read)(&self.snapshot).map_err(|error| format!("{:.300}", error.to_string())))
    }

    pub fn to_json(&self) -> Result<StateJson, String> {
        let value = self.value()?;
        let rewrite = |bytes: &[u8]| encode_named(&*(self.read)(bytes).ok()?, None);
        without_panic(&|| {
            let mut text = Vec::new();
            let has_hollow = StoredJson::append(&*value, &mut text).ok_or("its type writes no JSON")?;
            let unknown = encode_named(&*value, None)
                .and_then(|written| unknown_name(&self.snapshot, self.machine.removed, &written, rewrite));
            Ok(StateJson { text, has_hollow, has_unknown_field: unknown.is_some() })
        })
    }
}

/// What a replicated service wrote into the present section, after its sessions.
fn open_state<'a>(section: &'a mut dyn Read, path: &Path) -> io::Result<BackupReader<&'a mut dyn Read>> {
    let mut state = BackupReader::open(section, path).map_err(io::Error::other)?;
    read_sessions(&mut state)?;
    Ok(state)
}

fn without_panic<T>(run: &dyn Fn() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err("its code panicked".to_owned()))
}
