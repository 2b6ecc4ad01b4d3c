//! The registers that a program declares by name. They are a namespace of the store `default`, so the voters keep them.

use std::sync::Arc;
use std::time::Duration;

use synod_macros::boxed;
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::node::{Node, Service};
use crate::registers::founding::stores_with;
use crate::registers::handle::Registers;
use crate::registers::node::DEFAULT;
use crate::registers::records::StoreRecords;
use crate::service_error::ServiceError;

const READ_TIMEOUT: Duration = Duration::from_secs(2);

struct DeclaredRegisters(String);

impl Service for DeclaredRegisters {}

impl Node {
    /// For `App::registers`, whose nodes have the store `default`.
    #[doc(hidden)]
    #[boxed]
    pub async fn declare_registers(&self, name: &str) -> Result<(), ServiceError> {
        PeerName::new(name).ok_or_else(|| ServiceError::Name(name.to_owned()))?;
        if name == DEFAULT {
            return Err(ServiceError::Settings(format!(
                "the name {DEFAULT} is reserved: choose another one"
            )));
        }
        // A node must also start without the first map. A deploy has one.
        let founded = timeout(READ_TIMEOUT, stores_with(self.cluster()?.map(), |_| true)).await;
        if matches!(founded, Ok(Ok(stores)) if stores.contains(name))
            || self.keys().await.is_ok_and(|keys| StoreRecords::new(keys, name).count() > 0)
        {
            return Err(ServiceError::Settings(format!(
                "{name} would begin without the data that Node::registers stored under that name: keep that call, or choose another name"
            )));
        }
        self.add_service(Arc::new(DeclaredRegisters(name.to_owned())));
        Ok(())
    }

    /// The registers that `App::registers` has declared under this name.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] if the program has not declared them.
    pub fn registers_of(&self, name: &str) -> Result<Registers, ServiceError> {
        let missing = || format!("this node has no registers {name}: declare them with App::registers");
        self.service_with(|it: &DeclaredRegisters| it.0 == name)
            .ok_or_else(|| ServiceError::Settings(missing()))?;
        Ok(self.default_registers().in_namespace(&format!("app/{name}")).expect("a name is a valid key"))
    }
}
