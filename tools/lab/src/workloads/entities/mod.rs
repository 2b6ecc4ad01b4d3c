//! The workload `entities`: one entity for each key on real processes, while shards move.

mod cells;
mod chaos;
mod drain;

pub(crate) use cells::{CELL, CellAccess, CellApi, cell_kinds};
pub(super) use chaos::{access_of, found, workload};
