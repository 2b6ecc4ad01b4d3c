//! [`CalleeTable`]: the state of all clients of a node, and its part of the node's status.
//!
//! Clients with the same name, kind and policy share one entry, so a handler may create its client for each request.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod::Node;
use synod::internal::wire::address::stable_hash;
use synod::node::Problem;
use synod::protocols::prng::Prng;
use synod::protocols::resilience::{BreakerConfig, BreakerState};
use synod::services::Service;

use crate::calls::attempts::Callee;
use crate::calls::error::ClientError;
use crate::calls::metrics::CallFamilies;
use crate::calls::policy::Policy;
use crate::calls::pool::{InstancePool, Reach};
use crate::calls::pool_sources::PoolSources;
use crate::calls::protection::Protection;

/// Maximum number of entries without a scope. It also bounds the labels of the metrics.
const MAX_CALLEES: usize = 1_024;
const MAX_NAME_BYTES: usize = 256;
/// Maximum number of callees in the node's problems, and in its status.
const MAX_REPORTED: usize = 32;

#[derive(Default)]
pub(super) struct CalleeTable(Mutex<State>);

#[derive(Default)]
struct State {
    /// Registered with the first entry. Two threads may each add a table to the node, but only the first gets entries.
    families: Option<CallFamilies>,
    by_name: BTreeMap<Arc<str>, Vec<CalleeEntry>>,
    lookups: u64,
}

struct CalleeEntry {
    reach: Option<Reach>,
    callee: Arc<Callee>,
    last_lookup: u64,
}

impl CalleeTable {
    /// Finds or creates the state of a client. `reach` is `None` for a dependency.
    pub(super) fn callee(
        node: &Node,
        name: &str,
        reach: Option<Reach>,
        mut policy: Policy,
    ) -> Result<Arc<Callee>, ClientError> {
        let is_unsafe = |letter: char| letter.is_control() || matches!(letter, '"' | '\\');
        if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(is_unsafe) {
            return Err(ClientError::Name);
        }
        policy.breaker.get_or_insert_with(|| reach.map(|_| BreakerConfig::for_outages()).unwrap_or_default());
        let table = node.service::<Self>().unwrap_or_else(|| {
            node.add_service(Arc::new(Self::default()));
            node.service().expect("a node keeps its services")
        });
        let mut state = table.0.lock();
        state.lookups += 1;
        let lookups = state.lookups;
        let mut same_name = state.by_name.get_mut(name).into_iter().flatten();
        if let Some(entry) = same_name.find(|it| it.reach == reach && it.callee.protection.policy == policy) {
            entry.last_lookup = lookups;
            return Ok(entry.callee.clone());
        }
        let sources = reach.map(|_| PoolSources::of(node)).transpose()?;
        state.make_room(&policy)?;
        let metrics = state.families.get_or_insert_with(|| CallFamilies::register(node.metrics())).of(name);
        let mut rng = Prng::fork(node.env().seed ^ stable_hash(name.as_bytes()), lookups);
        let clock = node.env().clock.clone();
        let protection = Arc::new(Protection::new(name.into(), policy, metrics, clock, rng.next_u64()));
        let pool = sources
            .zip(reach)
            .map(|(from, reach)| InstancePool::new(from, protection.clone(), reach, rng.next_u64()));
        let (name, callee) = (protection.callee.clone(), Arc::new(Callee { protection, pool }));
        state.by_name.entry(name).or_default().push(CalleeEntry {
            reach,
            callee: callee.clone(),
            last_lookup: lookups,
        });
        Ok(callee)
    }

    fn all(&self) -> Vec<Arc<Callee>> {
        self.0.lock().by_name.values().flatten().map(|entry| entry.callee.clone()).collect()
    }
}

impl State {
    /// Entries with a scope and those without are counted apart.
    fn make_room(&mut self, policy: &Policy) -> Result<(), ClientError> {
        let is_full = self.entries_like(policy).count() >= MAX_CALLEES;
        if is_full && self.remove_one_unused(policy).is_none() && policy.scope.is_none() {
            return Err(ClientError::TooMany(MAX_CALLEES));
        }
        Ok(())
    }

    fn entries_like(&self, policy: &Policy) -> impl Iterator<Item = &CalleeEntry> {
        let all = self.by_name.values().flatten();
        all.filter(|entry| entry.callee.protection.policy.scope.is_some() == policy.scope.is_some())
    }

    /// Removes the entry without a client that was looked up longest ago.
    fn remove_one_unused(&mut self, policy: &Policy) -> Option<()> {
        let unused = self.entries_like(policy).filter(|entry| Arc::strong_count(&entry.callee) == 1);
        let oldest = unused.min_by_key(|entry| entry.last_lookup)?;
        let (name, last_lookup) = (oldest.callee.protection.callee.clone(), oldest.last_lookup);
        let same_name = self.by_name.get_mut(&name)?;
        same_name.retain(|entry| entry.last_lookup != last_lookup);
        if same_name.is_empty() {
            self.by_name.remove(&name);
            self.families.as_ref()?.remove(&name);
        }
        Some(())
    }
}

impl Service for CalleeTable {
    /// A half-open breaker without calls is no problem: the callee may be well, and the next call will show it.
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let states = self.all().into_iter().map(|callee| callee.protection.explain());
        let troubled = states.filter(|it| match it.breaker {
            BreakerState::Open(_) => true,
            breaker => breaker == BreakerState::HalfOpen && it.in_progress > 0,
        });
        let texts = troubled
            .map(|it| format!("the circuit breaker for {} is {}: check that callee", it.callee, it.breaker));
        Box::pin(ready(texts.take(MAX_REPORTED).map(|text| Problem::new("calls", text)).collect()))
    }

    /// It names no instance, because every client may read it.
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let all = self.all();
        let troubled = all.iter().filter_map(|callee| {
            let (state, ejected) = (callee.protection.explain(), callee.pool.as_ref().map_or(0, InstancePool::ejected));
            (state.breaker != BreakerState::Closed || ejected > 0)
                .then(|| json!({ "callee": state.callee, "breaker": state.breaker.to_string(), "ejected": ejected }))
        });
        let status =
            json!({ "clients": all.len(), "failing": troubled.take(MAX_REPORTED).collect::<Vec<_>>() });
        Box::pin(ready((!all.is_empty()).then_some(("calls", status))))
    }
}
