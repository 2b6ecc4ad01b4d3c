//! The state of one node's end of a queue: its roles, its recovered stream, and the messages between its two roles.

use std::collections::{BTreeSet, VecDeque};

use crate::delivery::config::Config;
use crate::delivery::consumer::Consumer;
use crate::delivery::message::{Message, Reply};
use crate::delivery::numbers::Sequence;
use crate::delivery::producer::Producer;
use crate::delivery::record::Record;
use crate::delivery::recovered_stream::RecoveredStream;
use crate::delivery::role_effects::{RoleEffect, RoleEffects};
use crate::prng::Prng;
use crate::protocol::{Outbox, Recovered};
use crate::types::{LogIndex, NodeId, Timestamp, WriteId};

/// One node's end of one queue.
#[derive(Clone, Debug)]
pub struct Delivery {
    pub(super) config: Config,
    pub(super) rng: Prng,
    /// This node, and those to which there is a link.
    pub(super) reachable: BTreeSet<NodeId>,
    pub(super) producer: Option<Producer>,
    pub(super) consumer: Option<Consumer>,
    /// What the disk holds of a queue to which nobody has sent since the start.
    pub(super) kept: Option<RecoveredStream>,
    /// What one role says to the other on the same node.
    pub(super) local: VecDeque<Message>,
    /// Writes that are not known to be durable, and up to which message everything is on the disk with each.
    unwritten: VecDeque<(WriteId, Sequence)>,
    pub(super) has_failed: bool,
    pub(super) has_space: bool,
    /// The time of the last input.
    pub(super) now: Timestamp,
}

impl Delivery {
    /// How many messages this node's producer has accepted that are not confirmed.
    #[must_use]
    pub fn unconfirmed(&self) -> usize {
        self.producer.as_ref().map_or(0, Producer::unconfirmed)
    }

    pub(super) fn recover(config: Config, seed: u64, recovered: Recovered<Record>) -> Self {
        Self {
            config,
            rng: Prng::new(seed),
            reachable: BTreeSet::from([config.id]),
            producer: None,
            consumer: None,
            kept: RecoveredStream::of(recovered, config.store),
            local: VecDeque::new(),
            unwritten: VecDeque::new(),
            has_failed: false,
            has_space: true,
            now: Timestamp::ZERO,
        }
    }

    /// Does what a role wants done.
    pub(super) fn carry_out(&mut self, effects: RoleEffects, out: &mut Outbox<Self>) {
        let me = self.config.id;
        for effect in effects.0 {
            match effect {
                RoleEffect::Send(to, message) if to == me => self.local.push_back(message),
                // Early: what is delivered is on the disk if it is to be there, and nothing else promises anything about it.
                RoleEffect::Send(to, message) => out.send_early(to, message),
                RoleEffect::Reply(token, reply @ (Reply::Accepted(_) | Reply::Producing { .. })) => {
                    out.reply(token, reply);
                }
                // Early: it promises nothing about the disk, and is to be heard also after a write that failed.
                RoleEffect::Reply(token, reply) => out.reply_early(token, reply),
                // Early: what is handed out was on its producer's disk before it came, and must not wait for this one.
                RoleEffect::Emit(event) => out.emit_early(event),
                RoleEffect::Keep(record, upto) => {
                    let id = out.persist(vec![record]);
                    self.unwritten.extend(upto.map(|upto| (id, upto)));
                }
                RoleEffect::Forget(Sequence(upto)) => {
                    out.compact(LogIndex(upto));
                }
                RoleEffect::Reached(path) => out.reached(path),
            }
        }
    }

    /// Writes up to this one are durable. Gives up to which message everything is on the disk, if that is news.
    pub(super) fn note_durable(&mut self, id: WriteId) -> Option<Sequence> {
        let mut upto = None;
        while let Some((_, sequence)) = self.unwritten.pop_front_if(|(write, _)| *write <= id) {
            upto = Some(sequence);
        }
        upto
    }
}
