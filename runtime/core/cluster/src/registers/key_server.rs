//! The actor that lists the keys which one member has of a store. A backup merges the lists of a majority.

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::{Remote, Wire, interface};
use synod_protocols::NodeId;
use synod_protocols::paxos::registers::{Members, Standing};
use synod_wire::address::MachineId;

use crate::registers::handle::Registers;
use crate::registers::records::StoreRecords;

/// Asks for the keys after this one. The answer is `None` unless the node votes among these very members.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<StoreKeys>")]
#[wire(id = "synod.registers.ListKeys")]
pub(super) struct ListStoreKeys {
    #[wire(opaque)]
    pub(super) members: Members,
    /// Empty for the first page.
    pub(super) after: String,
}

/// One page of keys, in order. Empty after the last.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) struct StoreKeys {
    pub(super) keys: Vec<String>,
    /// With the first page: the greatest key that the node has.
    pub(super) greatest: String,
}

interface!(pub(super) StoreKeysApi = "synod.registers.keys" { ListStoreKeys });

#[derive(Clone, Remote)]
#[remote(StoreKeysApi)]
pub(super) struct StoreKeyServer {
    pub(super) registers: Registers,
    pub(super) records: StoreRecords,
    /// Maximum size of the keys of a page.
    pub(super) page_bytes_max: usize,
}

/// The name of the actor of a store on a node.
pub(super) fn key_server_name(MachineId(store): MachineId, NodeId(node): NodeId) -> String {
    format!("synod/register-keys/{store:016x}/{node:016x}")
}

impl Actor for StoreKeyServer {
    type Context = Context<Self>;
}

impl Handler<ListStoreKeys> for StoreKeyServer {
    type Result = ResponseFuture<Option<StoreKeys>>;

    fn handle(&mut self, request: ListStoreKeys, _: &mut Context<Self>) -> Self::Result {
        Box::pin(self.clone().list(request))
    }
}

impl StoreKeyServer {
    async fn list(self, ListStoreKeys { members, after }: ListStoreKeys) -> Option<StoreKeys> {
        // Before the epoch the node may lack keys, and after it the node may delete them.
        self.votes_among(&members).await?;
        let (mut keys, mut bytes, mut greatest) = (Vec::new(), 0, Bytes::new());
        for key in self.records.page(after.as_bytes()) {
            bytes += key.len() + 3;
            if bytes > self.page_bytes_max && !keys.is_empty() {
                break;
            }
            keys.push(String::from_utf8(key.to_vec()).ok()?);
        }
        while after.is_empty() && self.records.page_after(&mut greatest).is_some() {
            tokio::task::yield_now().await;
        }
        self.votes_among(&members).await?;
        Some(StoreKeys { keys, greatest: String::from_utf8(greatest.to_vec()).ok()? })
    }

    async fn votes_among(&self, members: &Members) -> Option<()> {
        let status = self.registers.stand().await.ok()?;
        (status.standing == Some(Standing::Voter) && status.members == *members).then_some(())
    }
}
