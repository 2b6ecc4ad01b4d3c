//! Watches this node for operators: its actors, its disk, and work that no caller waits for.

pub(crate) mod actor_list;
pub mod disk_monitor;
pub mod work_monitor;
