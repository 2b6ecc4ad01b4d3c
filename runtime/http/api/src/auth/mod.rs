//! Authentication and rights: the token file, its clients, and the checks of a request's source.

pub(crate) mod admin;
pub(crate) mod authenticator;
pub(crate) mod clients;
pub(crate) mod origin;
pub(crate) mod token_file;
