//! The wait-for graph of one process: which actor or load of a cache waits for which other one. A cycle in it is a deadlock.
//!
//! It sees a wait only in the task of its actor or loader. Other tasks and other nodes are not part of it.

use std::cell::RefCell;
use std::collections::HashMap;
use std::future::poll_fn;
use std::iter::successors;
use std::pin::pin;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::actor_instances::has_spare;

thread_local! {
    /// The actor or load that this thread polls.
    static CURRENT: RefCell<Option<Arc<Waiter>>> = const { RefCell::new(None) };
}

/// Maximum number of waits that are recorded for one waiter, and of waiters that a search visits.
const WAITS_MAX: usize = 256;

/// An actor with an `async fn`, or the load of one key. The default is a load.
#[derive(Default)]
pub struct Waiter {
    actor: Option<ActorLabel>,
    /// In the order of their numbers.
    edges: Mutex<Vec<WaitEdge>>,
}

/// What a waiter waits for.
#[derive(Clone)]
pub(crate) enum WaitTarget {
    Waiter(Arc<Waiter>),
    /// A transient entity, which may start only after the wait has begun.
    Entity(Arc<str>),
}

/// One wait. Dropping it removes it from the graph.
pub struct RecordedWait {
    from: Arc<Waiter>,
    number: u64,
}

/// The transient entities of a node that can wait, by name.
#[derive(Default)]
pub struct EntityWaiters(Mutex<HashMap<Arc<str>, Weak<Waiter>>>);

/// Restores the thread's previous waiter.
pub(crate) struct WaiterGuard(Option<Arc<Waiter>>);

/// A loader would wait for its own result.
#[derive(Debug, thiserror::Error)]
#[error("a loader reads its own key, so it would wait for itself; the cycle is: {0}")]
pub struct LoadCycle(String);

struct ActorLabel {
    name: Option<Arc<str>>,
    type_name: &'static str,
}

#[derive(Clone)]
struct WaitEdge {
    /// Unique among the present edges of its waiter.
    number: u64,
    target: WaitTarget,
    /// The id of the message, or the type of the loaded value.
    subject: &'static str,
}

/// A waiter that a search has reached.
struct Reached {
    waiter: Arc<Waiter>,
    edge: WaitEdge,
    /// The position of the waiter whose edge this is.
    previous: Option<usize>,
}

impl Waiter {
    pub(crate) fn actor(name: Option<Arc<str>>, type_name: &'static str) -> Arc<Self> {
        Arc::new(Self { actor: Some(ActorLabel { name, type_name }), edges: Mutex::default() })
    }

    /// The waiter whose code this thread runs. An actor counts only during an `async fn`, which holds its spare.
    #[inline]
    pub(crate) fn current() -> Option<Arc<Self>> {
        let current = CURRENT.try_with(|current| current.borrow().clone()).ok()?;
        current.filter(|it| it.actor.is_none() || !has_spare())
    }

    /// Makes it the thread's waiter. Do not hold the guard across an `await`.
    pub(crate) fn enter(self: Arc<Self>) -> WaiterGuard {
        WaiterGuard(CURRENT.replace(Some(self)))
    }

    /// Counts the waits of `work` as those of this waiter.
    pub async fn around<F: Future>(self: Arc<Self>, work: F) -> F::Output {
        let mut work = pin!(work);
        poll_fn(|task| {
            let _entered = self.clone().enter();
            work.as_mut().poll(task)
        })
        .await
    }

    /// Records a wait, unless this waiter has too many.
    pub(crate) fn wait_for(
        self: Arc<Self>,
        target: WaitTarget,
        subject: &'static str,
    ) -> Option<RecordedWait> {
        let mut edges = self.edges.lock();
        if edges.len() >= WAITS_MAX {
            return None;
        }
        let number = edges.last().map_or(0, |last| last.number + 1);
        edges.push(WaitEdge { number, target, subject });
        drop(edges);
        Some(RecordedWait { from: self, number })
    }

