//! The services that every node has from its start.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::node::Node;
use crate::services::backup::RestoreMonitor;
use crate::services::backup_parts::pin_upkeep::resume_pins;
use crate::services::disk_monitor::DiskMonitor;
use crate::services::entities::EntityBackup;
use crate::services::queues::Queues;
use crate::services::registers::RegisterBackup;
use crate::services::replicated::Replicas;
use crate::services::topics::TopicRegistry;
use crate::services::transient::TransientRouter;
use crate::services::verdict::show_verdict;
use crate::services::work_monitor::WorkMonitor;

/// Starts them, and goes on with what they left on the disk.
pub(crate) async fn start_all(node: &Node, open: BTreeSet<String>) {
    let system = node.system();
    node.add_service(Replicas::start(system, open));
    resume_pins(node);
    DiskMonitor::start(node, node.replicas());
    node.add_service(WorkMonitor::start(system));
    node.add_service(Queues::start(system));
    node.add_service(TopicRegistry::start(system));
    node.add_service(TransientRouter::start(system));
    node.add_service(EntityBackup::start(system));
    node.add_service(Arc::new(RegisterBackup(system.clone())));
    RestoreMonitor::start(node);
    show_verdict(node);
    node.resume_queues().await;
}
