//! Limits concurrent handshakes, in total and for each address. Some capacity is reserved for addresses that members used before.
//!
//! An address counts once its stranger has shown that it receives there: whoever writes from another's address takes nothing from it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;

/// How many addresses of members are kept in mind.
const KNOWN_MAX: usize = 1 << 12;

/// The places.
pub(crate) struct HandshakeLimiter {
    state: Mutex<State>,
    places: usize,
}

#[derive(Default)]
struct State {
    taken: usize,
    /// Of those, how many each address has that was shown.
    shown: BTreeMap<IpAddr, usize>,
    known: BTreeSet<IpAddr>,
}

/// A stranger's place, until it is dropped.
pub(crate) struct HandshakePermit {
    limiter: Arc<HandshakeLimiter>,
    shown: Option<IpAddr>,
}

impl HandshakeLimiter {
    pub(crate) fn new(places: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), places })
    }

    /// Keeps in mind that a member was at this address.
    pub(crate) fn know(&self, address: SocketAddr) {
        let mut state = self.state.lock();
        if state.known.len() >= KNOWN_MAX {
            state.known.pop_first();
        }
        state.known.insert(site(address));
    }

    /// Whether strangers have to show their address first.
    pub(crate) fn is_crowded(&self) -> bool {
        self.state.lock().taken >= self.places.div_ceil(2)
    }

    /// A place for a stranger, who has shown this address or none; `None` when there is none for it.
    pub(crate) fn enter(self: &Arc<Self>, shown: Option<SocketAddr>) -> Option<HandshakePermit> {
        let shown = shown.map(site);
        let mut state = self.state.lock();
        let kept = if shown.is_some_and(|site| state.known.contains(&site)) { 0 } else { self.places / 8 };
        if state.taken + kept >= self.places {
            return None;
        }
        if let Some(site) = shown {
            let share = (self.places / 4).max(1);
            let taken = state.shown.entry(site).or_default();
            if *taken >= share {
                return None;
            }
            *taken += 1;
        }
        state.taken += 1;
        drop(state);
        Some(HandshakePermit { limiter: self.clone(), shown })
    }
}

/// What one machine can choose its addresses from, as one: of IPv6, the network of 64 bits (RFC 4291 §2.5.1).
fn site(address: SocketAddr) -> IpAddr {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => IpAddr::V4(ip),
        IpAddr::V6(ip) => IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64)),
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut state = self.limiter.state.lock();
        state.taken -= 1;
        let Some(site) = self.shown else { return };
        if let Some(taken) = state.shown.get_mut(&site) {
            *taken -= 1;
            if *taken == 0 {
                state.shown.remove(&site);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ip: &str) -> Option<SocketAddr> {
        Some(SocketAddr::new(ip.parse().expect("an address"), 1))
    }

    /// As many places as these strangers get.
    fn fill(
        limiter: &Arc<HandshakeLimiter>,
        shown: impl Iterator<Item = Option<SocketAddr>>,
    ) -> Vec<HandshakePermit> {
        shown.map_while(|shown| limiter.enter(shown)).collect()
    }

    #[test]
    fn one_address_has_a_share_and_another_gets_in() {
        let limiter = HandshakeLimiter::new(64);
        let held = fill(&limiter, std::iter::repeat(at("192.0.2.1")));
        assert_eq!(held.len(), 16);
        assert!(limiter.enter(at("::ffff:192.0.2.1")).is_none(), "the same one");
        assert_eq!(
            fill(&limiter, (0..99).map(|host| at(&format!("2001:db8::{host}")))).len(),
            16,
            "one network"
        );
        assert!(limiter.enter(at("192.0.2.2")).is_some());
        drop(held);
        assert!(limiter.enter(at("192.0.2.1")).is_some());
        let state = limiter.state.lock();
        assert_eq!((state.taken, state.shown.len()), (0, 0), "nothing is left of them");
    }

    #[test]
    fn whoever_writes_from_the_address_of_another_takes_no_share_of_it() {
        let limiter = HandshakeLimiter::new(64);
        let _held: Vec<_> = (0..32).map(|_| limiter.enter(None)).collect();
        assert!(limiter.is_crowded());
        assert!(limiter.enter(at("192.0.2.1")).is_some());
    }

    #[test]
    fn some_room_is_kept_for_where_members_were() {
        let limiter = HandshakeLimiter::new(64);
        limiter.know(at("192.0.2.1").expect("one"));
        let held = fill(&limiter, (1..99).map(|host| at(&format!("198.51.100.{host}"))));
        assert_eq!(held.len(), 56);
        assert!(limiter.enter(None).is_none());
        assert_eq!(fill(&limiter, std::iter::repeat(at("192.0.2.1"))).len(), 8);
    }

    #[test]
    fn a_narrow_one_lets_somebody_in() {
        let limiter = HandshakeLimiter::new(1);
        let held = limiter.enter(at("192.0.2.1"));
        assert!(held.is_some() && limiter.enter(at("192.0.2.2")).is_none());
    }
}
