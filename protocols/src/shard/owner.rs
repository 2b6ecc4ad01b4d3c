//! The owner's side of a shard: when its entities may work, and when their answers may leave.
//!
//! The owner handles messages at once, in memory, and holds each answer back until it is known to be true. An answer that depends on changes
//! leaves when they stand in the log. One that changes nothing needs a proof that the tenure lasted after the message was handled. So an owner
//! that was replaced without its knowledge, as after a pause, gives no wrong answer.
//!
//! Not what the entities are, nor how the log is written: `C` is a change, `T` an answer that is held back.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::shard::ownership_history::{CommitStatus, OwnerEpoch, OwnershipHistory};

/// One process's part in the ownership of one shard.
#[derive(Debug)]
pub struct Owner<C, T> {
    /// Marks the claims of this process. No other owner has it.
    name: u64,
    leads: bool,
    claiming: bool,
    /// How many proofs were asked for, in all tenures.
    proofs: u64,
    tenure: Option<Tenure<C, T>>,
}

/// What an owner has under way.
#[derive(Debug)]
struct Tenure<C, T> {
    id: OwnerEpoch,
    writing: Option<Writing<C, T>>,
    /// Rounds after it that take no more changes, each with its answers.
    closed: VecDeque<(Round<C>, Vec<T>)>,
    /// The last one.
    gathering: Vec<C>,
    gathered: Vec<T>,
    /// How many rounds there were before `gathering`.
    rounds: u64,
    /// Answers that wait for the proof with this number.
    proving: Option<(u64, Vec<T>)>,
    /// Answers that wait for the next one.
    unproven: Vec<T>,
}

/// The round that is on its way into the log.
#[derive(Debug)]
struct Writing<C, T> {
    round: Arc<Round<C>>,
    /// Whether it was given to the log, and that has not ended.
    is_handed_over: bool,
    answers: Vec<T>,
    /// Answers that depend on the round and were made after it. It may stand in the log since before their messages came, and others may have taken over
    /// in between: they need a proof of their own.
    later: Vec<T>,
}

/// Changes that take effect together.
#[derive(Debug, PartialEq, Eq)]
pub struct Round<C> {
    /// Whose they are.
    pub tenure: OwnerEpoch,
    /// Their number within the tenure, from 1 on.
    pub number: u64,
    /// What changes, in order.
    pub changes: Vec<C>,
}

/// What an owner wants done. Each is asked for once at a time, until [`Owner::ended`] is called for it.
#[derive(Debug, PartialEq, Eq)]
pub enum Want<C> {
    /// Write a claim with this name into the log.
    Claim(u64),
    /// Write a round into the log.
    Write(Arc<Round<C>>),
    /// Find out whether this node still leads, and apply everything that was committed before. The number is for [`Ended::Prove`]: an earlier proof
    /// shows nothing.
    Prove(u64),
}

/// Which of the wants has ended, whatever came of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// [`Want::Claim`].
    Claim,
    /// [`Want::Write`].
    Write,
    /// [`Want::Prove`], and whether there is a proof.
    Prove(u64, bool),
}

/// What becomes of an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict<T> {
    /// It is true: the message took effect.
    Release(T),
    /// The message had no effect and may be sent elsewhere.
    Return(T),
    /// Nobody knows whether the message took effect.
    Doubt(T),
}

impl<C, T> Owner<C, T> {
    /// An owner that owns nothing yet.
    #[must_use]
    pub const fn new(name: u64) -> Self {
        Self { name, leads: false, claiming: false, proofs: 0, tenure: None }
    }

    /// Whether this node leads the shard's group, as far as it knows.
    pub fn lead(&mut self, leads: bool) {
        self.leads = leads;
    }

    /// The tenure in which messages may be handled now.
    #[must_use]
    pub fn tenure(&self) -> Option<OwnerEpoch> {
        self.tenure.as_ref().filter(|_| self.leads).map(|tenure| tenure.id)
    }

