//! Derives from a program and a list of results which steps it enters and drops, and which branches win.
//!
//! It has no futures and shares no code with the engine or `function`. Its time is the number of results taken.
//! It follows each branch alone as far as the results reach, and then cuts the losers off where the winner ends.

use std::collections::BTreeMap;

use super::program::{Afterwards, Block, Form, Statement, Step};
use super::record::{Run, Seen};

/// Later than all results.
pub(super) const NEVER: usize = usize::MAX;

/// What a part of a program does.
#[derive(Clone, Default)]
pub(super) struct Path {
    pub(super) end: usize,
    pub(super) fails: bool,
    pub(super) visits: Vec<Visit>,
    /// Each decided race, with its winner and the time.
    pub(super) winners: Vec<(String, usize, usize)>,
}

/// A step from when it is entered until it is taken or dropped.
#[derive(Clone, Debug)]
pub(super) struct Visit {
    pub(super) name: String,
    pub(super) step: Step,
    pub(super) entered: usize,
    pub(super) left: usize,
    pub(super) seen: Option<Seen>,
    /// Whether the function awaited something else for a while, and did not poll this step.
    pub(super) was_unpolled: bool,
    pub(super) is_reentry: bool,
}

pub(super) struct Interpreter<'a> {
    results: BTreeMap<&'a str, (usize, Seen)>,
    patches: &'a BTreeMap<String, bool>,
    /// When the function first took a cancel error.
    pub(super) cancelled: usize,
}

impl<'a> Interpreter<'a> {
    /// For the first `count` results of a run.
    pub(super) fn new(run: &'a Run, count: usize) -> Self {
        let timed = || run.taken[..count].iter().zip(1..);
        let cancel = timed().find(|((_, seen), _)| matches!(seen, Seen::Cancelled(_)));
        let results = timed().map(|((name, seen), time)| (name.as_str(), (time, *seen))).collect();
        Self { results, patches: &run.patches, cancelled: cancel.map_or(NEVER, |(_, time)| time) }
    }

    pub(super) fn block(&self, block: &Block, suffix: &str, now: usize) -> Path {
        block.iter().fold(Path::at(now), |path, it| path.then(|now| self.statement(it, suffix, now)))
    }

    fn statement(&self, Statement { id, form, blocks }: &Statement, suffix: &str, now: usize) -> Path {
        let name = format!("{id}{suffix}");
        let block = |at: usize, now| self.block(&blocks[at], suffix, now);
        let every = |stride| Vec::from_iter((0..blocks.len()).step_by(stride).map(|at| block(at, now)));
        match *form {
            Form::Step(step) => self.step(&name, step, now),
            Form::If(step) => self.step(&name, step, now).then(|now| {
                block(matches!(self.results[name.as_str()].1, Seen::Value(it) if it % 2 == 1).into(), now)
            }),
            Form::Loop(rounds) => (0..rounds).fold(Path::at(now), |path, round| {
                path.then(|now| self.block(&blocks[0], &format!("{suffix}.{round}"), now))
            }),
            Form::Compensate | Form::Recover => match block(0, now) {
                body if body.fails && body.end < NEVER => {
                    let path = Path { fails: false, ..body }.then(|now| block(1, now));
                    Path { fails: path.fails || matches!(form, Form::Compensate), ..path }
                }
                body => body,
            },
            Form::Join => Path::join(every(1)),
            Form::TryJoin => {
                let branches = every(1);
                let failure = branches.iter().filter(|it| it.fails).map(|it| it.end).min();
                Path::join(branches).cut(failure.unwrap_or(NEVER))
            }
            Form::FanOut(limit) => {
                let mut free = vec![now; limit];
                Path::join(Vec::from_iter((0..blocks.len()).map(|at| {
                    let slot = free.iter_mut().min().expect("the limit is not zero");
                    let fails = now < self.cancelled && self.cancelled <= *slot;
                    let item = Path { fails, ..Path::at(*slot) }.then(|now| block(at, now));
                    *slot = item.end;
                    item
                })))
            }
            Form::Select => {
                let (winner, path) = Path::race(name, every(2));
                path.then(|now| block(2 * winner + 1, now))
            }
            Form::Stream => stream(every(2), now, &block),
            Form::Pinned(afterwards) => {
                let mut pinned = block(0, now);
                let end = pinned.ending();
                let rounds = Rounds { name: &name, count: blocks.len() / 2, afterwards };
                let path = rounds.follow(now, &|_| end.clone(), &|at, now| block(at + 1, now), &mut pinned);
                path.beside(pinned)
            }
            Form::Reenter(step, afterwards) => {
                let enter = |time| {
                    let mut path = self.step(&name, step, time);
                    path.visits[0].is_reentry = time > now;
                    path
                };
                let rounds = Rounds { name: &name, count: blocks.len() / 2, afterwards };
                rounds.follow(now, &enter, &block, &mut Path::default())
            }
            Form::Timeout(step) => {
                Path::race(name.clone(), vec![self.step(&name, step, now), block(0, now)]).1
            }
            Form::UntilCancel(step) => Path::join(vec![self.step(&name, step, now), block(0, now)]),
            Form::Patched => self.patches.get(&name).map_or(Path::at(NEVER), |it| block((*it).into(), now)),
        }
    }

