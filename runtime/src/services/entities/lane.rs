//! Letters of one node to the entities of one shard: in order, one bundle at a time, to whichever node owns the shard.
//!
//! A letter is sent again until it is answered or its time is over. Whoever owns the shard by then knows whether it took effect.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::{Mutex, MutexGuard};
use synod_protocols::Outcome;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::actor::{ActorSystem, EntityEnvelope};
use crate::error::{AskError, Cause};
use crate::services::entities::compass::Compass;
use crate::services::entities::parcel::{Answered, Marks, call_bytes, put_call, take_answer};
use crate::services::entities::words::{Deliver, Delivered, FailedSend, Resting};

/// Maximum number of letters that wait, and of their bytes.
const WAITING_MAX: (usize, usize) = (4_096, 32 << 20);
/// Maximum number of letters in a bundle, and of their bytes. One letter always fits.
const BUNDLE_MAX: (usize, usize) = (1_024, 1 << 20);
/// How long the task of a lane waits for more before it ends.
const IDLE: Duration = Duration::from_secs(5);
/// How long letters gather that nobody waits for, and how many are enough to go at once.
const GATHERING: Duration = Duration::from_millis(4);
const FEW: usize = 256;
/// How long an owner may be silent before others are asked whether it still is one.
const SILENCE: Duration = Duration::from_millis(500);
/// How long an owner may take for a bundle.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a letter rests that has to arrive and could not be handled.
const REST: Duration = Duration::from_secs(5);

/// Maximum number of such letters that a bundle names.
const RESTING_MAX: usize = 16_384;

/// The letters for one shard.
#[derive(Default)]
pub(super) struct Lane {
    state: Mutex<State>,
    more: Notify,
    /// Told when a letter comes whose answer is awaited.
    hurry: Notify,
    /// Whether its letters have to arrive, also if they cannot be handled now.
    keeps: bool,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<Queued>,
    /// How many of them have a sender who waits for the answer.
    asks: usize,
    resting: Vec<RestingLetter>,
    bytes: usize,
    /// The number of the last letter.
    last: u64,
    /// Whether a task takes care of them.
    is_manned: bool,
    is_closed: bool,
}

/// A letter on its way.
struct Queued {
    letter: EntityEnvelope,
    number: u64,
    is_again: bool,
    /// Whether it may have taken effect.
    is_doubtful: bool,
    /// How often it could not be handled.
    failures: u32,
}

/// A letter that has to arrive and could not be handled.
struct RestingLetter {
    until: Instant,
    cause: Cause,
    queued: Queued,
}

/// Letters that are sent together.
struct Bundle {
    letters: Vec<Queued>,
    /// The first letter of the lane that was not answered.
    first: u64,
    resting: Option<Resting>,
}

/// How a bundle ended.
enum Sent {
    /// The owner has handled letters.
    Handled,
    /// No letter was handled. The owner is elsewhere, there if it is known.
    Back(Option<String>),
}

impl Lane {
    /// A lane whose letters have numbers that last, and are sent until they are handled.
    pub(super) fn keeping() -> Self {
        Self { keeps: true, ..Self::default() }
    }

    /// Takes a letter; says whether a task has to be started that calls [`Lane::run`].
    pub(super) fn push(&self, letter: EntityEnvelope) -> Result<bool, EntityEnvelope> {
        let state = self.state.lock();
        if state.waiting.len() >= WAITING_MAX.0 || state.bytes >= WAITING_MAX.1 {
            return Err(letter);
        }
        let number = state.last + 1;
        let queued = Queued { letter, number, is_again: false, is_doubtful: false, failures: 0 };
        Ok(self.queue(state, queued))
    }

    /// The same for a letter with a number of its own, which may have been sent before.
    pub(super) fn push_numbered(&self, letter: EntityEnvelope, number: u64) -> bool {
        let queued = Queued { letter, number, is_again: true, is_doubtful: false, failures: 0 };
        self.queue(self.state.lock(), queued)
    }

    fn queue(&self, mut state: MutexGuard<'_, State>, queued: Queued) -> bool {
        state.last = queued.number;
        let (is_ask, was_empty) = (queued.letter.answer.is_some(), state.waiting.is_empty());
        state.enter(queued, VecDeque::push_back);
        let starts = !std::mem::replace(&mut state.is_manned, true);
        drop(state);
        if !starts && was_empty {
            self.more.notify_one();
        }
        if is_ask {
            self.hurry.notify_waiters();
        }
        starts
    }

