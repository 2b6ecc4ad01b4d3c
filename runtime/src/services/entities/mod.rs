//! Entities: a million states with names, each in one place, which survive the nodes that host them.
//!
//! Entities are spread over shards. A shard is a group that replicates a journal: what happened to its entities, and who owns it. The
//! leader's region owns the shard, keeps entities in memory and handles their messages. Nodes send messages through a queue for each
//! shard, so that they arrive in order wherever the shard is.
//!
//! The placement stands in the first map (`routing`). On each host, `control` starts and erases replicas and changes their voters.
//!
//! A cluster may have several pools of shards, each with its own hosts and kinds. [`Pools`] takes a message to the pool of its kind.

mod admin;
mod backup;
mod collections;
mod control;
mod entity;
mod erasure;
mod error;
mod exposure;
mod facts;
mod feeds;
mod handle;
mod hosting;
mod idempotency;
mod indexes;
mod keys;
mod kinds;
mod live;
mod memory_budget;
mod node;
mod options;
mod persistence;
mod placement_key;
mod pool;
mod pools;
mod principal;
mod quarantine;
mod rebuild;
mod recovery;
mod recovery_epoch;
mod routing;
mod row_access;
mod schemas;
mod settings;
mod shard_turn;
mod state_version;
mod testing;
mod transactions;
mod turn_failure;
mod turn_rows;
mod typed;
mod unique_ids;
mod unique_values;
mod workflows;

pub use admin::failed_sends::FailedSends;
pub use admin::feed_pages::FeedPage;
#[doc(hidden)]
pub use admin::json::json_of;
pub use admin::plan::{PlannedMove, PlannedNode, ShardPlan};
pub use admin::reports::{
    CollectionReport, EntityReport, IdPage, InspectError, KindList, MessageContent, PendingMessage,
    RetryOutcome, ScheduledReminder,
};
pub use admin::set_aside::SetAsideError;
pub use admin::workflow_export::ExportedWorkflow;
pub use admin::workflow_inspection::WorkflowQuery;
pub use admin::workflow_reports::{StepReport, WorkflowPage, WorkflowReport};
pub(crate) use backup::cut::EntityBackup;
pub use collections::collection::Collection;
pub use collections::page::{ParseRowCursorError, RowCursor, RowPage};
pub use collections::range::RowRange;
pub(crate) use entity::checked_name;
pub use entity::{EVENT_BYTES_MAX, Entity, Live, Receive};
pub use erasure::reports::{ErasureError, ErasurePage, PurgeReport};
pub use error::PlacementError;
pub(crate) use facts::placed_shards;
pub use feeds::batch::{FeedBatch, FeedChange, FeedItem};
pub use feeds::offset::{FeedOffset, ParseOffsetError, ResetReason};
pub use feeds::projection::Projection;
pub use handle::Entities;
pub use idempotency::calls::IdempotencyError;
pub use indexes::definition::EntityIndex;
#[doc(hidden)]
pub use indexes::definition::IndexDefinition;
pub use indexes::error::IndexError;
pub use indexes::page::{IndexCursor, IndexEntry, IndexPage};
pub use indexes::query::IndexQuery;
#[doc(hidden)]
pub use indexes::raw_query::RawIndexQuery;
pub use keys::typed::{KeyLike, KeyTuple};
#[doc(hidden)]
pub use kinds::Receiver;
pub use kinds::{Kinds, Reaches};
#[doc(hidden)]
pub use live::answer::LiveAnswer;
pub use live::error::LiveReadError;
#[doc(hidden)]
pub use live::raw_read::RawLiveRead;
pub use live::typed_read::LiveRead;
pub use options::EntityOptions;
pub(crate) use pool::{PLACEMENT_KEY, PoolName};
pub use pools::Pools;
#[doc(hidden)]
pub use principal::CallerField;
pub use principal::Principal;
pub use quarantine::list::{SetAsideState, SetAsideWork};
pub use recovery::coordinator::WithoutReplica;
pub use recovery::verdict::{LostShard, ShardFate, SurvivingReplica};
pub use routing::admin_messages::KindSummary;
pub use routing::erasure_messages::Erasure;
#[doc(hidden)]
pub use routing::gateway_messages::GatewayAccess;
pub use routing::messages::{FailedSend, ShardStatus};
pub use routing::transaction_messages::OpenTransaction;
pub use routing::workflow_messages::{WorkflowState, WorkflowSummary};
pub use state_version::StateVersion;
pub use testing::sent_message::SentMessage;
pub use testing::test_entity::{StoredStateError, TestEntity};
pub use testing::test_transaction::TestTransaction;
pub use testing::test_workflow::TestWorkflow;
pub use transactions::calls::Transaction;
pub use transactions::error::{RefusedMessage, TransactionError};
pub use transactions::inspection::{Resolution, ResolveError};
pub use transactions::typed::Transactable;
pub use typed::{EntitiesOf, EntityKind, HostedEntity};
pub use unique_values::{Unique, UniqueError};
pub use workflows::context::Workflow;
#[doc(hidden)]
pub use workflows::definition::WorkflowDefinition;
pub use workflows::error::{CallError, StepError, WorkflowError};
pub use workflows::handle::{RawWorkflow, WorkflowStatus};
pub use workflows::options::{RetryPolicy, WorkflowOptions};
pub use workflows::typed::{WorkflowCall, WorkflowHandle, WorkflowSignal};
