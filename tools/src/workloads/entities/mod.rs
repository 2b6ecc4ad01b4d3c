//! The workload `entities`: one entity for each key on real processes, while shards move.

mod cells;
mod chaos;
mod drain;

use super::workload::Workload;

pub(super) fn workload() -> Workload {
    Workload::new("entities").with_chaos(chaos::entry())
}
