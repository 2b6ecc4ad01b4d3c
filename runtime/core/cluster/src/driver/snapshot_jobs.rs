//! Snapshots of the machines: written and installed beside the turn, streamed to peers and from them.
//!
//! How they travel stands in `transfer`.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use synod_actors::env::spawn_boxed;
use synod_protocols::log::SnapshotMeta;
use synod_protocols::{Input, LogIndex, NodeId, Protocol, SessionId, Timestamp};
use synod_storage::{SnapshotFault, StoreFailure, Write};
use synod_transport::BulkReceiver;
use synod_wire::address::MachineId;
use synod_wire::{Form, encode};
use tokio::sync::oneshot;

use crate::driver::input_queue::{DriverInput, InputRefusal};
use crate::driver::input_queues::InputQueues;
use crate::driver::meters::ProtocolMeters;
use crate::driver::network::frame;
use crate::driver::network::frame::LARGE_FRAME_BYTES;
use crate::driver::network::links::{BULK_FRAME, BULK_HELD, BULK_SNAPSHOT};
use crate::driver::panic_guard::guard;
use crate::driver::snapshot::installation::Installation;
use crate::driver::snapshot::thaw::{ThawFault, Thawed};
use crate::driver::snapshot::transfer::{Direction, OutgoingTransfer, SnapshotPosition, receive, tell_held};
use crate::driver::state::Driver;

