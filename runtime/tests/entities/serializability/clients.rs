//! Generates transactions, plain messages and queries, and records their history.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::TransactionError;
use tokio::time::{sleep, timeout};

use super::faults::HOSTS;
use super::history::{Access, Element, Ending, Operation};
use super::list::{
    FIRST_NEAR, INDEXED, LISTS, List, ListByVersion, Seen, Step, StepFailure, answers, list_at, messages,
    reads_of_all, with_included,
};
use crate::entities::pool_site::{CORE, Site};
use crate::entities::world::TIMEOUT;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Manner {
    Message,
    Transaction,
    Keyed,
    Workflow,
    Query,
}

#[derive(Default)]
pub(super) struct Clients {
    pub(super) history: RefCell<Vec<Operation>>,
    /// The transactions with a key, which is their number.
    pub(super) keyed: RefCell<Vec<(usize, Vec<Step>)>>,
    pub(super) committed: RefCell<BTreeMap<Manner, u32>>,
    /// How many of those had included steps.
    pub(super) with_inclusions: Cell<u32>,
    pub(super) is_over: Cell<bool>,
    /// Gives times and elements.
    counter: Cell<u64>,
}

impl Clients {
    pub(super) fn tick(&self) -> u64 {
        self.counter.replace(self.counter.get() + 1)
    }

    /// Works in bursts, so that operations overlap and a run still has few of them.
    pub(super) async fn run(&self, site: &Site, client: u64) {
        let (mut rng, began) = (Prng::fork(site.simulation.seed(), client), tokio::time::Instant::now());
        while !self.is_over.get() {
            let host = site.living(rng.pick(&HOSTS).unwrap()).filter(|_| rng.chance(0.2));
            let node = host.unwrap_or_else(|| site.node(CORE));
            // A call on a node that dies never ends.
            let _unknown = timeout(Duration::from_secs(4), self.act(&node, &mut rng)).await;
            if rng.chance(0.35) {
                sleep(Duration::from_millis(400 - began.elapsed().as_millis() as u64 % 400)).await;
            }
            sleep(rng.duration(Duration::ZERO, Duration::from_millis(3))).await;
        }
    }

    async fn act(&self, node: &Node, rng: &mut Prng) {
        let manner = match rng.below(20) {
            0..5 => Manner::Message,
            5..12 => Manner::Transaction,
            12..15 => Manner::Keyed,
            15..18 => Manner::Workflow,
            _ => return self.query(node).await,
        };
        let steps = self.generate(manner, rng);
        let number = self.begin(&steps);
        let short = rng.duration(Duration::from_millis(1), Duration::from_millis(40));
        let limit = if rng.chance(0.15) { short } else { Duration::from_secs(3) };
        let result = match manner {
            Manner::Message | Manner::Query => {
                let answer = list_at(node, steps[0].list).take(steps[0].clone()).deadline(limit).await;
                answer.map(Vec::from_iter).map_err(|error| error.outcome)
            }
            Manner::Transaction => {
                outcome_of(&steps, answers(node.transact(messages(&steps)).deadline(limit).await))
            }
            Manner::Keyed => {
                self.keyed.borrow_mut().push((number, steps.clone()));
                let delay = rng.duration(Duration::ZERO, Duration::from_millis(30));
                let again = async {
                    sleep(delay).await;
                    with_key(node, number, &steps, TIMEOUT).await
                };
                let (first, second) = tokio::join!(biased; with_key(node, number, &steps, limit), again);
                assert!(first.is_err() || second.is_err() || first == second, "{first:?}, then {second:?}");
                first.or_else(|outcome| {
                    second.map_err(|other| if other == outcome { other } else { Outcome::Unknown })
                })
            }
            Manner::Workflow => {
                let own = if steps[0].list < INDEXED && rng.chance(0.6) { steps[0].list } else { 0 };
                match list_at(node, own).run(steps.clone()).run(&number.to_string()).await {
                    Ok(Ok(seen)) => Ok(seen),
                    Ok(Err(position)) => {
                        assert_eq!(
                            position.and_then(|it| steps[it].failure_within()),
                            Some(StepFailure::Refusal)
                        );
                        Err(Outcome::NotExecuted)
                    }
                    Err(_) => Err(Outcome::Unknown),
                }
            }
        };
        *self.committed.borrow_mut().entry(manner).or_default() += u32::from(result.is_ok());
        let has_included = result.is_ok() && with_included(&steps).len() > steps.len();
        self.with_inclusions.update(|it| it + u32::from(has_included));
        self.end(number, &steps, result);
    }

