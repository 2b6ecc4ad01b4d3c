//! `synod bench storage`: restarts with a long log.

pub(crate) mod command;
pub(crate) mod length;
