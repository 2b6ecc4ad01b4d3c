//! The client and the database of a command, and the checks of its keys.

use bytes::Bytes;
use synod_http::internal::{Caller, Need, key};

use crate::interpreters::Interpreters;
use crate::protocol::refusal::Refusal;

/// On whose behalf commands run, and where.
#[derive(Clone, Debug)]
pub(crate) struct Scope {
    /// Who asks.
    pub(crate) caller: Caller,
    /// The group whose map it is; `None` for the first map.
    pub(crate) group: Option<String>,
    /// Where its scripts run.
    pub(crate) interpreters: Interpreters,
}

impl Scope {
    /// Refuses what the caller has no right to in this database.
    pub(crate) fn check(&self, need: Need<'_>) -> Result<(), Refusal> {
        Ok(self.caller.check(self.group.as_deref(), need)?)
    }

    /// A key that the caller may read.
    pub(crate) fn readable<'a>(&self, key: &'a Bytes) -> Result<&'a str, Refusal> {
        let key = text(key)?;
        self.check(Need::Read(key))?;
        Ok(key)
    }

    /// A key that the caller may write.
    pub(crate) fn writable<'a>(&self, key: &'a Bytes) -> Result<&'a str, Refusal> {
        let key = text(key)?;
        key::check_writable(key)?;
        self.check(Need::Write(key))?;
        Ok(key)
    }
}

/// A key as the map has it: text, with the map's rules.
fn text(key: &Bytes) -> Result<&str, Refusal> {
    let key = std::str::from_utf8(key).map_err(|_| Refusal::of("ERR bad key: it is not UTF-8"))?;
    key::check(key)?;
    Ok(key)
}
