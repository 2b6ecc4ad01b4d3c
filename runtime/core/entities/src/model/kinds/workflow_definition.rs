//! The workflows that a program has for a kind, without their types.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use synod_actors::actor::RemoteMessage;
use synod_protocols::vec_map::VecMap;
use synod_wire::{
    DecodeError, JsonCodec, LostArgument, MessageSource, Rewriter, Schema, StructFinder, check_decoded,
    check_nesting, check_parameters,
};

use crate::model::entity::{Entity, stored};
use crate::model::kinds::kind_types::CallTypes;
use crate::model::repetition::equivalence::is_repetition;
use crate::model::stored_schema::declared::upgraded;
use crate::model::workflow_steps::context::{Workflow, decode_foreign};
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::options::WorkflowOptions;
use crate::model::workflow_steps::pending::SharedScope;
use crate::model::workflow_steps::step_record::StepResult;

/// A function that runs. It gives its result, or the reason why that cannot be stored.
pub(crate) type WorkflowFuture = LocalBoxFuture<'static, Result<StepResult, String>>;

type BeginFn = dyn Fn(SharedScope, &Bytes) -> Result<WorkflowFuture, DecodeError> + Send + Sync;

/// One workflow of a kind. `#[entity]` makes it from an `async fn`.
#[derive(Clone)]
pub struct WorkflowDefinition {
    pub(crate) id: &'static str,
    pub(crate) takes_caller: bool,
    pub(crate) rewriter: Rewriter,
    pub(crate) removed: &'static [&'static str],
    pub(crate) types: CallTypes,
    pub(crate) json_input: Arc<JsonCodec>,
    pub(crate) json_result: Arc<JsonCodec>,
    /// Reads the arguments, and runs none of the function's code yet.
    pub(crate) begin: Arc<BeginFn>,
}

impl WorkflowDefinition {
    /// The workflow that the message `M` starts.
    pub fn of<E, M, F>(function: fn(Workflow<E>, M) -> F) -> Self
    where
        E: Entity,
        M: RemoteMessage,
        F: Future<Output = Result<M::Result, StepError>> + 'static,
    {
        let begin = move |scope: SharedScope, input: &Bytes| -> Result<WorkflowFuture, DecodeError> {
            let input = upgraded(&scope.settings, input, StructFinder::of::<M>());
            let input = &*input.map_err(|reason| DecodeError::Mismatch(reason.to_owned()))?;
            let message: M = decode_foreign(scope.node.clone(), input)?;
            check_decoded(input, scope.removed, Rewriter::of::<M>()).map_err(DecodeError::Mismatch)?;
            check_stored_parameters(input, scope.removed, Rewriter::of::<M>())?;
            let running = async move {
                match function(Workflow::new(scope), message).await.map(|value| stored(&value)) {
                    Ok(Ok((bytes, _))) => Ok(Ok(bytes)),
                    Ok(Err(cause)) => Err(format!("its result cannot be stored: {cause}")),
                    Err(error) => Ok(Err(error)),
                }
            };
            Ok(running.boxed_local())
        };
        Self {
            id: M::ID,
            takes_caller: Schema::has_caller(M::describe),
            types: CallTypes::of::<M>(),
            json_input: Arc::new(JsonCodec::of::<M>()),
            json_result: Arc::new(JsonCodec::of::<M::Result>()),
            rewriter: Rewriter::of::<M>(),
            removed: E::REMOVED,
            begin: Arc::new(begin),
        }
    }
}

/// Without `removed` nothing is checked.
fn check_stored_parameters(
    input: &[u8],
    removed: Option<&[&str]>,
    rewriter: Rewriter,
) -> Result<(), DecodeError> {
    let Some(removed) = removed else { return Ok(()) };
    let checked = check_parameters(input, MessageSource::Stored, removed, rewriter);
    checked.map_err(|lost| DecodeError::Mismatch(lost.to_string()))
}

/// The workflows of one kind, and their limits.
#[derive(Clone, Default)]
pub(crate) struct KindWorkflows {
    /// By the id of the message that starts them.
    pub(crate) definitions: VecMap<&'static str, WorkflowDefinition>,
    pub(crate) options: WorkflowOptions,
}

impl KindWorkflows {
    /// Those of a kind that has none.
    pub(crate) const NONE: &'static Self =
        &Self { definitions: VecMap::new(), options: WorkflowOptions::DEFAULT };

    /// Whether a start repeats the one that began `history`.
    pub(crate) fn is_same_start(&self, history: &WorkflowHistory, workflow: &str, input: &[u8]) -> bool {
        let rewriter = self.definitions.lookup(workflow).map(|definition| definition.rewriter);
        workflow == history.workflow && is_repetition(input, (history.fingerprint, &history.input), rewriter)
    }

    /// Fails if a new run would lack one of its arguments. A stored start is checked when it begins to run.
    pub(crate) fn check_start(
        &self,
        workflow: &str,
        input: &[u8],
        source: MessageSource,
    ) -> Result<(), LostArgument> {
        if source == MessageSource::Stored {
            return Ok(());
        }
        let definition = self.definitions.lookup(workflow).filter(|_| check_nesting(input).is_ok());
        definition.map_or(Ok(()), |it| check_parameters(input, source, it.removed, it.rewriter))
    }

    pub(crate) fn takes_caller(&self, workflow: &str) -> bool {
        self.definitions.lookup(workflow).is_some_and(|definition| definition.takes_caller)
    }

    pub(crate) fn add(&mut self, definitions: Vec<WorkflowDefinition>) {
        self.definitions.extend(definitions.into_iter().map(|definition| (definition.id, definition)));
    }
}
