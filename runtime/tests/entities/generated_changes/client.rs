//! A caller that takes random steps in its own halls, one at a time, and judges each answer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::{IndexError, TransactionError, UniqueError};
use tokio::time::sleep;

use crate::entities::generated_changes::family::{first, other_index};
use crate::entities::generated_changes::model::{HallModel, Step, View};
use crate::entities::workflows::job::seconds;
use crate::entities::world::TIMEOUT;

/// A rollout, or the time between two.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stage {
    pub(super) may_refuse: bool,
    pub(super) is_rollout: bool,
    /// That of the program that the hosts have, or are getting.
    pub(super) index_factor: u32,
}

/// The part of a run that the operator and the clients share.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) stages: RefCell<Vec<Stage>>,
    pub(super) counts: RefCell<BTreeMap<&'static str, u32>>,
    pub(super) is_over: Cell<bool>,
}

pub(super) struct Client<'a> {
    number: u64,
    node: Node,
    progress: &'a Progress,
    /// The stage in which the present request began.
    began: usize,
    pub(super) halls: BTreeMap<String, HallModel>,
}

impl Progress {
    pub(super) fn note(&self, what: &'static str) {
        *self.counts.borrow_mut().entry(what).or_default() += 1;
    }

    pub(super) fn count(&self, what: &str) -> u32 {
        self.counts.borrow().get(what).copied().unwrap_or_default()
    }

    fn stage(&self) -> usize {
        self.stages.borrow().len() - 1
    }

    fn any_since(&self, stage: usize, holds: impl Fn(&Stage) -> bool) -> bool {
        self.stages.borrow()[stage..].iter().any(holds)
    }
}

impl<'a> Client<'a> {
    pub(super) fn new(number: u64, node: Node, progress: &'a Progress) -> Self {
        Self { number, node, progress, began: 0, halls: BTreeMap::new() }
    }

    pub(super) async fn run(&mut self, seed: u64) {
        let mut rng = Prng::fork(seed, self.number);
        while !self.progress.is_over.get() {
            self.began = self.progress.stage();
            // A further hall comes after each rollout, so each program also has halls that it has begun.
            let id = format!("{}-{}", self.number, rng.below(2 + self.began as u64 / 2));
            self.halls.entry(id.clone()).or_insert_with(HallModel::new);
            match rng.below(12) {
                0..2 => self.query().await,
                2..4 => self.claim(&id, format!("{}-{}", self.number, rng.below(5))).await,
                choice => {
                    let step = match choice {
                        4 => Step::Look,
                        5 => Step::Remind(rng.next_u64().to_string()),
                        6..9 => Step::Pay(1 + rng.below(9) as u32),
                        _ => Step::Sell((10 * rng.below(3) + rng.below(3)) as u32),
                    };
                    self.ask(&id, step).await;
                }
            }
            self.progress.note("requests");
            sleep(rng.duration(Duration::ZERO, Duration::from_millis(300))).await;
        }
    }

    /// Waits for each hall until it is complete, and forgets it then. The halls that the present program refuses stay.
    pub(super) async fn read_back(&mut self, is_complete: fn(&HallModel) -> bool) {
        self.began = self.progress.stage();
        for id in Vec::from_iter(self.halls.keys().cloned()) {
            let mut waited = 0;
            while self.ask(&id, Step::Look).await {
                if is_complete(&self.halls[&id]) {
                    self.halls.remove(&id);
                    break;
                }
                assert!(waited < 60, "{id} lacks a reminder: {:?}", self.halls[&id]);
                waited += 1;
                seconds(1).await;
            }
        }
    }

    /// Says whether the hall has answered.
    async fn ask(&mut self, id: &str, step: Step) -> bool {
        let hall = self.node.entities_of::<first::HallApi>().unwrap().get(id);
        let answer = hall.act(step.clone()).deadline(TIMEOUT).await;
        match &answer {
            Ok(view) => self.answered(id, &step, view),
            Err(error) => {
                self.refused(id, &step, error.cause);
                self.failed(id, &step, error.outcome);
            }
        }
        answer.is_ok()
    }

