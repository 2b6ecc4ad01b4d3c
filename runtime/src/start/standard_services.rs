//! The services that every node has from its start.

use std::collections::BTreeSet;
use std::sync::Arc;

use synod_cluster::backup_parts::pin_upkeep::resume_pins;
use synod_cluster::monitors::disk_monitor::DiskMonitor;
use synod_cluster::monitors::work_monitor::WorkMonitor;
use synod_cluster::node::Node;
use synod_cluster::queues::Queues;
use synod_cluster::registers::RegisterBackup;
use synod_cluster::replicated::Replicas;
use synod_cluster::topics::TopicRegistry;
use synod_cluster::transient::TransientRouter;
use synod_entities::EntityBackup;

use crate::backup::RestoreMonitor;
use crate::health::show_verdict;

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
