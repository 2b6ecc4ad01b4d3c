//! The sessions of one transport by name. Calls nobody.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::handle::Session;
use super::resume::SessionName;
use crate::peer::PeerName;

/// The table.
#[derive(Default)]
pub(crate) struct Sessions {
    by_name: Mutex<BTreeMap<PeerName, Arc<Session>>>,
    /// The latest that there was with each name, ended or not.
    latest: Mutex<BTreeMap<PeerName, SessionName>>,
}

impl Sessions {
    /// The session with a name, closed or not.
    pub(crate) fn find(&self, name: &PeerName) -> Option<Arc<Session>> {
        self.by_name.lock().get(name).cloned()
    }

    /// The session with a name, unless this end has closed it.
    pub(crate) fn living(&self, name: &PeerName) -> Option<Arc<Session>> {
        self.find(name).filter(|session| session.closed_by_us().is_none())
    }

    /// All sessions, by name.
    pub(crate) fn all(&self) -> Vec<Arc<Session>> {
        self.by_name.lock().values().cloned().collect()
    }

    /// The latest session that there was with a name.
    pub(crate) fn latest(&self, name: &PeerName) -> SessionName {
        let latest = self.latest.lock();
        latest.get(name).copied().unwrap_or_default()
    }

    /// Enters a session; the one before it has been taken out.
    pub(crate) fn enter(&self, session: &Arc<Session>) {
        {
            let mut latest = self.latest.lock();
            let latest = latest.entry(session.name_of_peer().clone()).or_default();
            *latest = session.name().max(*latest);
        }
        self.by_name.lock().insert(session.name_of_peer().clone(), session.clone());
    }

    /// Takes a session out that has ended.
    pub(crate) fn remove(&self, session: &Session) {
        let mut by_name = self.by_name.lock();
        let name = session.name_of_peer();
        if by_name.get(name).is_some_and(|found| found.id() == session.id()) {
            by_name.remove(name);
        }
    }
}
