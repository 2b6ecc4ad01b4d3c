//! The commands `export` and `import`. They belong to the program, because only it has the types of its entities.

mod export;
mod import;
mod source;
mod upload;

pub(crate) use export::ExportCommand;
pub(crate) use import::ImportCommand;
