//! Collections: typed, sorted rows that belong to one entity and change with its events. `persistence::rows` stores them.

pub(crate) mod collection;
pub(crate) mod compatibility;
pub(crate) mod conversion;
pub(crate) mod key_log;
pub(crate) mod page;
pub(crate) mod range;
pub(crate) mod stored_form;
