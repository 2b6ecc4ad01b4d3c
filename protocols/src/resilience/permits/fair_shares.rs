//! [`FairShares`]: divides the permits of one host among types of work, and within each type among keys.
//!
//! A free permit goes to the type that holds the fewest, and there to the key that holds the fewest. This is max-min fairness.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::fair_queue::FairQueue;

/// Permits, and the waiters `W` for them. A key without a permit gets one above the maximum, until its type has used up its reserve.
#[derive(Debug)]
pub struct FairShares<W> {
    permits_max: u64,
    reserve: u64,
    held: u64,
    tickets: u64,
    types: Vec<TypeShare<W>>,
}

/// A place among the waiters, and later a permit. Give it back with [`FairShares::release`].
#[derive(Debug)]
pub struct ShareTicket {
    type_index: usize,
    key: Arc<str>,
    number: u64,
}

#[derive(Debug)]
struct TypeShare<W> {
    name: Box<str>,
    held: u64,
    keys: BTreeMap<Arc<str>, KeyShare<W>>,
    queue: FairQueue<Arc<str>>,
}

#[derive(Debug)]
struct KeyShare<W> {
    held: u64,
    waiting: BTreeMap<u64, W>,
}

impl<W> FairShares<W> {
    /// Each type may hold `reserve` permits more than `permits_max`.
    #[must_use]
    pub const fn new(permits_max: u64, reserve: u64) -> Self {
        Self { permits_max, reserve, held: 0, tickets: 0, types: Vec::new() }
    }

    /// The number of permits that are held.
    #[must_use]
    pub const fn held(&self) -> u64 {
        self.held
    }

    /// Takes a permit if there is one for this key, and otherwise queues the waiter.
    pub fn request(&mut self, name: &str, key: Arc<str>, waiter: impl FnOnce() -> W) -> ShareTicket {
        let ticket = self.ticket(name, key);
        let held = self.types[ticket.type_index].keys.get(&ticket.key).map_or(0, |share| share.held);
        if self.admits(&self.types[ticket.type_index], held) {
            self.add_permit(&ticket);
        } else {
            self.types[ticket.type_index]
                .change(&ticket.key, |share| _ = share.waiting.insert(ticket.number, waiter()));
        }
        ticket
    }

    /// Takes a permit even above all limits, for work that is running already.
    pub fn force(&mut self, name: &str, key: Arc<str>) -> ShareTicket {
        let ticket = self.ticket(name, key);
        self.add_permit(&ticket);
        ticket
    }

    /// The ticket's waiter, and the number of waiters of its key. `None` once the ticket has a permit.
    pub fn waiter(&mut self, ticket: &ShareTicket) -> Option<(&mut W, usize)> {
        let waiting = &mut self.types[ticket.type_index].keys.get_mut(&ticket.key)?.waiting;
        let count = waiting.len();
        Some((waiting.get_mut(&ticket.number)?, count))
    }

    /// The first waiter of each key, with the name of its type.
    pub fn first_waiters(&self) -> impl Iterator<Item = (&str, &W)> {
        self.types.iter().flat_map(|it| {
            it.keys.values().filter_map(|share| Some((&*it.name, share.waiting.first_key_value()?.1)))
        })
    }

    /// Gives back a permit or a place. Call it once for each ticket, and then call [`FairShares::grant_next`].
    pub fn release(&mut self, ticket: &ShareTicket) {
        let of_type = &mut self.types[ticket.type_index];
        let released = of_type.change(&ticket.key, |share| {
            let released = u64::from(share.waiting.remove(&ticket.number).is_none());
            share.held -= released;
            released
        });
        of_type.held -= released;
        self.held -= released;
    }

