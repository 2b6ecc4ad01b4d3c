//! Finds the service of an instance even if this node's mirror lags.

use crate::registry::error::RegistryError;
use crate::registry::handle::Registry;
use crate::registry::row::{INSTANCES, RegistryRow};
use crate::registry::validation;

impl Registry {
    /// The service of the instance with this id, by a linearizable read. For requests that have only the id, and need the right to its service.
    pub(crate) async fn service_of(&self, id: &str) -> Result<Option<String>, RegistryError> {
        validation::registered_id(id)?;
        let row = self.local.rows.get(&format!("{INSTANCES}{id}")).await?;
        Ok(row.and_then(RegistryRow::into_instance).map(|row| row.instance.service))
    }
}
