//! The state of a node's links and disk as gauges, measured when the metrics are read.
//!
//! Not counters, which each module registers itself.

use std::path::Path;

use rustix::fs::statvfs;
use synod_actors::links::Links;
use synod_telemetry::{Gauge, GaugeFamily, Metrics};

use crate::node::health::Problem;

/// The gauges of one node.
pub(super) struct NodeGauges {
    peers: GaugeFamily,
    problems: GaugeFamily,
    free: Gauge,
    size: Gauge,
    memory: Gauge,
    pub upgrade_unfinished: Gauge,
}

impl NodeGauges {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let build = metrics.gauges("synod_build_info", "Always 1, with the version of synod as a label");
        build.get_or_create(&vec![("version", env!("CARGO_PKG_VERSION").to_owned())]).set(1);
        Self {
            memory: metrics.gauge("synod_resident_memory_bytes", "Resident memory of the process, on Linux"),
            peers: metrics.gauges("synod_peer_linked", "Whether a connection is up, by peer"),
            problems: metrics.gauges("synod_problems", "Problems that `synod status` lists, by service"),
            free: metrics.gauge("synod_disk_free_bytes", "Room on the file system of the data directory"),
            size: metrics.gauge("synod_disk_size_bytes", "Size of the file system of the data directory"),
            upgrade_unfinished: metrics
                .gauge("synod_upgrade_unfinished", "Whether fixes wait for `synod upgrade finish`"),
        }
    }

    /// Shows how many problems each service has. The series `node` is always there.
    pub(super) fn count(&self, problems: &[Problem]) {
        self.problems.clear();
        self.problems.get_or_create(&vec![("service", "node".to_owned())]).set(0);
        for problem in problems {
            self.problems.get_or_create(&vec![("service", problem.service.clone())]).inc();
        }
    }

    pub(super) fn measure_memory(&self) {
        let status = std::fs::read("/proc/self/status").unwrap_or_default();
        let kib = |line: &str| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse::<i64>().ok();
        self.memory.set(String::from_utf8_lossy(&status).lines().find_map(kib).unwrap_or_default() * 1024);
    }

    /// Measures the links and the disk of a node. One that keeps nothing has no `directory`.
    pub(super) fn measure(&self, links: &Links, directory: Option<&Path>) {
        self.peers.clear();
        for (peer, is_linked) in links.peers() {
            self.peers.get_or_create(&vec![("peer", peer.to_string())]).set(is_linked.into());
        }
        // A simulated disk is no file system.
        if let Some(Ok(disk)) = directory.map(statvfs) {
            let bytes = |blocks: u64| i64::try_from(blocks.saturating_mul(disk.f_frsize)).unwrap_or(i64::MAX);
            self.free.set(bytes(disk.f_bavail));
            self.size.set(bytes(disk.f_blocks));
        }
    }
}
