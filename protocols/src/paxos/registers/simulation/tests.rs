//! Changes of members while one of five founders is dead.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;

use crate::paxos::registers::simulation::invariants::DiskInvariants;
use crate::paxos::registers::{Change, Command, Condition, Config, Members, Registers, Reply, Standing};
use crate::sim::{Fault, SeedRunner, Step, Violation, World, WorldConfig};
use crate::types::{NodeId, StoreId};

const KEY: Bytes = Bytes::from_static(b"key");
const VALUE: Bytes = Bytes::from_static(b"value");
const SILENT: NodeId = NodeId(3);

struct FiveFounders {
    world: World<Registers, ()>,
    rules: DiskInvariants,
    reply: Option<Reply>,
}

impl FiveFounders {
    /// Nodes 1 to 5 keep one value, and further nodes are no members.
    fn start(nodes: u64) -> Self {
        let founders: BTreeSet<_> = (1..=5).map(NodeId).collect();
        let rules = DiskInvariants::new(&founders);
        let configs = (1..=nodes).map(|id| Config::lan(NodeId(id), founders.clone(), StoreId(id))).collect();
        let mut it = Self { world: World::new(1, WorldConfig::calm(), configs), rules, reply: None };
        it.pass(2);
        let change = Change { condition: Condition::Always, value: Some(VALUE) };
        assert!(matches!(it.ask(1, Command::Change { key: KEY, change }), Reply::Changed { .. }));
        it.pass(1);
        it
    }

    fn pass(&mut self, seconds: u64) {
        self.advance_by(Duration::from_secs(seconds)).expect("the invariants hold");
    }

    fn strike(&mut self, fault: Fault) {
        self.world.plan(self.world.now(), fault);
        self.pass(0);
    }

    fn ask(&mut self, node: u64, command: Command) -> Reply {
        self.world.submit(NodeId(node), command).expect("it runs");
        loop {
            self.step().expect("the invariants hold");
            if let Some(reply) = self.reply.take() {
                return reply;
            }
        }
    }

    /// The members of the epoch that begins, unless the change is refused.
    fn set_members(&mut self, node: u64, nodes: [u64; 5]) -> Option<Members> {
        let reply = self.ask(node, Command::SetMembers { nodes: nodes.map(NodeId).into() });
        if let Reply::Status(status) = reply { Some(status.members) } else { None }
    }

    fn votes(&self, node: NodeId) -> bool {
        let machine = self.world.node(node).and_then(|node| node.machine()).expect("it runs");
        machine.standing() == Some(Standing::Voter) && !machine.members.is_changing()
    }

    /// Restarts the silent founder, and reads from a majority that needs it.
    fn check_return(&mut self) {
        self.strike(Fault::Restart(SILENT));
        self.pass(8);
        self.strike(Fault::Crash(NodeId(1)));
        self.strike(Fault::Crash(NodeId(2)));
        let reply = self.ask(SILENT.0, Command::Get { key: KEY });
        assert!(matches!(&reply, Reply::Holds(register) if register.value == Some(VALUE)), "{reply:?}");
    }
}

impl SeedRunner<Registers, ()> for FiveFounders {
    fn world(&mut self) -> &mut World<Registers, ()> {
        &mut self.world
    }

    fn step(&mut self) -> Result<(), Violation> {
        if let Some(Step::Node(node)) = self.world.step()? {
            self.rules.check(&self.world.scene(node))?;
            self.reply = self.world.answers().first().map(|answer| answer.reply.clone());
        }
        Ok(())
    }
}

#[test]
fn members_are_replaced_while_another_founder_is_dead() {
    // Only a founder has met the disks of the others.
    for (proposer, knows_disk) in [(1, true), (6, false)] {
        let mut it = FiveFounders::start(7);
        let disk = it.world.node(SILENT).expect("it exists").store();
        it.strike(Fault::Crash(SILENT));
        it.strike(Fault::Crash(NodeId(4)));
        for (nodes, new) in [([1, 2, 3, 5, 6], 6), ([1, 2, 3, 6, 7], 7)] {
            let members = it.set_members(proposer, nodes).expect("a majority answers");
            assert_eq!(members.counts(SILENT, disk), knows_disk);
            assert!(members.epoch() > 1 || !members.is_before(SILENT, disk));
            it.pass(2);
            assert!(it.votes(NodeId(new)));
        }
        it.check_return();
    }
}

#[test]
fn a_lost_disk_is_replaced_while_another_founder_is_dead() {
    let mut it = FiveFounders::start(5);
    it.strike(Fault::LoseDisk(NodeId(4), Duration::from_secs(1), false));
    it.strike(Fault::Crash(SILENT));
    it.pass(8);
    assert!(it.world.node(NodeId(4)).expect("it exists").has_lost_a_disk() && it.votes(NodeId(4)));
    it.check_return();
}

#[test]
fn a_silent_founder_keeps_its_vote_if_nothing_is_copied() {
    let mut it = FiveFounders::start(7);
    it.strike(Fault::Crash(SILENT));
    assert_eq!(it.set_members(6, [1, 2, 3, 4, 5]), None);
}

#[test]
fn a_silent_founder_keeps_its_registers_while_members_change() {
    let mut it = FiveFounders::start(7);
    it.strike(Fault::Crash(SILENT));
    it.strike(Fault::Crash(NodeId(4)));
    it.set_members(6, [1, 2, 3, 5, 6]).expect("a majority answers");
    it.strike(Fault::Crash(NodeId(1)));
    it.strike(Fault::Restart(SILENT));
    it.pass(5);
    let silent = it.world.node(SILENT).expect("it exists");
    assert!(silent.machine().expect("it runs").members.is_changing());
    assert!(silent.disk().durable().keyed(&KEY).is_some());
    it.strike(Fault::Restart(NodeId(1)));
    it.pass(10);
    assert!(it.votes(SILENT));
}