    /// Gives a permit to the waiter whose turn it is, if there is one for it.
    pub fn grant_next(&mut self) -> Option<W> {
        let may_take = |it: &TypeShare<W>| it.queue.fewest_held().is_some_and(|held| self.admits(it, held));
        let candidates = self.types.iter().enumerate().filter(|(_, it)| may_take(it));
        let (index, _) = candidates.min_by_key(|(_, it)| it.held)?;
        let of_type = &mut self.types[index];
        let key = of_type.queue.pop()?;
        let (_, waiter) = of_type.change(&key, |share| {
            share.held += 1;
            share.waiting.pop_first().expect("a key in the queue has a waiter")
        });
        of_type.held += 1;
        self.held += 1;
        Some(waiter)
    }

    const fn admits(&self, of_type: &TypeShare<W>, held_by_key: u64) -> bool {
        self.held < self.permits_max || (held_by_key == 0 && of_type.held < self.permits_max + self.reserve)
    }

    fn ticket(&mut self, name: &str, key: Arc<str>) -> ShareTicket {
        let type_index = self.types.iter().position(|it| *it.name == *name).unwrap_or_else(|| {
            let (keys, queue) = (BTreeMap::new(), FairQueue::new());
            self.types.push(TypeShare { name: name.into(), held: 0, keys, queue });
            self.types.len() - 1
        });
        self.tickets += 1;
        ShareTicket { type_index, key, number: self.tickets }
    }

    fn add_permit(&mut self, ticket: &ShareTicket) {
        let of_type = &mut self.types[ticket.type_index];
        of_type.change(&ticket.key, |share| share.held += 1);
        of_type.held += 1;
        self.held += 1;
    }
}

impl<W> TypeShare<W> {
    /// Changes a key's share, and then its rank in the queue.
    fn change<T>(&mut self, key: &Arc<str>, change: impl FnOnce(&mut KeyShare<W>) -> T) -> T {
        let share = self.keys.entry(key.clone()).or_insert(KeyShare { held: 0, waiting: BTreeMap::new() });
        let result = change(share);
        if share.waiting.is_empty() {
            self.queue.remove(key);
            if share.held == 0 {
                self.keys.remove(key);
            }
        } else {
            self.queue.set(key, share.held);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(shares: &mut FairShares<String>, name: &str, key: &str, count: usize) -> Vec<ShareTicket> {
        (0..count).map(|n| shares.request(name, key.into(), || format!("{name} {key} {n}"))).collect()
    }

    fn granted(shares: &mut FairShares<String>, tickets: &[ShareTicket]) -> usize {
        tickets.iter().filter(|ticket| shares.waiter(ticket).is_none()).count()
    }

    #[test]
    fn a_key_or_type_without_a_permit_gets_one_from_the_reserve() {
        let mut shares = FairShares::new(4, 2);
        let expected =
            [("hook", "a", 4), ("hook", "b", 1), ("hook", "c", 1), ("hook", "d", 0), ("pay", "a", 1)];
        for (name, key, count) in expected {
            let tickets = request(&mut shares, name, key, 9);
            assert_eq!(granted(&mut shares, &tickets), count, "{name} {key}");
        }
    }

    #[test]
    fn free_permits_go_to_the_type_and_key_with_the_fewest() {
        let mut shares = FairShares::new(9, 9);
        let first = request(&mut shares, "hook", "a", 20);
        request(&mut shares, "hook", "b", 9);
        request(&mut shares, "pay", "a", 9);
        let mut order = Vec::new();
        for ticket in &first[..8] {
            shares.release(ticket);
            order.extend(shares.grant_next());
        }
        assert_eq!(order, ["pay a 1", "pay a 2", "pay a 3", "hook b 1", "hook a 9", "hook b 2"]);
    }

    #[test]
    fn nothing_is_left_after_all_tickets_are_released() {
        let mut shares = FairShares::new(2, 1);
        let mut tickets = request(&mut shares, "hook", "a", 5);
        tickets.extend(request(&mut shares, "hook", "b", 5));
        tickets.push(shares.force("hook", "a".into()));
        for ticket in tickets.iter().rev() {
            shares.release(ticket);
            while shares.grant_next().is_some() {}
        }
        assert_eq!((shares.held(), shares.types[0].keys.len()), (0, 0));
    }
}
