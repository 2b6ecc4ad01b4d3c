//! The clients of a simulated causal store. Each is a session with a token, and moves between nodes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;

use crate::prng::Prng;
use crate::sim::{OperationId, World};
use crate::store::causal::command::{CausalCommand, CausalReply, Error};
use crate::store::causal::state::Causal;
use crate::store::context::Context;
use crate::store::invariants::{StoreAccess, StoreHistory};
use crate::store::version::{Dot, Stamp};
use crate::types::{ClientId, NodeId, Outcome, Timestamp, Token};

/// The timeout of a request. A client waits twice as long for the answer.
const TIMEOUT: Duration = Duration::from_millis(400);
const DAY_MICROS: u64 = 86_400_000_000;

pub(super) struct CausalSessions {
    rng: Prng,
    nodes: u64,
    pub(super) keys: u64,
    pace: Duration,
    /// The probability that a client moves to another node before a request.
    mobility: f64,
    /// What each node's wall clock is ahead, in microseconds.
    skews: Vec<u64>,
    /// A node whose clock is a day ahead, and when.
    pub(super) wrong_clock: Option<(NodeId, Range<Timestamp>)>,
    clients: Vec<TokenHolder>,
    last_client: ClientId,
    last_value: u64,
    pub(super) history: StoreHistory,
    /// The acknowledged writes and deletes, by their positions in the history.
    pub(super) acknowledged: BTreeMap<usize, AcknowledgedWrite>,
    pub(super) lost_tokens: u64,
}

#[derive(Clone, Copy)]
pub(super) struct AcknowledgedWrite {
    pub(super) node: NodeId,
    pub(super) w: usize,
    pub(super) dot: Option<Dot>,
    pub(super) stamp: Stamp,
}

#[derive(Default)]
struct TokenHolder {
    id: ClientId,
    node: NodeId,
    token: Context,
    /// The context and the values of its last request for each key.
    seen: BTreeMap<u64, (Context, Vec<u64>)>,
    open: Option<OpenAccess>,
}

struct OpenAccess {
    token: Token,
    operation: OperationId,
    position: usize,
    w: usize,
    until: Timestamp,
}

impl CausalSessions {
    /// The alarms with the numbers of the clients are theirs.
    pub(super) fn new(seed: u64, nodes: u64, world: &mut World<Causal, ()>) -> Self {
        let mut rng = Prng::fork(seed, 0xC11E);
        let count = rng.between(2, 8);
        let skew = [0, 10_000, 5_000_000][rng.below(3) as usize];
        let client =
            |id| TokenHolder { id: ClientId(id), node: NodeId(1 + id % nodes), ..TokenHolder::default() };
        (0..count).for_each(|number| world.alarm(Timestamp::ZERO, number));
        Self {
            nodes,
            keys: [2, 5, 30][rng.below(3) as usize],
            pace: rng.duration(Duration::from_millis(20), Duration::from_millis(200)),
            mobility: [0.02, 0.2, 1.0][rng.below(3) as usize],
            skews: (0..nodes).map(|_| rng.below(skew)).collect(),
            clients: (0..count).map(client).collect(),
            last_client: ClientId(count),
            last_value: 0,
            wrong_clock: None,
            history: StoreHistory::default(),
            acknowledged: BTreeMap::new(),
            lost_tokens: 0,
            rng,
        }
    }