impl<P: Protocol> Driver<P> {
    /// Freezes the application's state.
    ///
    /// Written out only when every earlier write of the machine is durable: a snapshot on the disk that is ahead of the log
    /// there would make entries that a later leader has replaced look like its continuation. Entries that come after it may wait for room, which
    /// it is to make.
    pub(crate) fn take_snapshot(&mut self, machine: MachineId, meta: SnapshotMeta) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        let Some(frozen) = guard::<P, _>(&hosted.name, || hosted.host.snapshot()) else {
            return self.broken.push(hosted.instance);
        };
        hosted.freezing = Some(Box::new((hosted.core.last_write(), meta, frozen)));
        self.write_snapshot(machine);
    }

    /// Writes the frozen state out, if there is one and it need not wait.
    pub(crate) fn write_snapshot(&mut self, machine: MachineId) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        let durable = hosted.core.durable();
        let refused = self.writes.refused_from(hosted.instance);
        let due = hosted.freezing.take_if(|freezing| {
            freezing.0 <= durable || refused.is_some_and(|first| freezing.1.index < first)
        });
        let Some(due) = due else { return };
        let (_, meta, frozen) = *due;
        let (instance, inputs) = (hosted.instance, Arc::clone(&self.inputs));
        let done = move |result| inputs.push(DriverInput::SnapshotTaken { instance, result });
        frozen.store(self.store.snapshots(), machine, meta, Box::new(done));
    }

    pub(crate) fn snapshot_taken(
        &mut self,
        now: Timestamp,
        machine: MachineId,
        result: Result<(SnapshotMeta, u64), SnapshotFault>,
    ) {
        let input = match result {
            Ok((meta, bytes)) => Input::SnapshotTaken { meta, bytes },
            // The store has said why.
            Err(_) => Input::SnapshotFailed,
        };
        if let Some(hosted) = self.machines.get_mut(&machine) {
            hosted.host.retain_log(&mut hosted.core.machine);
        }
        self.step(now, machine, input);
    }

    pub(crate) fn send_snapshot(&mut self, machine: MachineId, to: NodeId, message: P::Message) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        let (instance, inputs) = (hosted.instance, Arc::clone(&self.inputs));
        let index = self.store.snapshots().newest(machine).map_or(LogIndex::ZERO, |meta| meta.index);
        let mut encoded = BytesMut::new();
        if let Err(error) = encode(&message, Form::Named, &mut encoded) {
            tracing::error!(protocol = P::NAME, ?machine, %error, "a message cannot be encoded");
            return inputs.push(DriverInput::SnapshotSent { instance, to, index, delivered: false });
        }
        let (courier, protocol) = self.links.courier();
        let peer = self.links.name_of(to);
        let shipment = OutgoingTransfer {
            snapshots: self.store.snapshots().clone(),
            machine,
            courier,
            protocol,
            to,
            message: encoded.freeze(),
            held: hosted.transfers().listen(to),
            resumption: hosted.transfers().resumption(to),
            throttle: self.throttle.clone(),
        };
        let task = spawn_boxed(async move {
            let known = Cell::new(index);
            let sent = shipment.send(&known).await;
            if let Err(error) = &sent {
                tracing::warn!(protocol = P::NAME, ?machine, peer, %error, "a snapshot was not sent");
            }
            inputs.push(DriverInput::SnapshotSent {
                instance,
                to,
                index: known.get(),
                delivered: sent.is_ok(),
            });
            shipment.resumption.expire().await;
        });
        hosted.transfers().begin(Direction::Outgoing, to, task);
    }

    /// A peer opened a stream.
    pub(crate) fn bulk(
        &mut self,
        from: NodeId,
        session: SessionId,
        mut header: Bytes,
        stream: Box<dyn BulkReceiver>,
    ) {
        match header.try_get_u8() {
            Ok(BULK_FRAME) => {
                let (inputs, meters) = (Arc::clone(&self.queues), self.meters.clone());
                let peer = self.links.name_of(from);
                spawn_boxed(receive_frame((from, peer), session, stream, inputs, meters));
            }
            Ok(BULK_SNAPSHOT) => self.receive_snapshot(from, header, stream),
            Ok(BULK_HELD) => match SnapshotPosition::take(&mut header) {
                Ok(mark) => {
                    if let Some(hosted) = self.machines.get_mut(&mark.machine) {
                        hosted.transfers().holds(from, mark);
                    }
                }
                Err(_) => self.bad(from, "a malformed mark of a snapshot"),
            },
            Ok(_) | Err(_) => self.bad(from, "a stream of an unknown kind"),
        }
    }

    fn receive_snapshot(&mut self, from: NodeId, mut header: Bytes, stream: Box<dyn BulkReceiver>) {
        let (Ok(mark), Ok(message)) = (SnapshotPosition::take(&mut header), frame::message::<P>(&header))
        else {
            return self.bad(from, "a snapshot with a malformed header");
        };
        let machine = mark.machine;
        let Some(hosted) = self.machines.get_mut(&machine) else {
            return self.meters.dropped("no_such_machine");
        };
        // A sender begins again if the disk is slow to store the end of its stream. That must not discard all that has come.
        let is_repeated = mark.offset == 0 && hosted.transfers().is_storing(from);
        if is_repeated || hosted.has_snapshot_of(from) {
            // The sender finds its stream closed, and tries again if the machine still needs it.
            return self.meters.dropped("snapshot_pending");
        }
        let left = hosted.transfers().left();
        let receiver = match mark.offset {
            0 => {
                left.outlive(mark.index);
                self.store.snapshots().receive(machine, from)
            }
            _ => match left.take_at(mark) {
                Some(receiver) => receiver.from(from),
                // The sender finds its stream closed, and begins at the beginning.
                None => return self.meters.dropped("snapshot_from_the_middle"),
            },
        };
        if let Some(held) = left.further(mark) {
            let (courier, protocol) = self.links.courier();
            // Without an answer the whole snapshot comes, which is as good.
            spawn_boxed(async move { drop(tell_held(courier, protocol, from, held).await) });
        }
        let whole = hosted.transfers().expect(from);
        let storing = hosted.transfers().watch_storing(from);
        let (instance, inputs) = (hosted.instance, Arc::clone(&self.inputs));
        let (meters, peer) = (self.meters.clone(), self.links.name_of(from));
        let task = spawn_boxed(async move {
            match receive(receiver, stream, &whole, &storing, left).await {
                Ok(meta) => inputs.push(DriverInput::SnapshotReceived { instance, from, message, meta }),
                Err(error) => {
                    whole.set(false);
                    meters.bad.inc();
                    tracing::warn!(protocol = P::NAME, ?machine, peer, %error, "a snapshot was not received");
                }
            }
        });
        hosted.transfers().begin(Direction::Incoming, from, task);
    }

    /// Begins to install a snapshot: every earlier write of the machine is durable.
    pub(crate) fn begin_install(&mut self, machine: MachineId, from: NodeId, meta: SnapshotMeta) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        let Some(thaw) = guard::<P, _>(&hosted.name, || hosted.host.thaw()) else {
            return self.broken.push(hosted.instance);
        };
        let (instance, inputs) = (hosted.instance, Arc::clone(&self.inputs));
        let snapshots = self.store.snapshots().clone();
        // A machine installs only what its log contradicts or does not reach. What contradicts it goes first: found beside the
        // snapshot after a crash, it would look like its continuation.
        let contradicting = vec![(machine, vec![Write::Truncate { from: meta.index }])];
        let (done, cleared) = oneshot::channel();
        self.store.log().write_patiently(contradicting, |cleared| drop(done.send(cleared)));
        let task = spawn_boxed(async move {
            let result = match cleared.await {
                Ok(Ok(())) => {
                    Installation { snapshots, machine, received: Some((from, meta)), thaw }.carry_out().await
                }
                Ok(Err(_)) | Err(_) => Err(SnapshotFault::LogFailed.into()),
            };
            inputs.push(DriverInput::Installed { instance, result });
        });
        hosted.transfers().begin(Direction::Inward, from, task);
    }

    /// Puts a state that was read in the place of the present one; `None` when the application panics. To drop the one before may take long:
    /// it is done where snapshots are written.
    pub(crate) fn put(&self, machine: &str, thawed: Thawed) -> Option<()> {
        let replaced = guard::<P, _>(machine, || thawed.put())?;
        self.store.snapshots().submit(move || {
            // The thread is there for all groups of the node.
            if catch_unwind(AssertUnwindSafe(|| drop(replaced))).is_err() {
                tracing::error!(
                    "the state of an application panicked when it was dropped, which a snapshot has replaced"
                );
            }
        });
        Some(())
    }

    /// A snapshot is in place: the application takes it over, and what waited for it goes on.
    pub(crate) fn installed(
        &mut self,
        now: Timestamp,
        machine: MachineId,
        result: Result<(SnapshotMeta, Thawed), ThawFault>,
    ) {
        let Some(hosted) = self.machines.get_mut(&machine) else { return };
        let Some(id) = hosted.core.installing() else { return };
        match result {
            Ok((meta, thawed)) => {
                // What came before the snapshot is contained in it; what comes after it was held back.
                let (instance, name) = (hosted.instance, Arc::clone(&hosted.name));
                hosted.transfers().left().outlive(meta.index.next());
                self.applying.retain(|(whose, _)| *whose != instance);
                if self.put(&name, thawed).is_none() {
                    return self.fail(now, machine);
                }
                self.durable(now, machine, id);
                self.step(now, machine, Input::SnapshotInstalled(meta));
                if let Some(hosted) = self.machines.get_mut(&machine) {
                    hosted.core.installed();
                }
                self.release(now, machine);
            }
            Err(error) => {
                tracing::error!(protocol = P::NAME, ?machine, %error, "a snapshot could not be installed");
                // The others go on; but whoever runs the node has to know of a replica that only a new start brings back. The end of the log
                // he hears of anyway, and an application that does not understand its snapshot would not do so after a start either.
                match &error {
                    ThawFault::Snapshot(SnapshotFault::LogFailed | SnapshotFault::Stopped)
                    | ThawFault::Application(_) => {}
                    ThawFault::Snapshot(fault) => self.store.give_up(StoreFailure::Replica {
                        name: hosted.name.to_string(),
                        reason: format!("could not install a snapshot and has stopped: {fault}"),
                    }),
                }
                self.fail(now, machine);
            }
        }
    }
}

async fn receive_frame<P: Protocol>(
    (from, peer): (NodeId, String),
    session: SessionId,
    mut stream: Box<dyn BulkReceiver>,
    inputs: Arc<InputQueues<P>>,
    meters: ProtocolMeters,
) {
    let mut body = BytesMut::new();
    loop {
        match stream.read().await {
            Ok(Some(piece)) if body.len() + piece.len() <= LARGE_FRAME_BYTES => {
                body.extend_from_slice(&piece)
            }
            Ok(None) => break,
            Ok(Some(_)) | Err(_) => {
                meters.bad.inc();
                tracing::warn!(protocol = P::NAME, peer, "a large frame was cut or has no end");
                return;
            }
        }
    }
    if inputs.push_frame(from, session, &body.freeze()) == Err(InputRefusal::Full) {
        meters.dropped("feed_full");
    }
}
