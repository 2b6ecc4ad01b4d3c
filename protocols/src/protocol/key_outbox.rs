//! The methods of the outbox that request [`KeyWork`].

use bytes::Bytes;

use crate::protocol::contract::{Effect, Outbox, Protocol};
use crate::protocol::key_work::KeyWork;
use crate::types::{NodeId, RequestId, WriteId};

impl<P: Protocol> Outbox<P> {
    /// Keeps a record under a key; the id is confirmed by [`crate::Input::Persisted`].
    pub fn put(&mut self, key: Bytes, record: P::Record) -> WriteId {
        self.write(|id| Effect::Keys(KeyWork::Put { id, key, record }))
    }

    /// Forgets the record of a key.
    pub fn delete(&mut self, key: Bytes) -> WriteId {
        self.write(|id| Effect::Keys(KeyWork::Delete { id, key }))
    }

    /// Reads the record of a key.
    pub fn get(&mut self, request: RequestId, key: Bytes) {
        self.push(Effect::Keys(KeyWork::Get { request, key }));
    }

    /// Lists the first keys after one.
    pub fn list(&mut self, request: RequestId, after: Bytes, limit: usize) {
        self.push(Effect::Keys(KeyWork::List { request, after, limit }));
    }

    /// Sends once one write is durable, and those before it. Later ones do not hold the message up.
    pub fn send_after(&mut self, to: NodeId, message: P::Message, after: WriteId) {
        self.push(Effect::Send { to, message, after });
    }
}
