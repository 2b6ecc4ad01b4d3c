//! Compares a program with a schema file in its repository.

use std::io::{ErrorKind, Write};
use std::path::Path;

use synod_cluster::schema_rows::text_of;
use synod_wire::SchemaNode;
use synod_wire::schema_changes::accepted_changes::AcceptedChanges;
use synod_wire::schema_changes::comparison::compare_schemas;
use synod_wire::schema_changes::difference::DifferenceClass;
use synod_wire::schema_changes::role::is_machine;

use crate::model::kinds::lax_rules::refuse_lax;
use crate::model::kinds::registry::Kinds;
use crate::model::stored_schema::checked_kinds::mark_of;

/// The parts of the file, in their order. Each is compared and written alone.
#[derive(Clone, Copy)]
pub enum SchemaSection {
    Kinds,
    Machines,
}

impl Kinds {
    /// For a test: compares the stored types with the schema in a file. It creates the file, and updates it after a compatible change.
    /// It prints the changes that are unchecked.
    ///
    /// # Panics
    /// If the program would refuse, alter or misread data of that schema, or the file cannot be read or written.
    #[track_caller]
    pub fn assert_schema(&self, file: impl AsRef<Path>) {
        if let Err(error) = self.check_file(file.as_ref()) {
            panic!("{}: {error}", file.as_ref().display());
        }
    }

    fn check_file(&self, file: &Path) -> Result<(), String> {
        refuse_lax(self.lax_differences_from(&read_trees(file)?).iter())?;
        let mut own = self.schema();
        own.extend(self.names().map(mark_of));
        compare_with_file(file, SchemaSection::Kinds, &own, &self.accepted)
    }
}

/// Compares the schemas and facts of a program with a section, and updates that after a compatible change.
pub fn compare_with_file(
    file: &Path,
    section: SchemaSection,
    own: &[SchemaNode],
    accepted: &AcceptedChanges,
) -> Result<(), String> {
    let trees = read_trees(file)?;
    let (kinds, machines) = trees.split_at(trees.iter().position(is_machine).unwrap_or(trees.len()));
    let (stored, updated) = match section {
        SchemaSection::Kinds => (kinds, text_of(own) + &text_of(machines)),
        SchemaSection::Machines => (machines, text_of(kinds) + &text_of(own)),
    };
    let differences = compare_schemas(stored, own, accepted);
    let breaking = Vec::from_iter(differences.iter().filter(|it| it.is_breaking()).map(ToString::to_string));
    if !breaking.is_empty() {
        let lines = breaking.join("\n");
        return Err(format!("correct the program, or delete the file if no cluster has such data:\n{lines}"));
    }
    if updated == text_of(&trees) {
        return Ok(());
    }
    for difference in differences.iter().filter(|it| it.class == DifferenceClass::Unchecked) {
        // A test that passes hides the output of `eprintln!`.
        let _unshown = writeln!(std::io::stderr(), "{}: {difference}", file.display());
    }
    std::fs::write(file, updated).map_err(|error| format!("cannot write the schema: {error}"))
}

/// A missing file has none.
fn read_trees(file: &Path) -> Result<Vec<SchemaNode>, String> {
    let text = match std::fs::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read.map_err(|error| format!("cannot read the schema: {error}"))?,
    };
    SchemaNode::parse(&text).ok_or_else(|| "this is no schema".to_owned())
}
