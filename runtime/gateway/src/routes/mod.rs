//! The gateway's own routes: their `table`, and a file of handlers for each path.

mod actors;
pub(crate) mod backup;
pub(crate) mod backup_frames;
pub(crate) mod cluster_backup;
pub(crate) mod entities;
pub(crate) mod entity_admin;
pub(crate) mod feeds;
pub(crate) mod groups;
pub(crate) mod health;
pub(crate) mod indexes;
pub(crate) mod leader;
pub(crate) mod map;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod pools;
pub(crate) mod recovery;
pub(crate) mod registers;
pub(crate) mod sends;
pub(crate) mod set_aside;
pub(crate) mod shards;
pub(crate) mod snapshot;
pub(crate) mod table;
pub(crate) mod transactions;
mod unique_values;
mod verdict;
pub(crate) mod workflow_admin;
pub(crate) mod workflows;