    /// A claim has a short deadline, so a crash can fail it.
    async fn claim(&mut self, id: &str, nick: String) {
        let others = Vec::from_iter(self.halls.iter().filter(|it| it.0 != id).map(|it| it.1));
        let may_be_taken = others.iter().any(|hall| hall.states.iter().any(|state| state.nick == nick));
        let is_taken = others.iter().any(|hall| hall.states.iter().all(|state| state.nick == nick));
        let step = Step::Name(nick.clone());
        let message = first::HallApi::at(id).act(step.clone());
        let answer = first::HALL_NICK.claim(&self.node, &nick, message).await;
        match answer {
            Ok(view) => {
                assert!(!is_taken, "{id} is the second owner of {nick}: {:?}", self.halls);
                self.answered(id, &step, &view);
                self.progress.note("claims");
            }
            Err(UniqueError::Taken) => {
                assert!(may_be_taken, "{id} does not get the free value {nick}: {:?}", self.halls);
                self.progress.note("taken values");
            }
            Err(UniqueError::Transaction(
                ref error @ (TransactionError::Failed { cause, .. }
                | TransactionError::Ask(AskError { cause, .. })),
            )) => {
                if !matches!(cause, Cause::Timeout | Cause::Unreachable) {
                    self.refused(id, &step, cause);
                }
                self.failed(id, &step, error.outcome());
                if error.outcome() == Outcome::Unknown {
                    // The next step must not overtake the transaction.
                    sleep(TIMEOUT).await;
                }
            }
            Err(error) => panic!("{id} claims {nick}: {error}"),
        }
    }

    async fn query(&self) {
        let (progress, began) = (self.progress, self.began);
        let factor = progress.stages.borrow()[began].index_factor;
        let query = if factor == first::PROGRAM.index_factor {
            self.node.entities_of::<first::HallApi>().unwrap().index(first::HallByCents)
        } else {
            self.node.entities_of::<other_index::HallApi>().unwrap().index(other_index::HallByCents)
        };
        let answer = query.allow_partial().limit(100).deadline(TIMEOUT).await;
        let is_rollout = progress.any_since(began, |it| it.is_rollout);
        let has_two_indexes = progress.any_since(0, |it| it.index_factor != factor);
        match answer {
            Ok(page) => {
                assert!(!page.is_partial || progress.any_since(0, |it| it.may_refuse), "{page:?}");
                for (id, hall) in &self.halls {
                    let keys = Vec::from_iter(page.entries.iter().filter(|it| it.id == *id).map(|it| it.key));
                    let is_right = match keys[..] {
                        [] => page.is_partial || hall.states.iter().any(|state| state.cents == 0),
                        [key] => hall.states.iter().any(|state| factor * state.cents == key),
                        _ => false,
                    };
                    assert!(is_right, "{id} has the keys {keys:?} for the factor {factor}: {hall:?}");
                }
                progress.note("pages");
            }
            Err(IndexError::MixedVersions) if is_rollout && has_two_indexes => progress.note("mixed indexes"),
            Err(error) => panic!("a query from stage {began} fails: {error}"),
        }
    }

    fn answered(&mut self, id: &str, step: &Step, view: &View) {
        self.halls.get_mut(id).expect("it has a model").answered(step, view);
        self.progress.note("answers");
        if view.rings > 0 {
            self.progress.note("answers after a reminder");
        }
    }

    fn refused(&self, id: &str, step: &Step, cause: Cause) {
        let is_announced = cause == Cause::Decode && self.progress.any_since(self.began, |it| it.may_refuse);
        assert!(is_announced, "{id} fails {step:?} from stage {} with {cause}", self.began);
        self.progress.note("refusals");
    }

    fn failed(&mut self, id: &str, step: &Step, outcome: Outcome) {
        if outcome == Outcome::Unknown {
            self.halls.get_mut(id).expect("it has a model").in_doubt(step);
            self.progress.note("unknown outcomes");
        }
    }
}
