//! Three replicas and a coordinator outside the ring, whose messages each take the time that the experiment chooses.
//!
//! Disks take no time and no timer fires, so nothing is sent again and nothing is repaired in the background.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use synod::protocols::store::quorum::{
    Config, KeyWrite, Layout, QuorumCommand, QuorumLevel, QuorumReply, QuorumStore, Replication,
    RequestOptions, RingMember, StoreRecord,
};
use synod::protocols::store::{Conflicts, Context, Stamp};
use synod::protocols::{
    Effect, Input, KeyWork, NodeId, Outbox, Protocol, Recovered, SessionId, StoreId, Timestamp, Token,
};

pub(super) const N: u8 = 3;
const COORDINATOR: NodeId = NodeId(N as u64);
const KEY: Bytes = Bytes::from_static(b"key");
/// Longer than any experiment.
const NEVER: Duration = Duration::from_secs(1 << 32);

/// Given the kind of a message and the replica at its one end, its delay in milliseconds. `None` loses it.
pub(super) type MessageDelay<'a> = &'a mut dyn FnMut(&str, u64) -> Option<f64>;

pub(super) struct LabReplicas {
    pub(super) now: Timestamp,
    nodes: Vec<LabNode>,
    /// By time and number.
    inputs: BTreeMap<(Timestamp, u64), (NodeId, Input<QuorumStore>)>,
    last_number: u64,
    /// The time of each answer and the value that it has read, if any.
    answers: BTreeMap<Token, (Timestamp, Option<u64>)>,
}

struct LabNode {
    machine: QuorumStore,
    out: Outbox<QuorumStore>,
    disk: BTreeMap<Bytes, StoreRecord>,
}

impl LabReplicas {
    pub(super) fn new(level: QuorumLevel, w: u8, r: u8) -> Self {
        let replication =
            Replication::new(level, Conflicts::LastWriterWins, N, w, r).expect("the quorums fit the level");
        let node = |id| {
            let mut config = Config::new(NodeId(id), StoreId(1 + id), replication);
            (config.retry_interval, config.report_interval, config.repair_interval) = (NEVER, NEVER, NEVER);
            let machine = QuorumStore::restore(config, id, Recovered::default());
            LabNode { machine, out: Outbox::default(), disk: BTreeMap::new() }
        };
        let nodes = (0..=COORDINATOR.0).map(node).collect();
        let mut it = Self {
            now: Timestamp::ZERO,
            nodes,
            inputs: BTreeMap::new(),
            last_number: 0,
            answers: BTreeMap::new(),
        };
        let layout =
            Layout::new((0..COORDINATOR.0).map(|id| RingMember::new(NodeId(id), StoreId(1 + id), "")));
        for id in 0..=COORDINATOR.0 {
            it.submit(Timestamp::ZERO, NodeId(id), QuorumCommand::SetLayout(layout.clone()));
        }
        it.run(None, &mut |_, _| Some(0.0));
        it
    }

    /// Plans a write. A greater value wins.
    pub(super) fn write(&mut self, value: u64) -> Token {
        let write =
            KeyWrite::new(Some(value.to_be_bytes().to_vec().into()), Some(Context::default()), Stamp(value));
        let options = RequestOptions::new(None, None, NEVER);
        self.submit(self.now, COORDINATOR, QuorumCommand::Write { key: KEY, write, options })
    }

    /// Plans a read in so many milliseconds.
    pub(super) fn read(&mut self, after_ms: f64) -> Token {
        let options = RequestOptions::new(None, None, NEVER);
        self.submit(self.later(after_ms), COORDINATOR, QuorumCommand::Read { key: KEY, options })
    }

    /// Runs until a request is answered, or until nothing is left to do.
    pub(super) fn run(&mut self, until: Option<Token>, delay: MessageDelay<'_>) {
        while until.is_none_or(|token| !self.answers.contains_key(&token))
            && let Some(((at, _), (id, input))) = self.inputs.pop_first()
        {
            self.now = at;
            let node = &mut self.nodes[id.0 as usize];
            node.machine.handle(at, input, &mut node.out);
            node.out.take_reached();
            for effect in node.out.take() {
                self.carry_out(id, effect, delay);
            }
        }
    }

    /// When a request succeeded, and the value that it read.
    pub(super) fn take_answer(&mut self, token: Token) -> Option<(Timestamp, Option<u64>)> {
        self.answers.remove(&token)
    }

    fn carry_out(&mut self, node: NodeId, effect: Effect<QuorumStore>, delay: MessageDelay<'_>) {
        let (disk, written) = (&mut self.nodes[node.0 as usize].disk, effect.write());
        match effect {
            Effect::Send { to, message, .. } => {
                if let Some(millis) = delay(message.kind(), node.min(to).0) {
                    self.plan(
                        self.later(millis),
                        to,
                        Input::Message { from: node, session: SessionId(1), message },
                    );
                }
            }
            Effect::Reply { token, reply: QuorumReply::Found(found), .. } => {
                let value =
                    found.values.first().and_then(|value| value[..].try_into().ok()).map(u64::from_be_bytes);
                self.answers.insert(token, (self.now, value));
            }
            Effect::Reply { token, reply: QuorumReply::Written(_), .. } => {
                _ = self.answers.insert(token, (self.now, None))
            }
            Effect::Keys(KeyWork::Put { key, record, .. }) => _ = disk.insert(key, record),
            Effect::Keys(KeyWork::Delete { key, .. }) => _ = disk.remove(&key),
            Effect::Keys(KeyWork::Get { request, key }) => {
                let record = disk.get(&key).cloned();
                self.plan(self.now, node, Input::Fetched { request, record });
            }
            Effect::Keys(KeyWork::List { request, after, limit }) => {
                let later = disk.range((Bound::Excluded(after), Bound::Unbounded));
                let keys = later.map(|(key, _)| key.clone()).take(limit).collect();
                self.plan(self.now, node, Input::Listed { request, keys });
            }
            _ => {}
        }
        if let Some(write) = written {
            self.plan(self.now, node, Input::Persisted(write));
        }
    }

    fn submit(&mut self, at: Timestamp, node: NodeId, command: QuorumCommand) -> Token {
        let token = Token(self.last_number + 1);
        self.plan(at, node, Input::Command { token, command });
        token
    }

    fn plan(&mut self, at: Timestamp, node: NodeId, input: Input<QuorumStore>) {
        self.last_number += 1;
        self.inputs.insert((at, self.last_number), (node, input));
    }

    fn later(&self, millis: f64) -> Timestamp {
        self.now.after(Duration::from_secs_f64(millis / 1_000.0))
    }
}
