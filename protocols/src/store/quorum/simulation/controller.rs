//! Changes the ring at random, by the steps of [`Layout`], and takes disks away while the store can spare them.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::prng::Prng;
use crate::sim::Fault;
use crate::store::quorum::command::QuorumCommand;
use crate::store::quorum::config::{QuorumLevel, Replication};
use crate::store::quorum::layout::{Layout, RingMember};
use crate::store::quorum::simulation::subject::QuorumWorld;
use crate::store::quorum::simulation::volumes::MissingVolumes;
use crate::store::quorum::status::StoreStatus;
use crate::types::{NodeId, StoreId};

/// The controller. It stands for a record that is decided by consensus, so no fault strikes it.
pub(super) struct SimulatedController {
    pub(super) layout: Layout,
    /// How many moves have ended.
    pub(super) moves: u64,
    replication: Replication,
    rng: Prng,
    done: BTreeSet<NodeId>,
    /// The disk whose records are lost, until a move has ended without it.
    lost: Option<StoreId>,
    has_lost_before: bool,
    /// No move ends while one is missing, so the disks in their place get no last copy.
    missing: MissingVolumes,
}

impl SimulatedController {
    pub(super) fn new(seed: u64, replication: Replication, world: &QuorumWorld) -> Self {
        let (rng, layout, done) = (Prng::fork(seed, 0xC0_4720), Layout::default(), BTreeSet::new());
        let mut it = Self {
            layout,
            moves: 0,
            replication,
            rng,
            done,
            lost: None,
            has_lost_before: false,
            missing: MissingVolumes::default(),
        };
        let nodes = it.draw_nodes(world);
        it.layout = Layout::new(members(&nodes, world));
        it
    }

    /// Gives the layout to some nodes, and replaces members whose disk has changed.
    pub(super) fn poll(&mut self, world: &mut QuorumWorld) {
        let is_replaced = |it: &RingMember| world.node(it.node).is_some_and(|node| node.store() != it.disk);
        if self.layout.holders().iter().any(is_replaced) {
            let gone: Vec<_> =
                self.layout.holders().iter().filter(|it| is_replaced(it)).map(|it| it.node).collect();
            let mut nodes: Vec<_> = self.layout.members().iter().map(|member| member.node).collect();
            // With R = 1, only an operator may give up a node that was leaving. As a member with its new disk, it is not given up.
            nodes.extend(gone.iter().filter(|_| self.replication.r == 1));
            self.step(self.layout.begin(members(&nodes, world), &gone));
        }
        for node in 1..=world.nodes().len() as u64 {
            if self.rng.chance(0.5) {
                world.submit(NodeId(node), QuorumCommand::SetLayout(self.layout.clone()));
            }
        }
    }

    pub(super) fn hear(&mut self, node: NodeId, status: &StoreStatus) {
        let holders = self.layout.holders();
        let is_holder = holders.iter().any(|it| (it.node, it.disk) == (node, status.disk));
        if !(self.layout.is_moving() && is_holder && status.is_done && status.layout == self.layout) {
            return;
        }
        self.done.insert(node);
        if self.done.len() == holders.len() && self.missing.is_empty() {
            self.lost = self.lost.filter(|lost| holders.iter().any(|holder| holder.disk == *lost));
            self.moves += 1;
            self.step(self.layout.finish());
        }
    }

    /// Begins a move, gives a member up, or takes a disk away. At `quorum`, any number of volumes may be missing until the next call.
    pub(super) fn disturb(&mut self, world: &mut QuorumWorld) {
        if !self.missing.is_empty() {
            return self.return_volumes(world);
        }
        if self.replication.level == QuorumLevel::Quorum && self.rng.chance(0.15) {
            return (0..self.rng.between(1, 6)).for_each(|_| self.missing.take_one(&mut self.rng, world));
        }
        let victim = self.rng.pick(self.layout.members()).cloned().filter(|_| self.can_lose_one());
        let mut nodes = self.draw_nodes(world);
        match (self.rng.below(3), victim) {
            (0, Some(victim)) => {
                let down = self.rng.duration(Duration::ZERO, Duration::from_secs(1));
                world.plan(world.now(), Fault::LoseDisk(victim.node, down, false));
                (self.lost, self.has_lost_before) = (Some(victim.disk), true);
            }
            (1, Some(victim)) if nodes.len() > self.replication.n.into() && self.replication.r > 1 => {
                nodes.retain(|node| *node != victim.node);
                self.step(self.layout.begin(members(&nodes, world), &[victim.node]));
                (self.lost, self.has_lost_before) = (Some(victim.disk), true);
            }
            _ if !self.layout.is_moving() || self.rng.chance(0.3) => {
                self.step(self.layout.begin(members(&nodes, world), &[]));
            }
            _ => {}
        }
    }

    pub(super) fn return_volumes(&mut self, world: &mut QuorumWorld) {
        while let Some(node) = self.missing.return_one(&mut self.rng, world) {
            let nodes: Vec<_> =
                self.layout.members().iter().map(|member| member.node).chain([node]).collect();
            self.step(self.layout.begin(members(&nodes, world), &[]));
        }
    }

    pub(super) fn begin_move(&mut self, world: &QuorumWorld) {
        let nodes = self.draw_nodes(world);
        self.step(self.layout.begin(members(&nodes, world), &[]));
    }

    /// Gives the operator's word that a node waits for, once the layout has the present disks.
    pub(super) fn accept(&mut self, status: &StoreStatus, world: &QuorumWorld) {
        let is_mounted = |it: &RingMember| world.node(it.node).is_some_and(|node| node.store() == it.disk);
        if status.layout != self.layout || !self.layout.holders().iter().all(is_mounted) {
            return;
        }
        if status.lacks_sources {
            self.step(self.layout.accept_loss());
        } else if status.is_set_aside && status.is_older_copy {
            self.step(self.layout.accept_older_copies());
        }
    }

    /// Every completed write is on W nodes. At `eventual` those may be stand-ins, and a move does not add to their number.
    fn can_lose_one(&self) -> bool {
        let is_quorum = self.replication.level == QuorumLevel::Quorum;
        self.replication.w > 1 && self.lost.is_none() && (is_quorum || !self.has_lost_before)
    }

    fn step(&mut self, layout: Layout) {
        self.layout = layout;
        self.done.clear();
    }

    /// At least N of the nodes.
    fn draw_nodes(&mut self, world: &QuorumWorld) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = world.nodes().iter().map(|node| node.id()).collect();
        let count = self.rng.between(self.replication.n.into(), nodes.len() as u64).min(nodes.len() as u64);
        (0..count).map(|_| nodes.swap_remove(self.rng.below(nodes.len() as u64) as usize)).collect()
    }
}

fn members(nodes: &[NodeId], world: &QuorumWorld) -> Vec<RingMember> {
    let nodes = nodes.iter().filter_map(|node| world.node(*node));
    nodes.map(|node| RingMember::new(node.id(), node.store(), format!("zone-{}", node.id().0 % 3))).collect()
}
