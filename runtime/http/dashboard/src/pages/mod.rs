//! The JSON of each page, which the node with the viewer puts together from the reports of all members.

mod charts;
mod consensus;
mod entities;
mod figures;
mod overview;
mod request;
mod services;
mod shards;
pub(crate) mod table;
mod timeline;
mod top;
