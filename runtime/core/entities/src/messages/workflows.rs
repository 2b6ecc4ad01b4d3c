//! The messages about workflows. Requests travel like messages to their entity, and only the wait for a result goes straight to the region.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::{CallerShare, number_of};
use synod_macros::Wire;
use synod_wire::{WireId, encode_body};

use crate::model::workflow_steps::error::WorkflowError;
use crate::model::workflow_steps::history::{ParentStep, WorkflowEnd};
use crate::persistence::outbox::OutboxMessage;

/// In a folded backup, this number replaces that of a message to an entity that was erased later. No entity handles it.
pub(crate) const WITHDRAWN: u32 = 0;
/// The failure in the reply to a withdrawn ask. The step does not retry it, except on release 0.3.0.
pub(crate) const RECEIVER_ERASED: &str = "its receiver was erased after the point of a restore";

/// Changes a workflow of the receiving entity. Outboxes store it by position, so add variants and fields only at the end.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "WorkflowReply")]
#[wire(id = "synod.workflows.Request")]
pub(crate) struct WorkflowRequest {
    pub(crate) id: String,
    pub(crate) operation: WorkflowOperation,
    /// A route's request has the names of its fields, so earlier releases ignore it. In an outbox it needs format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<CallerShare>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum WorkflowOperation {
    Start {
        workflow: String,
        input: Bytes,
    },
    Signal {
        step: String,
        value: Bytes,
    },
    Cancel,
    Resume,
    Kill,
    Timer {
        nonce: u64,
        step: String,
    },
    Reply {
        nonce: u64,
        step: String,
        answer: Result<Bytes, String>,
    },
    StartChild {
        workflow: String,
        input: Bytes,
        parent: Box<ParentStep>,
    },
    CancelChild {
        parent: Box<ParentStep>,
    },
    ChildEnded {
        nonce: u64,
        step: String,
        end: WorkflowEnd,
    },
    /// Stands for a start or signal of a handler that was refused. It fails until this date, so it is listed among the failed sends.
    Refused {
        until_ms: u64,
        reason: String,
    },
    ForceResume,
}

impl WorkflowRequest {
    pub(crate) fn addressed_to(&self, entity: &str) -> OutboxMessage {
        OutboxMessage { to: entity.to_owned(), message: number_of(Self::ID), body: encode_body(self) }
    }
}

impl WorkflowOperation {
    /// Whether a client of an open kind may ask for it.
    pub(crate) const fn is_for_clients(&self) -> bool {
        match self {
            Self::Start { .. } | Self::Signal { .. } | Self::Cancel => true,
            Self::Resume
            | Self::ForceResume
            | Self::Kill
            | Self::Timer { .. }
            | Self::Reply { .. }
            | Self::StartChild { .. }
            | Self::CancelChild { .. }
            | Self::ChildEnded { .. }
            | Self::Refused { .. } => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) enum WorkflowReply {
    /// It took effect, now or before.
    Accepted,
    NotFound,
    Conflict,
    TooLate,
    TooManySignals,
    SignalPending,
    NeedsForce,
    OverShare,
}

impl WorkflowReply {
    pub(crate) const fn into_result(self) -> Result<(), WorkflowError> {
        match self {
            Self::Accepted => Ok(()),
            Self::NotFound => Err(WorkflowError::NotFound),
            Self::Conflict => Err(WorkflowError::Conflict),
            Self::SignalPending => Err(WorkflowError::SignalPending),
            Self::NeedsForce => Err(WorkflowError::NeedsForce),
            Self::OverShare => Err(WorkflowError::OverShare),
            Self::TooLate => Err(WorkflowError::TooLate),
            Self::TooManySignals => Err(WorkflowError::TooManySignals),
        }
    }
}

/// A workflow's message to an entity. The receiver's outbox carries the answer back, because the answer to a delivery is not durable.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
#[wire(id = "synod.workflows.Ask")]
pub(crate) struct StepAsk {
    pub(crate) message: u32,
    pub(crate) body: Bytes,
    /// The entity of the workflow, as `kind/id`.
    pub(crate) entity: String,
    pub(crate) id: String,
    pub(crate) nonce: u64,
    pub(crate) step: String,
}

impl StepAsk {
    /// The reply that fails its step, if a fold has withdrawn its message.
    pub(crate) fn reply_if_withdrawn(&self) -> Option<OutboxMessage> {
        if self.message != WITHDRAWN {
            return None;
        }
        let answer = Err(RECEIVER_ERASED.to_owned());
        let reply = WorkflowOperation::Reply { nonce: self.nonce, step: self.step.clone(), answer };
        Some(request_to(&self.entity, &self.id, reply))
    }
}

/// Waits until a workflow has ended, for so long at most.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "AwaitReply")]
#[wire(id = "synod.workflows.Await")]
pub(crate) struct AwaitWorkflow {
    pub(crate) entity: String,
    pub(crate) id: String,
    pub(crate) wait_ms: u64,
}

/// The same from outside the cluster, which reaches only the kinds that are open to it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "AwaitReply")]
#[wire(id = "synod.workflows.AwaitForClient")]
pub(crate) struct AwaitForClient(pub(crate) AwaitWorkflow);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) enum AwaitReply {
    /// The node does not own the shard. Names the one that does, if that is known.
    Elsewhere(Option<String>),
    Denied,
    /// The host cannot read the result.
    Unreadable,
    NotFound,
    Running,
    Paused,
    Ended(WorkflowEnd),
}

/// A request as an outbox stores it.
pub(crate) fn request_to(entity: &str, id: &str, operation: WorkflowOperation) -> OutboxMessage {
    WorkflowRequest { id: id.to_owned(), operation, share: None }.addressed_to(entity)
}
