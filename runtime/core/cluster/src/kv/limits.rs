//! The limits of requests to the map. A handle checks them before it sends, and the leader checks them for callers without a handle.

use std::time::Duration;

use crate::kv::command::Command;
use crate::kv::error::{BadKey, KvCause, KvError};
use crate::kv::model::{Expect, KEY_LIMIT, Operation, Put, Txn, VALUE_LIMIT};

/// The limits of one handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvLimits {
    /// The largest value in bytes, and the most that a transaction's keys and values may hold together.
    pub value_bytes: usize,
    /// The most conditions and steps of a transaction.
    pub txn_steps: usize,
}

impl Default for KvLimits {
    fn default() -> Self {
        Self { value_bytes: VALUE_LIMIT, txn_steps: 1024 }
    }
}

impl KvLimits {
    /// Nothing but the rules that hold whatever the limits of a handle are.
    pub(crate) const NONE: Self = Self { value_bytes: usize::MAX, txn_steps: usize::MAX };

    /// Whether the map may be told so.
    pub(crate) fn check(&self, command: &Command) -> Result<(), KvError> {
        match command {
            Command::Put(Put { key, value, expect, .. }) => self.check_write(key, value, expect),
            Command::PutFor { key, value, expect, ttl } => {
                check_ttl(*ttl)?;
                self.check_write(key, value, expect)
            }
            Command::Delete { key, expect } => self.check_write(key, b"", expect),
            Command::Txn(txn) => self.check_txn(txn),
            Command::Grant { ttl } => check_ttl(*ttl),
            Command::KeepAlive(_) | Command::Revoke(_) => Ok(()),
        }
    }

    /// A key has 1 to 1,024 bytes without control characters.
    pub(crate) fn check_key(&self, key: &str) -> Result<(), KvError> {
        let bad = if key.is_empty() {
            BadKey::Empty
        } else if key.len() > KEY_LIMIT {
            BadKey::TooLong { size: key.len() }
        } else if key.chars().any(char::is_control) {
            BadKey::ControlCharacter
        } else {
            return Ok(());
        };
        Err(KvError::not_executed(KvCause::BadKey(bad)))
    }

    pub(super) fn check_write(&self, key: &str, value: &[u8], expect: &Expect) -> Result<(), KvError> {
        self.check_key(key)?;
        self.check_size(value.len())?;
        self.check_size(expected(expect))
    }

    fn check_txn(&self, txn: &Txn) -> Result<(), KvError> {
        let mut size = 0;
        for compare in &txn.compare {
            self.check_key(&compare.key)?;
            size += compare.key.len() + expected(&compare.expect);
        }
        for operation in txn.then.iter().chain(&txn.otherwise) {
            let (key, value) = match operation {
                Operation::Put { key, value, .. } => (key, value.len()),
                Operation::Delete { key } | Operation::Get { key } => (key, 0),
            };
            self.check_key(key)?;
            size += key.len() + value;
        }
        self.check_size(size)?;
        let steps = txn.compare.len() + txn.then.len() + txn.otherwise.len();
        if steps > self.txn_steps {
            return Err(KvError::not_executed(KvCause::TooManySteps { steps, limit: self.txn_steps }));
        }
        Ok(())
    }

    fn check_size(&self, size: usize) -> Result<(), KvError> {
        if size > self.value_bytes {
            return Err(KvError::not_executed(KvCause::TooLarge { size, limit: self.value_bytes }));
        }
        Ok(())
    }
}

/// What has no time at all would end only when something else happens.
fn check_ttl(ttl: Duration) -> Result<(), KvError> {
    if ttl.is_zero() { Err(KvError::not_executed(KvCause::ZeroTtl)) } else { Ok(()) }
}

fn expected(expect: &Expect) -> usize {
    match expect {
        Expect::Value(value) => value.len(),
        Expect::Any | Expect::Absent | Expect::Index(_) => 0,
    }
}
