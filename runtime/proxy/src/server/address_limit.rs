//! Counts the open connections of each client address over all workers, so that one client cannot take them all.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use synod::internal::actors::actor::counted_address;

use crate::settings::ProxySettings;

/// It has at most one entry for each open connection. Clones are the same.
#[derive(Clone, Default)]
pub(super) struct AddressLimit(Arc<Mutex<HashMap<IpAddr, usize>>>);

/// Counts as one connection until it is dropped. `None` if the address has no limit.
pub(super) struct AddressPermit(Option<(AddressLimit, IpAddr)>);

impl AddressLimit {
    /// `None` at the limit. A trusted proxy has none, because it carries many clients.
    pub(super) fn admit(&self, peer: IpAddr, settings: &ProxySettings) -> Option<AddressPermit> {
        let most = settings.connections_per_address_max;
        if most == 0 || settings.trusted_proxies.contains(peer) {
            return Some(AddressPermit(None));
        }
        let (address, mut counts) = (counted_address(peer), self.0.lock());
        let count = counts.entry(address).or_default();
        if *count >= most {
            return None;
        }
        *count += 1;
        Some(AddressPermit(Some((self.clone(), address))))
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        let Some((limit, address)) = &self.0 else { return };
        if let Entry::Occupied(mut count) = limit.0.lock().entry(*address) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}
