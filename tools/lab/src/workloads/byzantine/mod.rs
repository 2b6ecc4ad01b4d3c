//! The workload `byzantine`: a Byzantine group on real processes, whose first leader lies.

mod chaos;
mod host;

pub(super) use chaos::workload;
