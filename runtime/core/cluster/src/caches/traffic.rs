//! Carries the messages of one cache between its machine and the links, and runs its timers.
//!
//! A frame of the protocol `caches` is the cache's number, little-endian, and one message.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::BufMut;
use synod_actors::links::Courier;
use synod_protocols::coherence::Message;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::{Config, LinkError};
use synod_wire::address::ProtocolId;
use synod_wire::{decode, encode};
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::caches::engine::{CacheEngine, QUEUE_BYTES_MAX};

/// The protocol's name on the wire.
pub(super) const PROTOCOL: &str = "caches";
/// How long to wait when a link has no room.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// Messages that wait for room on their links, each until a deadline.
#[derive(Default)]
struct SendBacklog {
    queues: VecMap<NodeId, VecDeque<(Timestamp, Message)>>,
    bytes: usize,
}

pub(super) async fn carry(engine: &CacheEngine, courier: &dyn Courier) {
    let mut backlog = SendBacklog::default();
    loop {
        let frames = engine.arrivals.lock().take();
        for (from, frame) in frames {
            match decode(&frame, Config::FRAME_BYTES_MIN) {
                Ok(message) => engine.step(|machine, now| machine.receive(now, from, message)),
                Err(error) => tracing::debug!(cache = engine.name, %from, %error, "malformed frame"),
            }
        }
        let (messages, idle) = engine.tick();
        backlog.add(engine, messages);
        backlog.send(engine, courier);
        // Other tasks of this thread get their turn even if work never ends.
        yield_now().await;
        let idle = if backlog.queues.is_empty() { idle } else { RETRY_INTERVAL };
        let _timer = timeout(idle, engine.has_work.notified()).await;
    }
}

impl SendBacklog {
    fn add(&mut self, engine: &CacheEngine, messages: Vec<(NodeId, Message)>) {
        let until = engine.clock.now().after(engine.options.timeout / 2);
        for (to, message) in messages {
            if self.bytes < QUEUE_BYTES_MAX {
                self.bytes += message.bytes();
                self.queues.entry(to, Default::default).push_back((until, message));
            } else {
                give_back(engine, to, &message);
            }
        }
    }

    fn send(&mut self, engine: &CacheEngine, courier: &dyn Courier) {
        let protocol = ProtocolId::of(PROTOCOL);
        self.queues.retain(|to, queue| {
            while let Some((until, message)) = queue.front() {
                let sent = courier.send(*to, protocol, &mut |form, out| {
                    out.put_u64_le(engine.number);
                    encode(message, form, out).expect("a derived Serialize of plain data does not refuse");
                });
                match sent {
                    Ok(()) => {}
                    Err(LinkError::Full) if engine.clock.now() < *until => return true,
                    Err(_) => give_back(engine, *to, message),
                }
                self.bytes -= message.bytes();
                queue.pop_front();
            }
            false
        });
    }
}

/// Tells the machine that a message did not leave, so that it may repeat even a write.
fn give_back(engine: &CacheEngine, to: NodeId, message: &Message) {
    if let Some(refusal) = message.refusal() {
        engine.step(|machine, now| machine.receive(now, to, refusal));
    }
}
