//! Watches the disk of this node, and work that no caller waits for.

pub mod disk_monitor;
pub mod work_monitor;
