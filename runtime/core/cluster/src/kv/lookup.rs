//! Reads of the map that concern many keys at one moment: several with their leases, and how many there are.

use std::time::Duration;

use crate::kv::command::{Answer, Query};
use crate::kv::error::{KvCause, KvError};
use crate::kv::handle::Kv;
use crate::kv::limits::KvLimits;
use crate::kv::model::{Consistency, Leased, Read};

impl Kv {
    /// Reads several keys at one moment, with their leases, within `deadline`.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    pub async fn several_within(
        &self,
        deadline: Duration,
        keys: Vec<String>,
        consistency: Consistency,
    ) -> Result<Read<Vec<Option<Leased>>>, KvError> {
        keys.iter().try_for_each(|key| self.limits.check_key(key))?;
        let Read { value, index } = self.query(Query::Several(keys), consistency, deadline).await?;
        match value {
            Answer::Several(value) => Ok(Read { value, index }),
            Answer::Value(_) | Answer::Rows(_) | Answer::Count(_) => {
                Err(KvError::not_executed(KvCause::Unsupported))
            }
        }
    }

    /// How many keys there are, but for the system's own that a range of all keys does not show.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    pub async fn count_within(
        &self,
        deadline: Duration,
        consistency: Consistency,
    ) -> Result<Read<u64>, KvError> {
        let Read { value, index } = self.query(Query::Count, consistency, deadline).await?;
        match value {
            Answer::Count(value) => Ok(Read { value, index }),
            Answer::Value(_) | Answer::Rows(_) | Answer::Several(_) => {
                Err(KvError::not_executed(KvCause::Unsupported))
            }
        }
    }

    /// What may be asked of the map through this handle.
    #[must_use]
    pub const fn limits(&self) -> KvLimits {
        self.limits
    }

    /// A handle of the same map with other limits.
    #[must_use]
    pub fn with_limits(mut self, limits: KvLimits) -> Self {
        self.limits = limits;
        self
    }
}
