//! The disk of a survivor, made the only member of a store of registers.

use synod_cluster::registers::StoreRecords;
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_protocols::NodeId;
use synod_storage::{Keys, WriteFault};

/// Makes `node` the only member of the store `name`, with versions beyond the lost ones. A disk that has nothing of the store stays as it is.
///
/// # Errors
/// [`OfflineFault`]; call it again to go on.
pub(crate) async fn recover_registers(keys: &Keys, name: &str, node: NodeId) -> Result<(), OfflineFault> {
    StoreRecords::new(keys, name).recover(node).await.map_err(|error| match error.downcast::<WriteFault>() {
        Ok(fault) => fault.into(),
        Err(error) => OfflineFault::Record(error.to_string()),
    })
}