    fn generate(&self, manner: Manner, rng: &mut Prng) -> Vec<Step> {
        let count = if manner == Manner::Message { 1 } else { *rng.pick(&[1, 2, 2, 2, 3, 4, 6]).unwrap() };
        if count == 6 && rng.chance(0.5) {
            return reads_of_all();
        }
        let first = if rng.chance(0.2) { FIRST_NEAR } else { 0 };
        let any = |rng: &mut Prng| first + rng.below((LISTS.len() - first) as u64) as usize;
        let (writes, mut steps) = (*rng.pick(&[0.0, 0.5, 0.5, 1.0]).unwrap(), Vec::new());
        for _ in 0..count {
            let appends = rng.chance(writes).then(|| self.tick() as Element);
            let sends = appends.filter(|_| rng.chance(0.15)).map(|_| (any(rng), self.tick() as Element));
            let coins = appends.map_or(0, i64::from);
            steps.push(Step { list: any(rng), appends, coins, sends, ..Step::default() });
        }
        let total: i64 = steps.iter().map(|step| step.coins).sum();
        steps.iter_mut().filter(|step| step.appends.is_some()).take(1).for_each(|step| step.coins -= total);
        // The client of a plain message expects no `Err`, and a workflow repeats a step that panics.
        let is_panic = manner == Manner::Message || (manner != Manner::Workflow && rng.chance(0.4));
        let failure = if is_panic { StepFailure::Panic } else { StepFailure::Refusal };
        steps[rng.below(count) as usize].failure = rng.chance(0.15).then_some(failure);
        // Some steps are included by the one before them, and not sent by the caller.
        let includes = *rng.pick(&[0.0, 0.0, 0.5, 1.0]).unwrap();
        for at in (1..steps.len()).rev() {
            if steps[at - 1].appends.is_some() && steps[at].appends.is_some() && rng.chance(includes) {
                let included = steps.remove(at);
                steps[at - 1].includes.push(included);
                let sibling = steps.get(at).is_some() && rng.chance(0.5);
                let sibling = sibling.then(|| steps.remove(at));
                steps[at - 1].includes.extend(sibling);
            }
        }
        steps
    }

    fn begin(&self, steps: &[Step]) -> usize {
        let (mut history, began, steps) = (self.history.borrow_mut(), self.tick(), with_included(steps));
        let (number, access) = (history.len(), |list, appended| Access { list, read: None, appended });
        let ending =
            if steps.iter().any(|it| it.failure.is_some()) { Ending::Aborted } else { Ending::Unknown };
        let accesses = steps.iter().map(|step| access(step.list, step.appends)).collect();
        history.push(Operation { began, ending, accesses });
        for (list, element) in steps.iter().filter_map(|step| step.sends) {
            history.push(Operation {
                began,
                ending: Ending::SentBy(number),
                accesses: vec![access(list, Some(element))],
            });
        }
        number
    }

    fn end(&self, number: usize, steps: &[Step], result: Result<Vec<Seen>, Outcome>) {
        let operation = &mut self.history.borrow_mut()[number];
        match result {
            Ok(seen) => {
                assert!(
                    operation.ending == Ending::Unknown && seen.len() == steps.len(),
                    "{steps:?}: {seen:?}"
                );
                check_seen(&seen);
                operation.ending = Ending::Committed(self.tick());
                operation.accesses.iter_mut().zip(seen).for_each(|(it, seen)| it.read = Some(seen.version));
            }
            Err(Outcome::NotExecuted) => operation.ending = Ending::Aborted,
            Err(Outcome::Unknown) => {}
        }
    }

    /// A query is no snapshot, so it counts as one read for each list.
    async fn query(&self, node: &Node) {
        let began = self.tick();
        let Ok(page) = node.entities_of::<List>().unwrap().index(ListByVersion).limit(50).await else {
            return;
        };
        *self.committed.borrow_mut().entry(Manner::Query).or_default() += 1;
        let ending = Ending::Committed(self.tick());
        for (list, (_, id)) in LISTS[..INDEXED].iter().enumerate() {
            let keys: Vec<_> = page.entries.iter().filter(|it| it.id == *id).map(|it| it.key).collect();
            assert!(keys.len() <= 1, "list {id} has the keys {keys:?}");
            let read = Some(keys.first().copied().unwrap_or_default());
            let accesses = vec![Access { list, read, appended: None }];
            self.history.borrow_mut().push(Operation { began, ending, accesses });
        }
    }
}

pub(super) async fn with_key(
    node: &Node,
    key: usize,
    steps: &[Step],
    limit: Duration,
) -> Result<Vec<Seen>, Outcome> {
    outcome_of(
        steps,
        answers(node.transact(messages(steps)).idempotent(&key.to_string()).deadline(limit).await),
    )
}

/// Only a transaction that reads all lists has an answer for each.
pub(super) fn check_seen(seen: &[Seen]) {
    assert!(seen.iter().all(|it| it.matches_rows), "a collection differs from its state: {seen:?}");
    let coins: i64 = seen.iter().map(|it| it.coins).sum();
    assert!(seen.len() < LISTS.len() || coins == 0, "the coins add up to {coins}");
}

/// Checks that an abort names the step that caused it.
fn outcome_of(steps: &[Step], result: Result<Vec<Seen>, TransactionError>) -> Result<Vec<Seen>, Outcome> {
    result.map_err(|error| {
        let failure = error.position().and_then(|position| steps[position].failure_within());
        let is_expected = match &error {
            TransactionError::Refused(_) => failure == Some(StepFailure::Refusal),
            TransactionError::Failed { cause: Cause::Panicked, .. } => failure == Some(StepFailure::Panic),
            TransactionError::Failed { cause, .. } => matches!(cause, Cause::Timeout | Cause::Unreachable),
            other => matches!(other, TransactionError::Ask(_) | TransactionError::Unavailable),
        };
        assert!(is_expected, "{steps:?}: {error:?}");
        error.outcome()
    })
}
