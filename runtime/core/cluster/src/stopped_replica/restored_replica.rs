//! Founds a program's own replicated service from its part of a restored backup.

use std::collections::BTreeSet;

use synod_protocols::raft::Raft;
use synod_protocols::{NodeId, Protocol};
use synod_wire::address::MachineId;

use crate::hosting::members_by_id;
use crate::node::Node;
use crate::replicated::{Group, part_of_service};
use crate::service_error::ServiceError;
use crate::stopped_replica::restore::{is_unused, restore_state};

impl Node {
    /// Puts the state on the disk of a founder whose replica has not begun. Witnesses are no members of the restored group until they are added.
    pub(crate) async fn restore_replica(&self, name: &str, group: &Group) -> Result<(), ServiceError> {
        let voters = group.voters.iter().filter(|voter| !group.witnesses.contains(voter));
        let voters: BTreeSet<NodeId> = members_by_id(voters)?.into_keys().collect();
        let store = self.drivers().ok_or(ServiceError::NoDirectory)?.store();
        if !voters.contains(&self.id()) || !is_unused(store, MachineId::of(Raft::NAME, name)) {
            return Ok(());
        }
        tracing::info!(node = %self.name(), service = name, "the service begins from the backup once the first map answers");
        let failed =
            |cause: String| ServiceError::Settings(format!("cannot restore the service {name}: {cause}"));
        match self.restored_part(&part_of_service(name)).await.map_err(|error| failed(error.to_string()))? {
            Some(part) => {
                restore_state(store, name, voters, part).await.map_err(|fault| failed(fault.to_string()))
            }
            None => Ok(()),
        }
    }
}
