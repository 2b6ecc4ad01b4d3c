//! The commands `export`, `import` and `patch`. They belong to the program, because only it has the types of its entities.

mod export;
mod import;
mod patch;
mod source;
mod table_rows;
mod upload;

pub(crate) use export::ExportCommand;
pub(crate) use import::ImportCommand;
pub(crate) use patch::PatchCommand;
