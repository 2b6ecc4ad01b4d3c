//! Three Raft machines on one thread, while time stands still. The tests of allocations use them too.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use synod_protocols::raft::{Command, Config, Message, Raft, Reply, Role};
use synod_protocols::{
    Effect, Input, LogWork, NodeId, Outbox, Protocol, Recovered, SessionId, Timestamp, Token,
};

pub(crate) const LEADER: usize = 0;
pub(crate) const NOW: Timestamp = Timestamp(1_000_000_000);

/// Counts one kind of cost.
pub(crate) trait Meter: Default {
    /// Calls `handle`, which gives one input to the machine of a node.
    fn measure(&mut self, _node: usize, handle: impl FnOnce()) {
        handle();
    }

    fn count(&mut self, _effect: &Effect<Raft>) {}
}

pub(crate) struct Group<M> {
    machines: Vec<Raft>,
    outboxes: Vec<Outbox<Raft>>,
    wire: VecDeque<(usize, usize, Message)>,
    tokens: u64,
    applied: usize,
    pub(crate) costs: M,
}

impl<M: Meter> Group<M> {
    pub(crate) fn elected(adjust: fn(Config) -> Config) -> Self {
        let ids: BTreeSet<NodeId> = (1..=3).map(NodeId).collect();
        let machine = |&id: &NodeId| {
            let config = Config { snapshot_entries: u64::MAX, ..Config::lan(id, ids.clone()) };
            Raft::restore(adjust(config).into(), id.0, Recovered::default())
        };
        let mut group = Self {
            machines: ids.iter().map(machine).collect(),
            outboxes: ids.iter().map(|_| Outbox::default()).collect(),
            wire: VecDeque::new(),
            tokens: 0,
            applied: 0,
            costs: M::default(),
        };
        group.command(Command::Campaign);
        group.settle();
        assert_eq!(group.machines[LEADER].role(), Role::Leader);
        group
    }

    /// Proposes `count` entries at once, and applies them.
    pub(crate) fn commit(&mut self, count: usize) {
        self.applied = 0;
        for _ in 0..count {
            let payload = Bytes::from_static(b"0123456789abcdef");
            self.command(Command::Propose { session: None, payload });
        }
        self.settle();
        assert_eq!(self.applied, count, "every proposal took effect");
    }

    pub(crate) fn command(&mut self, command: Command) {
        self.tokens += 1;
        self.step(LEADER, Input::Command { token: Token(self.tokens), command });
    }

    /// Lets everything happen that follows, with writes that are durable at once.
    pub(crate) fn settle(&mut self) {
        loop {
            while let Some((from, to, message)) = self.wire.pop_front() {
                self.step(
                    to,
                    Input::Message { from: NodeId(from as u64 + 1), session: SessionId(1), message },
                );
            }
            let due = (0..3).find(|&node| self.machines[node].next_deadline().is_some_and(|at| at <= NOW));
            match due {
                Some(node) => self.step(node, Input::Timeout),
                None => return,
            }
        }
    }

    fn step(&mut self, node: usize, input: Input<Raft>) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            self.costs.measure(node, || self.machines[node].handle(NOW, input, &mut self.outboxes[node]));
            let mut outbox = std::mem::take(&mut self.outboxes[node]);
            inputs.extend(outbox.drain().filter_map(|effect| self.carry_out(node, effect)));
            self.outboxes[node] = outbox;
        }
    }

    fn carry_out(&mut self, node: usize, effect: Effect<Raft>) -> Option<Input<Raft>> {
        self.costs.count(&effect);
        match effect {
            Effect::Send { to, message, .. } => self.wire.push_back((node, to.0 as usize - 1, message)),
            Effect::Persist { id, .. } | Effect::Truncate { id, .. } | Effect::Compact { id, .. } => {
                return Some(Input::Persisted(id));
            }
            Effect::Log(LogWork::Apply { entries }) => {
                let results = entries.iter().map(|entry| (entry.index, Bytes::new())).collect();
                return Some(Input::Applied { upto: entries.last()?.index, results, wake: None });
            }
            Effect::Reply { reply, .. } => {
                self.applied += usize::from(matches!(reply, Reply::Applied { .. }))
            }
            _ => {}
        }
        None
    }
}
