//! Compares a program with a schema file in its repository.

use std::io::{ErrorKind, Write};
use std::path::Path;

use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::stored_schema::difference::{DifferenceClass, SchemaDifference};
use crate::services::entities::stored_schema::kind_facts::is_facts;
use crate::services::entities::stored_schema::pool_schemas::text_of;
use crate::wire::SchemaNode;

/// Begins the name of a state machine's schema. The name of a kind has no space.
pub(crate) const MACHINE_SCHEMA: &str = "state machine ";

impl Kinds {
    /// For a test: compares the stored types with the schema in a file. It creates the file, and updates it after a compatible change.
    /// It prints the changes that are unchecked.
    ///
    /// # Panics
    /// If the program would refuse or misread data of that schema, or the file cannot be read or written.
    #[track_caller]
    pub fn assert_schema(&self, file: impl AsRef<Path>) {
        if let Err(error) = self.compare_with_file(file.as_ref()) {
            panic!("{}: {error}", file.as_ref().display());
        }
    }

    fn compare_with_file(&self, file: &Path) -> Result<(), String> {
        let (stored, machines) = read_schema_file(file)?;
        let differences = self.schema_differences(&stored).ok_or("this is no schema")?;
        refuse_in_file(&differences)?;
        let trees = self.schema();
        let own = text_of(&trees);
        if own.lines().eq(stored.lines()) {
            return Ok(());
        }
        for difference in differences.iter().filter(|it| it.class == DifferenceClass::Unchecked) {
            // A test that passes hides the output of `eprintln!`.
            let _unshown = writeln!(std::io::stderr(), "{}: {difference}", file.display());
        }
        let lacks_only_facts = SchemaNode::parse(&stored)
            .is_some_and(|it| it.iter().eq(trees.iter().filter(|it| !is_facts(it))));
        match std::fs::write(file, own + &machines) {
            // The file of release 0.3.0 may be in a checkout that is read-only.
            Err(_) if lacks_only_facts => Ok(()),
            written => written.map_err(|error| format!("cannot write the schema: {error}")),
        }
    }
}

/// The text of the kinds, and that of the state machines, which come last.
pub(crate) fn read_schema_file(file: &Path) -> Result<(String, String), String> {
    let mut kinds = match std::fs::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read.map_err(|error| format!("cannot read the schema: {error}"))?,
    };
    let lines = kinds.split_inclusive('\n').take_while(|line| !line.starts_with(MACHINE_SCHEMA));
    let length = lines.map(str::len).sum();
    let machines = kinds.split_off(length);
    Ok((kinds, machines))
}

pub(crate) fn refuse_in_file(differences: &[SchemaDifference]) -> Result<(), String> {
    let breaking = Vec::from_iter(differences.iter().filter(|it| it.is_breaking()).map(ToString::to_string));
    if breaking.is_empty() {
        return Ok(());
    }
    Err(format!(
        "correct the program, or delete the file if no cluster has such data:\n{}",
        breaking.join("\n")
    ))
}