    /// The tenure that lasts as far as this node knows, whether it leads now or not. The entities stay in memory for as long.
    #[must_use]
    pub fn id(&self) -> Option<OwnerEpoch> {
        self.tenure.as_ref().map(|tenure| tenure.id)
    }

    /// A message was handled. Its changes go into the next round, whose number this returns. Without changes the answer depends on the round
    /// `after`, the last one that changed what it was made of; zero for none in this tenure.
    ///
    /// # Panics
    /// Without a tenure, in which no message is handled.
    pub fn handled(&mut self, answer: T, changes: impl IntoIterator<Item = C>, after: u64) -> u64 {
        let tenure = self.tenure.as_mut().expect("a message is handled in a tenure");
        let mut changes = changes.into_iter().peekable();
        if changes.peek().is_none()
            && let Some((_, answers)) = tenure.closed.iter_mut().find(|(round, _)| round.number == after)
        {
            answers.push(answer);
            return after;
        }
        let before = tenure.gathering.len();
        tenure.gathering.extend(changes);
        if tenure.gathering.len() > before || after > tenure.rounds {
            tenure.gathered.push(answer);
            return tenure.rounds + 1;
        }
        match &mut tenure.writing {
            Some(writing) if writing.round.number == after => writing.later.push(answer),
            Some(_) | None => tenure.unproven.push(answer),
        }
        after
    }

    /// Changes something for which nobody waits, with the next round.
    pub fn change(&mut self, changes: impl IntoIterator<Item = C>) {
        if let Some(tenure) = &mut self.tenure {
            tenure.gathering.extend(changes);
        }
    }

    /// Lets further changes go into a round without the earlier ones, and gives its number. Rounds are written in order.
    ///
    /// # Panics
    /// Without a tenure.
    pub fn begin_round(&mut self) -> u64 {
        let tenure = self.tenure.as_mut().expect("rounds are of a tenure");
        tenure.close();
        tenure.rounds + 1
    }

    /// Whether a round of this tenure stands in the log, as far as this node knows.
    #[must_use]
    pub fn is_settled(&self, round: u64) -> bool {
        self.tenure.as_ref().is_some_and(|tenure| {
            let is_under_way = tenure.writing.as_ref().is_some_and(|writing| writing.round.number == round);
            round <= tenure.rounds - tenure.closed.len() as u64 && !is_under_way
        })
    }

    /// The changes of this tenure that a replica with this succession has not applied, in order.
    #[doc(hidden)]
    pub fn unapplied(&self, now: &OwnershipHistory) -> impl Iterator<Item = &C> {
        self.tenure.iter().flat_map(move |tenure| {
            let writing = tenure.writing.iter().map(|it| &*it.round);
            let open = writing.filter(move |it| now.fate(it.tenure, it.number) != CommitStatus::Accepted);
            let rounds = open.chain(tenure.closed.iter().map(|(round, _)| round));
            rounds.flat_map(|round| &round.changes).chain(&tenure.gathering)
        })
    }

    /// What was wanted has ended. `now` is the succession as this node's replica has it by then, with everything that was committed before the want
    /// if there is a proof.
    pub fn ended(&mut self, what: Ended, now: &OwnershipHistory) -> Vec<Verdict<T>> {
        if what == Ended::Claim {
            self.claiming = false;
        }
        let mut verdicts = self.observe(now);
        let Some(tenure) = &mut self.tenure else { return verdicts };
        match what {
            Ended::Claim => {}
            Ended::Write => {
                if let Some(writing) = &mut tenure.writing {
                    writing.is_handed_over = false;
                }
            }
            Ended::Prove(number, is_proven) => {
                let Some((_, mut answers)) = tenure.proving.take_if(|(asked, _)| *asked == number) else {
                    return verdicts;
                };
                if is_proven {
                    verdicts.extend(answers.into_iter().map(Verdict::Release));
                } else {
                    answers.append(&mut tenure.unproven);
                    tenure.unproven = answers;
                }
            }
        }
        verdicts
    }

