//! Machines of any protocol on a node, and the node's names and log for the services above them.

use std::any::TypeId;
use std::collections::BTreeMap;

use synod_macros::boxed;
use synod_protocols::protocol::NoRecord;
use synod_protocols::{NodeId, Protocol, StoreId};
use synod_storage::{Keys, Log};
use synod_transport::PeerName;
use synod_wire::address::node_id;

use crate::driver::{DriverHandle, Host};
use crate::node::{Machine, Node};
use crate::service_error::ServiceError;

impl Node {
    /// Hosts a machine of any protocol: its records are kept, its messages travel, its timers run. A node without a directory hosts
    /// protocols that keep nothing, whose `Record` is [`NoRecord`].
    ///
    /// # Errors
    /// [`ServiceError`]; nothing is hosted then.
    pub async fn host<P: Protocol>(
        &self,
        name: &str,
        config: P::Config,
        host: impl FnOnce() -> Box<dyn Host<P>> + Send + 'static,
    ) -> Result<Machine<P>, ServiceError> {
        if P::KEEPS_KEYS {
            self.keys().await?;
        }
        let driver = match self.driver::<P>() {
            Err(ServiceError::NoDirectory) if TypeId::of::<P::Record>() == TypeId::of::<NoRecord>() => {
                self.drivers_in_memory().await?.of::<P>(self.system())
            }
            driver => driver?,
        };
        driver.note_program_machine(name);
        let id = driver.create(name, config, host).await?;
        Ok(Machine::new(driver, id))
    }

    /// Ends a machine that keeps its records by key. They stay on the disk.
    #[doc(hidden)]
    pub async fn stop_hosting<P: Protocol>(&self, name: &str) {
        if let Ok(driver) = self.driver::<P>() {
            driver.release(name).await;
        }
    }

    /// The numbers by which protocols name these members, of whom this node has to be one.
    ///
    /// # Errors
    /// [`ServiceError::Name`], [`ServiceError::NotMember`], [`ServiceError::Settings`] when two names share a number.
    pub fn members(
        &self,
        names: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<BTreeMap<NodeId, PeerName>, ServiceError> {
        let members = members_by_id(names)?;
        if members.contains_key(&self.id()) {
            Ok(members)
        } else {
            Err(ServiceError::NotMember(self.name().to_string()))
        }
    }

    /// The identity of this node's log. It changes when the disk is lost, or the log is damaged and replaced.
    ///
    /// # Errors
    /// [`ServiceError::NoDirectory`].
    #[doc(hidden)]
    pub fn log_identity(&self) -> Result<StoreId, ServiceError> {
        Ok(self.log()?.store_id())
    }

    /// The driver of a protocol on this node.
    pub(crate) fn driver<P: Protocol>(&self) -> Result<DriverHandle<P>, ServiceError> {
        let drivers = self.drivers().ok_or(ServiceError::NoDirectory)?;
        Ok(drivers.of::<P>(self.system()))
    }

    /// The records by key that all machines of this node share.
    #[doc(hidden)]
    #[boxed]
    pub async fn keys(&self) -> Result<&Keys, ServiceError> {
        let drivers = self.drivers().ok_or(ServiceError::NoDirectory)?;
        Ok(drivers.keys(self.system()).await?)
    }

    /// The log that all machines of this node share.
    pub(crate) fn log(&self) -> Result<&Log, ServiceError> {
        Ok(self.drivers().ok_or(ServiceError::NoDirectory)?.log())
    }
}

/// The members of these names by the numbers that protocols use.
pub fn members_by_id(
    names: impl IntoIterator<Item = impl AsRef<str>>,
) -> Result<BTreeMap<NodeId, PeerName>, ServiceError> {
    let mut members = BTreeMap::new();
    for name in names {
        let name = name.as_ref();
        let name = PeerName::new(name).ok_or_else(|| ServiceError::Name(name.into()))?;
        if let Some(other) = members.insert(node_id(&name), name.clone()) {
            return Err(ServiceError::Settings(format!("the members {other} and {name} share an id")));
        }
    }
    Ok(members)
}
