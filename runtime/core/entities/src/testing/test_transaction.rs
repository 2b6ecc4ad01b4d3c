//! [`TestTransaction`]: a transaction between test entities, without a node.

use std::sync::Arc;

use bytes::Bytes;
use synod_actors::actor::RemoteMessage;
use synod_wire::decode;
use synod_wire::error::{AskError, Cause};

use crate::features::transactions::error::TransactionError;
use crate::features::transactions::include::check_limits;
use crate::features::transactions::typed::{Transactable, TransactionAnswers, TransactionCalls};
use crate::messages::included_calls::IncludedCalls;
use crate::messages::transactions::{ANSWERS_BYTES_MAX, TRANSACT_STEP, TransactionReply, TransactionRequest};
use crate::model::entity::Entity;
use crate::model::kinds::registry::EntityWork;
use crate::model::transaction_call::{Inclusion, TransactionCall};
use crate::model::typed::HostedEntity;
use crate::model::workflow_steps::error::CallError;
use crate::testing::test_entity::TestEntity;
use crate::testing::test_workflow::TestWorkflow;

/// The entities of a transaction in a unit test: `TestTransaction::new().with(&mut ann).with(&mut bob).run(messages)`.
#[derive(Default)]
#[must_use]
pub struct TestTransaction<'a> {
    entities: Vec<&'a mut dyn TestParticipant>,
}

/// What an entity has stored, and the numbers of its events and sends that the test has not taken.
type Savepoint = (Vec<u8>, usize, usize);

trait TestParticipant {
    /// `None` if the call is for another entity.
    fn receive(&mut self, call: &TransactionCall) -> Option<Result<(Bytes, Inclusion), AskError>>;
    fn savepoint(&self) -> Savepoint;
    fn roll_back(&mut self, to: Savepoint);
}

impl<'a> TestTransaction<'a> {
    /// Without entities.
    pub fn new() -> Self {
        Self::default()
    }

    /// With a further entity.
    pub fn with<E: Entity>(mut self, entity: &'a mut TestEntity<E>) -> Self {
        self.entities.push(entity);
        self
    }

    /// Runs messages such as `(Account::at("ann").withdraw(5), Account::at("bob").deposit(5))`.
    ///
    /// # Errors
    /// What a caller would get from a node. No entity has changed then.
    ///
    /// # Panics
    /// If a message is for an entity that was not added.
    pub fn run<T: Transactable>(self, messages: T) -> Result<T::Answers, TransactionError> {
        let (_, request) = TransactionCalls::of(&messages)?.into_request(&|_| None, None, 0)?;
        let answers = self.decide(&request).into_answers()?;
        TransactionAnswers::decode(&messages, answers, Arc::new(()), None)
            .ok_or(AskError::unknown(Cause::Decode).into())
    }

    fn decide(mut self, request: &[u8]) -> TransactionReply {
        let TransactionRequest { mut calls, .. } =
            decode(request, usize::MAX).expect("this version wrote it");
        calls.sort_unstable_by_key(|call| call.position);
        let savepoints = Vec::from_iter(self.entities.iter().map(|it| it.savepoint()));
        let mut included = IncludedCalls::default();
        let abort = match self.run_calls(&calls, &mut included) {
            Ok(answers) => return TransactionReply::done(answers),
            Err(abort) => abort,
        };
        self.entities.into_iter().zip(savepoints).for_each(|(entity, savepoint)| entity.roll_back(savepoint));
        abort.for_caller(&included)
    }

    /// Gives the answers to the caller's calls, each with its position.
    fn run_calls(
        &mut self,
        given: &[TransactionCall],
        included: &mut IncludedCalls,
    ) -> Result<Vec<(u8, Bytes)>, TransactionReply> {
        let mut answers = Vec::new();
        for position in 0.. {
            let Some(call) = given.iter().chain(included.calls()).nth(position).cloned() else { break };
            let ran = self.entities.iter_mut().find_map(|entity| entity.receive(&call));
            let ran =
                ran.unwrap_or_else(|| panic!("the transaction lacks {}: add it by `with`", call.entity));
            let (answer, inclusion) = ran.map_err(|error| call.failure(error.cause))?;
            if included.contains(call.position) {
                call.accept_unread(answer, ANSWERS_BYTES_MAX)?;
            } else {
                call.accept(answer, &mut answers, ANSWERS_BYTES_MAX)?;
            }
            if !inclusion.calls.is_empty() {
                included.replace(given.len(), Inclusion { by: call.position, ..inclusion });
                check_limits(given, included, usize::MAX).map_err(|_| call.failure(Cause::TooLarge))?;
            }
        }
        Ok(answers)
    }
}

impl<E: HostedEntity, M: RemoteMessage> TestWorkflow<E, M> {
    /// Runs the transaction of a step on these entities and on the workflow's own.
    ///
    /// # Panics
    /// If no transaction of that step is under way, or one of its entities is missing.
    pub fn transact(&mut self, step: &str, others: TestTransaction<'_>) {
        let request = self.asked(step).filter(|sent| sent.0.message == TRANSACT_STEP);
        let request = request.unwrap_or_else(|| panic!("step {step:?} has begun no transaction"));
        let entities = others.entities.into_iter().map(|it| it as &mut dyn TestParticipant).collect();
        let reply = TestTransaction { entities }.with(self.entity()).decide(&request.0.body);
        match reply.for_step() {
            Ok(_) => self.complete(step, reply),
            Err(reason) => self.fail(step, CallError::retry(reason)),
        }
    }

    /// Ends the transaction of a step with [`TransactionError::Unavailable`], as during an upgrade.
    ///
    /// # Panics
    /// If no attempt of that step is under way.
    pub fn transact_unavailable(&mut self, step: &str) {
        self.complete(step, TransactionReply::Unavailable);
    }
}

impl<E: Entity> TestParticipant for TestEntity<E> {
    fn receive(&mut self, call: &TransactionCall) -> Option<Result<(Bytes, Inclusion), AskError>> {
        (*call.entity == *self.name)
            .then(|| self.run_in_transaction(EntityWork::Message(call.message, &call.body)))
    }

    fn savepoint(&self) -> Savepoint {
        (self.stored(), self.events.len(), self.sent.len())
    }

    fn roll_back(&mut self, (stored, events, sent): Savepoint) {
        self.restore(&stored).unwrap_or_else(|error| panic!("{error}"));
        self.events.truncate(events);
        self.sent.truncate(sent);
    }
}