    /// This node's replica has applied more of the log.
    pub fn observe(&mut self, now: &OwnershipHistory) -> Vec<Verdict<T>> {
        let mut verdicts = Vec::new();
        if let Some(tenure) = &mut self.tenure {
            let fate =
                tenure.writing.as_ref().map_or(CommitStatus::Open, |it| now.fate(tenure.id, it.round.number));
            if let Some(writing) = tenure.writing.take_if(|_| fate != CommitStatus::Open) {
                verdicts.extend(writing.answers.into_iter().map(|answer| fate.verdict(answer)));
                tenure.unproven.extend(writing.later);
            }
            if now.tenure() > tenure.id {
                verdicts.extend(self.leave());
            }
        }
        if self.tenure.is_none() && now.owner() == self.name && now.tenure() != OwnerEpoch::default() {
            self.tenure = Some(Tenure::new(now.tenure()));
        }
        verdicts
    }

    /// Ends this node's tenure for its own part, because answers have waited for too long or nothing can be written. Another claim is needed then, by
    /// another name.
    pub fn resign(&mut self, name: u64) -> Vec<Verdict<T>> {
        self.name = name;
        self.leave()
    }

    /// Drops the tenure; gives back what was never written.
    fn leave(&mut self) -> Vec<Verdict<T>> {
        let Some(tenure) = self.tenure.take() else { return Vec::new() };
        let Tenure { writing, closed, gathered, proving, unproven, .. } = tenure;
        let (answers, later) = writing.map(|it| (it.answers, it.later)).unwrap_or_default();
        let proving = proving.into_iter().flat_map(|(_, answers)| answers);
        let closed = closed.into_iter().flat_map(|(_, answers)| answers);
        let without_effect = later.into_iter().chain(closed).chain(gathered).chain(proving).chain(unproven);
        answers.into_iter().map(Verdict::Doubt).chain(without_effect.map(Verdict::Return)).collect()
    }

    /// What is to be done now. Call it after everything else.
    pub fn wants(&mut self) -> Vec<Want<C>> {
        let mut wants = Vec::new();
        if !self.leads {
            return wants;
        }
        let Some(tenure) = &mut self.tenure else {
            if !std::mem::replace(&mut self.claiming, true) {
                wants.push(Want::Claim(self.name));
            }
            return wants;
        };
        if tenure.writing.is_none() && tenure.closed.is_empty() {
            tenure.close();
        }
        if tenure.writing.is_none()
            && let Some((round, answers)) = tenure.closed.pop_front()
        {
            let round = Arc::new(round);
            tenure.writing = Some(Writing { round, is_handed_over: false, answers, later: Vec::new() });
        }
        if let Some(writing) = &mut tenure.writing
            && !std::mem::replace(&mut writing.is_handed_over, true)
        {
            wants.push(Want::Write(Arc::clone(&writing.round)));
        }
        if tenure.proving.is_none() && !tenure.unproven.is_empty() {
            self.proofs += 1;
            tenure.proving = Some((self.proofs, std::mem::take(&mut tenure.unproven)));
            wants.push(Want::Prove(self.proofs));
        }
        wants
    }
}

impl<C, T> Tenure<C, T> {
    const fn new(id: OwnerEpoch) -> Self {
        Self {
            id,
            writing: None,
            closed: VecDeque::new(),
            gathering: Vec::new(),
            gathered: Vec::new(),
            rounds: 0,
            proving: None,
            unproven: Vec::new(),
        }
    }

    /// Ends the round that gathers, unless it is empty.
    fn close(&mut self) {
        if !self.gathering.is_empty() {
            self.rounds += 1;
            let changes = std::mem::take(&mut self.gathering);
            let round = Round { tenure: self.id, number: self.rounds, changes };
            self.closed.push_back((round, std::mem::take(&mut self.gathered)));
        }
    }
}

impl CommitStatus {
    fn verdict<T>(self, answer: T) -> Verdict<T> {
        match self {
            Self::Accepted => Verdict::Release(answer),
            Self::Void => Verdict::Return(answer),
            Self::Forgotten | Self::Open => Verdict::Doubt(answer),
        }
    }
}
