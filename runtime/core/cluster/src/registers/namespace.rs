//! Deletes all registers of a namespace of the store `default`.

use std::io;

use futures_util::future::try_join_all;
use synod_macros::boxed;
use synod_protocols::Protocol;
use synod_protocols::paxos::registers::{Condition, Registers as Machines};
use synod_wire::address::MachineId;

use crate::node::Node;
use crate::registers::export::StoreExport;
use crate::registers::key::bounds_of;
use crate::registers::node::DEFAULT;

impl Node {
    /// Deletes each register of the namespace whose write was acknowledged before this call. For synod's own features.
    ///
    /// # Errors
    /// No majority answers. Some registers may be deleted, and the call can be repeated.
    #[doc(hidden)]
    #[boxed]
    pub async fn clear_register_namespace(&self, namespace: &str) -> io::Result<()> {
        let registers = self.default_registers().in_namespace(namespace).map_err(io::Error::other)?;
        let (machine, bounds) = (MachineId::of(Machines::NAME, DEFAULT), bounds_of(namespace));
        let prefix_bytes = bounds.0.len();
        let mut listing =
            StoreExport::between(self.system().clone(), machine, self.default_registers(), bounds);
        loop {
            let stored = listing.next_keys().await?;
            if stored.is_empty() {
                return Ok(());
            }
            let keys = stored.iter().filter_map(|key| key.get(prefix_bytes..));
            let deletions: Vec<_> = keys.map(|key| registers.delete(key, Condition::Always)).collect();
            try_join_all(deletions).await.map_err(io::Error::other)?;
        }
    }
}
