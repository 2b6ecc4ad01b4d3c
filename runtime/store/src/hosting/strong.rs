//! The level `strong`: each key is a register of the store `default`, in a namespace that users of registers cannot reach.
//!
//! The registers bring their own members, drain, backup and recovery.

use bytes::Bytes;
use synod::Node;
use synod::services::Outcome;
use synod::services::registers::{Condition, Registers, Written};
use tokio::time::timeout;

use crate::context::{ContextScope, StoreContext, Versioned};
use crate::error::{StoreCause, StoreError};
use crate::hosting::request::KeyRequest;

/// The version in the context of a key without a value.
const ABSENT: u64 = 0;

pub(crate) struct StrongStore(Registers);

impl StrongStore {
    pub(super) fn new(node: &Node, name: &str) -> Result<Self, StoreError> {
        Ok(Self(node.default_registers().in_namespace(&namespace_of(name))?))
    }

    /// Deletes all keys of the store with this machine name.
    pub(crate) async fn clear(node: &Node, name: &str) -> Result<(), StoreError> {
        let cleared = node.clear_register_namespace(&namespace_of(name)).await;
        cleared.map_err(|error| {
            StoreError::unavailable(format!("cannot delete the keys: {error}")).with_outcome(Outcome::Unknown)
        })
    }

    pub(super) async fn read(
        &self,
        request: KeyRequest<'_>,
        scope: ContextScope,
    ) -> Result<Versioned<Bytes>, StoreError> {
        let register = timeout(request.timeout, self.0.get(request.key)).await.map_err(|_| late())??;
        let version = if register.value.is_some() { register.version } else { ABSENT };
        Ok(Versioned { values: register.value.into_iter().collect(), context: scope.seal(&version) })
    }

    /// With a context it is a compare-and-set. The empty context has seen no value.
    pub(super) async fn write(
        &self,
        request: KeyRequest<'_>,
        scope: ContextScope,
        value: Option<Bytes>,
    ) -> Result<StoreContext, StoreError> {
        let condition = match request.context.map(|context| scope.open(context)).transpose()? {
            None => Condition::Always,
            Some(None | Some(ABSENT)) => Condition::Absent,
            Some(Some(version)) => Condition::Version(version),
        };
        let is_deletion = value.is_none();
        let write = async {
            match value {
                Some(value) => self.0.compare_and_set(request.key, condition, value).await,
                None => self.0.delete(request.key, condition).await,
            }
        };
        match timeout(request.timeout, write).await.map_err(|_| late().with_outcome(Outcome::Unknown))?? {
            Written::Changed { version, .. } => Ok(scope.seal(if is_deletion { &ABSENT } else { &version })),
            Written::Unchanged(register) if is_deletion && register.value.is_none() => {
                Ok(scope.seal(&ABSENT))
            }
            Written::Unchanged(_) => Err(StoreCause::Outdated.into()),
        }
    }

    /// The names of the nodes that keep the registers.
    pub(super) async fn members(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.0.status().await?.members)
    }
}

fn namespace_of(name: &str) -> String {
    format!("stores/{name}")
}

fn late() -> StoreError {
    StoreError::unavailable("no majority of the voters answered in time")
}
