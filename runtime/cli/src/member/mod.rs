//! `synod member`: who the members of the map's group are, and leading it to others.

mod command;
mod ranking;
mod target;
#[cfg(test)]
mod tests;

pub(crate) use command::MemberCommand;
