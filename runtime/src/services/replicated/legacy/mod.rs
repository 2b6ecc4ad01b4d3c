//! Entry points that only programs of release 815b648 call.

pub(crate) mod lobby;
pub(crate) mod single_requests;
