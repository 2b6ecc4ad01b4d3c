//! Lets an operator inspect, back up, export, import, divide, recover and erase entities.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod division;
pub(crate) mod erasure;
pub(crate) mod import;
pub(crate) mod recovery;
