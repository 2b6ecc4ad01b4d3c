//! Counts how much of a budget each caller and each address holds. It stores nothing on disk.
//!
//! Shares apply once the budget is half used. A share is a part of the rest, so some stays free when many clients take theirs.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_wire::address::stable_hash;

/// A caller gets one of so many parts of what is free.
const PARTS: u64 = 16;
/// An address gets as much as so many callers.
const CALLERS_PER_ADDRESS: u64 = 4;

/// Names the shares of an HTTP client by hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct CallerShare {
    pub caller: u64,
    /// Without it, a host of release 0.4.0 applies shares only to strict kinds.
    pub is_of_strict_route: bool,
    /// Hosts count only callers.
    #[serde(skip)]
    address: Option<u64>,
    /// The client has chosen the caller's name, so it can make any number of callers.
    #[serde(skip)]
    is_unverified: bool,
}

/// The counts of one budget. Clones are the same.
#[derive(Clone, Default)]
pub struct ShareCounter(pub Arc<Mutex<ShareCounts>>);

#[derive(Default)]
pub struct ShareCounts {
    pub total: u64,
    /// Has no zeros.
    pub by_hash: BTreeMap<u64, u64>,
    /// A caller's share at the last admission.
    share: u64,
}

/// An amount that counts for its owner until it is dropped.
pub struct ShareCharge {
    counter: ShareCounter,
    pub owner: CallerShare,
    amount: AtomicU64,
}

/// The address under which limits count a client. One IPv6 client has a whole /64.
#[must_use]
pub fn counted_address(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

impl CallerShare {
    /// That of a caller at any address.
    #[must_use]
    pub const fn of(caller: &str) -> Self {
        Self::of_hash(stable_hash(caller.as_bytes()))
    }

    pub(crate) const fn of_hash(caller: u64) -> Self {
        Self { caller, is_of_strict_route: false, address: None, is_unverified: false }
    }

    /// All anonymous clients of an address are one caller.
    #[must_use]
    pub fn at(address: IpAddr, caller: Option<&str>) -> Self {
        let address = counted_address(address).to_string();
        Self { address: Some(!stable_hash(address.as_bytes())), ..Self::of(caller.unwrap_or(&address)) }
    }

    /// That of an anonymous client with a name that nothing has checked. It gets nothing once its address has its share.
    #[doc(hidden)]
    #[must_use]
    pub fn unverified(address: IpAddr, name: &str) -> Self {
        let caller = format!("{}\n{name}", counted_address(address));
        Self { is_unverified: true, ..Self::at(address, Some(&caller)) }
    }
}

impl ShareCounter {
    /// Takes one of `budget` places, unless its owner would be above a share.
    #[must_use]
    pub fn enter(&self, owner: CallerShare, budget: usize) -> Option<ShareCharge> {
        let (charge, used) = (self.charge(owner, 0), self.0.lock().total + 1);
        charge.admits(1, used, budget as u64).then_some(charge)
    }

    /// Counts `amount` for its owner, whatever its share is.
    #[doc(hidden)]
    #[must_use]
    pub fn charge(&self, owner: CallerShare, amount: u64) -> ShareCharge {
        let charge = ShareCharge { counter: self.clone(), owner, amount: AtomicU64::new(0) };
        charge.set(amount);
        charge
    }
}

impl ShareCharge {
    /// Raises it to at least `amount`, unless its owner would be above a share. A verified caller always gets its first unit.
    #[doc(hidden)]
    pub fn admits(&self, amount: u64, used: u64, budget: u64) -> bool {
        let (free, before) = (budget.saturating_sub(used), self.amount.load(Ordering::Relaxed));
        let (share, applies) = (free.min(budget / 2) / PARTS, free < budget / 2);
        if applies || amount > before {
            self.counter.0.lock().share = share;
            self.set(amount.max(before));
        }
        let is_refused = applies && self.is_above(share);
        if is_refused {
            self.set(before);
        }
        !is_refused
    }

    /// Whether its caller has more than `most`, or its address more than its share.
    pub fn is_above(&self, most: u64) -> bool {
        let counts = self.counter.0.lock();
        let (own, of_address) =
            (counts.of(self.owner.caller), self.owner.address.map_or(0, |it| counts.of(it)));
        let is_exempt = own <= 1 && !self.owner.is_unverified;
        !is_exempt && (own > most.max(1) || of_address > CALLERS_PER_ADDRESS * counts.share)
    }

    pub fn set(&self, amount: u64) {
        if self.amount.load(Ordering::Relaxed) != amount {
            let mut counts = self.counter.0.lock();
            counts.change(self.owner, self.amount.swap(amount, Ordering::Relaxed), amount);
        }
    }
}

impl Drop for ShareCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl ShareCounts {
    pub fn of(&self, hash: u64) -> u64 {
        self.by_hash.get(&hash).copied().unwrap_or(0)
    }

    /// A caller counts for its address with at most one share, so that it cannot use up that of its neighbours.
    pub fn change(&mut self, owner: CallerShare, old: u64, new: u64) {
        self.total = self.total + new - old;
        self.replace(owner.caller, old, new);
        let Some(address) = owner.address else { return };
        // `pair` has the caller's amount at this address, and `!pair` the part of it that counts there.
        let pair = owner.caller.rotate_left(1) ^ address;
        let (before, counted) = (self.of(!pair), self.replace(pair, old, new).min(self.share));
        self.replace(!pair, before, counted);
        self.replace(address, before, counted);
    }

    fn replace(&mut self, hash: u64, old: u64, new: u64) -> u64 {
        let sum = (self.by_hash.remove(&hash).unwrap_or(0) + new).saturating_sub(old);
        if sum > 0 {
            self.by_hash.insert(hash, sum);
        }
        sum
    }
}
