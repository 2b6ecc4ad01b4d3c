//! The usual imports of an application: actix's prelude, references, derives, nodes, replicated state machines and protocols.

#[doc(no_inline)]
pub use actix::prelude::*;
pub use bytes::Bytes;
pub use serde::{Deserialize, Serialize};
pub use synod_macros::{Remote, Wire, actor, entity, interface};

pub use crate::actor::{
    ActorRef, ActorSystem, Backoff, Callers, DeadLetter, DeadLetterHook, LookupError, Reason, Restarts,
    Scope, SpawnError, Spawned, Terminated,
};
pub use crate::actor::{BondEnded, BondError, CutOff, StreamError, Streaming};
pub use crate::error::{AskError, Cause, Outcome};

// A node, and who it is.
pub use crate::node::{
    Group, Groups, LinkThread, Machine, Node, NodeBuilder, NodeConfig, RaftConfig, ServiceError, StartError,
};
pub use crate::node::{NodeOperations, StoppedNode, TlsFiles};
pub use synod_transport::{Authority, Identity, IdentityError, PeerName, Validity};

// Entities, the cluster that hosts them, and its map.
pub use crate::services::entities::{CallError, RetryPolicy, StepError, Workflow, WorkflowError};
pub use crate::services::entities::{ClusterEntities, EntityCall, EntityWorkflows, NodeEntities};
pub use crate::services::entities::{EntitiesOf, Entity, EntityKind, EntityOptions, Kinds, Live, Receive};
pub use crate::services::kv::Kv;
pub use crate::services::limits::{Limit, LimitError};
pub use crate::services::members::Cluster;

// A replicated state machine.
pub use crate::services::replicated::{Proof, ReplicaCause, ReplicaError, Replicated, idempotency_tag};
pub use crate::services::{Applied, Frozen, StateMachine};

// Messages that are delivered until they are confirmed.
pub use crate::services::queues::{
    Delivered, ReceiverOptions, ReliableReceiver, ReliableSender, SenderOptions,
};

// Messages for whoever listens.
pub use crate::services::topics::{Subscription, Topic};

// A cache that the nodes share.
pub use crate::services::caches::{CacheOptions, ClusterCache};

// A protocol of one's own, and what it is made of.
pub use crate::driver::{CommandError, PlainHost};
pub use synod_protocols::protocol::{Input, NoRecord, Outbox, Place, Placed, Protocol, Recovered};
pub use synod_protocols::quorum::Majority;
pub use synod_protocols::timer::Timers;
pub use synod_protocols::{NodeId, Timestamp, Token};

// All of it in virtual time.
#[cfg(feature = "sim")]
pub use crate::sim::{Simulation, simulate};
