//! The workloads of `synod sim NAME` and `synod chaos --workload NAME`.
//!
//! A new workload is a file or folder here with a function `workload`, and one line in `table.rs`.

mod byzantine;
pub(crate) mod entities;
pub(crate) mod map;
pub(crate) mod nodes;
mod raft;
pub(crate) mod registers;
mod store;
mod table;
mod twins;
mod workload;

pub use table::Workloads;
pub use workload::Workload;