    /// Lets a client send its next request, unless it still waits for an answer.
    pub(super) fn wake(&mut self, number: u64, world: &mut World<Causal, ()>) {
        let now = world.now();
        let pace = if self.rng.chance(0.4) { Duration::from_millis(2) } else { self.pace };
        world.alarm(now.after(self.rng.duration(Duration::ZERO, pace * 2)), number);
        let client = &mut self.clients[number as usize];
        if client.open.as_ref().is_some_and(|open| now < open.until) {
            return;
        }
        if self.rng.chance(self.mobility) || world.node(client.node).is_none_or(|node| !node.is_up()) {
            client.node = NodeId(self.rng.between(1, self.nodes));
        }
        let (key, after) = (self.rng.below(self.keys), client.token.clone());
        let w = if self.rng.chance(0.1) { self.nodes.min(2) as usize } else { 1 };
        let (access, command) = if self.rng.chance(0.55) {
            (StoreAccess::Read { key }, CausalCommand::Read { key: key_bytes(key), after, timeout: TIMEOUT })
        } else {
            // Without a read of the key, the token serves as the context and must replace nothing.
            let seen = client.seen.get(&key).cloned();
            let (context, replaces) = seen.unwrap_or_else(|| (after.clone(), Vec::new()));
            self.last_value += 1;
            let value = self.rng.chance(0.8).then_some(self.last_value);
            let is_wrong = self
                .wrong_clock
                .as_ref()
                .is_some_and(|(node, when)| *node == client.node && when.contains(&now));
            let wall = Stamp(
                now.0 / 1_000 + u64::from(is_wrong) * DAY_MICROS + self.skews[client.node.0 as usize - 1],
            );
            let access = match value {
                Some(value) => StoreAccess::Write { key, value, replaces },
                None => StoreAccess::Delete { key, replaces },
            };
            let value = value.map(|value| Bytes::from(value.to_string()));
            (
                access,
                CausalCommand::Write {
                    key: key_bytes(key),
                    value,
                    context,
                    after,
                    w,
                    wall,
                    timeout: TIMEOUT,
                },
            )
        };
        client.open = world.submit(client.node, command).map(|token| {
            let position = self.history.operations().len();
            let operation = self.history.invoke(now, client.id, access);
            OpenAccess { token, operation, position, w, until: now.after(TIMEOUT * 2) }
        });
    }

    /// Takes the answers of the last step.
    pub(super) fn hear(&mut self, world: &World<Causal, ()>) {
        for answer in world.answers() {
            let asked =
                |client: &&mut TokenHolder| client.open.as_ref().is_some_and(|it| it.token == answer.token);
            let Some(client) = self.clients.iter_mut().find(asked) else { continue };
            let Some(OpenAccess { operation, position, w, .. }) = client.open.take() else { continue };
            let access = self.history.operation(operation).action.clone();
            let (context, values) = match &answer.reply {
                CausalReply::Found(found) => (found.context.clone(), numbers(&found.values)),
                CausalReply::Written(context) => {
                    self.acknowledged.insert(
                        position,
                        AcknowledgedWrite { node: answer.node, w, dot: context.dot, stamp: context.stamp },
                    );
                    let value =
                        if let StoreAccess::Write { value, .. } = access { vec![value] } else { Vec::new() };
                    (context.clone(), value)
                }
                CausalReply::Failed(error) => {
                    if error.outcome() == Outcome::NotExecuted {
                        self.history.fail(world.now(), operation);
                    }
                    self.lost_tokens += u64::from(*error == Error::TokenLost);
                    if *error == Error::TokenLost || *error == Error::Behind && self.rng.chance(0.2) {
                        self.last_client = self.last_client.next();
                        *client =
                            TokenHolder { id: self.last_client, node: client.node, ..TokenHolder::default() };
                    }
                    continue;
                }
                other => unreachable!("{other:?} answers no read or write"),
            };
            self.history.succeed(
                world.now(),
                operation,
                if access.is_read() { values.clone() } else { Vec::new() },
            );
            client.token = context.clone();
            client.seen.insert(access.key(), (context, values));
        }
    }
}

pub(super) fn key_bytes(key: u64) -> Bytes {
    // The empty key is one of them.
    if key == 0 { Bytes::new() } else { Bytes::from(key.to_string()) }
}

pub(super) fn numbers(values: &[Bytes]) -> Vec<u64> {
    values
        .iter()
        .map(|value| String::from_utf8_lossy(value).parse().expect("clients write numbers"))
        .collect()
}
