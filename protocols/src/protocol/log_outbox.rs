//! The methods of the outbox that request [`LogWork`].

use crate::log::{Entries, SnapshotMeta};
use crate::protocol::contract::{Effect, Outbox, Protocol};
use crate::protocol::log_work::LogWork;
use crate::types::{LogIndex, NodeId, RequestId, WriteId};

impl<P: Protocol> Outbox<P> {
    /// Reads entries back from the log.
    pub fn load(&mut self, request: RequestId, from: LogIndex, to: LogIndex, max_bytes: usize) {
        self.push(Effect::Log(LogWork::Load { request, from, to, max_bytes }));
    }

    /// Lets committed entries take effect.
    pub fn apply(&mut self, entries: Entries) {
        self.push(Effect::Log(LogWork::Apply { entries }));
    }

    /// Writes a snapshot of the application.
    pub fn take_snapshot(&mut self, meta: SnapshotMeta) {
        self.push(Effect::Log(LogWork::TakeSnapshot { meta }));
    }

    /// Sends the newest snapshot.
    pub fn send_snapshot(&mut self, to: NodeId, message: P::Message) {
        self.push(Effect::Log(LogWork::SendSnapshot { to, message }));
    }

    /// Installs the snapshot received from `from`.
    pub fn install_snapshot(&mut self, from: NodeId, meta: SnapshotMeta) -> WriteId {
        self.write(|id| Effect::Log(LogWork::InstallSnapshot { id, from, meta }))
    }

    /// Drops the snapshot received from `from`.
    pub fn drop_snapshot(&mut self, from: NodeId) {
        self.push(Effect::Log(LogWork::DropSnapshot { from }));
    }
}
