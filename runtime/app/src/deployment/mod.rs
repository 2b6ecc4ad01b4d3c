//! The command `deploy`: writes the files with which machines run the program. It contacts no machine.

mod command;
mod credentials;
mod files;
mod host;
mod instructions;
mod inventory;
mod node_file;
mod output_directory;

pub(crate) use command::DeployCommand;