    /// Sends nothing more.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let letters = (std::mem::take(&mut state.waiting), std::mem::take(&mut state.resting));
        drop(state);
        drop(letters);
        self.more.notify_one();
    }

    /// The first letters that rest, as sends of a shard.
    pub(super) fn failed(&self, shard: u32, most: usize) -> Vec<FailedSend> {
        let describe = |RestingLetter { cause, queued, .. }: &RestingLetter| FailedSend {
            shard,
            number: queued.number,
            entity: queued.letter.entity.to_string(),
            cause: cause.to_string(),
            attempts: queued.failures,
        };
        self.state.lock().resting.iter().take(most).map(describe).collect()
    }

    /// Takes a letter out if it rests.
    pub(super) fn take_resting(&self, number: u64) -> Option<EntityEnvelope> {
        let resting = &mut self.state.lock().resting;
        let at = resting.iter().position(|it| it.queued.number == number)?;
        Some(resting.remove(at).queued.letter)
    }

    /// Sends what comes, until nothing has come for a while.
    pub(super) async fn run(&self, system: &ActorSystem, sender: u64, mut compass: Compass) {
        loop {
            let (bundle, late) = self.next();
            for queued in late {
                let outcome = if queued.is_doubtful { Outcome::Unknown } else { Outcome::NotExecuted };
                system.finish_envelope(queued.letter, Err(AskError { cause: Cause::Timeout, outcome }));
            }
            if bundle.letters.is_empty() {
                let more = timeout(IDLE, self.more.notified()).await;
                let mut state = self.state.lock();
                let is_idle = more.is_err() && state.waiting.is_empty() && state.resting.is_empty();
                if is_idle || state.is_closed {
                    state.is_manned = false;
                    return;
                }
                continue;
            }
            match self.send(system, sender, &mut compass, bundle).await {
                Sent::Handled => {
                    compass.is_right();
                    if self.is_in_no_hurry() {
                        // A letter whose answer is awaited ends the pause.
                        let _ = timeout(GATHERING, self.hurry.notified()).await;
                    }
                }
                Sent::Back(host) => compass.turn(host).await,
            }
        }
    }

    /// Whether all letters are such that nobody waits for an answer, and they are few.
    fn is_in_no_hurry(&self) -> bool {
        let state = self.state.lock();
        state.asks == 0 && (1..FEW).contains(&state.waiting.len())
    }

    /// What is sent next, and what is too late for that.
    fn next(&self) -> (Bundle, Vec<Queued>) {
        let (mut letters, mut late, mut bytes, now) = (Vec::<Queued>::new(), Vec::new(), 0, Instant::now());
        let mut state = self.state.lock();
        while let Some(at) = state.resting.iter().rposition(|it| it.until <= now) {
            let rested = state.resting.remove(at).queued;
            state.enter(rested, VecDeque::push_front);
        }
        while let Some(next) = state.waiting.front() {
            let size = next.size();
            if !letters.is_empty() && (letters.len() == BUNDLE_MAX.0 || bytes + size > BUNDLE_MAX.1) {
                break;
            }
            let next = state.waiting.pop_front().expect("there is one");
            state.bytes -= size;
            state.asks -= usize::from(next.letter.answer.is_some());
            if next.letter.until <= now {
                late.push(next);
            } else {
                bytes += size;
                letters.push(next);
            }
        }
        let mut resting = None;
        let first = if self.keeps {
            // Letters that have rested may stand behind later ones.
            let others = state.waiting.iter().chain(state.resting.iter().map(|it| &it.queued));
            let unanswered = letters.iter().chain(others);
            resting = resting_among(unanswered.clone());
            unanswered.map(|queued| queued.number).min()
        } else {
            letters.first().map(|queued| queued.number)
        };
        let first = first.unwrap_or_default();
        (Bundle { letters, first, resting }, late)
    }

    /// Puts letters back in their place, before all others.
    fn put_back(&self, letters: Vec<Queued>) {
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }
        for queued in letters.into_iter().rev() {
            state.enter(queued, VecDeque::push_front);
        }
    }

    /// Sends a bundle to the owner and hands out the answers.
    async fn send(&self, system: &ActorSystem, sender: u64, compass: &mut Compass, bundle: Bundle) -> Sent {
        let Bundle { mut letters, first, resting } = bundle;
        let Some(region) = compass.region().await else {
            self.put_back(letters);
            return Sent::Back(None);
        };
        let mut calls = BytesMut::new();
        for Queued { letter, number, is_again, .. } in &mut letters {
            let is_silent = letter.answer.is_none();
            let is_again = std::mem::replace(is_again, true);
            let marks = Marks { is_again, is_silent, is_foreign: letter.is_foreign };
            put_call(&mut calls, (*number, marks), &letter.entity, letter.message, &letter.body);
        }
        let last = letters.iter().map(|queued| queued.letter.until).max().unwrap_or_else(Instant::now);
        let patience = last.saturating_duration_since(Instant::now()).min(PATIENCE);
        let mut asking = std::pin::pin!(
            region.deliver(Deliver { sender, first, calls: calls.freeze(), resting }, patience)
        );
        let delivered = loop {
            tokio::select! {
                biased;
                delivered = &mut asking => break delivered,
                () = sleep(SILENCE) => {
                    if let Some(host) = compass.other_host().await {
                        letters.iter_mut().for_each(|queued| queued.is_doubtful = true);
                        self.put_back(letters);
                        return Sent::Back(Some(host));
                    }
                }
            }
        };
        let sent = letters.len();
        let (back, host) = self.hand_out(system, letters, delivered);
        // An owner that took some and not all has much to do.
        let is_owner = back.len() < sent;
        self.put_back(back);
        if is_owner { Sent::Handled } else { Sent::Back(host) }
    }

    /// Gives each letter its answer; gives back those that are to be sent again, and where.
    fn hand_out(
        &self,
        system: &ActorSystem,
        mut letters: Vec<Queued>,
        delivered: Result<Delivered, AskError>,
    ) -> (Vec<Queued>, Option<String>) {
        let mut answers = match delivered {
            Ok(Delivered::Here { answers }) => answers,
            Ok(Delivered::Elsewhere { host }) => return (letters, host),
            // Whoever keeps its letters sends them until an owner has said something of each.
            Err(AskError { cause, outcome }) if self.keeps || cause.is_passing() => {
                letters.iter_mut().for_each(|queued| queued.is_doubtful |= outcome == Outcome::Unknown);
                return (letters, None);
            }
            Err(error) => {
                for queued in letters {
                    // An earlier attempt may have taken effect.
                    let error = if queued.is_doubtful { AskError::unknown(error.cause) } else { error };
                    self.fail(system, queued, error);
                }
                return (Vec::new(), None);
            }
        };
        let mut back = Vec::new();
        for mut queued in letters {
            match take_answer(&mut answers) {
                Some(Answered::Good(answer)) => system.finish_envelope(queued.letter, Ok(answer)),
                Some(Answered::Bad(error)) => self.fail(system, queued, error),
                Some(Answered::Away) => back.push(queued),
                Some(Answered::Doubt) | None => {
                    queued.is_doubtful = true;
                    back.push(queued);
                }
            }
        }
        (back, None)
    }

    /// A letter could not be handled. One that has to arrive is sent again later.
    fn fail(&self, system: &ActorSystem, mut queued: Queued, error: AskError) {
        if !self.keeps || error.outcome == Outcome::Unknown {
            return system.finish_envelope(queued.letter, Err(error));
        }
        let (node, entity) = (system.name(), &*queued.letter.entity);
        queued.failures = queued.failures.saturating_add(1);
        if queued.failures.is_power_of_two() {
            tracing::error!(
                %node, entity, %error, attempts = queued.failures,
                "an entity cannot handle a send or reminder, which is repeated every 5 s: run a version that handles it, or drop it (`synod shards sends`)"
            );
        }
        let mut state = self.state.lock();
        if !state.is_closed {
            state.resting.push(RestingLetter { until: Instant::now() + REST, cause: error.cause, queued });
        }
    }
}

/// The letters that have failed, if others stand behind them.
fn resting_among<'a>(unanswered: impl Iterator<Item = &'a Queued> + Clone) -> Option<Resting> {
    let next = unanswered.clone().filter(|it| it.failures == 0).map(|it| it.number).min()?;
    let numbers: Vec<u64> = unanswered.map(|it| it.number).filter(|number| *number < next).collect();
    (1..=RESTING_MAX).contains(&numbers.len()).then_some(Resting { numbers, next })
}

impl State {
    fn enter(&mut self, queued: Queued, put: fn(&mut VecDeque<Queued>, Queued)) {
        self.bytes += queued.size();
        self.asks += usize::from(queued.letter.answer.is_some());
        put(&mut self.waiting, queued);
    }
}

impl Queued {
    fn size(&self) -> usize {
        call_bytes(&self.letter.entity, &self.letter.body)
    }
}
