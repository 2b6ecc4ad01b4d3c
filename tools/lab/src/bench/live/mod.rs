//! `synod bench live`: how soon a change reaches browsers, and what each reader costs.

pub(crate) mod command;
pub(crate) mod host;
