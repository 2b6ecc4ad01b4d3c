//! The disk of a survivor, made the only member of a store of registers.

use bytes::BytesMut;
use synod_protocols::paxos::registers::{Record, Registers};
use synod_protocols::{NodeId, Protocol};
use tokio::sync::oneshot;

use crate::address::MachineId;
use crate::services::offline::error::OfflineFault;
use crate::storage::{Change, Keys};
use crate::wire::{Form, decode, encode};

/// Makes `node` the only member of the store `name`, in one write. A disk that has nothing of the store stays as it is.
///
/// # Errors
/// [`OfflineFault`]; call it again to go on.
pub(crate) async fn recover_registers(keys: &Keys, name: &str, node: NodeId) -> Result<(), OfflineFault> {
    let machine = MachineId::of(Registers::NAME, name);
    let (sender, read) = oneshot::channel();
    keys.read(machine, &[], move |result| drop(sender.send(result)));
    let Some(body) = read.await.map_err(|_| OfflineFault::Stopped)?.map_err(unreadable)? else {
        return Ok(());
    };
    let Record::Acquaintances(kept) = decode(&body, usize::MAX).map_err(unreadable)? else {
        return Err(unreadable("the members of the registers are missing"));
    };
    let mut changes = Vec::new();
    for (key, record) in kept.of_survivor(node, keys.store()) {
        let mut body = BytesMut::new();
        encode(&record, Form::Compact, &mut body).map_err(unreadable)?;
        changes.push(Change { machine, key, value: Some(body.freeze()) });
    }
    let (sender, written) = oneshot::channel();
    keys.write(changes, move |result| drop(sender.send(result)));
    Ok(written.await.map_err(|_| OfflineFault::Stopped)??)
}

fn unreadable(cause: impl ToString) -> OfflineFault {
    OfflineFault::Record(cause.to_string())
}
