//! Runs one entity without a node, for the unit tests of applications.

mod converted_rows;
pub(crate) mod schema_file;
pub(crate) mod sent_message;
pub(crate) mod stored_state;
pub(crate) mod test_entity;
pub(crate) mod test_transaction;
pub(crate) mod test_workflow;
