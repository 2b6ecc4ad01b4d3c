//! `synod token`: creates, rotates and revokes the tokens of HTTP and Redis clients.

mod command;
mod file;

pub(crate) use command::TokenCommand;
