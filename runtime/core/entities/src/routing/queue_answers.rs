//! Finishes, defers or repeats each message of a queue, as its answer demands.

use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::ActorSystem;
use synod_protocols::Outcome;
use synod_wire::error::AskError;
use tokio::time::Instant;

use crate::persistence::call_result::{CallResult, take_answer};
use crate::routing::call_bundle::Queued;
use crate::routing::deferred_calls::DEFERRAL;
use crate::routing::shard_queue::{RetryEntry, ShardQueue};

/// Delay before a durable message that could not be handled is sent again.
const RETRY_DELAY: Duration = Duration::from_secs(5);

impl ShardQueue {
    /// A bundle got no answers. Returns the messages that are to be sent again.
    pub(crate) fn fail_all(
        &self,
        system: &ActorSystem,
        mut envelopes: Vec<Queued>,
        error: AskError,
    ) -> Vec<Queued> {
        // A durable queue repeats each message until an owner answers it.
        if self.is_durable() || error.cause.is_passing() {
            envelopes.iter_mut().for_each(|queued| queued.is_doubtful |= error.outcome == Outcome::Unknown);
            return envelopes;
        }
        for queued in envelopes {
            // An earlier attempt may have taken effect.
            let error = if queued.is_doubtful { AskError::unknown(error.cause) } else { error };
            self.fail(system, queued, error);
        }
        Vec::new()
    }

    /// Gives each message its answer. Returns those that are to be sent again.
    pub(crate) fn hand_out(
        &self,
        system: &ActorSystem,
        envelopes: Vec<Queued>,
        mut answers: Bytes,
    ) -> Vec<Queued> {
        let mut back = Vec::new();
        for queued in envelopes {
            back.extend(self.settle(
                system,
                queued,
                take_answer(&mut answers).unwrap_or(CallResult::Unknown),
            ));
        }
        back
    }

    /// The same for one message.
    pub(super) fn settle(
        &self,
        system: &ActorSystem,
        mut queued: Queued,
        answer: CallResult,
    ) -> Option<Queued> {
        if answer.is_final() {
            self.sample_times(&queued);
        }
        match answer {
            CallResult::Cut => return Some(queued.after_cut()),
            CallResult::Success(answer) => system.finish_envelope(queued.envelope, Ok(answer)),
            CallResult::Unchanged(answer) => {
                if let Some(effect) = queued.envelope.effect.take() {
                    effect.rule_out();
                }
                system.finish_envelope(queued.envelope, Ok(answer));
            }
            CallResult::Failure(error) => self.fail(system, queued, error),
            CallResult::Elsewhere => return Some(queued),
            CallResult::Locked => self.defer(system, queued),
            CallResult::Undecided => self.defer(system, Queued { is_doubtful: true, ..queued }),
            CallResult::Unknown => return Some(Queued { is_doubtful: true, ..queued }),
        }
        None
    }

    fn sample_times(&self, queued: &Queued) {
        if let Some((load, sent)) = self.load.as_ref().zip(queued.sent)
            && queued.is_ask()
            && load.takes_sample()
        {
            load.note_answer(sent - queued.since, queued.since.elapsed());
        }
    }

    /// Gives up shortly before the deadline, while the caller can still learn that the message had no effect.
    fn defer(&self, system: &ActorSystem, mut queued: Queued) {
        queued.extend_tell(Instant::now() + system.core.settings.limits.ask_timeout);
        if !queued.is_doubtful && queued.envelope.until <= Instant::now() + 2 * DEFERRAL {
            return queued.time_out(system);
        }
        let mut state = self.state.lock();
        if !state.is_closed {
            state.deferred.add(queued);
        }
    }

    /// A message could not be handled. One that has to arrive is sent again later.
    fn fail(&self, system: &ActorSystem, mut queued: Queued, error: AskError) {
        if !self.is_durable() || error.outcome == Outcome::Unknown {
            return system.finish_envelope(queued.envelope, Err(error));
        }
        let (node, entity) = (system.name(), &*queued.envelope.entity);
        queued.failures = queued.failures.saturating_add(1);
        if queued.failures.is_power_of_two() {
            tracing::error!(
                %node, entity, %error, attempts = queued.failures,
                "an entity cannot handle a send or reminder, which is repeated every 5 s: run a version that handles it, or drop it (`synod entities sends`)"
            );
        }
        let mut state = self.state.lock();
        if !state.is_closed {
            state.retrying.push(RetryEntry {
                until: Instant::now() + RETRY_DELAY,
                cause: error.cause,
                queued,
            });
        }
    }
}