    fn step(&self, name: &str, step: Step, entered: usize) -> Path {
        let (left, seen) = self.results.get(name).copied().filter(|(time, _)| *time > entered).unzip();
        let (name, left) = (name.to_owned(), left.unwrap_or(NEVER));
        let visits = vec![Visit { name, step, entered, left, seen, was_unpolled: false, is_reentry: false }];
        Path { fails: seen.is_some_and(|it| !matches!(it, Seen::Value(_))), visits, ..Path::at(left) }
    }
}

/// Follows the block with an index from a time on.
type Blocks<'a> = &'a dyn Fn(usize, usize) -> Path;

fn stream(items: Vec<Path>, now: usize, block: Blocks<'_>) -> Path {
    let mut order = Vec::from_iter(items.iter().map(Path::ending).enumerate());
    order.sort_by_key(|(_, item)| item.end);
    let (mut consumer, mut items) = (Path::at(now), Path::join(items));
    for (at, item) in order {
        consumer = consumer.then(|_| item).then(|now| items.unpolled_during(now, block(2 * at + 1, now)));
    }
    consumer.beside(items)
}

/// A loop of selects, which ends when its first branch wins.
struct Rounds<'a> {
    name: &'a str,
    count: usize,
    afterwards: Afterwards,
}

impl Rounds<'_> {
    fn follow(
        &self,
        now: usize,
        first: &dyn Fn(usize) -> Path,
        block: Blocks<'_>,
        pinned: &mut Path,
    ) -> Path {
        let mut path = Path::at(now);
        for round in 0..self.count {
            let branches = vec![first(path.end), block(2 * round, path.end)];
            let (winner, race) = Path::race(format!("{} in round {round}", self.name), branches);
            path = path.then(|_| race);
            if winner == 0 {
                return path;
            }
            path = path.then(|now| pinned.unpolled_during(now, block(2 * round + 1, now)));
        }
        if self.afterwards == Afterwards::Await { path.then(first) } else { path }
    }
}

impl Path {
    pub(super) fn then(mut self, next: impl FnOnce(usize) -> Self) -> Self {
        if self.end < NEVER && !self.fails {
            let next = next(self.end);
            (self.end, self.fails) = (next.end, next.fails);
            self.add(next);
        }
        self
    }

    pub(super) fn last_visit(&self, name: &str) -> Option<&Visit> {
        self.visits.iter().rfind(|visit| visit.name == name)
    }

    fn at(end: usize) -> Self {
        Self { end, ..Self::default() }
    }

    fn ending(&self) -> Self {
        Self { fails: self.fails, ..Self::at(self.end) }
    }

    fn join(branches: Vec<Self>) -> Self {
        let mut path = Self::default();
        for branch in branches {
            (path.end, path.fails) = (path.end.max(branch.end), path.fails || branch.fails);
            path.add(branch);
        }
        path
    }

    fn race(name: String, branches: Vec<Self>) -> (usize, Self) {
        let winner = (0..branches.len()).min_by_key(|at| branches[*at].end).expect("a race has branches");
        let mut path = branches[winner].ending().beside(Self::join(branches));
        path.winners.extend((path.end < NEVER).then_some((name, winner, path.end)));
        (winner, path)
    }

    /// `other` runs at the same time, and is dropped when this ends.
    fn beside(mut self, other: Self) -> Self {
        self.add(other.cut(self.end));
        self
    }

    fn cut(mut self, time: usize) -> Self {
        self.visits.retain(|visit| visit.entered < time);
        self.winners.retain(|(.., decided)| *decided <= time);
        for visit in self.visits.iter_mut().filter(|visit| visit.left > time) {
            (visit.left, visit.seen) = (time, None);
        }
        Self { end: self.end.min(time), ..self }
    }

    fn unpolled_during(&mut self, now: usize, other: Self) -> Self {
        for visit in &mut self.visits {
            visit.was_unpolled |= other.end > now && (visit.entered..visit.left).contains(&now);
        }
        other
    }

    fn add(&mut self, other: Self) {
        self.visits.extend(other.visits);
        self.winners.extend(other.winners);
    }
}

impl Visit {
    pub(super) fn is_dropped(&self) -> bool {
        self.seen.is_none() && self.left < NEVER
    }
}