    /// Records that the thread's waiter needs this load of a value of the type `value_type`.
    ///
    /// It refuses only a cycle of loads. An actor's part of a cycle may be an answer that is already on its way.
    pub fn join_load(self: &Arc<Self>, value_type: &'static str) -> Result<Option<RecordedWait>, LoadCycle> {
        let target = || WaitTarget::Waiter(self.clone());
        let Some(wait) = Self::current().and_then(|it| it.wait_for(target(), value_type)) else {
            return Ok(None);
        };
        let cycle = wait.cycle_through(&|target| match target {
            WaitTarget::Waiter(waiter) if waiter.actor.is_none() => Some(waiter.clone()),
            WaitTarget::Waiter(_) | WaitTarget::Entity(_) => None,
        });
        match cycle {
            Some(cycle) => Err(LoadCycle(cycle)),
            None => Ok(Some(wait)),
        }
    }
}

impl RecordedWait {
    /// The id of the message, or the type of the loaded value.
    pub(crate) fn subject(&self) -> &'static str {
        self.edge().subject
    }

    /// Describes the cycle that this wait is part of.
    pub(crate) fn cycle(&self, entities: &EntityWaiters) -> Option<String> {
        self.cycle_through(&|target| match target {
            WaitTarget::Waiter(waiter) => Some(waiter.clone()),
            WaitTarget::Entity(name) => entities.0.lock().get(name)?.upgrade(),
        })
    }

    fn edge(&self) -> WaitEdge {
        let edges = self.from.edges.lock();
        edges
            .iter()
            .find(|edge| edge.number == self.number)
            .expect("an edge lasts as long as its wait")
            .clone()
    }

    /// A breadth-first search among the targets that `resolve` finds.
    fn cycle_through(&self, resolve: &dyn Fn(&WaitTarget) -> Option<Arc<Waiter>>) -> Option<String> {
        let edge = self.edge();
        let first = Reached { waiter: resolve(&edge.target)?, edge, previous: None };
        let mut reached = vec![first];
        for position in 0..WAITS_MAX {
            let waiter = reached.get(position)?.waiter.clone();
            if Arc::ptr_eq(&waiter, &self.from) {
                return Some(describe(&reached, position));
            }
            let edges = waiter.edges.lock().clone();
            for edge in edges {
                if reached.len() < WAITS_MAX
                    && let Some(waiter) = resolve(&edge.target)
                    && !reached.iter().any(|it| Arc::ptr_eq(&it.waiter, &waiter))
                {
                    reached.push(Reached { waiter, edge, previous: Some(position) });
                }
            }
        }
        None
    }
}

impl Drop for RecordedWait {
    fn drop(&mut self) {
        self.from.edges.lock().retain(|edge| edge.number != self.number);
    }
}

impl EntityWaiters {
    pub fn insert(&self, name: Arc<str>, waiter: &Arc<Waiter>) {
        let mut all = self.0.lock();
        // Before the table grows, so that entities that have ended do not add up.
        if all.len() == all.capacity() {
            all.retain(|_, waiter| waiter.strong_count() > 0);
            let living = all.len();
            all.reserve(living);
        }
        all.insert(name, Arc::downgrade(waiter));
    }
}

impl Drop for WaiterGuard {
    fn drop(&mut self) {
        CURRENT.replace(self.0.take());
    }
}

impl Reached {
    fn name(&self) -> String {
        match (&self.edge.target, &self.waiter.actor) {
            (WaitTarget::Entity(name), _) => name.to_string(),
            (WaitTarget::Waiter(_), Some(actor)) => {
                actor.name.as_deref().unwrap_or(actor.type_name).to_owned()
            }
            (WaitTarget::Waiter(_), None) => format!("load of {}", self.edge.subject),
        }
    }
}

/// The path that ends at `last`, such as `a -> b (relay.Pass) -> a (relay.Pass)`.
fn describe(reached: &[Reached], last: usize) -> String {
    let path: Vec<&Reached> = successors(Some(&reached[last]), |it| Some(&reached[it.previous?])).collect();
    let mut text = reached[last].name();
    for step in path.into_iter().rev() {
        text += &match step.waiter.actor {
            Some(_) => format!(" -> {} ({})", step.name(), step.edge.subject),
            None => format!(" -> {}", step.name()),
        };
    }
    text
}
